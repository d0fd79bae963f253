/* Serves each request of an operator with a view that is newer than the request. */
#include "timerd/timerd.h"

#define TASKS_MAX 256

void task_new(struct timerd *timerd, struct bus_call *call, void (*advance)(struct task *))
{
	struct task *task = NULL;
	size_t count = 0;

	LIST_FOREACH (task, &timerd->tasks, entry)
		count++;
	if (count >= TASKS_MAX) {
		bus_call_failf(call, FAILURE_REFUSED, NEXT_REPEAT,
			       "cannot serve the request: timerd has %d others", TASKS_MAX);
		return;
	}
	task = xmalloc(sizeof(*task));
	*task = (struct task){ .timerd = timerd,
			       .call = call,
			       .advance = advance,
			       .begun_usec = boot_now_usec(),
			       .writer = { .timerd = timerd } };
	LIST_INSERT_HEAD(&timerd->tasks, task, entry);
	deferred_schedule(timerd->advance);
}

void task_free(struct task *task)
{
	LIST_REMOVE(task, entry);
	if (task->call)
		bus_call_drop(task->call);
	bus_request_cancel(task->request);
	write_clear(&task->writer);
	free(task);
}

void task_ok(struct task *task, const void *answer)
{
	bus_call_ok(steal(task->call), answer);
	task_free(task);
}

void task_fail(struct task *task, const struct failure *failure)
{
	bus_call_fail(steal(task->call), failure);
	task_free(task);
}

static void fail_late(struct task *task)
{
	const struct timerd *timerd = task->timerd;
	const char *why = projection_stale_reason(timerd->projection);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!why)
		why = timerd->states_lost.message;
	failure_set(&failure, FAILURE_NO_QUORUM, NEXT_STATUS,
		    "cannot read the schedules from the store: %s", why ?: "it does not answer");
	task_fail(task, &failure);
}

static void advance(struct task *task)
{
	const struct writer *writer = &task->writer;

	if (writer->cas || task->request)
		return;
	if (failure_is_set(&writer->failure) && !writer->conflict) {
		task_fail(task, &writer->failure);
		return;
	}
	if (!writer->stored && boot_now_usec() > task->begun_usec + FRESH_USEC) {
		fail_late(task);
		return;
	}
	timer_arm_within(task->timerd->wake, RETRY_USEC);
	if (writer->stored ||
	    follow_is_fresh(task->timerd, MAX2(task->begun_usec, writer->ended_usec)))
		task->advance(task);
}

void tasks_advance(struct timerd *timerd)
{
	for (struct task *task = LIST_FIRST(&timerd->tasks), *next = NULL; task; task = next) {
		next = LIST_NEXT(task, entry);
		advance(task);
	}
}
