/* Tests that a rollback does not return a branch to the values of its source. */
#include "ployzctl/client/deploy/rollback-rules.h"
#include "tests/lib/value-rows.h"

#define SHOP(more, env)                                                         \
	"{'namespace':'shop'" more ",'services':{'db':{'image':'x','env':{" env \
	"}},'web':{'image':'x','env':{" env "}}}}"

/* The branch was created at the time 5. The result has the version that each service gets. */
static void replace(const struct words *options, _unused_ const char *const *input,
		    struct strbuf *result)
{
	const char *name = word(options, "name") ?: "key";
	const long long pinned = word_number(options, "pinned", 1);
	_cleanup_(manifest_freep) struct manifest *manifest =
		parsed(&manifest_schema, SHOP("", "'A':{'secret':'%s','version':%lld}"), name,
		       pinned, name, pinned);
	_cleanup_(secret_freep) struct secret *secret =
		secret_of(word(options, "stored") ?: name, word(options, "versions"), SECRET_OWN);

	rollback_replace_copies(manifest, &(struct secrets){ &secret, 1 }, "5");
	for (size_t i = 0; i < manifest->n_services; i++)
		put_number(result, "", manifest->services[i].env.items[0].version);
}

static const struct row versions[] = {
	{ "the copy of the source's value gives way to the branch's", { "versions=46" }, "2 2" },
	{ "to the last of them", { "versions=467" }, "3 3" },
	{ "also to one from the instant of the branch", { "versions=45" }, "2 2" },
	{ "the branch has no own value", { "versions=34" }, "1 1" },
	{ "an earlier value of the branch returns", { "versions=467 pinned=2" }, "2 2" },
	{ "a version that is gone is left to the deploy's check",
	  { "versions=46 pinned=7" },
	  "7 7" },
	{ "so is a removed secret", { "" }, "1 1" },
	{ "and an unknown one", { "versions=46 stored=other" }, "1 1" },
	{ "the secrets of a project's files return",
	  { "versions=46 name=compose-env-web" },
	  "1 1" },
};

/* The second input is the revision to which the rollback returns, and the third the current one. */
static void unsafe(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(manifest_freep) struct manifest *manifest =
							  parsed(&manifest_schema, "%s", input[1]),
						  *current = input[2] ? parsed(&manifest_schema,
									       "%s", input[2])
								      : NULL;
	_cleanup_json_ json_t *uses = json_of(word(options, "record"));

	put(result, rollback_unsafe_variable(&(struct values){
			    .manifest = manifest, .committed = current, .uses = uses }));
}

#define SEALED "'URL':{'secret':'ployz-branch-env-web','version':1,'field':'URL'}"
#define SETS(variables) ",'variables':['KEY'],'branch_env':{" variables "}"
#define CURRENT SHOP("", SEALED)

static const struct row revisions[] = {
	{ "an older version has left the source's value within others",
	  { "", SHOP(SETS("'KEY':'1'"), ""), CURRENT },
	  "KEY" },
	{ "of a variable for one service",
	  { "", SHOP(SETS("'A':'1','web/KEY':'1'"), ""), CURRENT },
	  "web/KEY" },
	{ "the project does not use the variable", { "", SHOP(SETS("'A':'1'"), ""), CURRENT }, "" },
	{ "the revision has a record", { "record={}", SHOP(SETS("'KEY':'1'"), ""), CURRENT }, "" },
	{ "it has the branch's secrets", { "", SHOP(SETS("'KEY':'1'"), SEALED), CURRENT }, "" },
	{ "the current revision has none either",
	  { "", SHOP(SETS("'KEY':'1'"), ""), SHOP("", "") },
	  "" },
	{ "or has no manifest", { "", SHOP(SETS("'KEY':'1'"), "") }, "" },
};

int main(void)
{
	ROWS_CHECK(versions, replace);
	ROWS_CHECK(revisions, unsafe);
	return tap_done();
}
