/* Keeps the states of the copies of volumes, checks that the volumes of a container exist, and sets
 * their owner and mode. It may use engine/ and lib/. */
#ifndef PLOYZ_AGENTD_VOLUME_H
#define PLOYZ_AGENTD_VOLUME_H

#include <assert.h>

#include "agentd/engine/engine.h"
#include "agentd/volume/image-data.h"
#include "lib/model/problem/problem.h"
#include "lib/model/transfer/volume-job.h"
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
	/* The state to return to if the deploy fails; COPY_RECEIVING: the deploy has created
	 * the copy. */
	enum copy_state before;
	bool disposable; /* see struct volume_order */
	bool scheduled;	 /* a schedule has made it */
	/* While a snapshot is being promoted: its own record, and the volume_record_key() of the
	 * record that the commit replaces (NULL: none). */
	struct copy_record *snapshot;
	char *replaces;
};
/* Whether a command may change the state. `own`: the same deploy has set `from`. */
bool settling_permits(enum copy_state from, enum copy_state to, bool own);
/* Whether a copy in this state is complete, and no container runs on it. */
bool settling_is_unchanging(enum copy_state state);
/* Whether no head changes the state any more. */
bool settling_is_final(const struct volume_copy *copy);
#define PARTIAL_KEEP_USEC (24 * 3600 * 1000000ULL)
#define SUPERSEDED_KEEP_USEC (8 * PARTIAL_KEEP_USEC) /* outlasts a weekly refresh */
/* Whether it is a partial copy that must be deleted at this time of the wall clock. */
bool settling_has_expired(const struct volume_copy *copy, uint64_t now_usec);
/* Whether a container of this deploy may run on the copy; `copy` is NULL if it is live. */
bool settling_may_run(const struct volume_copy *copy, const char *deploy);
/* Whether the head (may be NULL) names this copy on `machine`. */
bool settling_is_named(const struct volume_copy *copy, const struct head *head,
		       const char *machine);
/* Whether the head names another copy in place of this one. A guarded copy is also outdated if the
 * head names none, because the volume may have been removed after a failover. */
bool settling_is_outdated(const struct volume_copy *copy, const struct head *head,
			  const char *machine);
/* Whether the head's open deploy is a failover that replaces this copy. */
bool settling_is_fenced(const struct volume_copy *copy, const struct head *head,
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
	SETTLING_DEMOTE, /* it is a snapshot again */
};
/* Decides the next state of a copy that is receiving, confirmed or sealed. */
enum settlement settling_decide(const struct copy_record *record,
				const struct settling_input *input);
/* Decides the same for a takeover: it is live after the commit, and discarded after a failure. */
enum settlement settling_takeover(const struct agent_command *command,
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
/* Like copies_set() with COPY_RECEIVING, for a copy that may be resumable. */
int copies_receive(struct copies *copies, const struct volume_order *order);
/* Makes the copy of a failed deploy a partial one, which stays for PARTIAL_KEEP_USEC. Returns
 * -EPERM unless it is resumable. */
int copies_keep_partial(struct copies *copies, const struct copy_record *record);
/* Makes a received copy confirmed. */
int copies_confirm(struct copies *copies, const struct volume_order *order);
/* Makes a received copy, which takes this disk space, a snapshot. */
int copies_keep(struct copies *copies, const struct volume_order *order, int64_t bytes,
		int64_t inodes);
/* Both are for a standby that a newer one has superseded, and that takes this disk space. The first
 * makes it a partial copy, and the second keeps it until that time of the wall clock. */
int copies_supersede(struct copies *copies, const struct copy_record *standby, int64_t bytes);
int copies_hold(struct copies *copies, const struct copy_record *standby, int64_t bytes,
		uint64_t until_usec);
/* Moves the time of a standby forward to this one of the wall clock, but not beyond the present.
 * Its record stays valid. */
[[nodiscard]] int copies_renew(struct copies *copies, const struct copy_record *standby,
			       uint64_t usec);
/* A schedule may replace a standby twice a minute, so its copies log less. `record` may be NULL. */
int copies_log_level(const struct copy_record *record);
/* Returns the disk space of the superseded standbys. */
int64_t copies_superseded_bytes(const struct copies *copies);
int64_t copies_superseded_inodes(const struct copies *copies);
/* Makes a standby a snapshot with this name, which no refresh replaces. */
int copies_rename(struct copies *copies, const struct copy_record *standby, const char *name);
/* Makes a snapshot confirmed, also one that an earlier deploy has promoted. */
int copies_promote(struct copies *copies, const struct volume_order *order);
/* Makes it a snapshot again. */
int copies_demote(struct copies *copies, const struct copy_record *promoted);
/* Makes a snapshot an incomplete copy again, which the next head discards. */
int copies_retire(struct copies *copies, const struct volume_copy *snapshot);
/* Records that a container may write to a promoted copy, or to a received one, which a failed
 * deploy then keeps. */
[[nodiscard]] int copies_use(struct copies *copies, const struct copy_record *record);
/* Reverts what this deploy has set: a sealed, adopted or promoted copy gets its earlier state, and
 * a used one becomes replaced. Returns 1 and changes nothing for an unused copy that the deploy has
 * created, also a snapshot; the caller then removes it. */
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

/* --- marks.c: `name` is that of an engine volume. The int functions return 0 or a negative errno.
 */
enum mark {
	MARK_GUARDED,  /* a standby may have replaced the copy, so the head must be read first */
	MARK_POOL,     /* the pool may not be mounted yet, and the engine would not try again */
	MARK_RECEIVED, /* a deploy has made it from another copy, which a restored store may name */
	MARK_CAPTURED, /* the file has its struct capture_marks */
	MARK_TAKEN_OVER, /* of a namespace: it has replaced a Compose project */
};
bool marks_has(const struct agentd *agentd, enum mark mark, const char *name);
bool marks_any(const struct agentd *agentd, enum mark mark, char *const *names);
/* Returns the names that have the mark; the caller owns the list. */
char **marks_list(const struct agentd *agentd, enum mark mark);
int marks_set(const struct agentd *agentd, enum mark mark, const char *name);
int marks_remove(const struct agentd *agentd, enum mark mark, const char *name);
/* Sets MARK_RECEIVED, with the epoch of the deploy that promotes the copy. */
int marks_set_promoted(const struct agentd *agentd, const char *name, int64_t epoch);
/* Replaces MARK_CAPTURED; NULL removes it. */
int marks_set_captured(const struct agentd *agentd, const char *name,
		       const struct capture_marks *marks);
/* Sets `guarded`, `received`, `promoted` and `marks`, unless the copy is a snapshot. */
void marks_describe(const struct agentd *agentd, const char *name, struct volume_copy *copy);

/* --- freezer.c: pauses the writers of volumes for a limited time */
struct freezer;
/* Is offered the start of a container that the freezer has stopped. Returns true if it takes over.
 */
typedef bool (*freezer_start_fn)(struct agentd *agentd, const char *container);
/* `changed` is called with `agentd` after every change. Returns 0, or a negative errno after
 * logging it; the caller frees *ret in both cases. */
int freezer_new(struct agentd *agentd, loop_fn changed, freezer_start_fn start,
		struct freezer **ret);
void freezer_free(struct freezer *freezer);
/* Whether the freezer has paused this container, or may have. */
bool freezer_knows(const struct freezer *freezer, const char *container);
/* Keeps the freezer from pausing a container while a command is being started in it. Each call of
 * the first function needs one of the second. */
void freezer_defer(struct freezer *freezer, const char *container);
void freezer_proceed(struct freezer *freezer, const char *container);
/* Whether one of these engine volumes is frozen, so that no container may start on it. */
bool freezer_holds(const struct freezer *freezer, char *const *volumes);
/* Whether the writer (may be NULL) can write to the volume of which `volume` is an engine volume.
 */
bool freezer_concerns(const struct freezer *freezer, const char *volume,
		      const struct writer *writer);
/* A container has been started or resumed: lets the freezes lapse that it can break. `writer` may
 * be NULL. */
void freezer_started(struct freezer *freezer, const char *container, const struct writer *writer);
/* Lets every freeze lapse, because the engine may start containers unseen. */
void freezer_engine_lost(struct freezer *freezer);
/* Lets every freeze lapse. Returns true if no container is left to resume. */
bool freezer_release(struct freezer *freezer);
void freezer_check(const struct freezer *freezer, struct problem_list *list);

enum freeze_state {
	FREEZE_PAUSING,
	FREEZE_FAILED,
	FREEZE_HELD,
	FREEZE_RESUMING,
	FREEZE_RESUMED,
	FREEZE_LAPSED, /* the containers were resumed before freeze_end() */
};
struct freeze;
/* Pauses the containers with these ids for at most `limit_usec`. Returns 0, or a negative errno if
 * it cannot store them. */
int freeze_new(struct freezer *freezer, const char *volume, char *const *containers,
	       uint64_t limit_usec, struct freeze **ret);
/* Also lets the freeze lapse so long after the engine was asked to pause its first container. */
void freeze_watch(struct freeze *freeze, uint64_t usec);
/* Returns the time from that request to the end of the freeze, or until now. */
uint64_t freeze_duration_usec(const struct freeze *freeze);
/* Sets *ret_error (borrowed) in FREEZE_FAILED. */
enum freeze_state freeze_state(const struct freeze *freeze, const char **ret_error);
/* Returns why the freeze has lapsed before its time (borrowed), or NULL. */
const char *freeze_disturbance(const struct freeze *freeze);
/* Both resume the containers that no other freeze needs. */
void freeze_end(struct freeze *freeze);
void freeze_free(struct freeze *freeze);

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
/* Does so only for the promoted copies. */
int mounts_use_promoted(const struct agentd *agentd, char *const *names);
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
/* Checks that the service's volumes exist, except those that the deploy may create, and then
 * creates its new host paths.
 * Returns NULL if there is nothing to check. Otherwise `fn` is called once, after this function has
 * returned, and may free the check. */
struct volume_check *volume_check_new(struct agentd *agentd, const char *ns,
				      const struct service *service,
				      const struct volume_set *volumes, volume_fn fn,
				      void *userdata);
void volume_check_free(struct volume_check *check);
/* Returns the next step for a missing volume, or NULL. The caller frees it. */
char *volume_check_hint(const struct volume_check *check);
/* Returns the names, as given in the manifest, of the volumes that must exist (pure); owned by the
 * caller. */
char **volumes_required(const struct service *service, char *const *created);

/* --- job.c: the client of ployz-volume */
#define JOB_BRIEF_USEC (30 * 1000000ull)	/* timeout for JOB_CHECK and JOB_FORGET */
#define JOB_MEASURE_USEC (10 * 60 * 1000000ull) /* timeout for JOB_MEASURE */
#define JOB_INSTANT_USEC (3 * 1000000ull)	/* timeout for JOB_SOCKETS and JOB_OWNERS */
/* `step` is borrowed. A failed step has a reason. After a final step, the job has been freed. */
typedef void (*job_fn)(const struct volume_step *step, void *userdata);
struct job;
LIST_HEAD(jobs, job);
/* Starts a job, and takes ownership of the TCP socket `stream` (-1: none). `fn` may be NULL. It is
 * called for each step, after this function has returned. */
struct job *job_start(struct agentd *agentd, const struct volume_job *order, int stream, job_fn fn,
		      void *userdata);
/* For a copy in the pool: removes the snapshots from which standbys were refreshed, which hold the
 * space of old data. */
void job_forget_bases(struct agentd *agentd, const char *name);
/* Does a job that takes no time, and blocks for at most JOB_INSTANT_USEC. `stream` is borrowed.
 * Returns 0 or a negative errno. */
int job_run(const struct agentd *agentd, const struct volume_job *order, int stream,
	    struct failure *failure);
/* Sends a decision to a job with `instant`. A job that has gone reports that itself. */
void job_tell(const struct job *job, enum pass_stage stage);
/* Ends the job without a final step. Accepts NULL. */
void job_cancel(struct job *job);

/* --- ownership.c: sets the owner and mode of volumes */
/* `error` is 0, -EAGAIN if the engine is unreachable, or -EIO. `reason` is borrowed. */
typedef void (*ownership_fn)(int error, const char *reason, void *userdata);
struct ownership;
/* Starts setting the owner and mode of a newly created container's volumes; returns NULL if there
 * is nothing to set. The pending request is stored in *request, which is NULL during a job; the
 * caller must cancel it before calling ownership_free(). `service` and the volumes are borrowed.
 * `fn` is called once, after this function has returned, and may free the returned object. */
struct ownership *ownership_new(struct agentd *agentd, const char *container,
				const struct service *service, const struct volume_set *volumes,
				struct engine_request **request, ownership_fn fn, void *userdata);
void ownership_free(struct ownership *ownership);

/* --- host-paths.c: creates the directories of new bind mounts */
struct host_paths;
/* Returns NULL if there is nothing to create or to check. */
struct host_paths *host_paths_new(struct engine *engine, const struct service *service,
				  char *const *new_paths, const char *image);
/* Calls `fn` once, after this function has returned. `fn` may free `paths`. */
void host_paths_start(struct host_paths *paths, volume_fn fn, void *userdata);
void host_paths_free(struct host_paths *paths);

#endif
