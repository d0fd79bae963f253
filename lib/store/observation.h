/* Tracks which machines are unreachable from this one, as reported by the local meshd.
 *
 * The state is kept in memory only. A machine without a report counts as reachable. */
#ifndef PLOYZ_OBSERVATION_H
#define PLOYZ_OBSERVATION_H

#include "lib/base/map.h"
#include "lib/model/cluster/mesh.h"
#include "lib/store/projection.h"

/* A report is valid for this long; meshd sends a report every 5 s. */
#define OBSERVATION_USEC (12 * 1000000ull)

/* After an outage shorter than this, the view needs no check against the store: leased removes
 * instances without this machine's confirmation only after 10 s without contact (OMIT_USEC), and
 * meshd reports an outage within 3 s. */
#define OBSERVATION_BRIEF_USEC (5 * 1000000ull)

/* Connections to a machine that has been unreachable for this long are considered dead. */
#define OBSERVATION_LOST_USEC (10 * 1000000ull)

/* Requests wait this long for a machine that has shut down. */
#define OBSERVATION_AWAITED_USEC (30 * 1000000ULL)

/* --- decisions (pure); all times use the boot-time clock */

/* Reachability states, most preferred first. */
enum observed_state {
	OBSERVED_REACHABLE,
	/* Reachable again, but the reader's view of the log may be out of date: instances that the
	 * view lists on the machine may have been removed during the outage. */
	OBSERVED_RETURNED,
	OBSERVED_STOPPING, /* reachable, but it has announced a shutdown */
	OBSERVED_UNREACHABLE,
};
struct observation {
	struct map machines; /* id → struct observed_machine */
};
/* Records a report made by machine `self`, ignoring the entry for `self`. */
void observation_take(struct observation *observation, const char *self,
		      const struct reachability *report, uint64_t now);
/* Updates the state of every machine; `checked` is the result of projection_checked(). Returns true
 * if a state changed or a machine has just been declared lost. */
bool observation_judge(struct observation *observation, uint64_t checked, uint64_t now);
/* `observation` may be NULL; every machine then counts as reachable. */
enum observed_state observation_of(const struct observation *observation, const char *machine);
/* Whether the machine had been unreachable for OBSERVATION_LOST_USEC at the last
 * observation_judge(). */
bool observation_is_lost(const struct observation *observation, const char *machine);
/* Whether the machine has announced a shutdown, and has only just become unreachable. */
bool observation_is_awaited(const struct observation *observation, const char *machine);
/* Returns the earliest time at which a report that marks a machine as unreachable expires, or 0 if
 * no report marks a machine as unreachable. */
uint64_t observation_expires(const struct observation *observation, uint64_t now);
/* The machines in this state, in the order of their first reports; owned by the caller. */
char **observation_list(const struct observation *observation, enum observed_state state);
void observation_clear(struct observation *observation);

/* --- the reports on this machine's bus */

struct observer;
typedef void (*observer_fn)(void *userdata);
/* `fn` is called after each change. `machine` (this machine's id) and `projection` are borrowed.
 * Returns 0 or a negative errno. */
int observer_new(struct bus *bus, const char *machine, struct projection *projection,
		 observer_fn fn, void *userdata, struct observer **ret);
/* Accepts NULL. */
void observer_free(struct observer *observer);
/* Call this after each check of the projection. Accepts NULL. */
void observer_poll(struct observer *observer);
/* Returns the observation (borrowed), or NULL if `observer` is NULL. */
const struct observation *observer_observation(const struct observer *observer);

#endif
