/* The table of a rollout's phases, and the dispatcher that makes all transitions.
 *
 * The dispatcher polls the current phase after every answer and every tick. A phase never calls
 * another phase: it returns a result, and its table row determines the next phase. */
#include "leased/phases/phases.h"

#include <errno.h>

#include "lib/base/log.h"

#define ROW(name) #name, phase_##name##_start, phase_##name##_poll
/* clang-format off */
const struct phase_row phases[PHASE_COUNT] = {
	[PHASE_LEASE]    = { ROW(lease),    PHASE_HEAD,     PHASE_END },
	[PHASE_HEAD]     = { ROW(head),     PHASE_LOAD,     PHASE_RELEASE },
	[PHASE_LOAD]     = { ROW(load),     PHASE_ORIGIN,   PHASE_RELEASE },
	[PHASE_ORIGIN]   = { ROW(origin),   PHASE_SECRETS,  PHASE_RELEASE },
	[PHASE_SECRETS]  = { ROW(secrets),  PHASE_PREVIEW,  PHASE_RELEASE },
	[PHASE_PREVIEW]  = { ROW(preview),  PHASE_OPEN,     PHASE_RELEASE },
	[PHASE_OPEN]     = { ROW(open),     PHASE_LIST,     PHASE_RELEASE },
	[PHASE_LIST]     = { ROW(list),     PHASE_SWEEP,    PHASE_CLOSE },
	[PHASE_SWEEP]    = { ROW(sweep),    PHASE_SURVEY,   PHASE_CLOSE },
	[PHASE_SURVEY]   = { ROW(survey),   PHASE_ADOPT,    PHASE_CLOSE },
	[PHASE_ADOPT]    = { ROW(adopt),    PHASE_ANNOUNCE, PHASE_CLOSE },
	[PHASE_ANNOUNCE] = { ROW(announce), PHASE_PLAN,     PHASE_CLOSE },
	[PHASE_PLAN]     = { ROW(plan),     PHASE_LOCK,     PHASE_CLOSE },
	[PHASE_LOCK]     = { ROW(lock),     PHASE_SOURCE,   PHASE_CLOSE },
	[PHASE_SOURCE]   = { ROW(source),   PHASE_REUSE,    PHASE_CLOSE },
	[PHASE_REUSE]    = { ROW(reuse),    PHASE_MEASURE,  PHASE_CLOSE },
	[PHASE_MEASURE]  = { ROW(measure),  PHASE_CLAIM,    PHASE_CLOSE },
	[PHASE_CLAIM]    = { ROW(claim),    PHASE_PREPARE,  PHASE_CLOSE },
	[PHASE_PREPARE]  = { ROW(prepare),  PHASE_NAMES,    PHASE_CLOSE },
	[PHASE_NAMES]    = { ROW(names),    PHASE_VOLUMES,  PHASE_CLOSE },
	[PHASE_VOLUMES]  = { ROW(volumes),  PHASE_PROVIDE,  PHASE_CLOSE },
	[PHASE_PROVIDE]  = { ROW(provide),  PHASE_FILL,     PHASE_CLOSE },
	[PHASE_FILL]     = { ROW(fill),     PHASE_AWAIT,    PHASE_CLOSE },
	[PHASE_AWAIT]    = { ROW(await),    PHASE_BASELINE, PHASE_CLOSE },
	[PHASE_BASELINE] = { ROW(baseline), PHASE_COPY,     PHASE_CLOSE },
	[PHASE_COPY]     = { ROW(copy),     PHASE_FREEZE,   PHASE_ABORT },
	[PHASE_FREEZE]   = { ROW(freeze),   PHASE_CAPTURE,  PHASE_ABORT },
	[PHASE_CAPTURE]  = { ROW(capture),  PHASE_THAW,     PHASE_ABORT },
	[PHASE_THAW]     = { ROW(thaw),     PHASE_VERIFY,   PHASE_ABORT },
	[PHASE_VERIFY]   = { ROW(verify),   PHASE_RECHECK,  PHASE_ABORT },
	[PHASE_RECHECK]  = { ROW(recheck),  PHASE_GUARD,    PHASE_ABORT },
	[PHASE_GUARD]    = { ROW(guard),    PHASE_KEEP,     PHASE_ABORT },
	[PHASE_KEEP]     = { ROW(keep),     PHASE_SEAL,     PHASE_ABORT },
	[PHASE_SEAL]     = { ROW(seal),     PHASE_TAKEOVER, PHASE_ABORT },
	[PHASE_TAKEOVER] = { ROW(takeover), PHASE_TRANSFER, PHASE_ABORT },
	[PHASE_TRANSFER] = { ROW(transfer), PHASE_DIGEST,   PHASE_ABORT },
	[PHASE_DIGEST]   = { ROW(digest),   PHASE_START,    PHASE_ABORT },
	[PHASE_START]    = { ROW(start),    PHASE_COMPARE,  PHASE_ABORT },
	[PHASE_COMPARE]  = { ROW(compare),  PHASE_MANIFEST, PHASE_ABORT },
	[PHASE_MANIFEST] = { ROW(manifest), PHASE_EVIDENCE, PHASE_ABORT },
	[PHASE_EVIDENCE] = { ROW(evidence), PHASE_STOPPED,  PHASE_ABORT },
	[PHASE_STOPPED]  = { ROW(stopped),  PHASE_QUERY,    PHASE_ABORT },
	[PHASE_QUERY]    = { ROW(query),    PHASE_COMMIT,   PHASE_ABORT },
	[PHASE_COMMIT]   = { ROW(commit),   PHASE_CONFIRM,  PHASE_ABORT },
	[PHASE_CONFIRM]  = { ROW(confirm),  PHASE_CLEAN,    PHASE_TRIM },
	[PHASE_CLEAN]    = { ROW(clean),    PHASE_TRIM,     PHASE_TRIM },
	[PHASE_TRIM]     = { ROW(trim),     PHASE_SUPPLY,   PHASE_CLOSE },
	[PHASE_SUPPLY]   = { ROW(supply),   PHASE_CLOSE,    PHASE_CLOSE },
	[PHASE_ABORT]    = { ROW(abort),    PHASE_UNSEAL,   PHASE_UNSEAL },
	[PHASE_UNSEAL]   = { ROW(unseal),   PHASE_RESUME,   PHASE_RESUME },
	[PHASE_RESUME]   = { ROW(resume),   PHASE_RETURN,   PHASE_RETURN },
	[PHASE_RETURN]   = { ROW(return),   PHASE_DISCARD,  PHASE_DISCARD },
	[PHASE_DISCARD]  = { ROW(discard),  PHASE_CLOSE,    PHASE_CLOSE },
	[PHASE_CLOSE]    = { ROW(close),    PHASE_UNLOCK,   PHASE_UNLOCK },
	[PHASE_UNLOCK]   = { ROW(unlock),   PHASE_RELEASE,  PHASE_RELEASE },
	[PHASE_RELEASE]  = { ROW(release),  PHASE_END,      PHASE_END },
	[PHASE_END]      = { ROW(end),      PHASE_END,      PHASE_END },
};
/* clang-format on */

/* A pending read or write belongs to one phase and is cancelled when that phase ends. */
static void leave(struct rollout *r)
{
	read_clear(&r->read);
	write_clear(&r->write);
	head_free(steal(r->pending_head));
	rpc_clear(&r->planning);
	confirmation_free(steal(r->confirmation));
	removal_free(steal(r->removal));
	claiming_free(steal(r->claiming));
	failover_clear(r);
	moves_cancel(r);
	for (size_t i = 0; i < r->n_candidates; i++) {
		rpc_clear(&r->candidates[i]->rpc);
		draining_free(steal(r->candidates[i]->draining));
	}
	for (size_t i = 0; i < r->n_runs; i++)
		rpc_clear(&r->runs[i]->rpc);
	/* PHASE_RELEASE waits for the answers of PHASE_UNLOCK. */
	for (size_t i = 0; r->phase != PHASE_UNLOCK && i < r->n_participants; i++)
		rpc_clear(&r->participants[i]->rpc);
	ahead_drop(r, r->phase);
}

static void enter(struct rollout *r, enum phase phase)
{
	log_write(LOG_DEBUG, &(struct log_about){ .ns = r->ns, .deploy = r->request->deploy },
		  "deploy %s: %s → %s", r->request->deploy, phases[r->phase].name,
		  phases[phase].name);
	leave(r);
	r->phase = phase;
	r->slack_usec = 0;
	r->phase_usec = r->now_usec;
	r->entered = r->repeating = r->stopped = false;
}

/* Checks the conditions that can end the rollout in any phase. */
static enum phase_result check(struct rollout *r)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (r->phase == PHASE_LEASE || r->phase >= PHASE_RELEASE)
		return PHASE_WAIT;
	/* The remaining phases only release the locks and the lease, which are already lost. */
	if (r->phase >= PHASE_CLOSE &&
	    (r->lease.state == HELD_LOST || r->now_usec >= r->lease.deadline_usec))
		return PHASE_LOST;
	if (r->lease.state == HELD_LOST)
		return rollout_lose(r, &r->lease.failure);
	/* If the process was suspended for a long time, the deadline may have passed although the
	 * lease's timer has not fired yet. */
	if (r->now_usec >= r->lease.deadline_usec) {
		_cleanup_free_ char *hint = xasprintf(
			"run `ployzctl lease show %s` to find the holder, then " NEXT_DEPLOY,
			r->ns);

		failure_set(&failure, FAILURE_LEASE_LOST, hint,
			    "cannot continue deploy %s: the lease of namespace %s was not renewed "
			    "in time",
			    r->request->deploy, r->ns);
		return rollout_lose(r, &failure);
	}
	/* Defer the cancellation while an entry of the open deploy is being appended, so that the
	 * deploy can be closed afterwards. */
	if (r->cancelled && !failure_is_set(&r->failure) &&
	    !((r->phase == PHASE_OPEN || r->phase == PHASE_VOLUMES || r->reopening) &&
	      r->write.state != WRITE_IDLE))
		return rollout_failf(r, r->yielded ? FAILURE_LEASE_HELD : FAILURE_FAILED, NULL,
				     "deploy %s was cancelled by %s", r->request->deploy,
				     r->cancelled);
	/* The deploy of the other change takes over the clean-up. */
	if (r->yielded && r->committed && r->phase <= PHASE_CLEAN && r->phase > PHASE_COMMIT)
		return rollout_failf(r, FAILURE_CLEANUP_PENDING, NEXT_SWEEP,
				     "cannot remove the replaced instances: another change needs "
				     "the namespace");
	if (r->yielded && r->committed && r->phase == PHASE_SUPPLY)
		return PHASE_DONE;
	/* agentd finishes the trim of a standby by itself. */
	if (r->gives_way && r->phase == PHASE_TRIM && r->entered)
		return PHASE_DONE;
	return r->renewed ? participants_renew(r) : PHASE_WAIT;
}

static enum phase_result run(struct rollout *r)
{
	const struct phase_row *row = &r->table[r->phase];
	enum phase_result result = check(r);

	if (result != PHASE_WAIT)
		return result;
	if (r->entered)
		return row->poll(r);
	if (r->phase != PHASE_END && rollout_is_stopped(r, row->name))
		return PHASE_WAIT;
	r->phase_usec = r->now_usec;
	r->entered = true;
	return row->start(r);
}

void rollout_poll(struct rollout *r, uint64_t now_usec)
{
	/* An answer that arrives while a phase function is running is handled after that function
	 * returns. */
	if (r->polling || r->ended)
		return;
	r->polling = true;
	r->now_usec = now_usec;
	ahead_poll(r);
	while (!r->ended) {
		enum phase_result result = run(r);

		if (result == PHASE_WAIT)
			break;
		switch (result) {
		case PHASE_WAIT:
			break;
		case PHASE_DONE:
			enter(r, r->table[r->phase].next);
			break;
		case PHASE_FAILED:
			enter(r, r->table[r->phase].on_failure);
			break;
		case PHASE_LOST:
			r->lost = true;
			enter(r, PHASE_END);
			break;
		}
	}
	r->polling = false;
}

int rollout_cancel(struct rollout *r, const char *operator_)
{
	/* The rollout is already being aborted. */
	if (failure_is_set(&r->failure) && !r->committed)
		return 0;
	/* A standby commits nothing, and the copy of its images may take long. */
	if (r->phase >= PHASE_COMMIT && !(r->request->capture && r->phase == PHASE_SUPPLY))
		return -EALREADY;
	r->yielded = false;
	free(r->cancelled);
	r->cancelled = xstrdup(operator_ ? operator_ : "an unnamed operator");
	r->ops->schedule(r);
	return 0;
}

void rollout_yield(struct rollout *r)
{
	if (!request_yields(r->request) || r->cancelled)
		return;
	r->gives_way = r->request->capture;
	r->yielded = rollout_cancel(r, "another change, and its schedule will continue it") == 0 ||
		     r->request->relocation;
	r->ops->schedule(r);
}

void rollout_lease(struct rollout *r, enum held_state state, int64_t epoch, uint64_t deadline_usec,
		   const struct failure *failure)
{
	if (state == HELD_HELD && r->lease.state == HELD_HELD &&
	    deadline_usec > r->lease.deadline_usec)
		r->renewed = true;
	r->lease.state = state;
	r->lease.epoch = epoch;
	r->lease.deadline_usec = deadline_usec;
	failure_clear(&r->lease.failure);
	if (failure && failure_is_set(failure))
		failure_copy(&r->lease.failure, failure);
	r->ops->schedule(r);
}

/* Only readiness and termination trigger a request. Intermediate states change nothing for the
 * rollout, and extra requests slow down an engine that is starting containers. */
static bool is_in_progress(enum progress_state state)
{
	return state == PROGRESS_PULLING || state == PROGRESS_CREATED || state == PROGRESS_STARTING;
}

/* Only agentd reports the end of a step without the number of a pass. */
static void on_copy_progress(struct rollout *r, const struct progress *p)
{
	if (p->pass)
		return;
	r->copy_ended = true;
	r->ops->schedule(r);
	for (size_t i = 0; i < r->n_moves; i++)
		for (enum side side = SIDE_SOURCE; side < SIDES; side++)
			if (streq(p->volume, r->moves[i]->volume->name) &&
			    streq(p->machine, r->moves[i]->sides[side].machine))
				r->moves[i]->sides[side].repoll = true;
}

/* The watch begins when agentd first answers that the process runs, so agentd is asked at once. */
static bool begins_watch(const struct rollout *r, const struct candidate *c,
			 const struct progress *p)
{
	return p->kind == PROGRESS_SLOT && p->state == PROGRESS_STARTING && c->started && !c->ran &&
	       streq(p->instance, c->instance) && crashes_watch_start(r, c);
}

void rollout_on_progress(struct rollout *r, const struct progress *p)
{
	bool slot = p->kind == PROGRESS_SLOT && p->instance && !is_in_progress(p->state);
	bool pull = p->kind == PROGRESS_PULL &&
		    (p->state == PROGRESS_READY || p->state == PROGRESS_FAILED);

	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];

		if ((pull && streq(p->machine, c->slot->machine)) ||
		    (slot && (streq(p->instance, c->instance) || streq(p->instance, c->slot->old))))
			c->repoll = true;
		if (begins_watch(r, c, p)) {
			c->repoll = true;
			r->ops->schedule(r);
		}
		if (p->kind == PROGRESS_SLOT && streq(p->instance, c->instance))
			c->reported_ready = p->state == PROGRESS_READY;
		if (p->kind == PROGRESS_SLOT)
			rpc_on_progress(&c->rpc, p->machine);
	}
	if (pull && rollout_participant(r, p->machine))
		rollout_participant(r, p->machine)->repoll = true;
	if (p->kind == PROGRESS_COPY)
		on_copy_progress(r, p);
	if (slot)
		ahead_drop(r, PHASE_QUERY);
	if (slot && r->removal)
		removal_on_progress(r->removal, p->instance);
	if (slot || pull)
		r->ops->schedule(r);
}
