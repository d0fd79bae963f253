/* Lists, sends, receives, clones, adopts, exports and removes the copies of volumes. agentd has no
 * access to their files: the engine creates and deletes volumes, and ployz-volume reads and writes
 * them. It may use engine/, output/, facts/, locks/, volume/, stream/, image/ and lib/. */
#ifndef PLOYZ_AGENTD_TRANSFER_H
#define PLOYZ_AGENTD_TRANSFER_H

#include "agentd/engine/engine.h"
#include "agentd/stream/stream.h"
#include "agentd/transfer/timelines.h"
#include "agentd/transfer/tracking.h"
#include "agentd/volume/volume.h"
#include "lib/ployz.h"

/* A request waits this long for sizes or for a removal; then the client has to repeat it. */
#define TRANSFER_WAIT_USEC 1000000ull
#define SIZES_JOBS_MAX 2		    /* volumes that are measured at the same time */
#define SIZES_KEEP_USEC (5 * 1000000ull)    /* sizes are kept this long after the last job */
#define REMOVAL_USEC (30 * 60 * 1000000ull) /* time for the engine to delete a volume */
#define REMOVAL_KEEP_USEC (5 * 1000000ull)  /* an unreported failure is kept this long */
#define REMOVAL_HEAD_USEC (2 * 1000000ull)  /* timeout for reading the head */
/* A receiver that is being ended can still create files, and the deletion then fails. */
#define REMOVAL_ATTEMPTS 4
#define LABEL_ADOPTED "ployz.adopted" /* see struct engine_volume */
#define REMOVAL_RETRY_USEC 250000ull
#define NEXT_ENGINE "run `docker info` on that machine to check the engine"
#define INPUT_USEC (60 * 1000000ull) /* time for the operator to connect with an archive */
#define REASON_LAPSED "the copy took longer than its writers may stay frozen"
#define NEXT_LAPSED                                                                          \
	"repeat the command when less is being written, or deploy the volume with a longer " \
	"`max_pause` or with `driver: btrfs`"

struct agentd;
struct takeover;

/* --- inventory.c: the engine's volumes, and the containers that mount them */
struct engine_volume {
	char *path;    /* its directory; NULL: its files cannot be copied */
	char *error;   /* the reason if `path` is NULL */
	char *device;  /* what it mounts, or NULL */
	char *adopted; /* the engine volume from which it was copied by an adoption, or NULL */
	char **users;  /* names of the containers */
	char *running; /* one of them that is running, or NULL */
	/* Ids of the containers that mount it writable and run, or are paused. */
	char **writers, **paused;
	bool in_pool;
};
/* `volumes` maps names to struct engine_volume, and is borrowed. It is NULL if there is an `error`.
 * The request is freed afterwards. */
typedef void (*inventory_fn)(const struct map *volumes, const char *error, void *userdata);
struct inventory;
/* `fn` is called once, after this function has returned. */
struct inventory *inventory_ask(const struct agentd *agentd, inventory_fn fn, void *userdata);
void inventory_cancel(struct inventory *inventory);
/* The next two functions are valid only within `fn`, and their results are borrowed. */
const struct map *inventory_volumes(const struct inventory *inventory);
/* Returns the engine's entry for a running container that mounts the engine volume, or that can
 * write to the absolute path or to a part of it; or NULL. The containers of `except`, which may be
 * NULL, do not count. */
const json_t *inventory_user(const struct inventory *inventory, const char *source,
			     const struct takeover *except);

/* --- sources.c: the data that an adoption or a takeover copies */
struct source {
	const char *name;		 /* an engine volume, or an absolute path */
	const char *ns, *volume;	 /* the volume that gets its data */
	const struct takeover *stopping; /* these containers may use it; NULL: none */
	bool may_change;		 /* every container may use it */
};
/* Both return a borrowed result, or NULL and set `why`. The first returns the directory, and is
 * valid only within an inventory_fn. The second returns an engine volume that can be copied. */
const char *sources_find(const struct agentd *agentd, const struct inventory *inventory,
			 const struct source *source, struct failure *why);
const struct engine_volume *sources_volume(const struct agentd *agentd, const struct map *volumes,
					   const char *name, struct failure *why);

/* --- submounts.c (pure decision) */
/* `mounts` are those of struct volume_step for the source's directory. Returns 0, or a negative
 * errno with `why`. */
int submounts_check(const struct source *source, const char *directory, char *const *mounts,
		    struct failure *why);

/* --- transfers.c: the work of a deploy on one copy */
enum transfer_task {
	TASK_NONE,
	TASK_CREATE,
	TASK_RECEIVE,
	TASK_SEND,
	TASK_CONFIRM,
	TASK_ADOPT,
	TASK_FREEZE,
	TASK_CLONE,
	TASK_PROVIDE
};
struct transfer {
	struct agentd *agentd;
	struct volume_order *order; /* the deploy and the copy */
	const char *ns;		    /* of the copy; points into `order` */
	char *name;		    /* of the engine volume */
	char *path;		    /* its directory; NULL: not known yet */
	enum transfer_task task;    /* the current or last task */
	struct volume_step step;    /* the state of that task */
	bool ended;		    /* no more commands are executed */
	int64_t passes;		    /* passes that have succeeded */
	bool complete;		    /* the last pass has succeeded; on the source, it was final */
	struct volume_send *send;   /* the last pass that was requested, or NULL */
	char *listing;		    /* the helper's name for the state of the passes, or NULL */
	uint64_t listing_usec;	    /* as `read_usec` in struct trust */
	char *continues;	    /* the deploy from which `listing` was taken, or NULL */
	uint64_t compared_usec;	    /* wall clock: when that deploy has ended */
	uint64_t freeze_usec;	    /* the limit of `freeze` */
	bool native;		    /* the passes are btrfs streams */
	bool confirmed;		    /* the new copy is complete and synced */
	char *source;		    /* the directory to adopt or clone, or the basis, or NULL */
	char *original;		    /* the engine volume to clone or to continue, or NULL */
	char **undos;		    /* that lead from `original` to the moment to rebuild */
	struct timer *room;	    /* set while room is made for the copy */
	uint64_t room_pass;	    /* see old_images_make_room() */
	int64_t source_bytes;	    /* disk space of the data to adopt */
	int64_t source_inodes;
	char *warning;		     /* about the room that the adoption leaves, or NULL */
	struct timer *input;	     /* set while an import waits for the operator */
	struct authority *authority; /* of the operator who sends an archive */
	struct freeze *freeze;
	enum pass_stage stage; /* of a pass with an instant; this field and the next */
	uint64_t pause_usec;
	bool is_tracked;  /* its last pass has been */
	bool has_trusted; /* a pass has left blocks unread */
	struct inventory *inventory;
	struct dial *dial;
	struct job *job;
	/* Only agentd's exit cancels this request, because the engine would still execute it. */
	struct engine_request *creation;
	void (*created)(struct transfer *transfer);
};
struct transfers {
	/* Engine name → struct transfer. Several deploys may read one copy, so the key of such a
	 * transfer also has the deploy. */
	struct map map;
	struct map removals; /* engine name → struct removal */
	struct map listings; /* deploy and engine name → struct kept_listing */
	struct jobs jobs;
	struct sizes *sizes;
	struct archives *archives;
	struct timer *expiry; /* of partial copies */
	LIST_HEAD(, catalog) catalogs;
	LIST_HEAD(, remover) removers;
	LIST_HEAD(, tracker) trackers;
	char *unsaved_miss;	 /* of a tracker, until it can be written */
	uint64_t missed_usec;	 /* wall clock: the last such miss, or 0 */
	struct map audits;	 /* listing → struct audit_job */
	struct map comparisons;	 /* listing → struct original */
	struct timer *comparing; /* of the originals */
	struct map stamps;	 /* engine name → struct stamp */
	struct map timelines;	 /* NS.VOLUME → struct kept_timeline */
	struct timer *undoing;	 /* polls their jobs */
};
/* Returns the command's transfer, which is created if necessary. Returns NULL after answering the
 * call if the command cannot be executed. */
struct transfer *transfers_take(struct agentd *agentd, struct bus_call *call,
				const struct volume_order *order);
/* Ends the command's transfer, so that the deploy's later commands about the copy fail. */
void transfers_abort(struct agentd *agentd, const struct volume_order *order);
/* Ends the transfers whose deploy no longer holds its lock. */
void transfers_unlocked(struct agentd *agentd);
void transfers_clear(struct transfers *transfers);
/* Returns a deploy that is copying from or to this engine volume (borrowed), or NULL. */
const char *transfers_user(const struct transfers *transfers, const char *name);
/* Cancels all that the current task waits for. */
void transfer_stop_work(struct transfer *transfer);
/* Stops the transfer's work for good. */
void transfer_end(struct transfer *transfer);
bool transfer_is_busy(const struct transfer *transfer);
/* Returns the copy's stored state. */
enum copy_state transfer_state(const struct transfer *transfer);
/* Whether the transfer's deploy has given the copy this state. */
bool transfer_has_set(const struct transfer *transfer, enum copy_state state);
/* Takes the result of a change of the copy's state. Returns false after failing the task. */
bool transfer_stored(struct transfer *transfer, int r);
/* Marks the new copy as complete; a snapshot stays incomplete until it is kept. Returns false after
 * failing the task. */
bool transfer_confirm(struct transfer *transfer);
/* Returns the machine (borrowed) that gets a standby from the passes, or NULL. */
char *transfer_standby(const struct transfer *transfer);
/* For a target: whether a later refresh can continue from the state of its passes. */
bool transfer_keeps_listing(const struct transfer *transfer);
/* Returns a job on the copy's subvolume; its strings are borrowed. */
struct volume_job transfer_pool_job(const struct transfer *transfer, enum job_kind kind);
/* Answers a command that does not fit the transfer's state. */
void transfer_refuse(const struct transfer *transfer, struct bus_call *call, const char *verb,
		     const char *reason);
void transfer_done(struct transfer *transfer);
void transfer_begin(struct transfer *transfer, enum transfer_task task);
/* Takes a step of the current task, and notifies the deploy if the step is final. */
void transfer_step(struct transfer *transfer, const struct volume_step *step);
void transfer_fail(struct transfer *transfer, const char *hint, const char *format, ...)
	_printf_(3, 4);
/* Only within an inventory_fn, whose `error` it takes: ends the request, and returns the directory
 * (borrowed) of the order's `source`, or NULL after failing the task. */
const char *transfer_find_source(struct transfer *transfer, const char *error, bool may_change);
/* Returns an engine volume that can be copied, or NULL after failing the task. The arguments are
 * those of an inventory_fn. */
const struct engine_volume *transfer_find(struct transfer *transfer, const struct map *volumes,
					  const char *error, const char *name);

/* --- steps.c: answers and events */
/* Returns `cannot VERB volume NS/VOLUME on machine M: REASON`; owned by the caller. */
char *steps_reason(const struct agentd *agentd, const char *verb, const char *ns,
		   const char *volume, const char *reason);
/* Returns the engine's command-line program, for hints. */
const char *steps_program(const struct agentd *agentd);
/* Answers a command with a failed step. */
void steps_refuse(const struct agentd *agentd, struct bus_call *call, const char *verb,
		  const struct volume_order *order, const char *hint, const char *reason);
/* Notifies the deploy that a step has ended, so that it repeats its command at once. */
void steps_notify(struct agentd *agentd, const char *deploy, const char *ns, const char *volume,
		  enum step_state state);

/* --- creation.c: the engine volume of a new copy */
/* Stores COPY_RECEIVING, creates the volume, sets `path` and calls `created`; or fails the task.
 * `volumes` and `error` are the arguments of an inventory_fn. */
void creation_start(struct transfer *transfer, const struct map *volumes, const char *error,
		    void (*created)(struct transfer *transfer));
void creation_provide(struct bus_call *call, void *request, void *userdata);
/* Has old images deleted for `bytes`. Returns true if that must be awaited; `again` then gets the
 * transfer, and repeats this call. */
bool creation_awaits_images(struct transfer *transfer, int64_t bytes, loop_fn again);

/* --- pausing.c */
/* Sets `freeze`, with the limit `freeze_usec`. Returns 0 or a negative errno. */
int pausing_begin(struct transfer *transfer, const struct engine_volume *volume);

/* --- snapshots.c: agentd.volume.freeze, thaw, clone, keep and trim */
void snapshots_freeze(struct bus_call *call, void *request, void *userdata);
void snapshots_thaw(struct bus_call *call, void *request, void *userdata);
void snapshots_clone(struct bus_call *call, void *request, void *userdata);
void snapshots_keep(struct bus_call *call, void *request, void *userdata);
void snapshots_trim(struct bus_call *call, void *request, void *userdata);
void snapshots_freezer_changed(struct agentd *agentd);
/* Appends the standbys, and the guarded and received copies. With `ns`, these are only those of
 * that namespace, and also the snapshots of its deploys. */
void snapshots_list(const struct agentd *agentd, const char *ns, struct volume_copy **copies,
		    size_t *count);
/* Returns those of all namespaces, as a list of struct volume_copy. */
json_t *snapshots_standbys(const struct agentd *agentd);

/* --- superseding.c (pure decision): the next state of a standby beside a newer one */
#define HOLD_USEC (24 * 3600 * 1000000ULL)
#define HELD_MAX 3 /* standbys of one volume */
struct superseding {
	const struct volume_copy *copy;
	const struct head_volume *record; /* of the volume; may be NULL */
	int64_t bytes;			  /* of the copy; 0: not known */
	int64_t newer_bytes;		  /* of the smallest newer standby; 0: not known */
	size_t larger_held;		  /* the other held standbys that rank before it */
	bool is_read;			  /* by an export, a deploy or the job of an undo file */
	bool is_wanted; /* the next refresh can continue from a partial copy, and has none yet */
};
enum standby_fate { STANDBY_STAYS, STANDBY_HELD, STANDBY_REUSED, STANDBY_REMOVED };
enum standby_fate superseding_decide(const struct superseding *input);
/* Whether it is a held standby that must be deleted at this time of the wall clock. */
bool superseding_has_expired(const struct volume_copy *copy, uint64_t now_usec);

/* --- standbys.c: the standbys that newer ones have superseded */
/* Serves agentd.volume.trim for a standby. */
void standbys_trim(struct agentd *agentd, struct bus_call *call, const struct volume_order *order);
/* Does the same for a refresh that has ended. */
void standbys_settle(struct agentd *agentd, const struct volume_order *order);
/* Whether the copy is a superseded or held standby that is no longer needed. */
bool standbys_is_over(const struct agentd *agentd, const struct volume_copy *copy);
/* Begins to remove the superseded standbys that no transfer takes over. Returns whether one is
 * still being removed. */
bool standbys_give_up(struct agentd *agentd);

/* --- listings.c: the state of the helper from which a later refresh continues */
/* Sets `listing` to a new one. */
void listings_begin(struct transfer *transfer);
/* Replaces it with the one that `deploy` (may be NULL) has left for the engine volume `name`, and
 * sets `continues`, if there is one. Returns when that was left, by the wall clock, or else 0. */
uint64_t listings_take(struct transfer *transfer, const char *deploy, const char *name);
/* Takes `listing` from a transfer that has ended, and has made a standby on that machine. Starts
 * the audits that are due. */
void listings_keep(struct transfer *transfer, const char *standby);
void listings_forget(struct agentd *agentd, const char *listing);
/* Forgets the listings of this machine's volumes, also those that are in use. */
void listings_distrust(struct agentd *agentd);
void listings_clear(struct transfers *transfers);

/* --- archives.c: agentd.volume.export and import */
struct archives;
struct archives *archives_new(struct agentd *agentd);
void archives_free(struct archives *archives);
void archives_export(struct bus_call *call, void *request, void *userdata);
void archives_import(struct bus_call *call, void *request, void *userdata);
/* Whether this engine volume is being exported. */
bool archives_read(const struct archives *archives, const char *name);
/* Lets the order's copy count as being exported until the export begins, or fails to come. */
void archives_reserve(struct archives *archives, const struct volume_order *order);
/* Gives the snapshots of kind CAPTURE_EXPORT time to be read, and removes them afterwards. */
void archives_expect(struct archives *archives);

/* --- passes.c: agentd.volume.receive, send and confirm. `userdata` is the struct agentd. */
void passes_receive(struct bus_call *call, void *request, void *userdata);
void passes_send(struct bus_call *call, void *request, void *userdata);
void passes_confirm(struct bus_call *call, void *request, void *userdata);

/* --- partials.c: the copies that failed deploys and refreshes have left */
#define PARTIALS_CHECK_USEC (10 * 60 * 1000000ULL)
/* Sets `original` to the copy from which the transfer can continue, if there is one. */
void partials_find(struct transfer *transfer, const struct map *volumes);
/* Moves the files of `original` to the new copy, removes the partial copies, and ends the task. */
void partials_take(struct transfer *transfer);
/* Removes the expired ones, now and periodically. `userdata` is the struct agentd. */
void partials_expire(void *userdata);

/* --- adoption.c: agentd.volume.adopt */
void adoption_serve(struct bus_call *call, void *request, void *userdata);

/* --- adoption-input.c */

/* Receives the steps of the job that fills the new copy. */
void adoption_on_copied(const struct volume_step *step, void *userdata);
/* A ticket_fn for the archive of an import; `userdata` is the struct transfer. */
void adoption_admit(int fd, void *userdata);
/* An authority_fn: fails the import unless its archive is complete. */
void adoption_revoke(const struct failure *failure, void *userdata);

/* --- promotion.c: agentd.volume.adopt with `promote` */
/* An inventory_fn; `userdata` is the struct transfer. */
void promotion_start(const struct map *volumes, const char *error, void *userdata);

/* --- removals.c: deletes copies, and serves agentd.volume.abort */
/* Deletes the engine volume, and then the copy's state. `call` (may be NULL) gets a step, and
 * `deploy` (may be NULL) an event at the end. If `more` is set, a success is answered as running.
 */
void removals_start(struct agentd *agentd, const struct volume_remove *copy, const char *deploy,
		    struct bus_call *call, bool more);
void removals_abort(struct bus_call *call, void *request, void *userdata);
/* A copies_discard_fn; `userdata` is the struct agentd. */
void removals_discard(const struct volume_copy *copy, void *userdata);
/* Whether this engine volume is being removed, and that has not failed. */
bool removals_is_running(const struct transfers *transfers, const char *name);
void removals_clear(struct transfers *transfers);

/* --- remover.c: agentd.volume.remove */
void remover_serve(struct bus_call *call, void *request, void *userdata);
void remover_clear(struct transfers *transfers);

/* --- sizes.c: the recent results of JOB_MEASURE and JOB_CHECK */
struct sizes;
/* `changed` is called with `agentd` when a result has arrived. */
struct sizes *sizes_new(struct agentd *agentd, loop_fn changed);
void sizes_free(struct sizes *sizes);
/* Both return the job's final step (borrowed), or NULL after making sure that the job will run. */
const struct volume_step *sizes_measure(struct sizes *sizes, const char *path);
const struct volume_step *sizes_check(struct sizes *sizes);
/* Forgets a finished check, so that the next request sees a repair or a full disk at once. */
void sizes_forget_check(struct sizes *sizes);
/* Forgets the result for `path` if it is a failure, so that the next request sees a repair. */
void sizes_forget_failure(struct sizes *sizes, const char *path);
/* Forgets the result for `path` if it has no files, so that the next request sees a first write. */
void sizes_forget_empty(struct sizes *sizes, const char *path);

/* --- stamps.c */
/* Sets `stamp` and `stamped`, or returns false and later calls `found` with the agentd. */
bool stamps_describe(struct agentd *agentd, const char *path, struct volume_copy *copy,
		     loop_fn found);
/* Serves agentd.volume.renew; `userdata` is the struct agentd. */
void stamps_renew(struct bus_call *call, void *request, void *userdata);
void stamps_clear(struct transfers *transfers);

/* --- catalog.c: agentd.volume.list */
void catalog_serve(struct bus_call *call, void *request, void *userdata);
/* Answers the requests that are complete. `userdata` is the struct agentd. */
void catalog_poll(void *userdata);
void catalog_clear(struct transfers *transfers);

/* --- transfer.c */
void transfer_setup(struct agentd *agentd);
void transfer_teardown(struct agentd *agentd);

#endif
