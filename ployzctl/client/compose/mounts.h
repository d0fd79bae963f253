/* What mounts.c and binds.c share while they translate the mounts of a project. */
#ifndef PLOYZ_PLOYZCTL_COMPOSE_MOUNTS_H
#define PLOYZ_PLOYZCTL_COMPOSE_MOUNTS_H

#include "ployzctl/client/compose/compose.h"

struct mounting {
	struct compose *compose;
	struct node *paths;	/* a path of the project → a mount of it, a writable one if any */
	struct node *kinds;	/* such a path → the result of binds_classify() */
	struct node *origins;	/* a volume → what it was made from */
	struct node *names;	/* the `name` of a volume → its key */
	struct node *writable;	/* the copied paths that lack `:ro` */
	struct node *folders;	/* the directories that become volumes → SERVICE:TARGET */
	struct node *in_memory; /* the mounted volumes that are a tmpfs */
};

/* --- binds.c */

/* Whether the cluster has the volume. */
bool binds_has_volume(const struct compose *c, const char *volume);
/* Adds a volume to the manifest, and returns its name. */
const char *binds_declare(const struct mounting *m, const struct node *at, const char *label,
			  const char *origin);
/* Adds a mount of the kind `volume`, `bind` or `tmpfs` to the service, and returns it. */
struct node *binds_add(const struct compose_service *s, const struct node *mount, const char *kind,
		       const char *source);

/* Returns the name of the volume that a path of the project becomes, or a text with a leading slash
 * for any other decision. */
const char *binds_classify(const struct mounting *m, const char *path, const struct node *mount);
/* Checks an entry of `kinds` against the paths above it. */
void binds_check_nesting(const struct mounting *m, const struct node *inner);
void binds_take(const struct mounting *m, const struct compose_service *s, const struct node *mount,
		const char *path);
/* Prints the warnings that concern several mounts. */
void binds_report(const struct mounting *m);
/* Returns a container of a service of the manifest (borrowed), preferably one that runs; or NULL.
 */
const struct original *binds_find_original(const struct compose *c, const char *service);
/* Returns the engine volume or the path (borrowed) that it has at the target, or NULL. */
const char *binds_original_source(const struct compose *c, const char *service, const char *target);

/* --- originals.c */

/* Gives the service a volume for each VOLUME of its image that Compose has filled. */
void originals_keep_anonymous(const struct mounting *m, const struct compose_service *s);

#endif
