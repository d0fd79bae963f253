/* Decides from the answers of both machines whether volumes can be copied, and how. */
#ifndef PLOYZ_MODEL_MOVE_CHECK_H
#define PLOYZ_MODEL_MOVE_CHECK_H

#include "lib/model/cluster/mesh.h"
#include "lib/model/namespace/volume.h"
#include "lib/model/rules/room.h"

#define FREEZE_USEC (30 * 1000000ull) /* the limit of a freeze without `max_pause` */

enum move_role {
	ROLE_MOVE,     /* the new copy replaces its source */
	ROLE_RESTORE,  /* the source is a snapshot */
	ROLE_BRANCH,   /* the source is a live copy of another namespace */
	ROLE_SNAPSHOT, /* the new copy becomes a snapshot */
};
enum move_method {
	METHOD_RSYNC,
	METHOD_STREAM,	 /* btrfs send and receive */
	METHOD_SNAPSHOT, /* of a subvolume, on its machine */
	METHOD_REFLINK,	 /* of every file, on its machine */
	METHOD_IN_PLACE, /* nothing is copied: the snapshot itself becomes the volume */
	METHOD_ADOPT,	 /* a takeover without passes: all is copied after the stop */
};

/* One copy that a plan makes, with the answers to agentd.volume.list; all fields are borrowed. */
struct move_survey {
	enum move_role role;
	enum room_claim claim;
	const char *ns;	   /* of the source */
	const char *to_ns; /* of the new copy */
	const char *volume;
	const char *from, *to;
	const char *original;	   /* in a takeover: the engine volume or path that is the source */
	int64_t generation;	   /* of the source */
	enum volume_driver driver; /* of the new copy */
	const struct volume_listed *source; /* includes the sizes */
	const struct volume_listed *target; /* includes them if it has a partial copy */
	const struct fill *fill;	    /* NULL unless the plan has one for this copy */
	int64_t replaced;   /* with `fill`: generation of the recorded copy on `to`; 0: none */
	bool standby;	    /* the new copy becomes one */
	bool in_place;	    /* set by move_check() */
	uint64_t max_pause; /* µs for which the writers may be frozen; 0: FREEZE_USEC */
	/* Round-trip times from `from` to `to`, and to the machine of the rollout; 0: not known. */
	uint64_t target_rtt_usec, rollout_rtt_usec;
};

/* Appends the copies that the plan makes of one volume. `origin` is the source of a branch, and
 * `site` the machine that gets the snapshot; both may be NULL. */
void move_add(const struct plan *plan, const struct plan_volume *volume, const char *origin,
	      const char *site, struct move_survey **surveys, size_t *count);
/* Returns the copy that is read (borrowed), or NULL if its machine does not have it. An original
 * that its machine does not report has no size. */
const struct volume_copy *move_source(const struct move_survey *survey);
/* Returns the newest partial copy (borrowed) of a volume, or of any if `volume` is NULL; or NULL.
 * A superseded standby does not count, because it is part of the free space. `listed` may be NULL.
 */
const struct volume_copy *move_partial(const struct volume_listed *listed, const char *ns,
				       const char *volume);
/* Checks the copy that is read, and the helpers of both machines. This function and the other
 * checks return 0, or a negative errno with `failure`. */
int move_check_ends(const struct move_survey *survey, struct failure *failure);
/* Also checks the free space of each target for all copies that it gets. Where that is too little,
 * it chooses METHOD_IN_PLACE for the snapshots that allow it. */
int move_check(struct move_survey *surveys, size_t count, struct failure *failure);
/* The remaining functions require that one of these checks has succeeded. */
/* Checks that the volume may get this data: a standby must be an ancestor, and the quota must
 * suffice. `head` and `manifest` may be NULL. */
int move_check_data(const struct move_survey *survey, const struct head *head,
		    const struct manifest *manifest, struct failure *failure);
/* Whether the snapshot can itself become the volume. If so, no check depends on its size. */
bool move_may_promote(const struct move_survey *survey);
/* Whether the new copy is a standby, and its machine has an earlier one. */
bool move_refreshes(const struct move_survey *survey);
/* Whether the copy continues from a partial one, and leaves one if it is interrupted. */
bool move_is_resumable(const struct move_survey *survey);
/* Returns the bytes that the copies need where that of `survey` is created. */
int64_t move_needed(const struct move_survey *surveys, size_t count,
		    const struct move_survey *survey);
/* Returns the bytes that must stay free beside them. */
int64_t move_reserve(const struct move_survey *surveys, size_t count,
		     const struct move_survey *survey);
/* Returns what they need of that disk's inodes. */
struct inode_demand move_inodes(const struct move_survey *surveys, size_t count,
				const struct move_survey *survey);
/* Returns those that they need beyond the superseded standbys from which they continue. */
int64_t move_new_bytes(const struct move_survey *surveys, size_t count,
		       const struct move_survey *survey);
/* Returns a warning if the copies leave the disk nearly full, or NULL. Only the first copy on each
 * disk has one. The caller frees it. */
char *move_room_warning(const struct move_survey *surveys, size_t count, size_t index);
/* Whether they have that room even if the superseded standbys of other volumes stay. */
bool move_fits_beside(const struct move_survey *surveys, size_t count,
		      const struct move_survey *survey);
/* Returns the lines that announce METHOD_IN_PLACE, a partial copy, or a source that a container may
 * have changed. The caller owns the list, which may be NULL. */
char **move_notes(const struct move_survey *survey);
enum move_method move_method(const struct move_survey *survey);
/* Whether the source stays in use, so that the copy captures one instant of it. */
bool move_captures(const struct move_survey *survey);
/* Whether it is a restore, or a branch that copies a standby. */
bool move_reads_snapshot(const struct move_survey *survey);
/* Whether the writers must be frozen for the captures. A single btrfs snapshot is atomic. */
bool move_freezes(const struct move_survey *surveys, size_t count);
/* Returns TRACKING_UNKNOWN for a copy that is made without passes of blocks. */
enum tracking move_tracking(const struct move_survey *survey);
/* Sets the round-trip times. `peers` is the answer of machine `from`, or NULL; `executor` is the
 * machine of the rollout. */
void move_take_peers(struct move_survey *survey, const struct peer_list *peers,
		     const char *executor);
/* Estimates how long the services are stopped or frozen: if the files that have changed in the last
 * minute change again, or with `busy` if all do. */
uint64_t move_pause_usec(const struct move_survey *surveys, size_t count, bool busy);
/* Returns a line with both estimates, or NULL if there is no pause. The caller frees it. */
char *move_pause_text(const struct move_survey *surveys, size_t count);
/* Returns the free space (-1: unknown) where the new copy is created. */
int64_t move_room(const struct move_survey *survey);
/* Returns the size of that disk, or 0. */
int64_t move_disk_bytes(const struct move_survey *survey);

#endif
