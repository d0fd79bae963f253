/* Decides which images the revisions and the copies of a namespace need (pure decision). */
#ifndef PLOYZ_MODEL_IMAGE_NEEDS_H
#define PLOYZ_MODEL_IMAGE_NEEDS_H

#include "lib/model/cluster/usage.h"
#include "lib/model/namespace/release.h"
#include "lib/model/namespace/volume.h"

#define IMAGE_KEEP_REVISIONS 3 /* of each namespace, including the current one */

/* A member's copies of all namespaces. */
struct machine_copies {
	const char *machine;
	const struct volume_listed *listed; /* NULL: it has not answered */
};
struct cluster_copies {
	struct machine_copies *items;
	size_t count;
};

/* Returns how long an image that no revision has run may wait for its deploy. */
int64_t image_wait_s(void);
/* Whether `name` is an id or a tag of the image. */
bool image_has_name(const struct stored_image *image, const char *name);
/* Whether each tag of the image is one of the names, or agentd's own. */
bool image_has_only_names(const struct stored_image *image, char *const *names);
/* Whether nothing is left of the namespace, also on silent machines, so that it needs no image. */
bool namespace_is_removed(const struct head *head, const struct cluster_copies *copies);

/* Goes through the revisions of a namespace, newest first. */
struct need_walk {
	const struct head *head;
	struct walked_revision {
		int64_t revision, release;
		bool counts; /* among the last ones, whose images are kept */
	} *rows;
	size_t n_rows, at;
	int64_t keep;	 /* as in struct image_needs_request */
	int64_t left;	 /* revisions that are still needed for rollbacks */
	bool needs_all;	 /* it is not known which ones are needed */
	int64_t *copied; /* the revisions of snapshots, standbys and states before migrations */
	size_t n_copied;
};
/* Borrows `head`, and adds the ids of its services to `needs`. */
void need_walk_begin(struct need_walk *walk, const struct head *head,
		     const struct cluster_copies *copies, int64_t keep, struct image_needs *needs);
/* Returns the sequence of the release that need_walk_take() must get next, or 0 at the end. */
int64_t need_walk_next(struct need_walk *walk);
/* `release` is NULL if the store no longer has it. */
void need_walk_take(struct need_walk *walk, const struct release *release,
		    struct image_needs *needs);
void need_walk_clear(struct need_walk *walk);

#endif
