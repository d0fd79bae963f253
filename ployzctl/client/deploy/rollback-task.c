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

/* An older leased would ignore `versions`. */
static int needs_deploy(struct ployzctl *ctl, const struct rollback_values *r, bool *ret)
{
	_cleanup_(keyring_clear) struct keyring keyring = { .members = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **older = NULL;

	if (r->kept && await_keyring(ctl, KEYRING_MACHINES, &keyring, &failure) < 0)
		return await_report(ctl, &failure);
	older = keyring_older_members(&keyring);
	*ret = r->is_changed || older;
	return 0;
}

/* Without the new version, the variables are those that the revision has had. */
int rollback_store_values(void *userdata)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct rollback_values *r = userdata;

	if (r->next &&
	    stored_write(&r->reader, r->stored, r->next, r->values.manifest, r->head, &failure) < 0)
		terminal_line(stderr, "warning: a deploy without .env may lack newer variables: %s",
			      failure.message ?: "interrupted");
	return versions_store(&r->values);
}

int rollback_take_values(struct deploy_task *task, struct rollback_values *r)
{
	struct global_options *options = &task->ctl->options;
	bool is_deploy = false;
	int code = needs_deploy(task->ctl, r, &is_deploy);

	if (is_deploy) {
		terminal_line(stderr, "with the newer values, any change is recorded as a deploy");
		options->why = options->why
				       ?: xasprintf("rollback to revision %lld, with newer values",
						    (long long)task->to);
		task->subject = SUBJECT_DEPLOY;
	}
	task->supplied = r->values.supplied;
	task->versions = r->versions;
	task->before_submit = rollback_store_values;
	task->userdata = r;
	return code;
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
	_cleanup_(rollback_values_clear) struct rollback_values values = { .earlier =
										   EARLIER_UNDONE };
	int code;

	if (revisions_read(task->ctl, ns, &to, 1, &revisions, &failure) < 0)
		return await_report(task->ctl, &failure);
	code = rollback_prepare(task, ns, &revisions, &values);
	if (!code)
		code = rollback_take_values(task, &values);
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
	task->before_submit = NULL;
	return code;
}
