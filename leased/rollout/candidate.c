/* Starts one candidate and waits until it is ready.
 *
 * In a stop-first update the old instance is drained and stopped first. The request to agentd is
 * repeated after each progress event about the instance and once a second, in case agentd has
 * restarted. */
#include "leased/rollout/rollout.h"

#include "leased/rollout/filling.h"
#include "leased/rollout/restoring.h"
#include "lib/model/rules/hostname.h"
#include "lib/model/rules/mounts.h"

/* Time allowed for creating and starting the container, in addition to the readiness timeout. */
#define ENGINE_EXTRA_USEC (180 * 1000000ull)
/* How long the successor of a worker waits for its exit; the second applies during a site's pause.
 */
#define LAST_TASK_USEC (10 * 1000000ull)
#define PAUSED_LAST_TASK_USEC 1000000ull
#define NEXT_DEADLINE                                                                           \
	"if it needs more time, raise `ready.start_period` (in a Compose file, `start_period` " \
	"under `healthcheck`); otherwise " NEXT_SERVICE

void candidate_free(struct candidate *c)
{
	rpc_clear(&c->rpc);
	draining_free(c->draining);
	free(c->instance);
	free(c->digest);
	free(c->reference);
	image_seen_free(c->seen);
	free(c->hash);
	port_checks_free(c->expected);
	free(c->shown_miss);
	free(c->address);
	free(c);
}

/* agentd fails a candidate that stays `starting`, with a better reason. This limit exceeds the
 * longest time that agentd may allow. */
static uint64_t start_limit_usec(const struct candidate *c, const struct instance *instance)
{
	uint64_t limit = candidate_ready_usec(c) + ENGINE_EXTRA_USEC;
	struct ready ready;

	if (instance->state != INSTANCE_STARTING && instance->state != INSTANCE_READY)
		return limit;
	service_ready(c->service, &ready);
	return limit + (ready.restart ? ready_deadline_usec(&ready) : 0) +
	       (ready.image ? 2 * READY_IMAGE_MAX_USEC : 0) +
	       (c->service->once ? READY_ONCE_USEC : 0) + (c->deadline_usec ? READY_ONCE_USEC : 0);
}

/* agentd gets a deadline that outlasts the job, and follow_job() enforces the real one. */
static void extend_deadline(struct service *service, struct ready *ret)
{
	if (service->ready)
		*ret = *service->ready;
	else
		service_ready(service, ret);
	ret->start_period = MIN2(ret->start_period + READY_ONCE_USEC, READY_PERIOD_MAX_USEC);
	service->ready = ret;
}

/* Returns NULL if the engine chooses the name. The caller frees the result. */
static char *choose_hostname(const struct rollout *r, const struct candidate *c,
			     bool has_image_volume)
{
	if (c->service->hostname || c->service->host_network ||
	    !(has_image_volume || hostname_is_needed(c->service)))
		return NULL;
	return hostnames_choose(&r->hostnames, c->service->name, c->slot->slot);
}

static void ask_start(struct rollout *r, struct candidate *c)
{
	_cleanup_(pairs_free) struct pairs generations =
		moves_generations(r, c->service, c->slot->machine);
	_cleanup_(strv_freep) char **new_volumes = NULL;
	size_t n_volumes;
	_cleanup_free_ struct volume *volumes =
		volumes_of(r, c->service, c->slot->machine, &n_volumes, &new_volumes);
	size_t n_secrets;
	_cleanup_free_ struct sealed *secrets =
		secrets_of(r, c->service, c->slot->machine, &n_secrets);
	_cleanup_(strv_freep) char **unmounted = service_unmounted(c->service, c->seen);
	_cleanup_free_ char *hostname = choose_hostname(r, c, unmounted != NULL);
	_cleanup_(strv_freep) char **filled = filling_volumes(r, c);
	struct service service = *c->service;
	struct ready ready;
	struct agent_start request = {
		.instance = c->instance,
		.slot = c->slot->slot,
		.service = &service,
		.volumes = volumes,
		.n_volumes = n_volumes,
		.new_volumes = new_volumes,
		.generations = generations,
		.secrets = secrets,
		.n_secrets = n_secrets,
		.digest = c->digest,
		.unmounted = unmounted,
		.new_paths = c->slot->new_paths,
		.address_of = c->slot->keeps_address ? c->slot->old : NULL,
		.hostname = hostname,
		.expected = c->expected,
		.may_fail = run_may_fail(r, c),
		.finished = c->slot->finished,
		.filled = filled,
		.report_listening = ordering_awaits_listening(r, c),
		.internal = rollout_is_internal(r),
		.copy = rollout_lineage(r),
	};

	if (!c->started && !service.once && !service.schedule && ordering_find_job(r, c))
		c->deadline_usec = r->now_usec + candidate_ready_usec(c);
	if (c->deadline_usec)
		extend_deadline(&service, &ready);
	if (c->quiet && !c->old_finished && !c->ran && ordering_is_paused(r))
		request.uptime = PAUSED_UPTIME_USEC;
	rollout_command(r, &request.command);
	c->repoll = false;
	if (!c->started)
		c->start_usec = r->now_usec;
	c->started = true;
	rpc_ask(r, &c->rpc, SUBJECT_AGENT_START, c->slot->machine, &request, AGENT_USEC);
}

/* Returns the grace period for a request about the old instance; -1: its own. A restore shortens it
 * in a stop. A resume then states the whole period, because an older agentd keeps the last value.
 */
static int64_t old_grace_ms(const struct rollout *r, const struct candidate *c,
			    enum subject_id subject)
{
	uint64_t usec = rollout_grace(r, c->slot->service);

	if (!restoring_applies(r))
		return -1;
	if (subject == SUBJECT_AGENT_STOP)
		usec = restoring_limit(r, usec, r->now_usec - c->old_usec);
	return (int64_t)(usec / 1000);
}

void candidate_ask_old(struct rollout *r, struct candidate *c, enum subject_id subject)
{
	struct agent_ref ref = { .instance = c->slot->old,
				 .grace_ms = old_grace_ms(r, c, subject) };

	rollout_command(r, &ref.command);
	c->repoll = false;
	rpc_ask(r, &c->rpc, subject, candidate_old_machine(c), &ref, AGENT_USEC);
}

/* Returns PHASE_WAIT until `limit_usec` after the drain or stop was first requested, then fails. */
static enum phase_result wait_for_old(struct rollout *r, const struct candidate *c,
				      uint64_t limit_usec, const char *what)
{
	if (r->now_usec - c->old_usec <= limit_usec)
		return PHASE_WAIT;
	return rollout_failf(
		r, FAILURE_FAILED,
		"check whether the machine's engine or the store is overloaded, then " NEXT_DEPLOY,
		"cannot replace %s on machine %s: the instance is still not %s after %llu s",
		c->slot->old, candidate_old_machine(c), what,
		(unsigned long long)((r->now_usec - c->old_usec) / 1000000));
}

static bool has_missed_deadline(const struct rollout *r, const struct candidate *c)
{
	struct ready ready;

	service_ready(c->service, &ready);
	return c->ran && !c->service->once &&
	       r->now_usec - c->start_usec + ready.interval >= ready_deadline_usec(&ready);
}

static const char *hint_for(const struct rollout *r, const struct candidate *c,
			    const struct instance *instance)
{
	const struct agent_instance *answer = c->rpc.answer;

	if (!instance || instance->lost)
		return NEXT_SERVICE;
	if (streq(instance->cause, INSTANCE_EXITED))
		return NEXT_CRASH;
	if (answer->miss && answer->miss->expected && answers_may_be_waived(r))
		return answer->miss->status ? NEXT_PORT_CHECK : NEXT_LISTEN;
	if (instance->state == INSTANCE_FAILED && c->state != CANDIDATE_READY &&
	    has_missed_deadline(r, c))
		return NEXT_DEADLINE;
	return NEXT_SERVICE;
}

static enum phase_result ended(struct rollout *r, const struct candidate *c,
			       const struct instance *instance)
{
	const char *what = !instance	      ? "its container does not exist"
			   : instance->reason ? instance->reason
			   : instance->state == INSTANCE_FAILED
				   ? "no reason given"
				   : "it was stopped or removed outside this deploy";

	return rollout_fail_reason(r, instance ? instance->hint : NULL, hint_for(r, c, instance),
				   "cannot start service %s, slot %lld on machine %s: %s",
				   c->service->name, (long long)c->slot->slot, c->slot->machine,
				   what);
}

/* The candidate's time begins when the jobs that it depends on have finished. */
static enum phase_result follow_job(struct rollout *r, struct candidate *c,
				    const struct instance *instance)
{
	const struct candidate *job = ordering_find_job(r, c);
	const uint64_t usec = candidate_ready_usec(c);
	_cleanup_free_ char *limit = duration_human(usec);

	if (job && !c->overdue && r->now_usec - c->start_usec > usec) {
		c->overdue = true;
		rollout_note(r,
			     "service %s is not ready after %s; waiting up to %llu minutes more "
			     "while service %s runs",
			     c->service->name, limit, READY_ONCE_USEC / 60000000,
			     job->service->name);
	}
	if (job)
		c->deadline_usec = r->now_usec + usec;
	if (r->now_usec <= c->deadline_usec)
		return PHASE_WAIT;
	return rollout_failf(
		r, FAILURE_FAILED, NEXT_DEADLINE,
		"cannot start service %s, slot %lld on machine %s: not ready within %s "
		"after the jobs that it depends on have finished%s%s",
		c->service->name, (long long)c->slot->slot, c->slot->machine, limit,
		instance->ended ? ": " : "", instance->ended ? instance->ended : "");
}

void candidate_take_finish(struct rollout *r, struct candidate *c, const struct instance *instance)
{
	c->finished = instance->finished;
	if (!c->finished || instance->job || instance->exit_code <= 0 || c->failed)
		return;
	c->failed = true;
	rollout_warn(r, "service %s exited with %lld; continuing%s; see `ployzctl logs %s/%s`",
		     c->service->name, (long long)instance->exit_code,
		     reruns_has(r, c->service) ? ""
					       : ", because it has succeeded on this data before",
		     r->ns, c->service->name);
}

static enum phase_result wait_for_engine(struct rollout *r, struct candidate *c, int64_t silent_ms)
{
	if (!c->awaits_engine)
		rollout_note(r, "waiting for the container engine on machine %s", c->slot->machine);
	c->awaits_engine = true;
	if ((uint64_t)silent_ms < STEP_DEADLINE_USEC / 1000)
		return PHASE_WAIT;
	return rollout_failf(r, FAILURE_FAILED, "run `ployzctl doctor`, then " NEXT_DEPLOY,
			     "cannot start service %s, slot %lld on machine %s: the container "
			     "engine has not answered for %lld s",
			     c->service->name, (long long)c->slot->slot, c->slot->machine,
			     (long long)silent_ms / 1000);
}

static enum phase_result take_start(struct rollout *r, struct candidate *c)
{
	const struct agent_instance *answer = c->rpc.answer;
	const struct instance *instance = answer->instance;
	bool overdue;

	if (!instance)
		return ended(r, c, NULL);
	if (!c->ran)
		c->ran_usec = r->now_usec;
	candidate_take_finish(r, c, instance);
	c->ran |= instance->state == INSTANCE_STARTING || instance->state == INSTANCE_READY ||
		  instance->state == INSTANCE_UNREADY || instance->ended;
	if (crashes_take(r, c, answer) == PHASE_FAILED)
		return PHASE_FAILED;
	switch ((enum instance_state)instance->state) {
	case INSTANCE_FAILED:
	case INSTANCE_GONE:
	case INSTANCE_STOPPED:
	case INSTANCE_DRAINING:
		return ended(r, c, instance);
	case INSTANCE_READY:
		/* A candidate counts as ready once its fact is stored: a gateway must be able to
		 * route to every instance that the commit names. */
		if (!answer->sequence)
			break;
		free(c->address);
		c->address = xstrdup(instance->address);
		c->facts = answer->sequence;
		c->ready_usec = c->ready_usec ?: r->now_usec;
		c->state = CANDIDATE_READY;
		return PHASE_DONE;
	case INSTANCE_PULLING:
	case INSTANCE_CREATED:
	case INSTANCE_STARTING:
	case INSTANCE_UNREADY:
		break;
	}
	c->state = CANDIDATE_STARTING;
	if (!answer->listens)
		c->listens_usec = 0;
	else if (!c->listens_usec)
		c->listens_usec = r->now_usec;
	if ((uint64_t)answer->engine_silent_ms >= AGENT_USEC / 1000)
		return wait_for_engine(r, c, answer->engine_silent_ms);
	if (answers_take_miss(r, c, answer->miss) == PHASE_FAILED)
		return PHASE_FAILED;
	overdue = r->now_usec - c->start_usec > start_limit_usec(c, instance);
	if (overdue && instance->state == INSTANCE_UNREADY && instance->reason)
		return ended(r, c, instance);
	if (overdue)
		return rollout_failf(
			r, FAILURE_FAILED,
			"check whether the machine's engine is overloaded, then " NEXT_DEPLOY,
			"cannot start service %s, slot %lld on machine %s: it is still "
			"%s after %llu s",
			c->service->name, (long long)c->slot->slot, c->slot->machine,
			instance_state_names[instance->state],
			(unsigned long long)((r->now_usec - c->start_usec) / 1000000));
	if (c->deadline_usec && instance->state == INSTANCE_STARTING)
		return follow_job(r, c, instance);
	return PHASE_WAIT;
}

static enum phase_result poll_start(struct rollout *r, struct candidate *c)
{
	enum phase_result result;

	switch (rpc_verdict(&c->rpc, r->now_usec, NO_ANSWER_USEC)) {
	case VERDICT_ERROR:
		return rollout_rpc_error(r, &c->rpc);
	case VERDICT_ANSWER:
		result = take_start(r, c);
		if (result == PHASE_FAILED)
			return result;
		break;
	case VERDICT_PENDING:
		break;
	}
	/* A ready candidate is polled again only after a progress event about it. */
	if (c->state == CANDIDATE_READY ? c->repoll && rpc_is_due(&c->rpc, r->now_usec, true)
					: rpc_is_due(&c->rpc, r->now_usec, c->repoll))
		ask_start(r, c);
	return c->state == CANDIDATE_READY ? PHASE_DONE : PHASE_WAIT;
}

static void enter_starting(struct rollout *r, struct candidate *c)
{
	const struct candidate *unready = ordering_find_unready(r, c);

	if (unready)
		rollout_note(r,
			     "starting service %s, although service %s is not ready after %llu s",
			     c->service->name, unready->service->name,
			     MIN2(r->now_usec - unready->ran_usec, READY_STARTED_USEC) / 1000000);
	rpc_clear(&c->rpc);
	c->state = CANDIDATE_STARTING;
	ask_start(r, c);
}

static void enter_stopping(struct rollout *r, struct candidate *c)
{
	rpc_clear(&c->rpc);
	c->state = CANDIDATE_STOPPING;
	c->old_usec = r->now_usec;
	candidate_ask_old(r, c, SUBJECT_AGENT_STOP);
}

static bool has_waited_for_task(const struct rollout *r, const struct candidate *c)
{
	const uint64_t usec = ordering_holds_requests(r) ? PAUSED_LAST_TASK_USEC : LAST_TASK_USEC;

	return candidate_signals_first(c) && r->now_usec - c->old_usec >= usec;
}

static enum phase_result poll_stop(struct rollout *r, struct candidate *c)
{
	const struct agent_instance *answer;
	uint64_t limit = rollout_grace(r, c->slot->service) + REMOVE_EXTRA_USEC;

	switch (rpc_verdict(&c->rpc, r->now_usec, NO_ANSWER_USEC)) {
	case VERDICT_ERROR:
		return rollout_rpc_error(r, &c->rpc);
	case VERDICT_ANSWER:
		answer = c->rpc.answer;
		if (!answer->instance || answer->instance->state == INSTANCE_STOPPED ||
		    answer->instance->state == INSTANCE_GONE ||
		    answer->instance->state == INSTANCE_FAILED) {
			if (!c->service || c->awaited || restoring_stops_before_seal(r, c))
				c->state = CANDIDATE_STOPPED;
			else if (!rollout_is_stopped(r, "candidate"))
				enter_starting(r, c);
			return PHASE_WAIT;
		}
		if (has_waited_for_task(r, c) && !rollout_is_stopped(r, "candidate")) {
			c->old_lingers = true;
			rollout_note(r, "%s finishes its task beside its successor", c->slot->old);
			enter_starting(r, c);
			return PHASE_WAIT;
		}
		if (wait_for_old(r, c, limit, "stopped") == PHASE_FAILED)
			return PHASE_FAILED;
		break;
	case VERDICT_PENDING:
		break;
	}
	if (rpc_is_due(&c->rpc, r->now_usec, c->repoll))
		candidate_ask_old(r, c, SUBJECT_AGENT_STOP);
	return PHASE_WAIT;
}

/* Once the instance's fact shows `draining`, the gateways queue new requests, and requests in
 * progress can finish before the instance is stopped. */
static void begin_draining(struct rollout *r, struct candidate *c, int64_t facts)
{
	char *instances[] = { c->slot->old, NULL };
	const struct watermark wanted = {
		.generation = r->generation,
		.intent = (int64_t)r->sequence,
		.facts = facts,
	};

	c->draining = draining_new(r, instances, &wanted,
				   restoring_limit(r, rollout_grace(r, c->slot->service), 0));
	draining_limit(c->draining, c->slot->service);
}

static enum phase_result poll_drain(struct rollout *r, struct candidate *c)
{
	const struct agent_instance *answer;

	if (c->draining) {
		if (draining_poll(c->draining) == PHASE_WAIT || rollout_is_stopped(r, "stop"))
			return PHASE_WAIT;
		draining_free(steal(c->draining));
		enter_stopping(r, c);
		return PHASE_WAIT;
	}
	switch (rpc_verdict(&c->rpc, r->now_usec, NO_ANSWER_USEC)) {
	case VERDICT_ERROR:
		return rollout_rpc_error(r, &c->rpc);
	case VERDICT_ANSWER:
		answer = c->rpc.answer;
		if (!answer->instance || answer->instance->state != INSTANCE_DRAINING ||
		    answer->sequence) {
			begin_draining(r, c, answer->instance ? answer->sequence : 0);
			return poll_drain(r, c);
		}
		if (wait_for_old(r, c, FACT_USEC, "reported as draining") == PHASE_FAILED)
			return PHASE_FAILED;
		break;
	case VERDICT_PENDING:
		break;
	}
	if (rpc_is_due(&c->rpc, r->now_usec, c->repoll))
		candidate_ask_old(r, c, SUBJECT_AGENT_DRAIN);
	return PHASE_WAIT;
}

static void begin(struct rollout *r, struct candidate *c)
{
	if (candidate_stops_first(c)) {
		c->state = CANDIDATE_DRAINING;
		c->old_stopped = true;
		c->drained_usec = c->old_usec = r->now_usec;
		rollout_slot(r, c, PROGRESS_STOPPING, "the old instance is stopped first");
		candidate_ask_old(r, c, SUBJECT_AGENT_DRAIN);
	} else if (candidate_signals_first(c)) {
		c->old_stopped = true;
		c->drained_usec = r->now_usec;
		rollout_slot(r, c, PROGRESS_STOPPING,
			     "the old instance gets its stop signal first");
		enter_stopping(r, c);
	} else {
		enter_starting(r, c);
	}
}

enum phase_result candidate_stop_old(struct rollout *r, struct candidate *c)
{
	enum phase_result result = PHASE_WAIT;

	if (!candidate_stops_first(c))
		return PHASE_DONE;
	if (c->state == CANDIDATE_WAITING)
		begin(r, c);
	else if (c->state == CANDIDATE_DRAINING)
		result = poll_drain(r, c);
	else if (c->state == CANDIDATE_STOPPING)
		result = poll_stop(r, c);
	return c->state >= CANDIDATE_STOPPED ? PHASE_DONE : result;
}

static bool stops_early(const struct rollout *r, const struct candidate *c, bool moved)
{
	return (c->quiet || c->slow) && (moved ? restoring_stops_before_seal(r, c) : c->late);
}

/* A slow service may be the database that a worker needs to finish its task. */
static bool is_still_needed(const struct rollout *r, const struct candidate *c, bool moved)
{
	for (size_t i = 0; c->slow && c->state == CANDIDATE_WAITING && i < r->n_candidates; i++) {
		const struct candidate *other = r->candidates[i];

		if (stops_early(r, other, moved) && candidate_stops_first(other) &&
		    other->state < CANDIDATE_STOPPED &&
		    (other->quiet || strv_contains(other->service->depends_on, c->service->name)))
			return true;
	}
	return false;
}

enum phase_result candidates_stop_quiet(struct rollout *r, bool moved)
{
	enum phase_result all = PHASE_DONE;

	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];
		enum phase_result result;

		if (!stops_early(r, c, moved))
			continue;
		c->awaited = true;
		result = is_still_needed(r, c, moved) ? PHASE_WAIT : candidate_stop_old(r, c);
		if (result == PHASE_WAIT)
			all = result;
		else if (result != PHASE_DONE)
			return result;
	}
	return all;
}

/* Stops the old instances of other slots that the plan marks as writers of the candidate's data. */
static enum phase_result stop_others(struct rollout *r, const struct candidate *c)
{
	enum phase_result all = PHASE_DONE;

	if (service_update(r->manifest, c->service, NULL) != UPDATE_STOP_FIRST)
		return PHASE_DONE;
	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *other = r->candidates[i];
		bool removed = !other->service && streq(other->slot->machine, c->slot->machine);
		enum phase_result result;

		if (!removed &&
		    !(other->slot->old && strv_contains(c->slot->after, other->slot->old)))
			continue;
		other->awaited = true;
		result = candidate_stop_old(r, other);
		if (result == PHASE_WAIT)
			all = result;
		else if (result != PHASE_DONE)
			return result;
	}
	return all;
}

enum phase_result candidate_poll(struct rollout *r, struct candidate *c)
{
	enum phase_result result;

	if (!c->service || c->action == SLOT_KEEP)
		return PHASE_DONE;
	switch (c->state) {
	case CANDIDATE_WAITING:
	case CANDIDATE_STOPPED:
		if (ordering_blocks(r, c))
			return PHASE_WAIT;
		result = ordering_pauses(c) ? candidates_stop_quiet(r, false) : PHASE_DONE;
		if (result == PHASE_DONE)
			result = stop_others(r, c);
		if (result != PHASE_DONE)
			return result;
		if (c->state == CANDIDATE_WAITING)
			begin(r, c);
		else
			enter_starting(r, c);
		return PHASE_WAIT;
	case CANDIDATE_DRAINING:
		return poll_drain(r, c);
	case CANDIDATE_STOPPING:
		return poll_stop(r, c);
	case CANDIDATE_STARTING:
	case CANDIDATE_READY:
		return poll_start(r, c);
	}
	return PHASE_WAIT;
}
