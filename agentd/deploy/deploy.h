/* The participant's side of the deploy protocol: admission of commands, policies, pre_deploy
 * commands, the last query before the commit, presumed abort, and the sealing and settling of
 * copies. It may use engine/, output/, facts/, locks/, network/, volume/, instance/, transfer/ and
 * lib/. */
#ifndef PLOYZ_AGENTD_DEPLOY_H
#define PLOYZ_AGENTD_DEPLOY_H

#include "agentd/engine/engine.h"
#include "agentd/facts/facts.h"
#include "agentd/instance/instance.h"
#include "agentd/locks/locks.h"
#include "agentd/network/network.h"
#include "agentd/output/output.h"
#include "agentd/volume/volume.h"
#include "lib/ployz.h"

/* Timeout for reading a head; a healthy store answers within milliseconds. */
#define HEAD_READ_USEC (2 * 1000000ull)
/* Delay before the head is read again if the store's leader has not caught up. */
#define HEAD_RETRY_USEC 250000ull
/* Maximum time a command waits for admission; leased times out after 5 s. */
#define COMMAND_WAIT_USEC (4 * 1000000ull)
#define COMMANDS_WAITING_MAX 256
#define QUERY_USEC (3 * 1000000ull) /* deadline for answering agentd.probe */
/* Poll interval for the head during presumed abort; no event announces a late commit. */
#define ABORT_TICK_USEC 1000000ull

struct agentd;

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
	uint64_t succeeded;   /* that of the read that has returned `head` */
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
	/* Returns the service that the policy must permit, or NULL; may be NULL. */
	const struct service *(*service)(const struct agentd *agentd, const void *request);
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

/* --- guard.c: agentd.volume.guard; `userdata` is the struct agentd */
void guard_serve(struct bus_call *call, void *request, void *userdata);
void guard_accept(struct bus_call *call, void *object, void *userdata);

/* --- seal.c: agentd.volume.seal */
TAILQ_HEAD(seals, seal);
void seal_serve(struct agentd *agentd, struct bus_call *call, const struct volume_order *order);
/* Drops the requests that have not been answered. */
void seal_free_all(struct agentd *agentd);

/* --- settle.c: brings the copies of volumes into line with the heads */
struct settle;
struct settle *settle_new(struct agentd *agentd);
void settle_free(struct settle *settle);
/* Polls the head for each unsettled copy whose deploy no longer holds its lock. */
void settle_unlocked(struct settle *settle);
/* Reads the head of a namespace (NULL: of each one) if it has volumes on this machine. */
void settle_refresh(struct settle *settle, const char *ns);
void settle_head(struct settle *settle, const struct head_seen *seen);
/* Adds a problem for each copy that stays unsettled, or is replaced although the head names it. */
void settle_check(const struct settle *settle, struct problem_list *list);

/* --- policies.c: the resource policies, in a map keyed by namespace */
void policies_clear(struct map *policies);
/* Called before and after the store is read from the beginning. A policy that is not delivered in
 * between stays in effect until the second call, which drops it. */
void policies_reload(struct map *policies);
void policies_reloaded(struct map *policies);
/* Stores a policy entry; returns false if the entry is not a policy. */
bool policies_take(struct map *policies, const struct stream_entry *entry);
/* Checks that the namespace's policy permits another container of this service. Returns 0, or a
 * negative errno with `failure`. */
int policies_permit(const struct agentd *agentd, const struct agent_command *command,
		    const struct service *service, struct failure *failure);
/* Checks only the privileges. A policy that is unknown or cannot be decoded gives none. */
int policies_permit_privileges(const struct agentd *agentd, const char *ns,
			       const struct service *service, struct failure *failure);

/* --- run.c: pre_deploy commands */
struct runs;
/* `relist` is called when the engine's containers must be listed again to find out whether a
 * pre_deploy container exists. */
struct runs *runs_new(struct agentd *agentd, void (*relist)(struct agentd *agentd));
void runs_free(struct runs *runs);
#define RUN_GRACE_S 2 /* between SIGTERM and SIGKILL */
/* Publishes the fact of a command. It keeps its address if `address` is NULL. */
void runs_publish(struct facts *facts, const struct agent_run *order, const char *container,
		  const char *address);
void runs_order(struct runs *runs, const struct agent_run *order, struct agent_ran *ret);
/* Stops a pre_deploy command and removes its container, even if an earlier agentd process started
 * the command. `name` is the command's instance id. */
void runs_remove(struct runs *runs, const char *name);
/* Stops the pre_deploy commands whose deploy no longer holds its lock. */
void runs_unlocked(struct runs *runs);
/* Removes the namespace's pre_deploy commands that do not belong to `deploy`. */
void runs_sweep(struct runs *runs, const char *ns, const char *deploy);
/* Adopts a listed pre_deploy container; may take ownership of `seen->command`. */
void runs_found(struct runs *runs, struct container_seen *seen);
/* Forgets finished commands whose container no longer exists. `containers` holds the names of all
 * existing pre_deploy containers. */
void runs_adopt(struct runs *runs, const struct map *containers);
void runs_saved(struct runs *runs, int error);
/* Handles the exit event of a pre_deploy container. */
void runs_died(struct runs *runs, const char *name, const char *container);
/* Handles the removal event of a pre_deploy container. */
void runs_destroyed(struct runs *runs, const char *name, const char *container);

/* --- run-output.c: the output of a pre_deploy command */
struct run_output;
/* Forwards the container's output from the beginning. `complete` is called once after
 * run_output_end. `order` is borrowed. */
struct run_output *run_output_new(struct agentd *agentd, const struct agent_run *order,
				  const char *container, loop_fn complete, void *userdata);
/* Notes that the command has exited, and limits the wait for the remaining output. */
void run_output_end(struct run_output *output);
/* Returns the last line of output, borrowed, or NULL. */
const char *run_output_last(const struct run_output *output);
void run_output_free(struct run_output *output);

/* --- query.c: agentd.probe, the last query before the commit */
struct queries;
struct queries *queries_new(struct agentd *agentd);
void queries_free(struct queries *queries);
/* Returns the answer about an instance, which borrows its members. `fact` may be NULL. */
struct agent_instance queries_describe(const struct agentd *agentd, struct instance *fact);
void queries_serve(struct queries *queries, struct bus_call *call,
		   const struct agent_probe *request);
/* Answers the queries that are complete; called after an instance or its fact has changed. */
void queries_poll(struct queries *queries);

/* --- lock-end.c */
/* Called when a lock may have expired or been released. Starts presumed abort, stops orphaned
 * pre_deploy commands, and enables restart policies. */
void locks_ended(struct agentd *agentd);
/* The callback of the timer `lapse`: releases expired locks. `userdata` is the struct agentd. */
void locks_expire(void *userdata);

#endif
