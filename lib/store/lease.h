/* Watches, holds and breaks leases in the store. Every write is a compare-and-set on the revision
 * last read; keys are never deleted and never expire. */
#ifndef PLOYZ_LEASE_H
#define PLOYZ_LEASE_H

#include "lib/base/map.h"
#include "lib/model/namespace/lease.h"
#include "lib/store/cas.h"

/* A holder stops acting this long before others may take over. */
#define LEASE_MARGIN_USEC (3 * 1000000ull)
/* Time limit for taking or releasing a lease; a leader election in the store takes 4–8 s. */
#define LEASE_TAKE_USEC (15 * 1000000ull)
/* How long to wait for a sweep to release the lease. The operator may be unaware of the sweep,
 * because `deploy attach` can start one implicitly. */
#define LEASE_SWEEP_USEC (10 * 1000000ull)

/* --- lease-watch.c: expiry without synchronised clocks */

/* Times use this process's boot-time clock. Elapsed time counts only while the watch is receiving
 * every entry. */

struct lease_watch;
struct lease_seen {
	struct lease *lease;
	uint64_t revision;
	uint64_t moved_usec; /* CLOCK_BOOTTIME when the revision was last seen to change */
	/* If set, the reason why the value cannot be decoded; `lease` then has only the
	 * namespace. */
	char *error;
};
/* `changed` (may be NULL) is called with each new value, which is borrowed. */
typedef void (*lease_changed_fn)(const struct lease *lease, uint64_t revision, void *userdata);
struct lease_watch *lease_watch_new(struct bus *bus, lease_changed_fn changed, void *userdata);
void lease_watch_free(struct lease_watch *watch);
bool lease_watch_is_live(const struct lease_watch *watch);
/* Returns how long (in µs) the lease's revision has been unchanged while the watch was live, or 0
 * if unknown. */
uint64_t lease_watch_quiet(const struct lease_watch *watch, const char *key, uint64_t revision);
/* Returns the borrowed map from key to struct lease_seen. */
const struct map *lease_watch_all(const struct lease_watch *watch);
/* Like lease_watch_all(), for the values that cannot be decoded. */
const struct map *lease_watch_undecodable(const struct lease_watch *watch);

/* --- held-lease.c: takes, renews and releases a lease, and raises its epoch */

enum held_state {
	HELD_TAKING,
	HELD_HELD,
	HELD_RAISING, /* held; a higher epoch is being written */
	HELD_REFUSED, /* not taken: see held_lease_failure */
	HELD_LOST,    /* lost after it was held: the holder stops acting at once */
	HELD_RELEASING,
	HELD_RELEASED, /* released, or the outcome of the release is unknown */
};
struct held_lease_ops {
	/* Called from the loop when the state changes, never from within held_lease_new(). May free
	 * the lease. */
	void (*changed)(void *userdata);
	/* Called when an acknowledged renewal has moved held_lease_deadline(). May be NULL. */
	void (*renewed)(void *userdata);
	/* Called with the reason when taking or writing the lease is delayed. May be NULL. */
	void (*waiting)(const char *why, void *userdata);
	/* Whether this process is still executing the deploy. A lease held by this incarnation is
	 * taken over at once if its deploy has ended. If this callback is NULL, such a lease is
	 * never taken over. */
	bool (*executes)(const char *deploy, void *userdata);
	/* A lease that the watch shows as free is written without a read. It is for callers that
	 * the store has just answered, because an unanswered write may be stored later. */
	bool trusts_watch;
};
struct held_lease;
/* Takes the lease of `holder->ns` for `holder` (machine, incarnation, deploy, verb, operator). */
struct held_lease *held_lease_new(struct bus *bus, struct lease_watch *watch,
				  const struct lease *holder, const struct held_lease_ops *ops,
				  void *userdata);
enum held_state held_lease_state(const struct held_lease *held);
/* Returns why the lease was refused or lost, or why the outcome of its release is unknown. The
 * failure is borrowed, and is empty in all other cases. */
const struct failure *held_lease_failure(const struct held_lease *held);
/* The value of the held lease; borrowed. */
const struct lease *held_lease_get(const struct held_lease *held);
/* The time (boot-time clock) until which the holder may act, counted from the first attempt of its
 * last acknowledged write; 0 unless the lease is held. */
uint64_t held_lease_deadline(const struct held_lease *held);
/* Writes an epoch higher than `above`; the state is HELD_RAISING until that is acknowledged. Does
 * nothing if the epoch is already higher or the lease is not held. */
void held_lease_raise(struct held_lease *held, int64_t above);
/* Handles a new value from the watch. The lease is lost if another holder wrote the value. */
void held_lease_observe(struct held_lease *held, const struct lease *lease, uint64_t revision);
/* Releases the lease after any pending write; the state becomes HELD_RELEASING, then HELD_RELEASED.
 * Does nothing if the lease was refused or lost. */
void held_lease_release(struct held_lease *held);
/* Frees the object without writing to the store; a held lease is left to expire. */
void held_lease_free(struct held_lease *held);
DEFINE_CLEANUP(struct held_lease, held_lease_free);

/* --- lease-break.c: frees a held lease at an operator's request */

/* Breaking a lease preserves its epoch. A value that cannot be decoded is replaced by one with an
 * epoch above that of the namespace's head. */
struct lease_breaking;
/* Called once, after lease_break() has returned, unless the operation is freed first; the callback
 * may free the operation. `lease` (borrowed) and `revision` describe the result; on failure `lease`
 * is NULL. A lease that is already free is left unchanged. */
typedef void (*lease_broken_fn)(const struct failure *failure, const struct lease *lease,
				uint64_t revision, void *userdata);
struct lease_breaking *lease_break(struct bus *bus, const char *key, const char *operator_,
				   lease_broken_fn fn, void *userdata);
void lease_breaking_free(struct lease_breaking *breaking);

#endif
