/* Tests that no plan drops the own values of a branch, or gives them to another namespace. */
#include "placerd/planner/branch-values.h"
#include "tests/lib/parsed.h"
#include "tests/lib/words.h"

/* The second input is the new manifest, and the third the committed one. The words describe the
 * head. `current` means that the client is not one of the releases without own values. */
static void check(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(manifest_freep) struct manifest *manifest =
							  parsed(&manifest_schema, "%s", input[1]),
						  *before = input[2] ? parsed(&manifest_schema,
									      "%s", input[2])
								     : NULL;
	_cleanup_(plan_freep) struct plan *plan = codec_new(&plan_schema);
	struct lineage lineage = { .source = "shop", .has_env = word(options, "had-env") };
	struct head head = { .ns = "pr",
			     .n_services = !word(options, "removed"),
			     .volumes = &(struct head_volume){ .name = "data" },
			     .n_volumes = word(options, "volumes") != NULL,
			     .lineage = word(options, "branch") ? &lineage : NULL };
	const struct plan_input in = { .manifest = manifest,
				       .before = before,
				       .head = word(options, "new") ? NULL : &head };

	plan->ns = xstrdup("pr");
	manifest->ignores_own_values = !word(options, "current");
	branch_values_check_env(&(struct planning){ .input = &in, .plan = plan });
	branch_values_check_secrets(plan, &in);
	for (size_t i = 0; i < plan->n_refusals; i++)
		put(result, plan->refusals[i].message);
	for (size_t i = 0; i < plan->n_warning_details; i++)
		put(result, warning_is(&plan->warning_details[i], WARNING_BRANCH_LOSES_ENV)
				    ? "warning"
				    : "?");
}

#define PR(more, env) "{'namespace':'pr'" more ",'services':{'web':{'image':'x','env':{" env "}}}}"
#define PLAIN PR("", "")
#define SETS(value) PR(",'branch_env':{'A':'" value "'}", "'A':'" value "'")
#define SEALS PR("", "'URL':{'secret':'ployz-branch-env-web','version':1,'field':'URL'}")
#define EMPTY "{'namespace':'pr','services':{}}"
#define CHANGES "cannot change variable A: `branch --env` has set it"

static const struct row rows[] = {
	{ "a branch keeps its variable", { "branch had-env", SETS("1"), SETS("1") }, "" },
	{ "a deploy drops it", { "branch had-env", PLAIN, SETS("1") }, CHANGES },
	{ "a revision of an earlier branch has another value",
	  { "branch had-env", SETS("2"), SETS("1") },
	  CHANGES },
	{ "a removal needs no variables", { "branch had-env", EMPTY, SETS("1") }, "" },
	{ "the committed manifest is lost", { "branch had-env", PLAIN }, "" },
	{ "a new branch", { "new", SETS("1") }, "" },

	{ "the source gets the manifest of its branch",
	  { "", SETS("1"), PLAIN },
	  "cannot use the variables of a branch: namespace pr is not a branch" },
	{ "or its own", { "", PLAIN, PLAIN }, "" },
	{ "a namespace that already has such variables keeps them",
	  { "", SETS("1"), SETS("1") },
	  "" },
	{ "a branch takes the name of a removed namespace", { "removed", SETS("1"), EMPTY }, "" },

	{ "a removed branch with volumes stays a branch",
	  { "branch had-env removed volumes", PLAIN, EMPTY },
	  "cannot drop the variables of branch pr: `branch --env` has set them" },
	{ "it gets its variables again",
	  { "branch had-env removed volumes", SETS("1"), EMPTY },
	  "" },
	{ "it had none", { "branch removed volumes", PLAIN, EMPTY }, "" },
	{ "without volumes, its name is free",
	  { "branch had-env removed", PLAIN, EMPTY },
	  "warning" },

	{ "an older client gives a branch the values of the files",
	  { "branch", PLAIN, SEALS },
	  "cannot apply the values of branch pr: this ployzctl is too old" },
	{ "it keeps the branch's secrets", { "branch", SEALS, SEALS }, "" },
	{ "a current client has applied the values", { "branch current", PLAIN, SEALS }, "" },
	{ "the namespace is no branch", { "", PLAIN, SEALS }, "" },
};

int main(void)
{
	ROWS_CHECK(rows, check);
	return tap_done();
}
