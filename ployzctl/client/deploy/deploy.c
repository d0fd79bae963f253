/* Plans a deploy of any verb, submits it and follows its progress. */
#include "lib/model/rules/room.h"
#include "ployzctl/client/deploy/deploy.h"

#include "lib/model/gateway/passwords.h"
#include "lib/model/gateway/tls.h"
#include "lib/model/namespace/approval.h"
#include "ployzctl/client/deploy/brief.h"
#include "ployzctl/client/deploy/isolation.h"
#include "ployzctl/client/deploy/mistakes.h"

static void print_warnings(const struct plan *plan)
{
	_cleanup_(strv_freep) char **warnings = tree_warnings(plan, true);

	for (char **warning = warnings; warning && *warning; warning++)
		terminal_line(stderr, "warning: namespace %s: %s", plan->ns, *warning);
}

/* Prints the plan without its refusals, because the error message that follows lists them. */
static void show_plan(const struct deploy_task *task, const struct plan *plan)
{
	_cleanup_(differences_clear) struct differences written = { NULL, 0 };
	struct plan shown = *plan;

	if (task->is_step && task->failover)
		print_warnings(plan);
	if (task->ctl->options.json || task->is_step)
		return;
	if (screen_is_brief(task->ctl) && (task->written || !task->source))
		shown = plan_as_written(plan, task->written, &written);
	if (brief_is_wanted(task->ctl)) {
		_cleanup_(strv_freep) char **lines = tree_brief(&shown);

		for (char **line = lines; *line; line++)
			terminal_line(stderr, "%s", *line);
		return;
	}
	shown.changes = plan->changes || plan->n_refusals;
	shown.n_refusals = 0;
	tree_print(task->ctl->options.dry_run ? stdout : stderr, &shown, task->source);
}

static char **refusal_lines(const struct deploy_task *task, const struct plan *plan)
{
	_cleanup_(strv_freep) char **lines = tree_refusals(plan, task->source);
	char **adapted = NULL;

	for (char **line = lines; line && *line; line++)
		strv_push(&adapted, operation_next_step(task->verb, *line));
	return adapted;
}

int deploy_task_refuse(const struct deploy_task *task, const struct plan *plan)
{
	_cleanup_(strv_freep) char **lines = refusal_lines(task, plan);
	const char *first = lines ? lines[0] : "";
	char *const *others = lines ? lines + 1 : NULL;

	if (task->relocation && plan->n_refusals && plan->refusals[0].complete)
		return session_refuse_details(FAILURE_REFUSED, NULL, others, "%s", first);
	if (task->relocation && task->relocation->service)
		return session_refuse_details(FAILURE_REFUSED, NULL, others,
					      "cannot migrate %s/%s: %s", plan->ns,
					      task->relocation->service, first);
	return session_refuse_details(plan_failure_code(plan), NULL, others,
				      "cannot %s namespace %s: %s",
				      operation_of(task->verb)->action, plan->ns, first);
}

static int choose_secrets(const struct deploy_task *task, struct failure *failure)
{
	_cleanup_free_ char *before = task->to ? manifest_hash(task->manifest) : nullptr;
	_cleanup_free_ char *after = nullptr;
	int r = 0;

	/* A backup goes back like a rollback. A copy of it has no newer passwords. */
	passwords_unpin(task->manifest,
			operation_has(task->verb, TRAIT_FROM_BACKUP) && !task->lineage
				? VERB_ROLLBACK
				: task->verb,
			task->supplied);
	r = secrets_prepare(task->ctl, task->manifest, task->supplied, !task->ctl->options.dry_run,
			    failure);
	after = before && r == 0 ? manifest_hash(task->manifest) : nullptr;
	if (after && !streq(before, after))
		terminal_line(stderr, "routes use the newest passwords, not those of revision %lld",
			      (long long)task->to);
	return r;
}

int deploy_task_plan(struct deploy_task *task)
{
	struct ployzctl *ctl = task->ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct plan_request request = {
		.manifest = task->manifest,
		.relocation = task->relocation,
		.lineage = (struct lineage *)task->lineage,
		.fills = task->lineage ? task->lineage->volumes : task->fills,
		.n_fills = task->lineage ? task->lineage->n_volumes : task->n_fills,
		.pull = task->pull,
		.failover = task->failover,
		.takeover = task->takeover,
	};

	plan_free(steal(task->plan));
	if (task->digests)
		request.digests = *task->digests;
	if (task->references)
		request.references = *task->references;
	if (!task->lineage && choose_secrets(task, &failure) < 0)
		return await_report(ctl, &failure);
	if (plan_request(ctl, &request, &task->plan, &failure) < 0)
		return await_report(ctl, &failure);
	if (!task->plan->head && operation_has(task->verb, TRAIT_REMOVES))
		return namespace_report(task->plan->ns);
	if (task->resets_env)
		mistakes_drop_warnings(task->plan, WARNING_BRANCH_LOSES_ENV);
	if (task->unnamed)
		mistakes_check_unnamed(task->plan, task->manifest, task->is_foreign);
	if (task->keeps_data)
		mistakes_refuse(ctl, task->plan);
	if (task->is_edited)
		mistakes_refuse_opening(ctl, task->plan);
	if (task->values)
		compare_drop_unchanged(task->values, &task->plan->differences);
	show_plan(task, task->plan);
	if (approval_check(task->plan, task->digest, &failure) < 0)
		return session_report(&failure);
	return task->plan->n_refusals ? deploy_task_refuse(task, task->plan) : 0;
}

int deploy_task_measure(struct deploy_task *task)
{
	struct ployzctl *ctl = task->ctl;
	const char *origin = task->lineage ? task->lineage->source : NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(moves_freep) struct moves *moves = NULL;

	if ((task->takeover
		     ? moves_measure_takeover(ctl, task->plan, task->takeover, &moves, &failure)
		     : moves_measure(ctl, task->plan, origin, room_claim_of(task->verb), &moves,
				     &failure)) < 0)
		return await_report(ctl, &failure);
	if (!moves && task->plan->n_refusals)
		return deploy_task_refuse(task, task->plan);
	if (!moves) {
		if (ctl->options.json && !ctl->hides_results)
			session_json(&plan_schema, task->plan);
		return 0;
	}
	moves_set_limit(moves, task->manifest, ctl->options.max_pause);
	task->n_copies = moves_count(moves);
	if (ctl->options.dry_run && !ctl->hides_results)
		moves_show(ctl, moves);
	else if (screen_is_step(ctl))
		moves_warn(moves, stderr);
	else if (!ctl->options.json || ctl->hides_results)
		moves_print(moves, stderr);
	return 0;
}

/* Whether leased reads the manifest from the store. */
static bool is_stored(const struct deploy_task *task)
{
	return task->subject != SUBJECT_DEPLOY && task->subject != SUBJECT_BRANCH &&
	       task->subject != SUBJECT_RECOVER && !task->failover;
}

/* Has certd keep the secrets of the routes. */
static int keep_secrets(const struct deploy_task *task)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int code;

	if (task->relocation || !manifest_has_route_secrets(task->manifest) ||
	    lend_secrets(task->ctl, SUBJECT_CERT_KEEP, task->manifest, NULL, &failure) == 0)
		return 0;
	code = await_report(task->ctl, &failure);
	if (task->ctl->ended)
		return code;
	/* The gateways usually still have the secrets of a stored revision. */
	if (is_stored(task) || task->failover)
		return 0;
	return code == EXIT_NO_QUORUM ? code : EXIT_FAILED;
}

static char *const *absent_machines(const struct deploy_task *task)
{
	return brief_is_wanted(task->ctl) || task->failover ? task->plan->unreachable : NULL;
}

static int execute(struct deploy_task *task, struct deploy **ret_record)
{
	struct ployzctl *ctl = task->ctl;
	_cleanup_free_ char *deploy = id_new();
	bool stored = is_stored(task);
	const struct deploy_request request = {
		.deploy = deploy,
		.ns = stored ? task->manifest->ns : NULL,
		.manifest = stored ? NULL : (struct manifest *)task->manifest,
		.verb = (char *)task->verb,
		.from = (char *)ctl->machine,
		.why = ctl->options.why,
		/* The user has confirmed a plan that removes everything. */
		.yes = ctl->options.yes || task->plan->removes_all || task->confirmed,
		.plan_seq = task->approved ? task->plan_seq : task->plan->sequence,
		.approved = task->digest,
		.to = task->to,
		.relocation = task->relocation,
		.lineage = task->lineage,
		.fills = task->fills,
		.n_fills = task->n_fills,
		.digests = task->digests && !stored ? *task->digests : (struct pairs){ NULL, 0 },
		.backup = task->backup,
		.note_hashes = task->note_hashes,
		.project = task->project,
		.pull = task->pull,
		.failover = task->failover,
		.takeover = task->takeover,
		.no_port_check = task->no_port_check,
		.internal = task->internal,
		.not_a_copy = task->not_a_copy,
		.hostnames = task->hostnames,
		.builds = task->builds,
		.versions = task->versions,
		.restart_followers =
			task->relocation || task->plan->followers || task->plan->unready_followers,
		.references = task->references ? *task->references : (struct pairs){ NULL, 0 },
	};
	const struct follow_options options = {
		.request = &request,
		.subject = task->subject,
		.deploy = deploy,
		.ns = task->manifest->ns,
		.machine = ctl->machine,
		.verbose = ctl->options.verbose,
		.report = true,
		.replan = task->replan,
		.last = &task->last,
		.absent = absent_machines(task),
		.hides_failure = task->hides_failure,
		.meanwhile = task->meanwhile,
		.userdata = task->userdata,
	};

	if (!ctl->options.json)
		screen_result(ctl, stderr, "deploy %s", deploy);
	snprintf(task->deploy, sizeof(task->deploy), "%s", deploy);
	return follow_submit(ctl, &options, ret_record);
}

/* Returns the exit code of a committed deploy, which is `code` so far. */
static int add_certificates(const struct deploy_task *task, int code)
{
	struct ployzctl *ctl = task->ctl;
	int certificates = 0;

	if (ctl->signalled || task->relocation || !tls_is_needed(task->manifest))
		return code;
	certificates = obtain_certificates(ctl, SUBJECT_CERT_RENEW,
					   &(struct cert_request){ .ns = task->manifest->ns });
	if (ctl->ended)
		return certificates;
	/* The revision is committed, so every failure is reported like a route that is not served.
	 */
	return !code && certificates ? EXIT_NO : code;
}

int deploy_task_submit(struct deploy_task *task)
{
	struct ployzctl *ctl = task->ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct deploy *record = NULL;
	int code;

	if (secrets_share_logins(ctl, task->manifest, task->plan, &failure) < 0)
		return await_report(ctl, &failure);
	deploy_free(steal(task->record));
	code = task->before_submit ? task->before_submit(task->userdata) : 0;
	if (!code)
		code = keep_secrets(task) ?: execute(task, &task->record);
	record = task->record;
	/* A deploy that has waited for the lease has a new id. */
	if (record)
		snprintf(task->deploy, sizeof(task->deploy), "%s", record->deploy);
	task->committed =
		record && (record->phase == DEPLOY_DONE || record->phase == DEPLOY_CLEANUP_PENDING);
	task->revision = task->committed && record->changed ? record->revision : 0;
	if (!task->hides_failure)
		isolation_explain(ctl, record, task->lineage);
	if (!task->committed || task->is_step || task->failover)
		return code;
	code = add_certificates(task, code);
	ending_print(task, record, absent_machines(task));
	return code;
}

int deploy_task_check_sequence(const struct deploy_task *task, const struct plan *plan)
{
	if (!task->approved || task->plan_seq == plan->sequence)
		return 0;
	return session_refuse(
		FAILURE_STALE, "run `ployzctl plan` again",
		"cannot execute the plan: namespace %s has changed since sequence %lld", plan->ns,
		(long long)task->plan_seq);
}

static int finish_dry_run(struct deploy_task *task)
{
	int code = deploy_task_check_sequence(task, task->plan);

	if (!code && task->to)
		code = mistakes_confirm_rollback(task);
	return code ?: deploy_task_measure(task);
}

int deploy_task_run(struct deploy_task *task)
{
	const char *ns = task->manifest->ns;
	_cleanup_free_ char *question =
		xasprintf("Remove all services, routes and logs of namespace %s?", ns);
	_cleanup_free_ char *what = xasprintf("remove all services and routes of namespace %s", ns);
	int code = deploy_task_plan(task);

	if (code)
		return code;
	assert(task->plan);
	if (task->ctl->options.dry_run)
		return finish_dry_run(task);
	if (!session_confirm(task->ctl->options.yes || !task->plan->removes_all, question, what,
			     &code))
		return code;
	if (task->to)
		code = mistakes_confirm_rollback(task);
	return code ? code : deploy_task_submit(task);
}

void deploy_task_clear(struct deploy_task *task)
{
	for (size_t i = 0; i < task->n_fills; i++)
		codec_clear(&fill_schema, &task->fills[i]);
	free(task->fills);
	deploy_free(task->record);
	plan_free(task->plan);
}
