/* Tests which variables of `branch --env` a service gets, and that a manifest without them is
 * found.
 */
#include "lib/model/namespace/branch-env.h"
#include "tests/lib/value-rows.h"

#define SHOP(db, web)                                                  \
	"{'namespace':'shop','services':{'db':{'image':'x','env':{" db \
	"}},'web':{'image':'x','env':{" web "}}}}"

static void inherit(const struct words *options, _unused_ const char *const *input,
		    struct strbuf *result)
{
	_cleanup_(pairs_free) struct pairs env = pairs_of(word(options, "new")),
					   earlier = pairs_of(word(options, "old"));

	branch_env_inherit(&env, &earlier);
	put_pairs(result, "", &env);
	put(result, branch_env_get(&env, "web", "A"));
}

/* The result ends with the value of A in service web. */
static const struct row inheritances[] = {
	{ "earlier variables stay", { "new=B=1 old=A=2,C=3" }, "A=2,B=1,C=3 2" },
	{ "unless they are set again", { "new=A=1 old=A=2" }, "A=1 1" },
	{ "also for one service", { "new=web/A=1 old=web/A=2" }, "web/A=1 1" },
	{ "a value for all replaces one for a service", { "new=A=1 old=web/A=2" }, "A=1 1" },
	{ "a value for a service keeps that of the others",
	  { "new=web/A=1 old=A=2" },
	  "A=2,web/A=1 1" },
	{ "earlier variables do not replace each other", { "old=A=1,web/A=2" }, "A=1,web/A=2 2" },
	{ "the value of another service", { "new=db/A=1" }, "db/A=1" },
};

/* The second input is the manifest. The result has the variables of both services. */
static void apply(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(manifest_freep) struct manifest *manifest =
		parsed(&manifest_schema, "%s", input[1]);

	manifest->branch_env = pairs_of(word(options, "env"));
	branch_env_apply(manifest);
	for (size_t i = 0; i < manifest->n_services; i++) {
		const struct settings *env = &manifest->services[i].env;

		put(result, manifest->services[i].name);
		for (size_t j = 0; j < env->count; j++)
			strbuf_printf(result, " %s=%s", env->items[j].key,
				      env->items[j].secret ?: env->items[j].text);
	}
	put(result, branch_env_missing(&manifest->branch_env, manifest));
}

static const struct row applications[] = {
	{ "every service gets a variable",
	  { "env=A=1,B=2", SHOP("", "") },
	  "db A=1 B=2 web A=1 B=2" },
	{ "or only one", { "env=web/A=1", SHOP("'A':'0'", "") }, "db A=0 web A=1" },
	{ "it replaces a text and a secret",
	  { "env=A=1", SHOP("'A':'0','B':'0'", "'A':{'secret':'key'}") },
	  "db A=1 B=0 web A=1" },
	{ "the value for a service takes precedence",
	  { "env=A=1,web/A=2", SHOP("", "") },
	  "db A=1 web A=2" },
	{ "in either order", { "env=web/A=2,A=1", SHOP("", "") }, "db A=1 web A=2" },
	{ "a service that does not exist", { "env=gone/A=1", SHOP("", "") }, "db web" },
};

/* `recorded` is the `branch_env` of the manifest in the second input. */
static void missing(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(manifest_freep) struct manifest *manifest =
		parsed(&manifest_schema, "%s", input[1]);
	_cleanup_(pairs_free) struct pairs env = pairs_of(word(options, "env"));

	manifest->branch_env = pairs_of(word(options, "recorded"));
	put(result, branch_env_missing(&env, manifest));
}

#define A "'A':'1'"

static const struct row omissions[] = {
	{ "nothing is missing", { "env=A=1 recorded=A=1,B=2", SHOP(A, A) }, "" },
	{ "the record", { "env=A=1", SHOP(A, A) }, "A" },
	{ "the recorded value", { "env=A=1 recorded=A=2", SHOP(A, A) }, "A" },
	{ "a later variable", { "env=A=1,B=2 recorded=A=1,B=2", SHOP(A, A) }, "B" },
	{ "the variable of the first service", { "env=A=1 recorded=A=1", SHOP("", A) }, "A" },
	{ "the value of the second", { "env=A=1 recorded=A=1", SHOP(A, "'A':'2'") }, "A" },
	{ "a secret has taken its place",
	  { "env=web/A=1 recorded=web/A=1", SHOP("", "'A':{'secret':'key'}") },
	  "web/A" },
};

/* The second input is the committed manifest, and the third the new one. */
static void loses(_unused_ const struct words *options, const char *const *input,
		  struct strbuf *result)
{
	_cleanup_(manifest_freep) struct manifest *before =
							  parsed(&manifest_schema, "%s", input[1]),
						  *after = parsed(&manifest_schema, "%s", input[2]);

	put(result, branch_env_loses_secrets(before, after) ? "loses" : NULL);
}

#define USES(secret) "'A':{'secret':'" secret "','version':1}"
#define OWN USES("ployz-branch-env-web")

static const struct row losses[] = {
	{ "the values of the files replace the branch's",
	  { "", SHOP("", OWN), SHOP("", USES("compose-env-web")) },
	  "loses" },
	{ "in the first service", { "", SHOP(OWN, ""), SHOP("", "") }, "loses" },
	{ "the branch's secret stays", { "", SHOP("", OWN), SHOP("", OWN) }, "" },
	{ "another secret goes", { "", SHOP("", USES("compose-env-web")), SHOP("", "") }, "" },
	{ "all services are removed",
	  { "", SHOP("", OWN), "{'namespace':'shop','services':{}}" },
	  "" },
};

int main(void)
{
	ROWS_CHECK(inheritances, inherit);
	ROWS_CHECK(applications, apply);
	ROWS_CHECK(omissions, missing);
	ROWS_CHECK(losses, loses);
	return tap_done();
}
