/* Keeps the states of the copies of volumes, checks that the volumes of a container exist, and sets
 * their owner and mode. It may use engine/ and lib/. */
#ifndef PLOYZ_AGENTD_VOLUME_H
#define PLOYZ_AGENTD_VOLUME_H

#include <assert.h>

#include "agentd/engine/engine.h"
#include "lib/ployz.h"

struct agentd;

/* --- migrated.c */
/* Reads the namespaces and volumes that were migrated from format 1; the caller owns *ret, which
 * is NULL if there are none. Returns 0, or a negative errno after logging it. */
int migrated_load(const char *state, char ***ret);

/* --- settling.c (pure): the transitions of a copy's state */
struct copy_record {
	struct volume_copy copy;
	int64_t store; /* generation of the store in which `copy.opened` counts */
	int64_t epoch; /* of the deploy */
	/* enum copy_state to return to if the deploy fails; COPY_RECEIVING: the deploy has created
	 * the copy. */
	int before;
};
/* Whether a command may change the state. `own`: the same deploy has set `from`. */
bool settling_permits(enum copy_state from, enum copy_state to, bool own);
/* Whether a container of this deploy may run on the copy; `copy` is NULL if it is live. */
bool settling_may_run(const struct volume_copy *copy, const char *deploy);
/* Whether the head (may be NULL) names this copy on `machine`. */
bool settling_is_named(const struct volume_copy *copy, const struct head *head,
		       const char *machine);
/* Whether the head names another copy in place of this one. */
bool settling_is_outdated(const struct volume_copy *copy, const struct head *head,
			  const char *machine);
struct settling_input {
	const struct head *head; /* NULL: the namespace has no entry */
	uint64_t sequence;	 /* of the head's entry */
	const char *machine;
	const char *failed; /* a deploy that is open in the log but will not commit, or NULL */
};
enum settlement {
	SETTLING_WAIT,	/* the deploy may still commit */
	SETTLING_DOUBT, /* the store may have lost the commit; an operator decides */
	SETTLING_LIVE,
	SETTLING_REPLACE,
	SETTLING_DISCARD,
};
/* Decides the next state of a copy that is receiving, confirmed or sealed. */
enum settlement settling_decide(const struct copy_record *record,
				const struct settling_input *input);

/* --- copies.c: the states of the copies that are not live. Every change is synced to disk before
 * the function returns, and invalidates the copy's borrowed record. Functions that return an int
 * return a negative errno on failure. */
struct copies;
/* `changed` is called after each change, and must not change a state itself. */
int copies_new(const char *directory, loop_fn changed, void *userdata, struct copies **ret);
void copies_free(struct copies *copies);
DEFINE_CLEANUP(struct copies, copies_free);
/* Both return NULL if the copy is live, or does not exist. A copy whose file is unreadable is
 * replaced, and has an `error`. */
const struct copy_record *copies_record(const struct copies *copies, const char *ns,
					const char *volume, int64_t generation);
const struct volume_copy *copies_get(const struct copies *copies, const char *ns,
				     const char *volume, int64_t generation);
/* Iterates over the records; *cursor is NULL at first. */
const struct copy_record *copies_next(const struct copies *copies, const struct map_item **cursor);
/* Makes a copy receiving, confirmed or sealed for a deploy. Returns -EPERM if its state forbids
 * that. A live copy that is confirmed stays live. Before COPY_RECEIVING, the caller checks that the
 * engine has no such volume yet. */
int copies_set(struct copies *copies, const struct agent_command *command, const char *volume,
	       int64_t generation, enum copy_state state);
/* Records that a container may write to a received copy, so that a failed deploy keeps it. */
int copies_use(struct copies *copies, const struct copy_record *record);
/* Reverts what this deploy has set: a sealed or adopted copy gets its earlier state, and a used one
 * becomes replaced. Returns 1 and changes nothing for an unused copy that the deploy has created;
 * the caller then removes it. */
int copies_undo(struct copies *copies, const struct agent_command *command, const char *volume,
		int64_t generation);
/* Makes a copy live or replaced, as a head demands. */
int copies_settle(struct copies *copies, const char *ns, const char *volume, int64_t generation,
		  enum copy_state state);
/* Forgets a copy after its engine volume has been removed. */
int copies_drop(struct copies *copies, const char *ns, const char *volume, int64_t generation);
/* Begins to remove the copy of a failed deploy from the engine, and calls copies_drop() afterwards.
 * It is called every second until then. */
typedef void (*copies_discard_fn)(const struct volume_copy *copy, void *userdata);
void copies_on_discard(struct copies *copies, copies_discard_fn discard, void *userdata);
void copies_discard(const struct copies *copies, const struct volume_copy *copy);

/* --- mounts.c: the copies that a container mounts. The caller owns the strings that it returns. */
/* Adds the generation that the head (may be NULL) names for each volume that has none. */
void mounts_choose(const struct service *service, const struct head *head, const char *machine,
		   struct pairs *generations);
/* Returns the engine's names of the service's copies. */
char **mounts_names(const struct agentd *agentd, const char *ns, const struct service *service,
		    const struct volume_set *volumes);
bool mounts_contain(const struct agentd *agentd, char *const *names,
		    const struct volume_copy *copy);
/* Returns one of the copies (borrowed) on which no container of `deploy` may run, or NULL. Without
 * `deploy`, that is any copy that is not live. */
const struct volume_copy *mounts_barring(const struct agentd *agentd, char *const *names,
					 const char *deploy);
/* Calls copies_use() for those of the copies that need it. Returns 0 or a negative errno. */
int mounts_use(const struct agentd *agentd, char *const *names);
/* Describe a copy that is not live: its state, the next step, and both. */
char *mounts_state(const struct agentd *agentd, const struct volume_copy *copy);
char *mounts_hint(const struct volume_copy *copy);
char *mounts_reason(const struct agentd *agentd, const struct volume_copy *copy);
/* Checks that a new container may mount its copies. Returns 0, or a negative errno with `failure`.
 */
int mounts_permit(const struct agentd *agentd, const struct agent_command *command,
		  const struct service *service, const struct volume_set *volumes,
		  struct failure *failure);

/* --- volumes.c: whether the volumes that a service mounts exist */
enum volume_verdict {
	VOLUMES_THERE,
	VOLUMES_MISSING, /* a volume is missing; the reason names it and gives a hint */
	VOLUMES_UNKNOWN, /* the engine did not answer */
};
typedef void (*volume_fn)(enum volume_verdict verdict, const char *reason, void *userdata);
struct volume_check;
/* Checks that the service's volumes exist, except those that the deploy may create.
 * Returns NULL if there is nothing to check. Otherwise `fn` is called once, after this function has
 * returned, and may free the check. */
struct volume_check *volume_check_new(struct agentd *agentd, const char *ns,
				      const struct service *service,
				      const struct volume_set *volumes, volume_fn fn,
				      void *userdata);
void volume_check_free(struct volume_check *check);
/* Returns the names, as given in the manifest, of the volumes that must exist (pure); owned by the
 * caller. */
char **volumes_required(const struct service *service, char *const *created);

/* --- ownership.c: sets the owner and mode of volumes */
/* `error` is 0, -EAGAIN if the engine is unreachable, or -EIO. `reason` is borrowed. */
typedef void (*ownership_fn)(int error, const char *reason, void *userdata);
struct ownership;
/* Starts setting the owner and mode of a newly created container's volumes; returns NULL if there
 * is nothing to set. The pending request is stored in *request; the caller must cancel it before
 * calling ownership_free(). `service` and the volumes are borrowed. `fn` is called once, after this
 * function has returned, and may free the returned object. */
struct ownership *ownership_new(struct engine *engine, const char *container,
				const struct service *service, const struct volume_set *volumes,
				struct engine_request **request, ownership_fn fn, void *userdata);
void ownership_free(struct ownership *ownership);

#endif
