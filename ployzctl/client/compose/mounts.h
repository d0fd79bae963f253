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

/* --- sources.c (pure decision) */

/* Returns a container of a service of the manifest (borrowed), preferably one that runs; or NULL.
 * `project` may be NULL. */
const struct original *sources_find_original(const struct compose *c,
					     const struct takeover *project, const char *service);
/* Returns the engine volume or the path (borrowed) that this container mounts at the
 * target, or NULL. */
const char *sources_of_target(const struct compose *c, const struct takeover *project,
			      const char *service, const char *target);
/* Whether the engine has chosen this name of a volume. */
bool sources_is_anonymous(const char *source);

/* What is known of a mounted path of the project. */
struct bind_facts {
	bool is_directory; /* or absent */
	bool is_writable, has_files;
	bool is_data;	 /* it cannot be copied into the manifest, or looks like a service's data */
	bool is_missing; /* it is absent, and no directory may take its place */
	bool is_build_context;
	bool has_volume;     /* the cluster has the volume that the path would become */
	bool is_uncommitted; /* a failed deploy has left that volume */
	bool has_original;   /* as binds_has_original() */
};
enum bind_kind {
	BIND_MISSING,
	BIND_REFUSED,	 /* a new volume would lack its data */
	BIND_FILES,	 /* they are copied into the manifest */
	BIND_EMPTY,	 /* an empty directory that is read-only */
	BIND_VOLUME,	 /* an empty one, or that of the cluster */
	BIND_TAKEN_OVER, /* a volume that gets the data of the original */
};
enum bind_kind sources_judge_bind(const struct bind_facts *bind);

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
/* Returns the project that the deploy takes over (borrowed), or NULL. */
const struct takeover *binds_takeover(const struct compose *c);
/* Whether a container of that project has data at the target of the mount. */
bool binds_has_original(const struct compose *c, const struct node *mount);

/* --- volume-names.c */

/* Checks a volume of the project that the service mounts, and that is `name` in the manifest. */
void volume_names_check(const struct compose_service *s, const struct node *volume,
			const char *name);

/* --- originals.c */

/* Gives the service a volume for each VOLUME of its image that Compose has filled. */
void originals_keep_anonymous(const struct mounting *m, const struct compose_service *s);

#endif
