/* Observation: the machines that this one cannot reach, as its meshd reports them on its bus. It is
 * kept in memory only. A machine without a report counts as reachable. */
#ifndef PLOYZ_OBSERVATION_H
#define PLOYZ_OBSERVATION_H

#include "lib/map.h"
#include "lib/model/mesh.h"
#include "lib/projection.h"

/* A report counts for this long: meshd repeats it every 5 s. */
#define OBSERVATION_USEC (12 * 1000000ull)

/* After an outage shorter than this, the view needs no check against the store: leased removes
 * instances without this machine's confirmation only after 10 s without contact (OMIT_USEC), and
 * meshd reports an outage within 3 s. */
#define OBSERVATION_BRIEF_USEC (5 * 1000000ull)

/* Connections to a machine that has been unreachable for this long are considered dead. */
#define OBSERVATION_LOST_USEC (10 * 1000000ull)

/* --- the decisions (pure); times are of the boot-time clock */

/* In order of preference. */
enum observed_state {
	OBSERVED_REACHABLE,
	/* Reachable again, but the reader's view of the log may be older: instances that it names
	 * there may have been removed since. */
	OBSERVED_RETURNED,
	OBSERVED_UNREACHABLE,
};
struct observation {
	struct map machines; /* id → struct observed_machine */
};
/* Takes a report of the machine `self`, which always reaches itself. */
void observation_take(struct observation *observation, const char *self,
		      const struct reachability *report, uint64_t now);
/* Updates the state of every machine; `checked` is projection_checked. Whether a state has changed,
 * or a machine is lost now. */
bool observation_judge(struct observation *observation, uint64_t checked, uint64_t now);
/* `observation` NULL: there is none. */
enum observed_state observation_of(const struct observation *observation, const char *machine);
/* Whether it had been unreachable for OBSERVATION_LOST_USEC when it was judged last. */
bool observation_is_lost(const struct observation *observation, const char *machine);
/* When the next report expires that a state depends on; 0: there is none. */
uint64_t observation_expires(const struct observation *observation, uint64_t now);
/* The machines in this state, in the order of their first reports; owned by the caller. */
char **observation_list(const struct observation *observation, enum observed_state state);
void observation_clear(struct observation *observation);

/* --- the reports on this machine's bus */

struct observer;
typedef void (*observer_fn)(void *userdata);
/* `fn` is called after each change. `machine`, this machine's id, and the projection of the
 * reader's view are borrowed. 0 or a negative errno. */
int observer_new(struct bus *bus, const char *machine, struct projection *projection,
		 observer_fn fn, void *userdata, struct observer **ret);
/* Takes NULL. */
void observer_free(struct observer *observer);
/* The projection was checked. Takes NULL. */
void observer_poll(struct observer *observer);
/* Borrowed; NULL for NULL. */
const struct observation *observer_observation(const struct observer *observer);

#endif
