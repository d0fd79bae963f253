/* The uplink is the leaf link of this machine's bus. meshd keeps it on the best store that works.
 */
#ifndef PLOYZ_MESHD_UPLINK_H
#define PLOYZ_MESHD_UPLINK_H

#include "meshd/nats/nats.h"
#include "meshd/tracker/tracker.h"

/* --- uplink-choice.c: decides when the link moves (pure). Times are CLOCK_BOOTTIME; 0: never. */

struct uplink_store {
	struct ranked_seat ranked;
	bool reachable;
	uint64_t current_since; /* every poll since then has found its replicas current */
	/* The first time after `failing_since` at which its own machine found them current. */
	uint64_t served;
};
struct uplink_state {
	struct uplink_store *stores; /* the best one first */
	size_t n_stores;
	const struct uplink_store *used; /* NULL: there is no link */
	uint64_t linked;		 /* when the link was first seen */
	uint64_t polled;		 /* when the last poll began */
	uint64_t failing_since;		 /* no poll has been answered since then */
	uint64_t leases_changed;	 /* when a poll last found a lease written */
	uint64_t moved;
	unsigned moves;	     /* recent moves; each one doubles the wait for the next */
	uint64_t delay_usec; /* differs between machines, so that their links do not move at once */
};
/* Returns a store that works while the used one does not or there is no link, or NULL. */
const struct uplink_store *uplink_choose_working(const struct uplink_state *state);
/* Returns a better store to which a working link may move after the last poll, or NULL. */
const struct uplink_store *uplink_choose_better(const struct uplink_state *state);
/* Whether the link may move to the chosen store although it is not idle. */
bool uplink_may_interrupt(const struct uplink_state *state, const struct uplink_store *to);
void uplink_count_move(struct uplink_state *state, uint64_t now);

/* --- uplink.c: watches, closes and moves the link. Each function accepts a NULL `uplink`. */

/* Returns NULL for a machine without a mesh. */
struct uplink *uplink_new(struct meshd *meshd);
void uplink_free(struct uplink *uplink);
/* Call this when the note has changed, before the local store is configured. */
void uplink_noted(struct uplink *uplink);
/* Call this once a second. */
void uplink_tick(struct uplink *uplink);
/* Whether there are several stores, and the last tick has found a link to none of them. */
bool uplink_is_missing(const struct uplink *uplink);
void uplink_polled(struct uplink *uplink);
/* These write and read `served_usec`. */
void uplink_offer(const struct uplink *uplink, struct quorum_sync *sync);
void uplink_take(struct uplink *uplink, const char *from, const struct quorum_sync *sync);

#endif
