/* Declarations for the participant's side of the deploy protocol (part of agentd.h): admission of
 * commands, locks with their reservations, and presumed abort. */
#ifndef PLOYZ_AGENTD_PARTICIPANT_H
#define PLOYZ_AGENTD_PARTICIPANT_H

/* --- admission.c (pure): whether a command may be executed */
enum command_needs {
	NEEDS_LOCK = 1 << 0,	 /* the deploy must hold the lock on this machine */
	NEEDS_OPEN = 1 << 1,	 /* the deploy must not be closed yet */
	NEEDS_NO_EPOCH = 1 << 2, /* admitted even with an outdated epoch (fence) */
	NEEDS_NOTHING = 1 << 3,	 /* not a deploy command; waits only for container adoption */
	NEEDS_ORDER = 1 << 4,	 /* waits for earlier stops and drains of its instance */
};
struct admission_input {
	const struct agent_command *command;
	unsigned needs;
	bool known; /* the head was read */
	bool fresh; /* the read began after the command arrived */
	const struct head *head;
	uint64_t sequence; /* sequence of the head's entry */
	bool named;	   /* the head lists the instance that the command stops or drains */
	int64_t stored;	   /* highest epoch that is stored for the namespace */
	bool locked;	   /* the deploy has the lock */
};
enum admission {
	ADMISSION_READ, /* the cached head is too old to decide: read it again */
	/* The store lacks the opening entry: refuse with `failure` unless the store catches up. */
	ADMISSION_BEHIND,
	ADMISSION_ADMITTED,
	ADMISSION_FENCED,
	ADMISSION_REFUSED,
};
enum admission admission_decide(const struct admission_input *input, struct failure *failure);
/* Returns the epoch in a head; 0: there is no head. */
int64_t admission_epoch(const struct head *head);
/* Returns the store's generation in a head; 0: there is no head. */
int64_t admission_generation(const struct head *head);

/* --- heads.c: heads as read from the stream's leader */
struct heads;
struct head_seen {
	struct heads *heads;
	char *ns;
	bool known;
	struct head *head; /* NULL: the namespace has no entry */
	uint64_t sequence;
	uint64_t begun, done; /* sequence numbers of the last started and last completed reads */
	bool queued;	      /* another read is queued */
	struct bus_request *request;
};
/* Called when a read completes; `failure` is set if it failed. */
typedef void (*head_fn)(const struct head_seen *seen, const struct failure *failure,
			struct agentd *agentd);
struct heads *heads_new(struct agentd *agentd, head_fn fn);
void heads_free(struct heads *heads);
const struct head_seen *heads_get(const struct heads *heads, const char *ns);
/* Starts a read, or queues it behind the pending read, and returns the new read's sequence
 * number. */
uint64_t heads_read(struct heads *heads, const char *ns);
/* Marks the cached head as stale, so that it is read again before the next decision. */
void heads_forget(struct heads *heads, const char *ns);

/* --- commands.c: commands waiting for admission */
struct command_rule {
	bus_endpoint_fn fn; /* executes the command */
	unsigned needs;
	/* Returns the instance that the command takes out of service; may be NULL. If the head
	 * lists that instance, the command is admitted only after a fresh read of the head. */
	const char *(*instance)(const void *request);
};
struct commands;
struct commands *commands_new(struct agentd *agentd);
void commands_free(struct commands *commands);
void commands_take(struct commands *commands, struct bus_call *call,
		   const struct command_rule *rule);
/* Re-evaluates all waiting commands. */
void commands_poll(struct commands *commands);
/* Refuses the commands that were waiting for a head read that has failed. */
void commands_head_failed(struct commands *commands, const struct head_seen *seen,
			  const struct failure *failure);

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

/* --- abort.c: presumed abort */
struct aborts;
struct aborts *abort_new(struct agentd *agentd);
void abort_free(struct aborts *aborts);
/* Records a drain, stop, resume or remove command before it is executed. Returns 0, or a negative
 * errno if the record cannot be saved. */
int abort_command(struct aborts *aborts, const struct agent_command *command, const char *instance,
		  enum event event);
void abort_locked(struct aborts *aborts, const char *ns, const char *deploy);
/* Whether this deploy is presumed aborted, meaning that an instance it took out of service has been
 * resumed. */
bool abort_is_presumed(const struct aborts *aborts, const char *ns, const char *deploy);
/* Starts presumed abort for the records whose deploy no longer holds its lock. */
void abort_unlocked(struct aborts *aborts);
void abort_head(struct aborts *aborts, const struct head_seen *seen);
/* Advances each record whose action has finished; called after an instance has changed. */
void abort_settle(struct aborts *aborts);
/* Resumes executing the saved decisions after the containers have been adopted. */
void abort_begin(struct aborts *aborts);
json_t *abort_status(const struct lock *lock);

#endif
