/* Plans a deploy of any verb, submits it and follows its progress. */
#include "ployzctl/deploy/deploy.h"
#include "ployzctl/older.h"

/* Prints the plan without its refusals, because the error message that follows lists them. */
static void show_plan(const struct deploy_task *task, const struct plan *plan)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	struct plan shown = *plan;

	if (task->ctl->options.json)
		return;
	shown.changes = plan->changes || plan->n_refusals;
	shown.n_refusals = 0;
	tree_plan(&shown, task->source, &text);
	fputs(text.text, task->dry_run ? stdout : stderr);
}

int deploy_task_refuse(const struct deploy_task *task, const struct plan *plan)
{
	_cleanup_(strv_freep) char **lines = tree_refusals(plan, task->source);
	_cleanup_free_ char *reasons = strv_join(lines, "\n");
	const char *verb = streq(task->verb, "rollback") ? "roll back" : task->verb;

	if (task->relocation && plan->n_refusals &&
	    (plan->refusals[0].complete || older_text_is_complete(&plan->refusals[0])))
		return session_refuse_lines(FAILURE_REFUSED, NULL, "%s", reasons);
	if (task->relocation && task->relocation->service)
		return session_refuse_lines(FAILURE_REFUSED, NULL, "cannot migrate %s/%s: %s",
					    plan->ns, task->relocation->service, reasons);
	if (task->lineage || streq(verb, "promote"))
		verb = "deploy";
	return session_refuse_lines(plan_failure_code(plan), NULL, "cannot %s namespace %s: %s",
				    verb, plan->ns, reasons);
}

/* A plan that removes everything requires --yes or interactive confirmation. */
static bool confirmed(const struct deploy_task *task, const struct plan *plan, int *ret_code)
{
	_cleanup_free_ char *question =
		xasprintf("Remove all services and routes of namespace %s?", plan->ns);
	_cleanup_free_ char *what =
		xasprintf("remove all services and routes of namespace %s", plan->ns);

	return session_confirm(!plan->removes_all || task->options->yes, question, what, ret_code);
}

static void end(struct deploy_task *task, int exit_code)
{
	if (task->ended)
		task->ended(task, exit_code);
	else
		session_end(task->ctl, exit_code);
}

/* The revision is committed, so every failure is reported like a route that is not served. */
static void on_obtained(int exit_code, void *userdata)
{
	struct deploy_task *task = userdata;

	end(task, task->exit_code ? task->exit_code : exit_code ? EXIT_NO : EXIT_DONE);
}

static void on_ended(int exit_code, const struct deploy *record, void *userdata)
{
	struct deploy_task *task = userdata;

	task->exit_code = exit_code;
	if (record && (record->phase == DEPLOY_DONE || record->phase == DEPLOY_CLEANUP_PENDING) &&
	    !task->relocation && tls_is_needed(task->manifest))
		obtain_certificates(task->ctl, SUBJECT_CERT_RENEW,
				    &(struct cert_request){ .ns = task->manifest->ns }, on_obtained,
				    task);
	else
		end(task, exit_code);
}

static void submit(void *userdata)
{
	struct deploy_task *task = userdata;
	_cleanup_free_ char *deploy = id_new();
	/* leased reads the manifest from the store. */
	bool stored = task->subject != SUBJECT_DEPLOY && task->subject != SUBJECT_BRANCH;
	const struct deploy_request request = {
		.deploy = deploy,
		.ns = stored ? task->manifest->ns : NULL,
		.manifest = stored ? NULL : (struct manifest *)task->manifest,
		.verb = (char *)task->verb,
		.from = (char *)task->ctl->machine,
		.why = task->options->why,
		.yes = task->options->yes || task->removes_all, /* the user has already confirmed */
		.plan_seq = task->options->plan_seq >= 0 ? task->options->plan_seq : task->sequence,
		.to = task->to,
		.relocation = task->relocation,
		.lineage = task->lineage,
		.fills = task->fills,
		.n_fills = task->n_fills,
		.digests = task->digests && !stored ? *task->digests : (struct pairs){ NULL, 0 },
	};
	const struct follow_options options = {
		.request = &request,
		.subject = task->subject,
		.deploy = deploy,
		.ns = task->manifest->ns,
		.machine = task->ctl->machine,
		.verbose = task->options->verbose,
		.report = true,
	};

	if (!task->ctl->options.json)
		terminal_line(stderr, "deploy %s", deploy);
	snprintf(task->deploy, sizeof(task->deploy), "%s", deploy);
	task->follow = follow_new(task->ctl, &options, on_ended, task);
}

static void on_kept(const struct failure *failure, _unused_ const void *answer, void *userdata)
{
	struct deploy_task *task = userdata;
	/* The gateways usually still have the secrets of a stored revision. */
	const bool needed = task->subject == SUBJECT_DEPLOY || task->subject == SUBJECT_BRANCH;
	const int code = failure ? session_report(failure) : EXIT_DONE;

	if (failure && needed)
		end(task, code == EXIT_NO_QUORUM ? code : EXIT_FAILED);
	else
		submit(task);
}

static void keep_secrets(void *userdata)
{
	struct deploy_task *task = userdata;

	if (!task->relocation && manifest_has_route_secrets(task->manifest))
		lend_secrets(task->ctl, SUBJECT_CERT_KEEP, task->manifest, on_kept, task);
	else
		submit(task);
}

void deploy_task_submit(struct deploy_task *task, const struct plan *plan)
{
	secrets_share_logins(task->ctl, task->manifest, plan, keep_secrets, task);
}

static void on_planned(const struct plan *plan, void *userdata)
{
	struct deploy_task *task = userdata;
	_cleanup_(failure_clear) struct failure unknown = FAILURE_INIT;
	int code = EXIT_DONE;

	if (!plan->head && streq(task->verb, "remove")) {
		namespace_unknown(plan->ns, &unknown);
		session_fail(task->ctl, &unknown);
		return;
	}
	show_plan(task, plan);
	task->removes_all = plan->removes_all;
	task->sequence = plan->sequence;
	if (plan->n_refusals)
		session_end(task->ctl, deploy_task_refuse(task, plan));
	else if (task->review)
		task->review(task, plan);
	else if (!confirmed(task, plan, &code))
		session_end(task->ctl, code);
	else
		deploy_task_submit(task, plan);
}

static void on_prepared(void *userdata)
{
	struct deploy_task *task = userdata;
	struct plan_request request = {
		.manifest = task->manifest,
		.relocation = task->relocation,
		.fills = task->lineage ? task->lineage->volumes : task->fills,
		.n_fills = task->lineage ? task->lineage->n_volumes : task->n_fills,
	};

	if (task->digests)
		request.digests = *task->digests;
	plan_request(task->ctl, &request, on_planned, task);
}

void deploy_task_start(struct deploy_task *task)
{
	if (task->lineage)
		on_prepared(task);
	else
		secrets_prepare(task->ctl, task->manifest, task->supplied, !task->dry_run,
				on_prepared, task);
}
