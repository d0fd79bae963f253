/* `ployzctl rollback`: deploys an earlier revision again, with its original image digests. */
#include "ployzctl/deploy/deploy.h"

static const struct config_row rows[] = {
	{ "to", CONFIG_INT, offsetof(struct deploy_options, to), NULL, "N",
	  "revision to deploy; by default, the previous revision", 1, INT64_MAX },
	{ "yes", CONFIG_BOOL, offsetof(struct deploy_options, yes), NULL, NULL,
	  "do not ask for confirmation before removing all services", 0, 0 },
	{ "why", CONFIG_STRING, offsetof(struct deploy_options, why), NULL, "TEXT",
	  "reason, stored with the revision", 0, 0 },
	{ "verbose", CONFIG_BOOL, offsetof(struct deploy_options, verbose), NULL, NULL,
	  "print the duration of each phase (-v)", 0, 0 },
	CONFIG_END,
};
static const struct short_option shorts[] = { { 'v', "verbose" }, { 0, NULL } };

struct rollback {
	const char *ns;
	struct deploy_task task;
};

static void on_revisions(struct revision *revisions, _unused_ size_t count, void *userdata)
{
	struct rollback *rollback = userdata;
	struct deploy_task *task = &rollback->task;
	const struct release *release = revisions[0].content;
	_cleanup_free_ char *history = xasprintf("run `ployzctl ns history %s`", rollback->ns);
	_cleanup_free_ char *removal =
		xasprintf("to remove all services, run `ployzctl ns rm %s`", rollback->ns);

	if (!release) {
		session_end(task->ctl,
			    session_refuse(FAILURE_NOT_FOUND,
					   revisions[0].release ? history : removal,
					   "cannot roll back namespace %s to revision %lld: %s",
					   rollback->ns, (long long)revisions[0].number,
					   revisions[0].release ? "its manifest is no longer kept"
								: "that revision has no services"));
		return;
	}
	if (!task->ctl->options.json)
		terminal_line(stderr, "namespace %s: rolling back to revision %lld, deployed by %s",
			      rollback->ns, (long long)revisions[0].number,
			      revisions[0].deploy ? revisions[0].deploy : "-");
	task->manifest = release->manifest;
	task->digests = &release->digests;
	task->to = revisions[0].number;
	deploy_task_start(task);
}

static int run(struct rollback *rollback)
{
	struct deploy_task *task = &rollback->task;
	int64_t wanted = task->options->to ? task->options->to : REVISION_BEFORE;
	int code = session_open(task->ctl);

	if (code)
		return code;
	revisions_read(task->ctl, rollback->ns, &wanted, 1, on_revisions, rollback);
	code = session_run(task->ctl);
	follow_free(steal(task->follow));
	return code;
}

int verb_rollback(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	struct deploy_options options = { 0 };
	struct rollback rollback = { .task = { .ctl = ctl,
					       .options = &options,
					       .verb = "rollback",
					       .subject = SUBJECT_ROLLBACK } };
	CLEANUP_OPTIONS(rows, &options);
	int code =
		arguments_take(ctl, "rollback", rows, shorts, &options, argc, argv, 1, 1, &words);

	if (!code)
		code = namespace_argument(words[0]);
	if (!code) {
		options.plan_seq = -1;
		rollback.ns = words[0];
		code = run(&rollback);
	}
	return MAX2(code, 0);
}
