/* What agentd knows about this machine's instances: their states, the facts that it publishes, and
 * the records of the containers that it has created. It may use engine/, output/ and lib/. */
#ifndef PLOYZ_AGENTD_FACTS_H
#define PLOYZ_AGENTD_FACTS_H

#include "agentd/engine/engine.h"
#include "agentd/output/output.h"
#include "lib/daemon/health.h"
#include "lib/ployz.h"

/* Fact changes during container creation are batched for this long, because the store syncs every
 * entry to disk. */
#define FACTS_GATHER_USEC 50000ull
/* The state `starting` is published after this delay. The first probe usually passes sooner, and
 * then one entry fewer is written. */
#define FACTS_PROBE_USEC 20000ull
#define FACTS_RETRY_USEC 1000000ull /* delay before unacknowledged facts are sent again */
/* Timeout for one append; a retry sends the latest facts. */
#define FACTS_APPEND_USEC (10 * 1000000ull)
#define FACTS_READ_USEC (2 * 1000000ull)

struct agentd;

/* --- records.c: the containers that agentd has created */
struct records;
/* `saved` is called after each write of the file, with 0 or a negative errno. */
int records_new(sd_event *loop, const char *directory, void (*saved)(int error, void *userdata),
		void *userdata, struct records **ret);
void records_free(struct records *records);
DEFINE_CLEANUP(struct records, records_free);
/* Records that a container of this name is about to be created. Returns true if the record is
 * already on disk. Otherwise the file is written in the next loop iteration, and `saved` is
 * called. */
bool records_expect(struct records *records, const char *name);
/* Records that the request got no answer, so the container may or may not exist. */
void records_set_uncertain(struct records *records, const char *name);
void records_created(struct records *records, const char *name, const char *id);
/* Removes the record. If the engine may still create the container, the record stays until
 * records_forget. */
void records_remove(struct records *records, const char *name);
/* Whether an unanswered request may have created the container, or may still do so. */
bool records_awaits(const struct records *records, const char *name);
/* Drops the namespace's unused records that have no container id; called when another deploy locks
 * the namespace. */
void records_forget(struct records *records, const char *ns);
/* Setter and getter for whether agentd, rather than the engine, must start the container after a
 * reboot. */
void records_set_restart(struct records *records, const char *name, bool restart);
bool records_restart(const struct records *records, const char *name);
enum record_flag {
	RECORD_RESUMED,	   /* the last command for the instance was a resume */
	RECORD_FINISHED,   /* the container must not be started again */
	RECORD_UNPROBED,   /* the probe that was guessed from its image never succeeded */
	RECORD_REPLACED,   /* the instance is removed when its run or its process has ended */
	RECORD_RESTARTING, /* agentd stops the container in order to start it again */
	RECORD_FLAGS,
};
/* Setter and getter for a flag. A change is saved at once. */
void records_set_flag(struct records *records, const char *name, enum record_flag flag, bool value);
bool records_flag(const struct records *records, const char *name, enum record_flag flag);
/* Setter and getter for the hash of the probe to which RECORD_UNPROBED refers; NULL: unknown. */
void records_set_guess(struct records *records, const char *name, const char *guess);
const char *records_guess(const struct records *records, const char *name);
/* Returns the container id recorded for this name, borrowed; NULL: unknown. */
const char *records_id(const struct records *records, const char *name);
/* Whether agentd created this container. Compares the recorded id or, if the id was never received,
 * the label and the name. */
bool records_owner(const struct records *records, const struct container_seen *seen,
		   const char *machine);
/* These functions return the incarnation id of this process and of the previous process that wrote
 * facts (NULL if there was none). The results are borrowed. */
const char *records_incarnation(const struct records *records);
const char *records_previous(const struct records *records);
/* Records that this process writes facts from now on. */
void records_write_facts(struct records *records);

/* --- states.c (pure): the state machine of an instance */
enum event {
	EVENT_ORDERED,	 /* a start was requested */
	EVENT_CREATED,	 /* its container was created */
	EVENT_STARTED,	 /* its container was started at agentd's request */
	EVENT_PASSED,	 /* a probe succeeded, or the process has run long enough */
	EVENT_MISSED,	 /* a ready instance is failing its probes */
	EVENT_EXHAUSTED, /* not ready after `retries` failed probes */
	EVENT_DIED,	 /* its process exited and will be restarted */
	EVENT_ENDED,	 /* its process exited and will not be restarted */
	EVENT_RESTARTED, /* the engine or an operator restarted the container */
	EVENT_REFUSED,	 /* the engine failed to create or start the container */
	EVENT_DRAIN,
	EVENT_STOP,
	EVENT_STOPPED,
	EVENT_RESUME,
	EVENT_REMOVE,
	EVENT_REMOVED,
	EVENT_LOST, /* its container no longer exists */
	EVENT_COUNT,
};
enum action {
	ACTION_NOP,
	ACTION_CREATE,
	ACTION_START,
	ACTION_PROBE,	/* start probing */
	ACTION_UNPROBE, /* stop probing */
	ACTION_HALT,	/* stop probing, and stop the process */
	ACTION_END,	/* stop the container, and remove it if requested */
	ACTION_FREE,	/* free the control */
};
struct move {
	enum instance_state next;
	enum action action;
};
struct move states_move(enum instance_state state, enum event event);
extern const char *const event_names[];
/* Whether a container with this policy is started again after exiting with `exit_code`. */
bool states_restarts(enum restart_policy policy, int64_t exit_code);
/* The same for an instance that was ready and has not finished. `service` may be NULL. */
bool states_service_restarts(const struct service *service, int64_t exit_code);
/* Whether the state is terminal. */
bool states_is_end(enum instance_state state);

/* --- facts.c, facts-write.c: track the states of this machine's instances, and store them */
struct facts;
struct facts_ops {
	/* The facts written by the previous agentd process have been read. */
	void (*loaded)(struct agentd *agentd);
	/* The previous facts cannot be read yet; facts.c retries. */
	void (*error)(struct agentd *agentd);
	/* An instance was added, changed or removed; the change is not stored yet. */
	void (*changed)(struct agentd *agentd);
	/* The store has acknowledged the facts of a namespace. */
	void (*stored)(struct agentd *agentd);
};
struct facts *facts_new(struct agentd *agentd, const struct facts_ops *ops);
void facts_free(struct facts *facts);
/* Starts to read the facts that the previous process wrote. */
void facts_load(struct facts *facts);
bool facts_loaded(const struct facts *facts);
/* Whether they are not loaded, and an attempt has failed. */
bool facts_are_unreadable(const struct facts *facts);
struct instance *facts_get(struct facts *facts, const char *id);
/* Takes ownership of the instance, and returns it. */
struct instance *facts_add(struct facts *facts, struct instance *instance);
/* Removes the instance from the facts and frees it. */
void facts_drop(struct facts *facts, struct instance *instance);
/* Schedules the publication of an instance whose fields have changed. */
void facts_touch(struct facts *facts, const struct instance *instance);
/* Sets and publishes the state. Once the store has acknowledged the change, it is reported as
 * progress to the deploy `subscriber` (may be NULL). */
void facts_state(struct facts *facts, struct instance *instance, enum instance_state state,
		 const char *reason, const char *subscriber);
/* The same for a reason with a cause or a hint. */
void facts_explain(struct facts *facts, struct instance *instance, enum instance_state state,
		   struct instance_reason reason, const char *subscriber);
/* Removes the namespace's instances that are in a terminal state and not in `controls`. */
void facts_forget(struct facts *facts, const char *ns, const struct map *controls);
/* Records the store's generation. If it has increased, all facts are sent again, because the new
 * store may lack the latest entries. */
void facts_generation(struct facts *facts, int64_t generation);
/* Returns the sequence of the PLOYZ_FACTS entry with the instance's current state, or 0 if that
 * state is not acknowledged yet. */
uint64_t facts_sequence(const struct facts *facts, const struct instance *instance);
void facts_each(struct facts *facts, void (*fn)(struct instance *fact, void *userdata),
		void *userdata);
/* Returns the reason why the namespace's facts (any namespace's, if `ns` is NULL) cannot be
 * published: a duplicate machine id, a store that refuses writes, or an oversized entry. No
 * instance may start in that case. The result is borrowed, or NULL if no problem is known. */
const struct failure *facts_refused(const struct facts *facts, const char *ns);
/* Adds problems with reading or publishing facts to `list`. */
void facts_check(const struct facts *facts, struct problem_list *list);
json_t *facts_status(const struct facts *facts, const struct map *omitted);

/* --- facts-judge.c (pure): classifies the conflicting entry after a failed append */
enum facts_verdict {
	FACTS_STORED, /* the entry is the one that was sent */
	FACTS_RETRY,  /* the entry is this machine's, or the store lost entries; append again */
	FACTS_CLONED, /* another machine with the same id wrote the entry */
};
enum facts_verdict facts_judge(const struct instances *entry, uint64_t sequence, uint64_t expected,
			       const char *sent_nonce, const char *incarnation,
			       const char *previous);

#endif
