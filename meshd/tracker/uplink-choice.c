/* Decides when the leaf link of the local bus moves to another store (pure). */
#include "meshd/tracker/uplink.h"

#include "lib/model/namespace/lease.h"

#define FAILING_USEC 10000000ULL /* longer than an election */
/* How long a store must have been current before a link moves to it. A move to an equally near
 * store only spreads the load. */
#define NEARER_USEC 15000000ULL
#define EQUAL_USEC 60000000ULL
/* No lease is held if none was written for this long. */
#define NO_LEASE_USEC (LEASE_RENEW_USEC * 3 / 2)
#define BUSY_USEC 600000000ULL /* how long traffic postpones the move to a nearer store */
#define BACKOFF_USEC 15000000ULL
#define MOVES_MAX 7		  /* limits the wait to 32 minutes */
#define FORGET_USEC 3600000000ULL /* earlier moves do not count after this time without one */

static bool has_lasted(const struct uplink_state *state, uint64_t since, uint64_t usec)
{
	return since && state->polled >= since + usec;
}

/* Chooses no other store while the used store serves its own machine, because the used store is
 * then only slow. */
const struct uplink_store *uplink_choose_working(const struct uplink_state *state)
{
	if ((state->used && state->used->served) ||
	    !has_lasted(state, state->failing_since, FAILING_USEC) ||
	    !has_lasted(state, MAX2(state->linked, state->moved), FAILING_USEC))
		return NULL;
	for (size_t i = 0; i < state->n_stores; i++)
		if (state->stores[i].reachable && has_lasted(state, state->stores[i].served, 0))
			return &state->stores[i];
	return NULL;
}

const struct uplink_store *uplink_choose_better(const struct uplink_state *state)
{
	if (!state->used || !has_lasted(state, state->leases_changed, NO_LEASE_USEC) ||
	    (state->moves && !has_lasted(state, state->moved, BACKOFF_USEC << state->moves)))
		return NULL;
	for (const struct uplink_store *store = state->stores; store < state->used; store++) {
		const enum seat_distance distance = store->ranked.distance;
		uint64_t usec = distance < state->used->ranked.distance ? NEARER_USEC : EQUAL_USEC;

		if (distance != SEAT_OWN)
			usec += state->delay_usec;
		if (store->reachable && store->current_since)
			return has_lasted(state, store->current_since, usec) ? store : NULL;
	}
	return NULL;
}

bool uplink_may_interrupt(const struct uplink_state *state, const struct uplink_store *to)
{
	return state->failing_since ||
	       (to->ranked.distance < state->used->ranked.distance &&
		has_lasted(state, MAX2(to->current_since, state->linked), BUSY_USEC));
}

void uplink_count_move(struct uplink_state *state, uint64_t now)
{
	if (now - state->moved >= FORGET_USEC)
		state->moves = 0;
	if (state->moves < MOVES_MAX)
		state->moves++;
	state->moved = now;
}
