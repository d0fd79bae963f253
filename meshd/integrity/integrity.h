/* Checks the store's integrity, refuses requests while it is in doubt, and repairs a damaged store.
 *
 * It may use state/, nats/, store/, tracker/ and lib/. */
#ifndef PLOYZ_MESHD_INTEGRITY_H
#define PLOYZ_MESHD_INTEGRITY_H

#include "lib/ployz.h"
#include "meshd/tracker/tracker.h"

/* --- verify.c: checks the store against the local mirrors and the other machines */

enum verify_depth {
	VERIFY_LAST_ENTRIES, /* the entries on which a change is based; takes at most 3 s */
	VERIFY_ALL_ENTRIES,
};
/* Refuses the call if the store is contradicted; otherwise passes it to `then`, with meshd. */
void verify_then(struct meshd *meshd, enum verify_depth depth, struct bus_call *call,
		 bus_endpoint_fn then);
/* Answers store.check. */
void verify_serve(struct bus_call *call, void *request, void *userdata);
void verify_free_all(struct tracker *tracker);

/* --- repair.c: moves the leaders off a damaged store, and serves store.repair */

#define NEXT_RECOVER "run `ployzctl recover` to rebuild it from the local mirrors"
/* Whether this machine runs one of several stores, and the quorum is not being changed. */
bool repair_is_replicated(const struct meshd *meshd);
/* Whether this machine has a store, and no change of the quorum is in progress. */
bool repair_has_stable_seat(const struct meshd *meshd);
/* Records that this machine's replica of a stream has lost entries that `witness` has. */
void repair_mark(struct meshd *meshd, const char *stream, const char *witness);
/* Records what a recount of a single store has found. Changes continue, because their basis is
 * compared with the mirrors; but a recovery is offered and permitted. */
void repair_note_recount(struct meshd *meshd, enum streams_id id, bool damaged);
/* Returns a stream of the single store that has unreadable entries, or NULL. */
const char *repair_unreadable(const struct meshd *meshd);
/* Call this after each poll of the store. */
void repair_polled(struct meshd *meshd);
void repair_check(const struct meshd *meshd, struct problem_list *list);
void repair_serve(struct bus_call *call, void *request, void *userdata);
void repair_free(struct tracker *tracker);

/* --- recount.c: finds out whether a leader counts entries that it cannot read */

struct recount;
enum recount_result { RECOUNT_INTACT, RECOUNT_DAMAGED, RECOUNT_UNKNOWN };
/* `leader` is borrowed, and NULL for a single store. Only a complete reading shows that it is
 * intact. Called once, from the loop, within 25 s; it may free the recount. */
typedef void (*recount_fn)(enum recount_result result, const char *leader, void *userdata);
struct recount *recount_start(struct meshd *meshd, enum streams_id id, recount_fn fn,
			      void *userdata);
void recount_free(struct recount *recount);

/* --- scrub.c: checks this machine's replicas for damage that no mirror shows */

/* Call this after each poll of the store; a check accompanies each audit in the background. */
void scrub_polled(struct tracker *tracker);
void scrub_free(struct tracker *tracker);

/* --- require.c: preconditions of requests */
/* Refuses a request that needs the store unless the verdict is STORE_GOOD. Returns 0, or a negative
 * errno with `failure` set. */
int require_good_store(const struct meshd *meshd, struct failure *failure);
/* Like require_good_store(), and also refuses while another machine objects to the store. */
int require_store_without_objection(const struct meshd *meshd, struct failure *failure);
/* Refuses changes to the store's streams if this machine does not run a store. Returns 0, or a
 * negative errno with `failure` set. */
int require_local_store(const struct meshd *meshd, struct failure *failure);

#endif
