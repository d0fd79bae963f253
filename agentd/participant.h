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
