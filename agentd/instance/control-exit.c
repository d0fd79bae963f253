/* Control exit: decides whether the exit of a process finishes, restarts or fails its instance. */
#include "agentd/agentd.h"
#include "agentd/instance/instance.h"
#include "lib/model/rules/crash-loop.h"
#include "lib/model/rules/restarted.h"

/* Podman reports a stop after the exit, and a shutdown may reach a container before agentd. */
#define CONFIRM_USEC 1000000ull
/* A process may survive the OOM kill of its child, so only an exit within this time is caused by
 * it. */
#define OOM_CAUSE_USEC (5 * 1000000ull)
#define RETURN_USEC (60 * 1000000ULL) /* after this time, requests no longer wait for a restart */
#define RETRY_STEP_USEC 500000ull
#define RETRY_LAST_USEC (5 * 1000000ull)

/* A server also exits with 0 when it is stopped, so its exit counts only if agentd would have seen
 * the stop. */
bool control_is_finishing(const struct control *control, int64_t exit_code)
{
	const struct service *service = control->service;

	if ((exit_code != 0 && !control->may_fail) || !service ||
	    control->fact->state > INSTANCE_UNREADY || control->verdict != EVENT_COUNT ||
	    control->signalled)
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
	if (fact->job) {
		facts_state(control->agentd->facts, fact, INSTANCE_READY, NULL,
			    control->subscriber);
		return;
	}
	log_info("%s: " REASON_FINISHED, fact->id);
	prober_free(steal(control->prober));
	control->confirming = false;
	fact->exit_code = 0;
	free(steal(fact->ended));
	free(steal(fact->started));
	facts_state(control->agentd->facts, fact, INSTANCE_READY, REASON_FINISHED,
		    control->subscriber);
}

struct excerpt *control_excerpt(const struct control *control, const struct engine_answer *answer)
{
	struct excerpt *output = excerpt_read(answer);
	_cleanup_free_ char *summary = output ? output->summary : NULL;

	if (output)
		output->summary = quotes_add(control->agentd, control->fact->ns,
					     control->fact->epoch, summary);
	return output;
}

static void on_crash_output(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;
	struct excerpt *output = control_excerpt(control, answer);

	control->crash_request = NULL;
	if (!output)
		return;
	excerpt_free(control->crash);
	control->crash = output;
}

/* The deploy shows the output while the process is started again. */
static void read_crash_output(struct control *control)
{
	if (!control->crash_request && control->container && control->agentd->engine->up &&
	    control_is_deploying(control))
		control_last_output(control, on_crash_output, &control->crash_request);
}

/* Schedules another start after an exit before the instance was ready. Returns false if the service
 * or its deadline does not allow one. */
static bool control_retry(struct control *control)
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
	read_crash_output(control);
	fact->restarts++;
	free(steal(fact->started));
	reason = xasprintf("%s; starting it again (start %lld)", fact->ended,
			   (long long)fact->restarts + 1);
	log_info("%s: %s", fact->id, reason);
	facts_explain(control->agentd->facts, fact, INSTANCE_STARTING,
		      (struct instance_reason){ reason, INSTANCE_EXITED, NULL },
		      control->subscriber);
	prober_free(steal(control->prober));
	control->start_wanted = true;
	control->start_after = now + delay;
	timer_arm(control->restart, delay);
	return true;
}

static void arm_restart(struct control *control)
{
	uint64_t now = boot_now_usec();
	uint64_t ran = control->started_usec ? now - control->started_usec : 0;

	if (!timer_is_armed(control->restart))
		timer_arm(control->restart, schedule_restart(&control->restarts, ran));
	control->started_usec = 0;
}

/* When the engine restarts a container, it resets OOMKilled before an inspection can see it. */
bool control_may_hide_oom(const struct control *control, int64_t exit_code)
{
	return exit_code == EXIT_KILLED && !control->oom && !control->engine_restarts &&
	       (service_memory_limit(control->service) || control->fact->copy);
}

/* Podman, and Docker without a memory controller, do not report a kill by the kernel. It is the
 * usual cause if the process of a copy is killed without a signal from the engine. */
static bool is_unsignalled_copy(const struct control *control)
{
	return control->fact->copy && !control->signalled && control->events == EVENTS_SEEN;
}

static void note_kill(struct control *control)
{
	if (control->fact->oom_killed)
		return;
	control->fact->oom_killed = true;
	facts_touch(control->agentd->facts, control->fact);
}

char *control_exit_text(const struct control *control, int64_t exit_code)
{
	return container_exit_text("its process", exit_code, control->oom,
				   is_unsignalled_copy(control), control->agentd->engine->podman,
				   control->service);
}

static void replace_prefix(char **text, const char *old, const char *new)
{
	_cleanup_free_ char *before = NULL;

	if (!*text || !str_starts(*text, old))
		return;
	before = *text;
	*text = xasprintf("%s%s", new, before + strlen(old));
}

void control_oom(struct control *control)
{
	struct instance *fact = control->fact;
	_cleanup_free_ char *old = NULL;

	control->oom = true;
	control->oom_usec = boot_now_usec();
	note_kill(control);
	if (!control->killed)
		return;
	old = fact->ended;
	fact->ended = control_exit_text(control, fact->exit_code);
	replace_prefix(&fact->reason, old, fact->ended);
	replace_prefix(&control->verdict_reason, old, fact->ended);
	facts_touch(control->agentd->facts, fact);
}

/* The flag stays set after the kill of a child. Without an event, only the exit code shows whether
 * it belongs to this exit. */
void control_oom_flag(struct control *control, bool oom, int64_t exit_code)
{
	if (oom && !control->oom_usec && exit_code == EXIT_KILLED)
		control->oom = true;
}

void control_forget_causes(struct control *control)
{
	control->oom = control->killed = false;
	control->oom_usec = 0;
}

/* An exit is judged when it is first seen; later inspections of it must give the same cause. */
static char *judge_exit(struct control *control, int64_t exit_code)
{
	if (!control->exit_seen && control->oom_usec &&
	    boot_now_usec() - control->oom_usec > OOM_CAUSE_USEC)
		control->oom = false;
	return control_exit_text(control, exit_code);
}

void control_restarted(struct control *control, int64_t exits)
{
	struct instance *fact = control->fact;

	/* The known cause belongs to an earlier exit. */
	if (exits > 1 || (exits == 1 && !control->exit_seen)) {
		free(steal(fact->ended));
		fact->exit_code = -1;
	}
	control->exit_seen = false;
}

void control_count_exit(struct control *control, int64_t nsec)
{
	struct instance *fact = control->fact;

	if (control->signalled || control->want != WANT_RUN ||
	    (fact->state != INSTANCE_READY && fact->state != INSTANCE_UNREADY) ||
	    freezer_knows(control->agentd->freezer, control->container))
		return;
	if (nsec && nsec <= control->exit_nsec)
		return;
	control->exit_nsec = MAX2(control->exit_nsec, nsec);
	fact->recent_exits++;
	facts_touch(control->agentd->facts, fact);
	timer_arm(control->quiet, INSTANCE_QUIET_USEC);
}

void control_on_quiet(void *userdata)
{
	struct control *control = userdata;

	control->exit_nsec = 0;
	control->fact->recent_exits = 0;
	facts_touch(control->agentd->facts, control->fact);
}

static void set_returning(struct control *control, bool returning)
{
	if (control->fact->returning == returning)
		return;
	control->fact->returning = returning;
	facts_touch(control->agentd->facts, control->fact);
}

void control_expect_return(struct control *control)
{
	const struct instance *fact = control->fact;

	set_returning(control, fact->state == INSTANCE_UNREADY && !instance_keeps_crashing(fact));
	if (fact->returning)
		timer_arm(control->hold, RETURN_USEC);
}

void control_on_hold(void *userdata)
{
	set_returning(userdata, false);
}

static char *early_exit_text(const struct control *control, const char *ended)
{
	const char *when = !control->service || !control->service->once ? " before it was ready"
			   : control->signalled				? " because it was stopped"
			   : control->events == EVENTS_MISSED ? " while the engine was unreachable"
							      : "";

	if (!control->fact->restarts)
		return xasprintf("%s%s", ended, when);
	return xasprintf("%s%s, after %lld starts", ended, when,
			 (long long)control->fact->restarts + 1);
}

bool control_died(struct control *control, int64_t exit_code)
{
	struct instance *fact = control->fact;
	bool will_restart = states_service_restarts(control->service, exit_code);
	const bool first_seen = !control->exit_seen;
	bool never_ready = fact->state == INSTANCE_STARTING || fact->state == INSTANCE_CREATED;
	_cleanup_free_ char *ended = judge_exit(control, exit_code);
	_cleanup_free_ char *reason =
		never_ready ? early_exit_text(control, ended)
			    : xasprintf("%s%s", ended, will_restart ? "; restart pending" : "");
	const struct instance_reason exited = { reason, INSTANCE_EXITED, NULL };

	if (control->start_wanted || fact->finished ||
	    states_move((enum instance_state)fact->state, EVENT_DIED).action == ACTION_NOP)
		return true;
	if (control_is_finishing(control, exit_code)) {
		control_confirm_exit(control);
		return true;
	}
	control->confirming = false;
	control->killed = exit_code == EXIT_KILLED;
	control->exit_seen = true;
	if (control->oom || (control->killed && is_unsignalled_copy(control)))
		note_kill(control);
	if (fact->exit_code != exit_code || !streq(fact->ended, ended)) {
		free(fact->ended);
		fact->ended = steal(ended);
		fact->exit_code = exit_code;
		facts_touch(control->agentd->facts, fact);
	}
	if (never_ready && control_retry(control))
		return true;
	if (never_ready || !will_restart)
		return control_verdict(control, will_restart ? EVENT_DIED : EVENT_ENDED, exited);
	if (exit_code != 0)
		read_crash_output(control);
	arm_restart(control);
	/* The state stays the same, but the earlier reason no longer explains it. The first exits
	 * after a boot are part of that restart: a proxy exits until the resolver answers. */
	if (fact->state == INSTANCE_UNREADY && !streq(fact->reason, reason) &&
	    (!instance_is_restarting(fact) || instance_keeps_crashing(fact)))
		facts_explain(control->agentd->facts, fact, INSTANCE_UNREADY, exited, NULL);
	if (!control_explain(control, EVENT_DIED, exited))
		return false;
	if (first_seen || instance_keeps_crashing(fact))
		control_expect_return(control);
	return true;
}
