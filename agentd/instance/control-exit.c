/* Control exit: handles the exits that do not fail an instance, which are those of a process that
 * has finished, and those of a candidate that is started again. */
#include "agentd/agentd.h"
#include "agentd/instance/instance.h"

/* Podman reports a stop after the exit, and a shutdown may reach a container before agentd. */
#define CONFIRM_USEC 1000000ull
#define RETRY_STEP_USEC 500000ull
#define RETRY_LAST_USEC (5 * 1000000ull)

/* A server also exits with 0 when it is stopped, so its exit counts only if agentd would have seen
 * the stop. */
bool control_is_finishing(const struct control *control, int64_t exit_code)
{
	const struct service *service = control->service;

	if (exit_code != 0 || !service || control->fact->state > INSTANCE_UNREADY ||
	    control->verdict != EVENT_COUNT || control->signalled)
		return false;
	if (service->once)
		return control->events != EVENTS_MISSED;
	return service->may_finish && control->events == EVENTS_SEEN &&
	       !control->agentd->daemon->stopping;
}

void control_confirm_exit(struct control *control)
{
	bool certain = control->service->once && !control->agentd->engine->podman;

	/* A repeated start request would start a created container again. */
	if (control->fact->state < INSTANCE_STARTING)
		control_event(control, EVENT_STARTED, NULL);
	prober_free(steal(control->prober));
	if (!control->confirming || !timer_is_armed(control->restart))
		timer_arm(control->restart, certain ? 0 : CONFIRM_USEC);
	control->confirming = true;
	control->restart_due = false;
}

void control_set_finished(struct control *control, bool finished)
{
	struct instance *fact = control->fact;

	records_set_flag(control->agentd->records, fact->id, RECORD_FINISHED, finished);
	fact->finished = finished;
	facts_touch(control->agentd->facts, fact);
	if (!finished || fact->state > INSTANCE_UNREADY)
		return;
	log_info("%s: " REASON_FINISHED, fact->id);
	prober_free(steal(control->prober));
	control->confirming = false;
	fact->exit_code = 0;
	free(steal(fact->ended));
	free(steal(fact->started));
	facts_state(control->agentd->facts, fact, INSTANCE_READY, REASON_FINISHED,
		    control->subscriber);
}

bool control_retry(struct control *control)
{
	struct instance *fact = control->fact;
	uint64_t now = boot_now_usec();
	uint64_t delay = MIN2((uint64_t)(fact->restarts + 1) * RETRY_STEP_USEC, RETRY_LAST_USEC);
	_cleanup_free_ char *reason = NULL;
	struct ready ready;

	if (!control->service || control->verdict != EVENT_COUNT)
		return false;
	service_ready(control->service, &ready);
	if (!ready.restart && !(control->service->may_finish && fact->exit_code == 0))
		return false;
	if (!control->first_start_usec)
		control->first_start_usec = now;
	if (now - control->first_start_usec >= ready_deadline_usec(&ready))
		return false;
	fact->restarts++;
	free(steal(fact->started));
	reason = xasprintf("%s; starting it again (start %lld)", fact->ended,
			   (long long)fact->restarts + 1);
	log_info("%s: %s", fact->id, reason);
	facts_state(control->agentd->facts, fact, INSTANCE_STARTING, reason, control->subscriber);
	prober_free(steal(control->prober));
	control->start_wanted = true;
	control->start_after = now + delay;
	timer_arm(control->restart, delay);
	return true;
}
