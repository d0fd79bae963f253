/* The states that a volume has had, in the timelines and snapshots of an inventory. */
#ifndef PLOYZ_PLOYZCTL_STATES_H
#define PLOYZ_PLOYZCTL_STATES_H

#include "lib/model/namespace/timeline.h"
#include "ployzctl/client/copies/copies.h"

/* --- states.c (pure decision); all pointers are borrowed from the inventory */

struct volume_state {
	/* The snapshot that has it, or the standby from which `moment` is rebuilt. */
	const struct inventory_item *item;
	const struct moment *moment;	/* NULL: nothing is rebuilt */
	uint64_t first_usec, last_usec; /* the volume is known to have had it at both times */
	int64_t epoch, revision;
	bool is_discarded; /* it has writes that a restore or a failover has discarded */
};
struct state_query {
	uint64_t at_usec;
	int64_t revision;	 /* only the moments up to this one count; 0: all states */
	bool precedes_migration; /* only such moments of that very revision count */
};
/* Returns the states of the volume that the record names now, oldest first. The inventory is that
 * of one namespace. The caller frees the array. */
struct volume_state *states_list(const struct inventory *inventory, const char *volume,
				 size_t *ret_count);
/* Returns the newest that the query permits, or NULL. */
const struct volume_state *states_choose(const struct volume_state *states, size_t count,
					 struct state_query query);
/* Returns the latest time up to `at_usec` at which the volume is known to have had the state. */
uint64_t states_time_usec(const struct volume_state *state, uint64_t at_usec);
/* Whether all volumes had their states at one time. */
bool states_share_instant(const struct volume_state *states, size_t count);
/* Returns what distinguishes the state from an ordinary one, or NULL. */
const char *states_remark(const struct volume_state *state);
/* Returns states_list() as `volume show` prints it. */
json_t *states_json(const struct inventory *inventory, const char *volume);

#endif
