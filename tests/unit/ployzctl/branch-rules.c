/* Tests what a new branch gets, what a failed one removes, and what `promote` takes. */
#include "ployzctl/data/redeploy/branch-rules.h"
#include "tests/lib/value-rows.h"

/* --- a new branch */

/* The command has `env` and `file`. `kept` has the --env of the source or of a removed branch,
 * `stored` the branch's stored env file, and `parent` that of the source. */
static void combine(const struct words *options, _unused_ const char *const *input,
		    struct strbuf *result)
{
	_cleanup_free_ char *all =
		xasprintf("%s,%s", word(options, "env") ?: "", word(options, "kept") ?: "");
	_cleanup_(pairs_free) struct pairs env = pairs_of(word(options, "env"));
	_cleanup_(branch_values_clear) struct branch_values b = {
		.given = pairs_of(word(options, "file")),
		.own.sealed = pairs_of(word(options, "stored")),
		.parent.sealed = pairs_of(word(options, "parent")),
	};
	struct manifest manifest = { .branch_env = pairs_of(all) };

	branch_combine(&b, &manifest, env.count);
	put_pairs(result, "readable:", &b.own.readable);
	put_pairs(result, "manifest:", &manifest.branch_env);
	put_pairs(result, "sealed:", &b.own.sealed);
	pairs_free(&manifest.branch_env);
}

#define READABLE(variables) "readable:" variables " manifest:" variables

static const struct row combinations[] = {
	{ "no values", { "" }, "" },
	{ "all sources add up",
	  { "env=A=1 kept=B=2 file=C=3 stored=D=4 parent=E=5,F=6" },
	  READABLE("A=1,B=2") " sealed:C=3,D=4,E=5,F=6" },
	{ "--env-file replaces the stored file",
	  { "file=A=new stored=A=old,B=old" },
	  "sealed:A=new,B=old" },
	{ "and that of the source", { "file=A=new parent=A=old" }, "sealed:A=new" },
	{ "and an earlier --env",
	  { "env=B=1 kept=A=old file=A=new" },
	  READABLE("B=1") " sealed:A=new" },
	{ "also one for a service", { "kept=web/A=old file=A=new" }, "sealed:A=new" },
	{ "the stored file replaces that of the source",
	  { "stored=A=new parent=A=old" },
	  "sealed:A=new" },
	{ "--env replaces the source's file", { "env=A=new parent=A=old" }, READABLE("A=new") },
	{ "which stays for the other services",
	  { "env=web/A=new parent=A=old" },
	  READABLE("web/A=new") " sealed:A=old" },
	{ "a conflict within the command stays, to be refused",
	  { "env=A=1 file=A=2" },
	  READABLE("A=1") " sealed:A=2" },
};

/* `versions` describes the stored env file of the new namespace, if it has one. */
static void env_file(const struct words *options, _unused_ const char *const *input,
		     struct strbuf *result)
{
	const char *versions = word(options, "versions");
	_cleanup_(secret_freep) struct secret *stored =
		versions ? secret_of(SECRET_BRANCH_ENV, versions, origin_of(options)) : NULL;
	_cleanup_(pairs_free) struct pairs given = pairs_of(word(options, "file"));

	if (branch_loses_env_file(stored, &given))
		put(result, "refused");
	else if (branch_secret_is_copy(SECRET_BRANCH_ENV, !stored || !stored->n_versions, &given))
		put(result, "copy");
	else
		put(result, "own");
}

static const struct row env_files[] = {
	{ "a first branch has at most the file of its source", { "" }, "copy" },
	{ "unless it gets one", { "file=A=1" }, "own" },
	{ "or one was stored for it", { "versions=1 own" }, "own" },
	{ "the removed branch had its own", { "versions= own" }, "refused" },
	{ "or may have had its own", { "versions=" }, "refused" },
	{ "the command gives it again", { "versions= own file=A=1" }, "own" },
	{ "the removed branch had that of its source", { "versions= copied" }, "copy" },
};

/* The source uses the secret `name`, and the branch's manifest the secret `uses`. */
static void replaced(const struct words *options, _unused_ const char *const *input,
		     struct strbuf *result)
{
	const char *name = word(options, "name");
	_cleanup_(manifest_freep) struct manifest *manifest = parsed(
		&manifest_schema,
		"{'namespace':'pr','services':{'web':{'image':'x','env':{'A':{'secret':'%s'}}}}}",
		word(options, "uses") ?: "other");
	_cleanup_(branch_values_clear) struct branch_values b = {
		.values.manifest = manifest,
		.used = strv_split(name ?: "", ","),
		.own.secrets = strv_split(word(options, "own") ?: "", ","),
		.parent.secrets = strv_split(word(options, "parent") ?: "", ","),
	};
	_cleanup_(strv_freep) char **names = NULL;

	if (word(options, "made"))
		values_make(&b.values, word(options, "made"), "x", 1);
	names = branch_replaced_secrets(&b);
	put_list(result, "", names);
}

static const struct row replacements[] = {
	{ "the source's env file is never copied", { "" }, SECRET_BRANCH_ENV "," SECRET_VARIABLES },
	{ "nor is a secret that the branch makes",
	  { "made=compose-a" },
	  SECRET_BRANCH_ENV "," SECRET_VARIABLES ",compose-a" },
	{ "nor one whose values it has replaced",
	  { "name=compose-a,compose-b" },
	  SECRET_BRANCH_ENV "," SECRET_VARIABLES ",compose-a,compose-b" },
	{ "one that it still uses is copied",
	  { "name=compose-a uses=compose-a" },
	  SECRET_BRANCH_ENV "," SECRET_VARIABLES },
	{ "so is one of the operator", { "name=key" }, SECRET_BRANCH_ENV "," SECRET_VARIABLES },
	{ "and an own one of a source that is a branch",
	  { "name=compose-a parent=compose-a" },
	  SECRET_BRANCH_ENV "," SECRET_VARIABLES },
	{ "an own one of the branch takes the place of the copy",
	  { "name=compose-a own=compose-a" },
	  SECRET_BRANCH_ENV "," SECRET_VARIABLES },
};

static void consent(const struct words *options, _unused_ const char *const *input,
		    struct strbuf *result)
{
	const struct lineage lineage = { .n_volumes = (size_t)word_number(options, "volumes", 0) };

	put(result, branch_needs_consent(&lineage, word(options, "yes")) ? "asks" : NULL);
}

static const struct row questions[] = {
	{ "a copy of a volume needs consent", { "volumes=1" }, "asks" },
	{ "which --yes gives", { "volumes=1 yes" }, "" },
	{ "a branch without copies needs none", { "" }, "" },
};

/* --- a failed branch, whose deploy is d1 */

static const struct {
	int code;
	bool has_failed;
} endings[] = {
	{ EXIT_DONE, false },	   { EXIT_NO, false },
	{ EXIT_USAGE, true },	   { EXIT_UNREACHABLE, false },
	{ EXIT_LEASE_HELD, true }, { EXIT_STALE, true },
	{ EXIT_FAILED, true },	   { EXIT_CLEANUP_PENDING, false },
	{ EXIT_NO_QUORUM, true },  { EXIT_UNKNOWN, false },
	{ EXIT_REGRESSED, false }, { EXIT_INTERRUPTED, false },
};

/* `by` is the deploy that has recorded the volume. */
static void undo(const struct words *options, _unused_ const char *const *input,
		 struct strbuf *result)
{
	struct open_deploy open = { .deploy = word(options, "open") };
	const struct head head = { .n_services = (size_t)word_number(options, "services", 0),
				   .open = open.deploy ? &open : NULL };
	const struct head_volume record = { .uncommitted = word(options, "by") };
	const struct inventory_item item = { .state = word(options, "live") ? ITEM_LIVE
									    : ITEM_UNCOMMITTED,
					     .record = &record };

	put(result, branch_name_is_taken(&head, "d1") ? "taken" : NULL);
	put(result, branch_has_made(&item, "d1") ? "deletes" : NULL);
}

static const struct row undoings[] = {
	{ "its volume is deleted", { "by=d1" }, "deletes" },
	{ "also while its deploy is open", { "by=d1 open=d1" }, "deletes" },
	{ "that of another deploy stays", { "by=d2" }, "" },
	{ "so does a committed one", { "by=d1 live" }, "" },
	{ "another command has committed services", { "services=1" }, "taken" },
	{ "or has opened a deploy", { "open=d2" }, "taken" },
};

/* --- promote */

static void source(const struct words *options, _unused_ const char *const *input,
		   struct strbuf *result)
{
	struct lineage lineage = { .source = word(options, "source"),
				   .ancestors = (char *[]){ word(options, "ancestor"), NULL } };
	const struct head head = { .lineage = lineage.source ? &lineage : NULL };

	put(result, branch_is_of(&head, "shop") ? "branch" : NULL);
}

static const struct row sources[] = {
	{ "a branch of the namespace", { "source=shop" }, "branch" },
	{ "of another one", { "source=blog" }, "" },
	{ "of its branch", { "source=pr ancestor=shop" }, "" },
	{ "no branch", { "" }, "" },
};

/* The second input has the services of the source, and the third those of the branch. `ours` and
 * `theirs` have their digests. */
static void promote(const struct words *options, const char *const *input, struct strbuf *result)
{
	_cleanup_(manifest_freep) struct manifest
		*ours = parsed(&manifest_schema, "{'namespace':'shop','services':{%s}}", input[1]),
		*theirs = parsed(&manifest_schema, "{'namespace':'pr','services':{%s}}", input[2]);
	struct release release = { .manifest = ours, .digests = pairs_of(word(options, "ours")) },
		       branch = { .manifest = theirs,
				  .digests = pairs_of(word(options, "theirs")) };

	branch_promote_images(&release, &branch);
	for (size_t i = 0; i < ours->n_services; i++) {
		put(result, ours->services[i].image);
		put(result,
		    ours->services[i].env.count ? ours->services[i].env.items[0].text : NULL);
	}
	put_pairs(result, "", &release.digests);
	pairs_free(&release.digests);
	pairs_free(&branch.digests);
}

#define RUNS(name, tag) "'" name "':{'image':'" name ":" tag "'}"

static const struct row promotions[] = {
	{ "each service gets the branch's image",
	  { "ours=db=a,web=b theirs=db=c,web=d", RUNS("db", "1") "," RUNS("web", "1"),
	    RUNS("web", "2") "," RUNS("db", "2") },
	  "db:2 web:2 db=c,web=d" },
	{ "also under the same tag",
	  { "ours=web=a theirs=web=b", RUNS("web", "1"), RUNS("web", "1") },
	  "web:1 web=b" },
	{ "the old digest does not pin the new image",
	  { "ours=web=a", RUNS("web", "1"), RUNS("web", "2") },
	  "web:2" },
	{ "a service that the branch lacks keeps its image",
	  { "ours=db=a,web=b theirs=web=c", RUNS("db", "1") "," RUNS("web", "1"),
	    RUNS("web", "2") },
	  "db:1 web:2 db=a,web=c" },
	{ "one that only the branch has is not added",
	  { "theirs=db=a,web=b", RUNS("web", "1"), RUNS("db", "2") "," RUNS("web", "2") },
	  "web:2 web=b" },
	{ "the variables stay",
	  { "", "'web':{'image':'web:1','env':{'A':'production'}}",
	    "'web':{'image':'web:2','env':{'A':'test'}}" },
	  "web:2 production" },
};

int main(void)
{
	ROWS_CHECK(combinations, combine);
	ROWS_CHECK(env_files, env_file);
	ok(branch_secret_is_copy("ployz-branch-env-web", false, &(struct pairs){ NULL, 1 }),
	   "a later branch need not ask for a secret that is made of the env file");
	ROWS_CHECK(replacements, replaced);
	ROWS_CHECK(questions, consent);
	for (size_t i = 0; i < ARRAY_SIZE(endings); i++)
		ok(branch_has_failed(endings[i].code) == endings[i].has_failed,
		   "exit code %d %s the branch", endings[i].code,
		   endings[i].has_failed ? "removes" : "keeps");
	ROWS_CHECK(undoings, undo);
	ROWS_CHECK(sources, source);
	ROWS_CHECK(promotions, promote);
	return tap_done();
}
