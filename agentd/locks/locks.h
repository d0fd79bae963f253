/* The epoch and the lock of each namespace, with the lock's reservation and the records of the
 * instances that its deploy has taken out of service. It may use lib/. */
#ifndef PLOYZ_AGENTD_LOCKS_H
#define PLOYZ_AGENTD_LOCKS_H

#include "lib/ployz.h"

/* A lock expires this long after its holder's last message. */
#define LOCK_TERM_USEC LEASE_TERM_USEC

struct agentd;

/* --- aborting.c (pure): presumed abort of one instance that a deploy has taken out of service */
enum aborting_state {
	ABORTING_HELD,	   /* the deploy holds its lock */
	ABORTING_RESUMED,  /* the deploy itself has resumed the instance */
	ABORTING_DOUBT,	   /* the deploy lost its lock; the head is not read yet */
	ABORTING_ABORTED,  /* presumed aborted; a late commit is still possible */
	ABORTING_CLOSED,   /* a later entry has closed the deploy */
	ABORTING_SWEPT,	   /* only the candidate remains to be removed */
	ABORTING_REVERSED, /* the deploy committed after it was presumed aborted */
	ABORTING_DONE,
};
enum aborting_event {
	ABORTING_TAKEN_OUT, /* the deploy stops or drains the instance */
	ABORTING_RESUME,    /* the deploy resumes the instance */
	ABORTING_LOCKED,    /* the deploy has taken the lock (again) */
	ABORTING_UNLOCKED,  /* the lock has expired, or was released or superseded */
	ABORTING_OPEN,	    /* the head lists the instance; the deploy is open */
	ABORTING_ENDED,	    /* the head lists the instance; the deploy is closed */
	ABORTING_COMMITTED, /* the head lists the deploy's instances instead */
	ABORTING_DROPPED,   /* the head lists neither instance nor candidate */
	ABORTING_SETTLED,   /* the state's action is complete */
	ABORTING_OTHER,	    /* another deploy has sent a command for the instance */
	ABORTING_EVENT_COUNT,
};
enum aborting_action {
	ABORTING_NOP,
	ABORTING_READ,		     /* request the head */
	ABORTING_RESTORE,	     /* stop but keep the candidate; resume the instance */
	ABORTING_RESTORE_ONLY,	     /* resume the instance */
	ABORTING_RESTORE_AND_REMOVE, /* remove the candidate, resume the instance */
	ABORTING_REMOVE,	     /* remove the candidate that was stopped */
	ABORTING_REVERSE,	     /* stop the instance, resume the candidate */
};
struct aborting_move {
	enum aborting_state next;
	enum aborting_action action;
};
extern const char *const aborting_state_names[];
extern const char *const aborting_event_names[];
struct aborting_move aborting_move(enum aborting_state state, enum aborting_event event);
/* Returns the action to retry in this state until it completes, even after a restart. */
enum aborting_action aborting_repeat(enum aborting_state state);
/* Whether the head must be read in this state. */
bool aborting_reads(enum aborting_state state);
struct stopped { /* the record of one instance that is out of service */
	char *instance, *service;
	int64_t slot;
	char *deploy;	/* the deploy that took the instance out of service */
	int64_t opened; /* sequence of that deploy's opening entry */
	bool stop;	/* stopped, not only drained */
	int state;	/* enum aborting_state */
	int pending;	/* enum aborting_action to execute once the record is saved */
};
void stopped_clear(struct stopped *stopped);
/* Derives the record's next event from a head; returns false if there is none. */
bool aborting_head(const struct stopped *stopped, const struct head *head, uint64_t sequence,
		   enum aborting_event *ret);
/* Whether `fact` is an instance started by the record's deploy. */
bool aborting_is_candidate(const struct stopped *stopped, const struct instance *fact);

/* --- locks.c (pure) */
struct lock {
	char *ns;
	int64_t epoch; /* highest epoch seen in a head; never discarded */
	bool held;
	bool admits_jobs; /* not saved: the next renewal sets it again */
	char *deploy, *holder;
	struct reservation reserve;
	uint64_t until;	   /* expiry, boot-time clock */
	char *last_deploy; /* the last deploy that locked the namespace */
	char **removed;	   /* instances that the deploy removed before they were started */
	struct stopped *stopped;
	size_t n_stopped;
	/* Maps each finished pre_deploy command of the deploy to its failure reason, or to "" if it
	 * succeeded. */
	struct pairs ran;
};
struct locks {
	struct map map; /* ns → struct lock */
	bool unsaved;	/* has unsaved changes; no command is admitted meanwhile */
	int error;	/* negative errno of the last write, or 0 */
};
struct lock *locks_get(const struct locks *locks, const char *ns);
struct lock *locks_add(struct locks *locks, const char *ns);
/* The highest epoch stored; 0: none. */
int64_t locks_epoch(const struct locks *locks, const char *ns);
/* Whether this deploy holds the lock. `lock` may be NULL. */
bool locks_held(const struct lock *lock, const char *deploy, uint64_t now);
/* Applies the epoch and the open deploy (NULL: none) of a head. If the epoch is higher than the
 * stored epoch, records the new epoch, releases any other deploy's lock, and returns true. */
bool locks_raise_epoch(struct locks *locks, const char *ns, int64_t epoch, const char *open);
/* Takes or renews the lock; returns true if the namespace was last locked by a different deploy. */
bool locks_take(struct locks *locks, const struct agent_lock *want, uint64_t now);
/* Renews the lock if this deploy holds it. */
void locks_renew(struct locks *locks, const char *ns, const char *deploy, uint64_t now);
bool locks_release(struct locks *locks, const char *ns, const char *deploy);
/* Releases expired locks; returns true if there were any. */
bool locks_lapse(struct locks *locks, uint64_t now);
/* Records an instance that was removed before it was started, so that a late start is refused.
 * Returns false if it was already recorded. */
bool locks_refuse(struct locks *locks, const char *ns, const char *instance);
bool locks_refuses(const struct locks *locks, const char *ns, const char *instance);
/* Records the outcome of a pre_deploy command, so that it is not run again; `reason` is NULL after
 * success. */
void locks_ran(struct locks *locks, const char *ns, const char *command, const char *reason);
/* Returns the command's failure reason, "" after success, or NULL if it has not finished.
 * Borrowed. */
const char *locks_outcome(const struct locks *locks, const char *ns, const char *command);
void locks_clear(struct locks *locks);
json_t *locks_encode(const struct locks *locks);
int locks_decode(struct locks *locks, const json_t *json, uint64_t now);

/* --- reservations.c (pure) */
struct instance_use {
	const char *ns, *service, *deploy;
	uint64_t memory;
	double cpus;
	const struct service *published;
};
struct capacity { /* the machine's resources, and their use by instances */
	uint64_t memory;
	double cpus;
	const struct instance_use *uses;
	size_t n_uses;
};
/* Checks that the machine can satisfy the lock's reservation. Returns 0, or a negative errno with
 * `failure`. */
int reservations_fit(const struct locks *locks, const struct agent_lock *want,
		     const struct capacity *capacity, uint64_t now, struct failure *failure);

/* --- locks-file.c: loads and saves the locks; both return 0 or a negative errno */
int locks_load(struct agentd *agentd);
int locks_save(struct agentd *agentd);
/* Sets `failure` from the last failed write of the locks file. */
void locks_failure(const struct agentd *agentd, struct failure *failure);

#endif
