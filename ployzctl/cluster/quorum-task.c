/* Plans, signs, submits and follows a quorum change. */
#include "lib/crypto/signature.h"
#include "ployzctl/cluster/cluster.h"

#define PROGRESS_USEC 200000ull

static void ask_plan(struct quorum_task *task, const struct quorum_request *request,
		     bus_answer_fn fn)
{
	bus_ask(task->ctl->bus, SUBJECT_QUORUM_PLAN, task->ctl->machine, request, PLAN_USEC, fn,
		task, NULL);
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

static void print_result(const struct quorum_task *task, const struct failure *failure,
			 const struct quorum_plan *plan)
{
	if (failure) {
		terminal_line(stderr, "cannot read the state of the quorum after the change: %s",
			      failure->message);
	} else if (task->ctl->options.json) {
		session_json(&quorum_plan_schema, plan);
	} else {
		_cleanup_free_ char *summary = quorum_plan_summary(
			plan, task->request.verb == QUORUM_VACATE ? task->request.machine : NULL);
		_cleanup_free_ char *streams = quorum_streams_table(plan);

		fputs(streams, stdout);
		terminal_line(stdout, "%s", summary);
		fflush(stdout);
		if (task->request.verb == QUORUM_RECOVER && !task->request.backup)
			suggest_removals(plan);
	}
}

static void on_result(const struct failure *failure, void *answer, void *userdata)
{
	struct quorum_task *task = userdata;

	if (!task->quiet)
		print_result(task, failure, answer);
	if (task->done)
		task->done(task->userdata);
	else
		session_end(task->ctl, EXIT_DONE);
}

static void report_end(struct quorum_task *task, const struct quorum_change *change)
{
	static const struct quorum_request show = { .verb = QUORUM_SHOW };
	_cleanup_free_ char *paused = duration_human((uint64_t)change->paused_ms * 1000);

	task->ctl->interrupted = NULL;
	task->ctl->exit_code = EXIT_DONE;
	if (task->waits) {
		quorum_task_start(task);
		return;
	}
	if (task->ctl->options.json && !task->quiet)
		session_json(&quorum_change_schema, change);
	if (change->error) {
		session_fail(task->ctl, &(struct failure){ .code = change->code,
							   .message = change->error,
							   .hint = change->hint });
		return;
	}
	if (change->paused_ms)
		terminal_line(stderr, "writes were paused for %s", paused);
	ask_plan(task, &show, on_result);
}

/* Errors are tolerated for SILENT_USEC, because the local bus may restart during the change. */
static void on_progress(const struct failure *failure, void *answer, void *userdata)
{
	struct quorum_task *task = userdata;
	const struct quorum_change *change = answer;

	if (change) {
		task->answered = boot_now_usec();
		task->printed = MIN2(task->printed, strv_count(change->steps));
		while (task->printed < strv_count(change->steps))
			terminal_line(stderr, "  %s", change->steps[task->printed++]);
	}
	if (change && change->ended)
		report_end(task, change);
	else if (failure && boot_now_usec() - task->answered >= SILENT_USEC)
		session_end(task->ctl,
			    session_refuse(FAILURE_UNKNOWN,
					   "run `ployzctl quorum show` to see the outcome",
					   "cannot follow the quorum change: %s",
					   failure->message));
	else
		timer_arm(task->timer, PROGRESS_USEC);
}

static void ask_progress(void *userdata)
{
	struct quorum_task *task = userdata;

	bus_ask(task->ctl->bus, SUBJECT_QUORUM_PROGRESS, task->ctl->local, &task->ref, REQUEST_USEC,
		on_progress, task, NULL);
}

static void on_interrupt(void *userdata)
{
	struct quorum_task *task = userdata;

	terminal_line(stderr, "the change continues on machine %s; repeat the command to follow it",
		      task->ref.coordinator);
	session_end(task->ctl, EXIT_INTERRUPTED);
}

static void follow_change(struct quorum_task *task, const char *coordinator, const char *id,
			  bool waits)
{
	quorum_task_clear(task);
	task->ref = (struct change_ref){ .coordinator = xstrdup(coordinator), .id = xstrdup(id) };
	task->timer = timer_new(task->ctl->loop, ask_progress, task);
	task->waits = waits;
	task->printed = 0;
	task->answered = boot_now_usec();
	task->ctl->interrupted = on_interrupt;
	task->ctl->interrupted_data = task;
}

/* Without an answer the order may still have been accepted, so its progress is polled. */
static void on_ordered(const struct failure *failure, void *answer, void *userdata)
{
	struct quorum_task *task = userdata;

	if (failure && failure->code != FAILURE_UNKNOWN && failure->code != FAILURE_TIMEOUT)
		session_fail(task->ctl, failure);
	else
		on_progress(failure, answer, task);
}

/* Signs and sends a change request (an order), then follows the progress of the change. */
static void quorum_task_order(struct quorum_task *task, struct quorum_order *order)
{
	const struct context *context = &task->ctl->context;
	_cleanup_free_ char *text = NULL;

	if (context->signing_key) {
		free(order->next->operator_);
		free(order->next->signature);
		order->next->operator_ = xstrdup(context->operator_);
		text = quorum_text(order->next);
		order->next->signature = signature_make(context->signing_key, text);
	}
	follow_change(task, order->coordinator, order->id, false);
	task->ctl->exit_code = EXIT_UNKNOWN;
	bus_ask(task->ctl->bus, SUBJECT_QUORUM_CHANGE, order->coordinator, order, REQUEST_USEC,
		on_ordered, task, NULL);
}

static void on_plan(const struct failure *failure, void *answer, void *userdata)
{
	struct quorum_task *task = userdata;
	const struct quorum_plan *plan = answer;
	_cleanup_free_ char *text = NULL;

	if (failure) {
		session_fail(task->ctl, failure);
		return;
	}
	/* Take the names from the plan, because names_read may fail to reach both the mirror and
	 * the store just after a quorum change. */
	for (size_t i = 0; i < plan->n_machines; i++)
		names_learn(plan->machines[i].machine, plan->machines[i].name);
	if (task->planned && !task->planned(task, plan))
		return;
	if (plan->order) {
		text = quorum_order_text(plan);
		terminal_line(stderr, "%s", text);
		quorum_task_order(task, plan->order);
	} else if (plan->running) {
		terminal_line(stderr, "waiting for machine %s to finish changing the quorum",
			      plan->running->coordinator);
		follow_change(task, plan->running->coordinator, plan->running->id, true);
		ask_progress(task);
	} else {
		on_result(NULL, answer, task);
	}
}

void quorum_task_start(struct quorum_task *task)
{
	ask_plan(task, &task->request, on_plan);
}

void quorum_task_clear(struct quorum_task *task)
{
	timer_free(steal(task->timer));
	codec_clear(&change_ref_schema, &task->ref);
}

int quorum_task_run(struct quorum_task *task)
{
	int code = session_open(task->ctl);

	if (code)
		return code;
	quorum_task_start(task);
	code = session_run(task->ctl);
	quorum_task_clear(task);
	return code;
}
