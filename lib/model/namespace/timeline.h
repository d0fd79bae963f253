/* The states of a volume that the machine of its standby can rebuild. */
#ifndef PLOYZ_MODEL_TIMELINE_H
#define PLOYZ_MODEL_TIMELINE_H

#include "lib/model/namespace/volume.h"

/* A state that a standby has or had. */
struct moment {
	int64_t generation; /* this field and the next three are those of that standby */
	int64_t epoch, revision;
	int64_t bytes, inodes;
	char *taken; /* RFC 3339 */
	char *until; /* when the volume was last found unchanged, or NULL; set by the next moment */
	/* The size of the undo file that leads to it from the next moment. 0: it has none, and
	 * exists only as long as that standby. */
	int64_t undo_bytes;
	bool precedes_migration;
	bool precedes_emptying; /* within minutes, the volume has lost more than half of its data */
	/* As in struct volume_step. Only agentd's own file has them. */
	char *digest, *contents, *seed;
};
struct timeline {
	char *ns;
	char *volume;
	struct moment *moments; /* the oldest is first */
	size_t n_moments;
	char *ended;	/* why earlier moments were lost before their time, or NULL */
	char *ended_at; /* RFC 3339 */
};
DEFINE_MODEL(moment);
DEFINE_MODEL(timeline);

/* Returns the moment (borrowed) of this generation, or NULL. `timeline` may be NULL. */
const struct moment *timeline_find(const struct timeline *timeline, int64_t generation);
/* Counts the oldest moments that have undo files. The result is the index of the first without. */
size_t timeline_count_stored(const struct timeline *timeline);

#endif
