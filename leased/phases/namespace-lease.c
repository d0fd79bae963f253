/* The `lease` and `release` phases: take and release the namespace's lease. */
#include "leased/phases/phases.h"

#define LEASE_WAIT_USEC (10 * 60 * 1000000ull)

/* The preliminary plan is made while the lease is taken. It counts only if PHASE_HEAD then reads
 * the same entry. */
static void read_head_early(struct rollout *r)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_NAMESPACE, r->ns, NULL);

	if (r->ahead && r->manifest)
		read_begin(&r->read, STREAM_INTENT, subject);
}

enum phase_result phase_lease_start(struct rollout *r)
{
	if (r->now_usec < r->earliest_usec)
		return PHASE_WAIT;
	r->earliest_usec = 0;
	read_head_early(r);
	r->began_usec = r->began_usec ? r->began_usec : r->now_usec;
	r->ops->lease_take(r);
	return PHASE_WAIT;
}

/* A scheduled refresh interrupts nothing. A scheduled heal is more urgent, and interrupts it. */
static bool may_wait(struct rollout *r)
{
	const uint64_t limit_usec = r->awaits_lease ? LEASE_WAIT_USEC : YIELD_WAIT_USEC;

	if (r->cancelled || r->lease.failure.code != FAILURE_LEASE_HELD ||
	    (r->request->capture && request_yields(r->request)) ||
	    r->now_usec - r->began_usec > limit_usec)
		return false;
	return r->ops->ask_to_yield(r, r->ns) || r->awaits_lease || r->repeating;
}

static enum phase_result refused(struct rollout *r)
{
	if (!may_wait(r))
		return rollout_fail(r, &r->lease.failure);
	if (!r->repeating && r->awaits_lease)
		rollout_note(r, "%s; waiting", r->lease.failure.message);
	else if (!r->repeating)
		rollout_note(
			r,
			"interrupting the scheduled refresh or heal, which continues afterwards");
	r->repeating = true;
	if (r->now_usec - r->phase_usec < (r->awaits_lease ? REPEAT_USEC : TICK_USEC))
		return PHASE_WAIT;
	r->phase_usec = r->now_usec;
	r->lease.state = HELD_TAKING;
	return phase_lease_start(r);
}

enum phase_result phase_lease_poll(struct rollout *r)
{
	if (r->earliest_usec)
		return phase_lease_start(r);
	if (r->read.state == RPC_ANSWERED) {
		planning_ask_ahead(r, PHASE_PREVIEW,
				   r->read.n_entries ? r->read.entries[0].sequence : 0);
		read_clear(&r->read);
	}
	switch (r->lease.state) {
	case HELD_HELD:
		r->record->epoch = r->lease.epoch;
		/* The early head arrives before a read that begins now. */
		return r->read.state == RPC_WAITING ? PHASE_WAIT : PHASE_DONE;
	case HELD_REFUSED:
		return refused(r);
	case HELD_LOST:
		return rollout_fail(r, &r->lease.failure);
	case HELD_TAKING:
	case HELD_RAISING:
	case HELD_RELEASING:
	case HELD_RELEASED:
		return PHASE_WAIT;
	}
	return PHASE_WAIT;
}

enum phase_result phase_release_start(struct rollout *r)
{
	/* A request to release a lost lease would never complete. */
	if (r->lease.state != HELD_LOST) {
		r->lease.state = HELD_RELEASING;
		r->ops->lease_release(r);
	}
	/* The outcome can no longer change. Its record begins the restart of the followers, which
	 * needs the lease. */
	if (!r->request->restart_followers)
		phase_end_record(r);
	return phase_release_poll(r);
}

/* A lock that could not be released expires on its own. */
enum phase_result phase_release_poll(struct rollout *r)
{
	for (size_t i = 0; i < r->n_participants; i++)
		if (rpc_await(&r->participants[i]->rpc))
			return PHASE_WAIT;
	return r->lease.state == HELD_RELEASING ? PHASE_WAIT : PHASE_DONE;
}
