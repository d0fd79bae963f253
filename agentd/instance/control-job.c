/* Control job: starts and stops the container of a job. Its instance counts as finished from its
 * creation on, so nothing else starts it, and a run changes no fact. */
#include "agentd/agentd.h"
#include "agentd/instance/instance.h"

#define ABANDONED_GRACE_MS 2000

void control_job_prepared(struct control *control)
{
	control->start_wanted = false;
	control->ended = true;
	agent_start_free(steal(control->order));
	control_set_finished(control, true);
	control_inspect(control);
}

bool control_job_is_replaced(const struct control *control)
{
	return control->want == WANT_RUN &&
	       records_flag(control->agentd->records, control->fact->id, RECORD_REPLACED);
}

/* A job's container is stopped between its runs, so every `docker system prune` removes it. */
bool control_job_recreate(struct control *control)
{
	struct agentd *agentd = control->agentd;
	struct instance *fact = control->fact;
	struct agent_start *order = NULL;

	if (fact->job && fact->state == INSTANCE_READY && control->want == WANT_RUN &&
	    !control_job_is_replaced(control))
		order = order_load(agentd, fact->id);
	if (!order)
		return false;
	log_notice("%s: " REASON_MISSING "; creating it again", fact->id);
	/* Data that has been removed too must not come back empty. */
	strv_free(steal(order->new_volumes));
	strv_free(steal(order->new_paths));
	control->signalled = control->ended = true;
	control->halt_wanted = false;
	control->process = PROCESS_UNKNOWN;
	control_forget_container(control);
	control_take_order(control, order);
	control_create(control);
	return true;
}

void control_job_inspected(struct control *control, const struct container_seen *seen)
{
	struct job_state *job = &control->job;

	if (control->order) {
		agent_start_free(steal(control->order));
		control_set_finished(control, true);
	}
	control->engine_restarts = seen->engine_restarts;
	if (seen->engine_restarts)
		control_clear_policy(control);
	free(control->started_at);
	control->started_at = seen->created ? NULL : xstrdup(seen->started_at);
	job->exit_code = seen->exit_code;
	control->oom = seen->oom && seen->exit_code == EXIT_KILLED;
	if (control->ended && job->step == JOB_IDLE && control_job_is_replaced(control))
		control->want = WANT_REMOVE;
	if (control->ended || (job->step >= JOB_STARTING && !control_is_barred(control)))
		return;
	log_notice("stopping %s: %s", control->fact->id,
		   job->step >= JOB_STARTING ? "it must not run on the copy of its volume"
					     : "no client follows its run");
	if (job->step < JOB_STARTING)
		control->grace_ms = ABANDONED_GRACE_MS;
	control->halt_wanted = true;
}

void control_job_describe(const struct control *control, struct instance *instance)
{
	if (!instance->job || instance->state != INSTANCE_READY)
		return;
	instance->running = control->started_at && !control->ended;
	if (!control->started_at)
		return;
	free(instance->started);
	instance->started = xstrdup(control->started_at);
	if (instance->running && !instance->reason && control_job_is_replaced(control))
		instance->reason =
			xstrdup("it is replaced, and is removed when this run has ended");
	if (instance->running)
		return;
	instance->exit_code = control->job.exit_code;
	instance->oom_killed |= control->oom;
	free(instance->reason);
	instance->reason = container_exit_text("its last run", instance->exit_code, control->oom,
					       instance->copy && !control->signalled,
					       control->agentd->engine->podman, control->service);
}

static bool is_same_job(const struct control *a, const struct control *b)
{
	return a->fact->job && streq(a->fact->ns, b->fact->ns) &&
	       streq(a->fact->service, b->fact->service);
}

bool control_job_claim(struct control *control)
{
	for (struct map_item *i = NULL; (i = map_next(&control->agentd->controls, i));) {
		const struct control *other = i->value;

		if (other->job.step != JOB_IDLE && is_same_job(other, control))
			return false;
	}
	control->job.step = JOB_CLAIMED;
	return true;
}

static bool is_any_running(const struct control *control)
{
	for (struct map_item *i = NULL; (i = map_next(&control->agentd->controls, i));) {
		const struct control *other = i->value;

		if (other->container && !other->ended && is_same_job(other, control))
			return true;
	}
	return false;
}

const char *control_job_obstacle(struct control *control)
{
	struct agentd *agentd = control->agentd;

	if (control->want != WANT_RUN || control->fact->state != INSTANCE_READY)
		return "its instance is out of service";
	if (!agentd->engine->up || agentd->daemon->stopping)
		return "agentd has no connection to the container engine";
	if (control->process == PROCESS_UNKNOWN)
		control_inspect(control);
	if (control->order)
		return "its container is being created again";
	if (is_any_running(control))
		return "its previous run has not ended";
	if (control_is_busy(control) || control->halt_wanted || control->process != PROCESS_ENDED)
		return "the container engine has not answered";
	if (control_bar_start(control))
		return "a copy of its volumes is frozen or not live";
	if (!writers_admit(control))
		return "another container can write to its exclusive volume";
	if (!filter_ensure(agentd->filter))
		return filter_problem(agentd->filter) ?: "the packet filter is not ready yet";
	return NULL;
}

static void on_started(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;

	control->request = NULL;
	if (control->job.step == JOB_STARTING) {
		control->job.step = JOB_STARTED;
		if (!engine_ok(answer))
			control->job.error = xstrdup(answer->message);
	}
	control_inspect(control);
}

void control_job_start(struct control *control)
{
	control->job.step = JOB_STARTING;
	control->grace_ms = -1;
	control->signalled = false;
	control_ask_start(control, on_started);
}

void control_job_stop(struct control *control)
{
	control->grace_ms =
		(int64_t)(MIN2(control->service->stop_grace, ATTACH_JOB_GRACE_USEC) / 1000);
	control_halt(control);
}

void control_job_release(struct control *control)
{
	const bool may_run = control->job.step >= JOB_STARTING;

	control->job.step = JOB_IDLE;
	free(steal(control->job.error));
	if (may_run && !control->agentd->daemon->stopping)
		control_inspect(control);
}
