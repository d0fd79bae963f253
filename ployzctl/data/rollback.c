/* `ployzctl rollback`: deploys an earlier revision again, with its original image digests. */
#include "ployzctl/data/data.h"

struct rollback_options {
	int64_t to;
	bool current, with_data;
};
static const struct config_row rows[] = {
	{ "to", CONFIG_INT, offsetof(struct rollback_options, to), NULL, "N",
	  "revision to deploy; by default, the previous revision", 1, INT64_MAX },
	{ "current", CONFIG_BOOL, offsetof(struct rollback_options, current), NULL, NULL,
	  "deploy the committed revision again, to start the instances that it lacks", 0, 0 },
	{ "with-data", CONFIG_BOOL, offsetof(struct rollback_options, with_data), NULL, NULL,
	  "also return the volumes to their snapshots from the end of that revision", 0, 0 },
	OPTION_YES(" before removing all services, replacing data or starting without it"),
	OPTION_DEPLOY_DRY_RUN,
	OPTION_DEPLOY_WHY,
	OPTION_WAIT,
	OPTION_DEPLOY_VERBOSE,
	CONFIG_END,
};
const struct verb_options options_rollback = { rows, sizeof(struct rollback_options), NULL };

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

/* Makes `task` the rollback to the revision. */
static int prepare(struct deploy_task *task, const char *ns, const struct revision *revision)
{
	if (!revision->content)
		return refuse_missing(ns, revision);
	if (!task->ctl->options.json)
		terminal_line(stderr, "namespace %s: %s to revision %lld, deployed by %s", ns,
			      task->ctl->options.dry_run ? "would roll back" : "rolling back",
			      (long long)revision->number,
			      revision->deploy ? revision->deploy : "-");
	task->verb = "rollback";
	task->subject = SUBJECT_ROLLBACK;
	task->manifest = revision->content->manifest;
	task->digests = &revision->content->digests;
	task->to = revision->number;
	return 0;
}

int rollback_unattended(struct deploy_task *task, const char *ns, int64_t to)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(revisions_clear) struct revisions revisions = { 0 };
	int code;

	if (revisions_read(task->ctl, ns, &to, 1, &revisions, &failure) < 0)
		return await_report(task->ctl, &failure);
	code = prepare(task, ns, &revisions.items[0]);
	if (!code)
		code = deploy_task_plan(task);
	if (!code)
		code = deploy_task_submit(task);
	task->manifest = NULL;
	task->digests = NULL;
	return code;
}

int verb_rollback(struct ployzctl *ctl, const struct command *command)
{
	const struct rollback_options *options = command->options;
	const char *ns = command->words[0];
	int64_t wanted[] = { options->to ? options->to : REVISION_BEFORE, REVISION_CURRENT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(revisions_clear) struct revisions revisions = { 0 };
	_cleanup_(deploy_task_clear) struct deploy_task task = { .ctl = ctl };
	const struct revision *revision = &revisions.items[0];
	int code = 0;

	if (options->current && (options->to || options->with_data))
		return session_refuse(
			FAILURE_INVALID, "give only one of them",
			"cannot use --current with %s: that option needs another revision",
			options->to ? "--to" : "--with-data");
	if (options->current)
		wanted[0] = REVISION_CURRENT;
	code = session_open(ctl);
	if (!code && options->with_data)
		code = features_require(ctl, FEATURE_BRANCHES, "rollback --with-data");
	if (code)
		return code;
	if (revisions_read(ctl, ns, wanted, options->with_data ? 2 : 1, &revisions, &failure) < 0)
		return await_report(ctl, &failure);
	code = prepare(&task, ns, revision);
	if (code)
		return code;
	if (!options->with_data)
		return deploy_task_run(&task);
	return restore_revision(ctl, revision, revisions.items[1].content);
}
