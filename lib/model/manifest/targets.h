/* The paths in a container at which a service's mounts and files appear, as a tree (pure). */
#ifndef PLOYZ_MODEL_TARGETS_H
#define PLOYZ_MODEL_TARGETS_H

#include "lib/model/manifest/manifest.h"

/* A secret in a directory of `files` is a symbolic link to this path, with its index. Recent Docker
 * refuses all archive requests for a container with a file mounted inside a read-only mount. */
#define TARGETS_SECRET "/.ployz-secrets/%zu"

struct target {
	const char *text;	     /* the path as written */
	char *path;		     /* normalized, with a trailing slash */
	const struct setting *file;  /* NULL for a mount */
	size_t index;		     /* in `files` or `mounts` */
	const struct target *parent; /* the nearest target at or above this path, or NULL */
	const struct target *root;   /* the mounted directory of `files` that holds it, or NULL */
};
struct target_list {
	struct target *items;
	size_t count;
};

/* Returns the targets that have valid paths, each after its parent. They borrow from `service`. */
struct target_list targets_of(const struct service *service);
void targets_free(struct target_list *targets);

#endif
