/* Judges the exits of a candidate's process before the commit (pure).
 *
 * A process may exit because another service has not started yet, so only the exits without such an
 * explanation count. After one exit, the next process gets the time to repeat it, unless held
 * requests would fail meanwhile. */
#include "leased/rollout/rollout.h"

#include "lib/model/namespace/takeover.h"
#include "lib/model/rules/crash-loop.h"

/* A gateway holds a request for 30 s. The rest of that time is for resuming the old instance. */
#define PAUSE_BUDGET_USEC (12 * 1000000ull)
#define SECOND_ATTEMPT_USEC (22 * 1000000ull)
#define UNPROBED_USEC (5 * 1000000ull)
#define OBSERVATION_MAX_USEC (60 * 1000000ull)

/* Every Compose service gets a `start_period`; `fail_fast` shows that its file has none. */
static bool has_start_period(const struct candidate *c)
{
	const struct ready *ready = c->service->ready;

	return ready && ready->start_period && !ready->fail_fast;
}

/* Returns for how long a running old instance or Compose project has been out of service, or 0.
 * During a pause, only those with clients count. */
static uint64_t outage_usec(const struct rollout *r)
{
	const bool paused = ordering_is_paused(r);
	uint64_t longest = 0;

	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];

		if (c->started && r->originals == ORIGINALS_STOPPED &&
		    takeover_running(r->request->takeover))
			longest = MAX2(longest, r->now_usec - c->start_usec);
		if (!c->old_stopped || !c->old_runs || c->old_finished || (paused && c->quiet))
			continue;
		/* The other services have not paused while a slow one was stopping. */
		if (!c->slow)
			longest = MAX2(longest, r->now_usec - c->drained_usec);
		else if (c->started)
			longest = MAX2(longest, r->now_usec - c->start_usec);
	}
	return longest;
}

static bool is_other_unready(const struct candidate *c, const struct candidate *other)
{
	return other->service && other->service != c->service && other->state != CANDIDATE_READY;
}

/* That includes a service which this deploy has stopped while the candidate was running. */
static bool lacks_dependency(const struct rollout *r, const struct candidate *c)
{
	_cleanup_(map_clear_borrowed) struct map needed = MAP_INIT;

	ordering_find_needed(r, c->service, &needed);
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *other = r->candidates[i];

		if (is_other_unready(c, other) &&
		    (map_get(&needed, other->service->name) ||
		     (c->ready_usec && other->drained_usec >= c->ready_usec)))
			return true;
	}
	return false;
}

/* Unless requests are held, the candidate may also wait for a service that it does not name, and
 * for one that is ready but may be a job. */
static bool may_be_waiting(const struct rollout *r, const struct candidate *c)
{
	if (ordering_is_paused(r))
		return false;
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *other = r->candidates[i];

		if (is_other_unready(c, other) && other->started && !other->crashes.last_usec &&
		    !other->error_page)
			return true;
	}
	for (size_t i = 0; i < r->n_runs; i++)
		if (r->runs[i]->state == RUN_STARTED)
			return true;
	return r->now_usec - c->start_usec < READY_ONCE_USEC && ordering_find_job(r, c);
}

bool crashes_are_excused(const struct rollout *r, const struct candidate *c)
{
	return has_start_period(c) || lacks_dependency(r, c) || may_be_waiting(r, c);
}

static void print_output(struct rollout *r, struct candidate *c, char *const *lines)
{
	_cleanup_free_ char *text =
		xasprintf("service %s, slot %lld has exited; its last output:", c->service->name,
			  (long long)c->slot->slot);
	struct progress note = {
		.kind = PROGRESS_NOTE, .slot = -1, .message = text, .heading = true
	};

	for (size_t i = 0; i < r->n_candidates; i++)
		if (r->candidates[i]->service == c->service)
			r->candidates[i]->crashes.printed = true;
	r->ops->progress(r, &note);
	for (; *lines; lines++) {
		struct progress progress = { .kind = PROGRESS_LINE,
					     .machine = c->slot->machine,
					     .service = c->slot->service,
					     .slot = c->slot->slot,
					     .instance = c->instance,
					     .message = *lines };

		r->ops->progress(r, &progress);
	}
	rollout_note(r,
		     "service %s is started again; to give up now, run `ployzctl deploy cancel %s`",
		     c->service->name, r->request->deploy);
}

/* Returns the number of exits since the last answer. After an instance has been ready, an exit with
 * 0 is no crash: some workers end after a number of tasks. */
static int64_t take_exits(struct crashes *crashes, const struct instance *instance)
{
	int64_t exits = 0;

	if (instance->state == INSTANCE_STARTING) {
		exits = instance->restarts - crashes->restarts;
		crashes->restarts = instance->restarts;
		return exits;
	}
	if (instance->exit_code != 0)
		exits = instance->recent_exits - crashes->recent_exits;
	crashes->recent_exits = instance->recent_exits;
	crashes->after_ready |= exits > 0;
	return exits;
}

/* A failover, a heal or the restore of a backup has no old instance to return to. One that crashes
 * from time to time must not keep the other services down. */
static bool is_recovery(const struct rollout *r, const struct candidate *c)
{
	return (rollout_redeploys(r) || rollout_recovers(r)) && !c->old_runs &&
	       !ordering_is_paused(r);
}

static bool is_given_up(const struct rollout *r, const struct candidate *c)
{
	const struct crashes *crashes = &c->crashes;
	const uint64_t outage = outage_usec(r);
	/* One more attempt and the start of the old instance would each take about as long. */
	const uint64_t expected = outage + 2 * crashes->period_usec;
	const bool is_suspected = exits_are_crash_loop(crashes->unexplained, CRASH_LOOP_SUSPECTED);

	if (outage && !has_start_period(c)) {
		if (is_suspected && expected >= PAUSE_BUDGET_USEC)
			return true;
		if (crashes->unexplained && crashes->total == 1 && !crashes->after_ready &&
		    c->late && ordering_is_paused(r) && expected >= SECOND_ATTEMPT_USEC)
			return true;
	}
	/* While the old instance serves, the operator waits in place of the requests. */
	if (!outage && c->old_runs && !c->old_finished && !has_start_period(c) &&
	    !crashes->after_ready && is_suspected &&
	    r->now_usec - MAX2(c->start_usec, crashes->explained_usec) + expected >=
		    PAUSE_BUDGET_USEC)
		return true;
	/* agentd enforces the deadline of an instance that has never been ready. */
	if (!crashes->after_ready ||
	    !exits_are_crash_loop(crashes->unexplained, CRASH_LOOP_CONFIRMED))
		return false;
	return (c->old_runs && !has_start_period(c)) ||
	       r->now_usec - c->start_usec >= candidate_ready_usec(c);
}

static enum phase_result fail(struct rollout *r, const struct candidate *c,
			      const struct agent_instance *answer)
{
	const char *summary = answer->crash ? answer->crash->summary : NULL;
	_cleanup_free_ char *count =
		c->crashes.total > 1
			? xasprintf("has exited %lld times", (long long)c->crashes.total)
			: xstrdup("the held requests cannot wait for another start");

	return rollout_fail_reason(
		r, NULL, NEXT_CRASH,
		"cannot start service %s, slot %lld on machine %s: %s, and %s%s%s",
		c->service->name, (long long)c->slot->slot, c->slot->machine,
		answer->instance->ended ?: "its process ended", count,
		summary ? "; its last output: " : "", summary ?: "");
}

enum phase_result crashes_take(struct rollout *r, struct candidate *c,
			       const struct agent_instance *answer)
{
	struct crashes *crashes = &c->crashes;
	const struct instance *instance = answer->instance;
	int64_t exits = 0;

	r->oom_killed |= instance->oom_killed && c->action != SLOT_KEEP;
	if (answer->crash && answer->crash->lines && !crashes->printed)
		print_output(r, c, answer->crash->lines);
	if (instance->finished || instance->state > INSTANCE_UNREADY || is_recovery(r, c)) {
		crashes->after_ready = false;
		return PHASE_DONE;
	}
	exits = take_exits(crashes, instance);
	if (exits > 0) {
		crashes->period_usec =
			(r->now_usec - MAX2(crashes->last_usec, c->start_usec)) / (uint64_t)exits;
		crashes->last_usec = r->now_usec;
		crashes->total += exits;
		crashes->own = lacks_dependency(r, c) ? 0 : crashes->own + exits;
		crashes->unexplained =
			!crashes->own || may_be_waiting(r, c) ? 0 : crashes->unexplained + exits;
		if (!crashes->unexplained)
			crashes->explained_usec = r->now_usec;
		if (is_given_up(r, c))
			return fail(r, c, answer);
	}
	/* The held requests cannot wait for the end of an observation. */
	if (!crashes_observe(r, c) || !ordering_is_paused(r) || outage_usec(r) < PAUSE_BUDGET_USEC)
		return PHASE_DONE;
	if (!exits_are_crash_loop(crashes->own, CRASH_LOOP_SUSPECTED))
		crashes->after_ready = false;
	else if (!has_start_period(c))
		return fail(r, c, answer);
	return PHASE_DONE;
}

/* The readiness of such a worker shows only that its program is still being loaded. */
bool crashes_watch_start(const struct rollout *r, const struct candidate *c)
{
	struct ready ready;

	service_ready(c->service, &ready);
	return (ready.fail_fast || (c->service->may_finish && ready.image)) && ready.running &&
	       !c->service->ready->running && c->old_runs && !c->old_finished && !c->finished &&
	       !rollout_redeploys(r);
}

uint64_t crashes_watch_end(const struct candidate *c)
{
	return c->ran_usec + UNPROBED_USEC;
}

bool crashes_observe(const struct rollout *r, const struct candidate *c)
{
	const struct crashes *crashes = &c->crashes;

	if (r->now_usec < crashes_watch_end(c) && crashes_watch_start(r, c) &&
	    !ordering_is_paused(r))
		return true;
	/* The delay before a restart doubles, so the period can double too. */
	return crashes->after_ready &&
	       r->now_usec - crashes->last_usec <
		       MIN2(2 * crashes->period_usec + REPEAT_USEC, OBSERVATION_MAX_USEC);
}
