/* `ployzctl rollback`: deploys an earlier revision again, with its original image digests. */
#include "ployzctl/data/data.h"

struct rollback_options {
	struct deploy_options deploy;
	bool with_data;
};
static const struct config_row rows[] = {
	{ "to", CONFIG_INT, offsetof(struct rollback_options, deploy.to), NULL, "N",
	  "revision to deploy; by default, the previous revision", 1, INT64_MAX },
	{ "with-data", CONFIG_BOOL, offsetof(struct rollback_options, with_data), NULL, NULL,
	  "also return the volumes to their snapshots from the end of that revision", 0, 0 },
	{ "yes", CONFIG_BOOL, offsetof(struct rollback_options, deploy.yes), NULL, NULL,
	  "do not ask for confirmation before removing all services or replacing data", 0, 0 },
	{ "why", CONFIG_STRING, offsetof(struct rollback_options, deploy.why), NULL, "TEXT",
	  "reason, stored with the revision", 0, 0 },
	{ "verbose", CONFIG_BOOL, offsetof(struct rollback_options, deploy.verbose), NULL, NULL,
	  "print the duration of each phase (-v)", 0, 0 },
	CONFIG_END,
};
static const struct short_option shorts[] = { { 'v', "verbose" }, { 0, NULL } };

struct reading {
	bool done;
	const struct revision *revisions;
};

static void on_revisions(struct revision *revisions, _unused_ size_t count, void *userdata)
{
	*(struct reading *)userdata = (struct reading){ true, revisions };
}

static int refuse_missing(const char *ns, const struct revision *revision)
{
	_cleanup_free_ char *history = xasprintf("run `ployzctl ns history %s`", ns);
	_cleanup_free_ char *removal =
		xasprintf("to remove all services, run `ployzctl ns rm %s`", ns);

	return session_refuse(FAILURE_NOT_FOUND, revision->release ? history : removal,
			      "cannot roll back namespace %s to revision %lld: %s", ns,
			      (long long)revision->number,
			      revision->release ? "its manifest is no longer kept"
						: "that revision has no services");
}

static int redeploy(struct ployzctl *ctl, const struct deploy_options *options,
		    const struct revision *revision)
{
	struct deploy_task task = { .ctl = ctl,
				    .options = options,
				    .verb = "rollback",
				    .subject = SUBJECT_ROLLBACK,
				    .manifest = revision->content->manifest,
				    .digests = &revision->content->digests,
				    .to = revision->number };
	int code;

	deploy_task_start(&task);
	code = session_run(ctl);
	follow_free(task.follow);
	return code;
}

static int run(struct ployzctl *ctl, const struct rollback_options *options, const char *ns)
{
	const int64_t wanted[] = { options->deploy.to ? options->deploy.to : REVISION_BEFORE,
				   REVISION_CURRENT };
	struct reading reading = { 0 };
	const struct revision *revision;
	int code = options->with_data
			   ? features_require(ctl, FEATURE_BRANCHES, "rollback --with-data")
			   : 0;

	if (code)
		return code;
	revisions_read(ctl, ns, wanted, options->with_data ? 2 : 1, on_revisions, &reading);
	code = await_flag(ctl, &reading.done);
	if (code)
		return code;
	revision = &reading.revisions[0];
	if (!revision->content)
		return refuse_missing(ns, revision);
	if (!ctl->options.json)
		terminal_line(stderr, "namespace %s: rolling back to revision %lld, deployed by %s",
			      ns, (long long)revision->number,
			      revision->deploy ? revision->deploy : "-");
	if (!options->with_data)
		return redeploy(ctl, &options->deploy, revision);
	return restore_revision(ctl, &options->deploy, revision, reading.revisions[1].content);
}

int verb_rollback(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	struct rollback_options options = { 0 };
	CLEANUP_OPTIONS(rows, &options);
	int code =
		arguments_take(ctl, "rollback", rows, shorts, &options, argc, argv, 1, 1, &words);

	if (!code)
		code = namespace_argument(words[0]);
	if (!code)
		code = session_open(ctl);
	options.deploy.plan_seq = -1;
	return code ? MAX2(code, 0) : run(ctl, &options, words[0]);
}
