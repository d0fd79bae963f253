/* Makes a deploy task return a namespace to an earlier revision. */
#include "ployzctl/client/deploy/deploy.h"
#include "ployzctl/client/deploy/rollback-values.h"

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

int rollback_prepare_changed(struct deploy_task *task, const struct values *values)
{
	struct global_options *options = &task->ctl->options;

	terminal_line(
		stderr,
		"the branch keeps its newer own values, so any change is recorded as a deploy");
	if (!options->why)
		options->why = xasprintf("rollback to revision %lld, with the values of the branch",
					 (long long)task->to);
	task->subject = SUBJECT_DEPLOY;
	task->supplied = values->supplied;
	return options->dry_run ? 0 : versions_store(values);
}

int rollback_prepare(struct deploy_task *task, const char *ns, const struct revisions *revisions,
		     struct rollback_values *values)
{
	const struct revision *revision = &revisions->items[0];

	if (!revision->content)
		return refuse_missing(ns, revision);
	if (!task->ctl->options.json)
		terminal_line(stderr, "namespace %s: %s to revision %lld, deployed by %s", ns,
			      task->ctl->options.dry_run ? "would roll back" : "rolling back",
			      (long long)revision->number,
			      revision->deploy ? revision->deploy : "-");
	task->verb = VERB_ROLLBACK;
	task->subject = SUBJECT_ROLLBACK;
	task->manifest = revision->content->manifest;
	task->digests = &revision->content->digests;
	task->references = &revision->content->references;
	task->to = revision->number;
	task->values = &values->values;
	return rollback_values_apply(values, task->ctl, revisions);
}

int rollback_unattended(struct deploy_task *task, const char *ns, int64_t to)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(revisions_clear) struct revisions revisions = { 0 };
	_cleanup_(rollback_values_clear) struct rollback_values values = { 0 };
	int code;

	if (revisions_read(task->ctl, ns, &to, 1, &revisions, &failure) < 0)
		return await_report(task->ctl, &failure);
	code = rollback_prepare(task, ns, &revisions, &values);
	if (!code && values.is_changed)
		code = rollback_prepare_changed(task, &values.values);
	task->no_port_check = true;
	if (!code)
		code = deploy_task_plan(task);
	if (!code)
		code = deploy_task_submit(task);
	if (task->committed && values.is_changed)
		record_store(&values.values);
	task->manifest = NULL;
	task->digests = NULL;
	task->references = NULL;
	task->values = NULL;
	task->supplied = NULL;
	return code;
}
