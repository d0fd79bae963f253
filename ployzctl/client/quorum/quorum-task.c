/* Plans, signs, submits and follows a quorum change. */
#include "lib/crypto/signature.h"
#include "ployzctl/client/quorum/quorum.h"
#include "ployzctl/core/screen.h"

#define PROGRESS_USEC 200000ull

int quorum_task_plan(struct ployzctl *ctl, const struct quorum_request *request,
		     struct quorum_plan **ret, struct failure *failure)
{
	const int r = await_answer(ctl, SUBJECT_QUORUM_PLAN, request, PLAN_USEC, ret, failure);

	/* Take the names from the plan, because names_read may fail to reach both the mirror and
	 * the store just after a quorum change. */
	for (size_t i = 0; r == 0 && i < (*ret)->n_machines; i++)
		names_learn(ctl, (*ret)->machines[i].machine, (*ret)->machines[i].name);
	return r;
}

static void suggest_removals(const struct quorum_plan *plan)
{
	for (size_t i = 0; i < plan->n_machines; i++)
		if (!plan->machines[i].probe)
			terminal_line(stderr,
				      "machine %s does not answer; if it is lost, run `ployzctl "
				      "machine rm --force %s`",
				      plan->machines[i].name, plan->machines[i].name);
}

static void print_result(const struct quorum_task *task, const struct quorum_plan *plan)
{
	if (task->ctl->options.json) {
		session_json(&quorum_plan_schema, plan);
	} else {
		_cleanup_free_ char *summary = quorum_plan_summary(
			plan, task->request.verb == QUORUM_VACATE ? task->request.machine : NULL);

		if (!screen_omits(task->ctl))
			quorum_streams_table(stdout, plan);
		terminal_line(stdout, "%s", summary);
		fflush(stdout);
		if (task->request.verb == QUORUM_RECOVER && !task->request.backup)
			suggest_removals(plan);
	}
}

/* --- following a change */

/* Prints the steps that are new. */
static void print_steps(const struct ployzctl *ctl, const struct quorum_change *change,
			size_t *printed)
{
	*printed = MIN2(*printed, strv_count(change->steps));
	while (*printed < strv_count(change->steps))
		screen_detail(ctl, stderr, "  %s", change->steps[(*printed)++]);
}

/* Sends `order`, unless it is NULL, and polls the change until it has ended. Errors are tolerated
 * for SILENT_USEC, because the local bus may restart during the change. */
static int poll_change(struct ployzctl *ctl, const struct change_ref *ref,
		       const struct quorum_order *order, struct quorum_change **ret)
{
	uint64_t answered_usec = boot_now_usec();
	size_t printed = 0;

	do {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(quorum_change_freep) struct quorum_change *change = NULL;

		if (order)
			await_machine(ctl, SUBJECT_QUORUM_CHANGE, order->coordinator, order,
				      REQUEST_USEC, &change, &failure);
		else
			await_machine(ctl, SUBJECT_QUORUM_PROGRESS, ctl->local, ref, REQUEST_USEC,
				      &change, &failure);
		/* Without an answer the order may still have been accepted. */
		if (order && failure_is_set(&failure) && failure.code != FAILURE_UNKNOWN &&
		    failure.code != FAILURE_TIMEOUT)
			return session_report(&failure);
		order = NULL;
		if (change) {
			answered_usec = boot_now_usec();
			print_steps(ctl, change, &printed);
		}
		if (change && change->ended) {
			*ret = steal(change);
			return 0;
		}
		if (failure_is_set(&failure) && boot_now_usec() - answered_usec >= SILENT_USEC)
			return session_refuse(
				FAILURE_UNKNOWN, "run `ployzctl quorum show` to see the outcome",
				"cannot follow the quorum change: %s", failure.message);
	} while (await_pause(ctl, PROGRESS_USEC) == 0);
	return await_report(ctl, NULL);
}

/* A signal ends the session meanwhile, also for a verb that otherwise finishes its stage. */
static int follow(struct ployzctl *ctl, const struct change_ref *ref,
		  const struct quorum_order *order, struct quorum_change **ret)
{
	const loop_fn interrupted = steal(ctl->interrupted);
	int code;

	ctl->in_doubt = order != NULL;
	/* The restart of the local bus is a part of the change, and needs no warning. */
	if (screen_omits(ctl))
		log_set_level(LOG_ERR);
	code = poll_change(ctl, ref, order, ret);
	log_set_level(LOG_WARNING);
	ctl->in_doubt = false;
	ctl->interrupted = interrupted;
	if (code == EXIT_INTERRUPTED)
		terminal_line(stderr,
			      "the change continues on machine %s; repeat the command to follow it",
			      ref->coordinator);
	return code;
}

/* --- making a change */

static void sign(const struct context *context, struct quorum *next)
{
	_cleanup_free_ char *text = NULL;

	free(next->operator_);
	free(next->signature);
	next->operator_ = xstrdup(context->operator_);
	text = quorum_text(next);
	next->signature = signature_make(context->signing_key, text);
}

static int report_end(const struct quorum_task *task, const struct quorum_change *change)
{
	static const struct quorum_request show = { .verb = QUORUM_SHOW };
	struct ployzctl *ctl = task->ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(quorum_plan_freep) struct quorum_plan *plan = NULL;
	_cleanup_free_ char *paused = duration_human((uint64_t)change->paused_ms * 1000);

	if (ctl->options.json && !task->quiet)
		session_json(&quorum_change_schema, change);
	if (change->error)
		return session_report(&(struct failure){
			.code = change->code, .message = change->error, .hint = change->hint });
	if (change->paused_ms)
		screen_result(ctl, stderr, "writes were paused for %s", paused);
	if (quorum_task_plan(ctl, &show, &plan, &failure) == -EINTR)
		return await_report(ctl, NULL);
	if (task->quiet)
		return EXIT_DONE;
	if (plan)
		print_result(task, plan);
	else
		terminal_line(stderr, "cannot read the state of the quorum after the change: %s",
			      failure.message);
	return EXIT_DONE;
}

static int execute(const struct quorum_task *task, const struct quorum_plan *plan)
{
	struct quorum_order *order = plan->order;
	const struct change_ref ref = { .coordinator = order->coordinator, .id = order->id };
	_cleanup_free_ char *text = quorum_order_text(plan);
	_cleanup_(quorum_change_freep) struct quorum_change *change = NULL;
	int code = 0;

	screen_result(task->ctl, stderr, "%s", text);
	if (task->ctl->context.signing_key)
		sign(&task->ctl->context, order->next);
	code = follow(task->ctl, &ref, order, &change);
	if (code)
		return code;
	assert(change);
	return report_end(task, change);
}

static int await_other(struct ployzctl *ctl, const struct quorum_plan *plan)
{
	const struct change_ref ref = { .coordinator = plan->running->coordinator,
					.id = plan->running->id };
	_cleanup_(quorum_change_freep) struct quorum_change *change = NULL;

	terminal_line(stderr, "waiting for machine %s to finish changing the quorum",
		      ref.coordinator);
	return follow(ctl, &ref, NULL, &change);
}

int quorum_task_run(const struct quorum_task *task)
{
	struct ployzctl *ctl = task->ctl;
	int code = 0;

	while (!code) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_(quorum_plan_freep) struct quorum_plan *plan = NULL;

		if (quorum_task_plan(ctl, &task->request, &plan, &failure) < 0)
			return await_report(ctl, &failure);
		code = task->confirm ? task->confirm(ctl, plan) : 0;
		if (code)
			return code;
		if (plan->order)
			return execute(task, plan);
		if (!plan->running) {
			if (!task->quiet)
				print_result(task, plan);
			return EXIT_DONE;
		}
		code = await_other(ctl, plan);
	}
	return code;
}

int quorum_confirm_recovery(const struct ployzctl *ctl, const struct quorum_plan *plan)
{
	static const char *const warnings[] = {
		"Entries missing from these mirrors will be lost permanently, even if the old "
		"stores come back.",
		"Make sure that the old stores are down, not just cut off from this machine.",
		NULL,
	};
	static const char *const replacing[] = {
		"The new store replaces the running one. Entries that only the running store has "
		"will be lost permanently.",
		NULL,
	};
	bool contradicted = false;
	int code = EXIT_DONE;

	for (size_t i = 0; i < plan->n_machines; i++)
		contradicted |= plan->machines[i].probe && plan->machines[i].probe->contradicts;
	if (ctl->options.json) {
		session_json(&quorum_plan_schema, plan);
	} else {
		recover_table(stdout, plan, time_now_usec());
		for (size_t i = 0; i < plan->n_machines; i++)
			if (!plan->machines[i].probe)
				terminal_line(
					stdout,
					"machine %s does not answer: its mirrors may be fresher",
					plan->machines[i].name);
	}
	fflush(stdout);
	session_confirm_warned(ctl->options.yes, contradicted ? replacing : warnings,
			       "Create a new store on this machine?", "recover the store", &code);
	return code;
}

int quorum_recover(struct ployzctl *ctl)
{
	return quorum_task_run(&(struct quorum_task){ .ctl = ctl,
						      .request.verb = QUORUM_RECOVER,
						      .confirm = quorum_confirm_recovery,
						      .quiet = true });
}
