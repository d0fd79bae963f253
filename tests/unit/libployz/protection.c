/* Tests which schedules outlast their creator. */
#include "lib/model/rules/protection.h"

#include "lib/base/str.h"
#include "tests/tap.h"

static const struct {
	char *name, *command, *ns;
	bool is_included;
} rows[] = {
	{ "protect-heal", "heal --unreachable-for 5s", "*", true },
	{ "protect-standby", "volume standby --all", "*", true },
	{ "protect-heal", "heal --unreachable-for 5s", "shop", false },
	{ "protect-standby", "volume standby --all", "pr-*", false },
	{ "protect-heal", "heal --unreachable-for 0s", "*", false },
	{ "protect-heal", "volume standby --all", "*", false },
	{ "protect-standby", "exec shop/web -- standby", "*", false },
	{ "protect-standby", "", "*", false },
	{ "mine", "heal --unreachable-for 5s", "*", false },
	{ "mine", "volume standby --all", "*", false },
	{ "offsite", "offsite backup", "*", false },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(strv_freep) char **command = strv_split(rows[i].command, " ");
		const struct schedule_record schedule = { .name = rows[i].name,
							  .command = command,
							  .namespaces = (char *[]){ rows[i].ns,
										    nullptr } };

		ok(protection_includes(&schedule) == rows[i].is_included, "%s with `%s` for %s %s",
		   rows[i].name, rows[i].command, rows[i].ns,
		   rows[i].is_included ? "belongs to the cluster" : "needs its creator");
	}
	return tap_done();
}
