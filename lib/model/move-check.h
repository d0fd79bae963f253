/* Decides from the answers of both machines whether volumes can be copied, and how. */
#ifndef PLOYZ_MODEL_MOVE_CHECK_H
#define PLOYZ_MODEL_MOVE_CHECK_H

#include "lib/model/volume.h"

#define FREEZE_USEC (30 * 1000000ull) /* agentd resumes frozen containers after this time */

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
};

/* One copy that a plan makes, with the answers to agentd.volume.list; all fields are borrowed. */
struct move_survey {
	enum move_role role;
	const char *ns; /* of the source */
	const char *volume;
	const char *from, *to;
	int64_t generation;		    /* of the source */
	int driver;			    /* enum volume_driver of the new copy */
	const struct volume_listed *source; /* includes the sizes */
	const struct volume_listed *target;
};

/* Appends the copies that the plan makes of one volume. `origin` is the source of a branch, and
 * `standby` the machine that gets the snapshot; both may be NULL. */
void move_add(const struct plan *plan, const struct plan_volume *volume, const char *origin,
	      const char *standby, struct move_survey **surveys, size_t *count);
/* Returns the copy that is read (borrowed), or NULL if its machine does not have it. */
const struct volume_copy *move_source(const struct move_survey *survey);
/* Checks the copies, the helpers of the machines, and the free space of each target for all copies
 * that it gets. Returns 0, or a negative errno with `failure`. */
int move_check(const struct move_survey *surveys, size_t count, struct failure *failure);
/* The remaining functions require that move_check() has succeeded. */
enum move_method move_method(const struct move_survey *survey);
/* Whether the source stays in use, so that the copy captures one instant of it. */
bool move_captures(const struct move_survey *survey);
/* Whether the writers must be frozen for the captures. A single btrfs snapshot is atomic. */
bool move_freezes(const struct move_survey *surveys, size_t count);
/* Whether the copy will be proved to have the bytes of its source. */
bool move_is_verified(const struct move_survey *survey);
/* Returns a warning if it will not, or NULL. The caller frees it. */
char *move_unverified(const struct move_survey *survey);
/* Estimates how long the services are stopped or frozen: if the files that have changed in the last
 * minute change again, or with `busy` if all do. */
uint64_t move_pause_usec(const struct move_survey *surveys, size_t count, bool busy);
/* Returns a line with both estimates, or NULL if there is no pause. The caller frees it. */
char *move_pause_text(const struct move_survey *surveys, size_t count);
/* Returns the free space (-1: unknown) where the new copy is created. */
int64_t move_room(const struct move_survey *survey);

#endif
