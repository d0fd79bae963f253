/* The `lease` and `release` phases: take and release the namespace's lease. */
#include "leased/phases/phases.h"

#define LEASE_WAIT_USEC (10 * 60 * 1000000ull)

enum phase_result phase_lease_start(struct rollout *r)
{
	r->began_usec = r->began_usec ? r->began_usec : r->now_usec;
	r->ops->lease_take(r);
	return PHASE_WAIT;
}

static enum phase_result refused(struct rollout *r)
{
	if (!r->awaits_lease || r->cancelled || r->lease.failure.code != FAILURE_LEASE_HELD ||
	    r->now_usec - r->began_usec > LEASE_WAIT_USEC)
		return rollout_fail(r, &r->lease.failure);
	if (!r->repeating)
		rollout_note(r, "%s; waiting", r->lease.failure.message);
	r->repeating = true;
	if (r->now_usec - r->phase_usec < REPEAT_USEC)
		return PHASE_WAIT;
	r->phase_usec = r->now_usec;
	r->lease.state = HELD_TAKING;
	return phase_lease_start(r);
}

enum phase_result phase_lease_poll(struct rollout *r)
{
	switch (r->lease.state) {
	case HELD_HELD:
		r->record->epoch = r->lease.epoch;
		return PHASE_DONE;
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
	if (r->lease.state == HELD_LOST)
		return PHASE_DONE;
	r->lease.state = HELD_RELEASING;
	r->ops->lease_release(r);
	return PHASE_WAIT;
}

enum phase_result phase_release_poll(struct rollout *r)
{
	return r->lease.state == HELD_RELEASING ? PHASE_WAIT : PHASE_DONE;
}
