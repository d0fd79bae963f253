/* Tests which images of a branch can replace those of its source. */
#include "lib/model/rules/build-values.h"

#include "lib/model/namespace/image.h"
#include "tests/tap.h"

#define PR IMAGE_BUILT "pr/"
#define SHOP IMAGE_BUILT "shop/"

static const struct {
	const char *name, *image, *running;
	enum build_values result;
} rows[] = {
	{ "equal values", PR "web--argsaa_11:2", SHOP "web--argsaa_22:1", BUILD_VALUES_FIT },
	{ "other values", PR "web--argsbb_11:2", SHOP "web--argsaa_22:1", BUILD_VALUES_DIFFER },
	{ "with other sources", PR "db--ee--argsaa_11:2", SHOP "db--ff--argsaa_22:1",
	  BUILD_VALUES_FIT },
	{ "the same image", PR "web--argsbb_11:1", SHOP "web--argsaa_22:1", BUILD_VALUES_FIT },
	{ "only the branch has values", PR "web--argsbb_11:2", SHOP "web:1", BUILD_VALUES_DIFFER },
	{ "the source runs no build", PR "web--argsbb_11:2", "web_1:2", BUILD_VALUES_DIFFER },
	{ "a variable is unset in the branch", PR "web--args0:2", SHOP "web--argsaa_22:1",
	  BUILD_VALUES_DIFFER },
	{ "a new written argument", PR "web--args0_11:2", SHOP "web:1", BUILD_VALUES_FIT },
	{ "no arguments", PR "web:2", SHOP "web--argsaa_22:1", BUILD_VALUES_FIT },
	{ "no build", "registry.test/web_1:2", SHOP "web--argsaa_22:1", BUILD_VALUES_FIT },
	{ "the branch's is of 0.5.0", PR "web_11:2", SHOP "web--argsaa_22:1",
	  BUILD_VALUES_UNKNOWN },
	{ "the source's is", PR "web--argsaa_11:2", SHOP "web_22:1", BUILD_VALUES_UNKNOWN },
	{ "both are", PR "web_11:2", SHOP "web_22:1", BUILD_VALUES_UNKNOWN },
	{ "the branch's has no values", PR "web--args0_11:2", SHOP "web_22:1", BUILD_VALUES_FIT },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is_int(build_values_compare(rows[i].image, rows[i].running), rows[i].result,
		       rows[i].name);
	return tap_done();
}
