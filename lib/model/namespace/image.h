/* An image as one machine's engine has it, and the comparison of images between machines.
 *
 * An id identifies an image only within one kind of image store and one architecture. Two machines
 * have the same image if they share an id, the fingerprint of its content, or a digest in the
 * repository that the manifest names. */
#ifndef PLOYZ_MODEL_IMAGE_H
#define PLOYZ_MODEL_IMAGE_H

#include "lib/codec/codec.h"

struct image_seen {
	char *image;	   /* the name or id that was asked for */
	char *digest;	   /* its id on this machine; NULL: not on this machine */
	char *reference;   /* NAME@DIGEST of its index in a registry, or NULL */
	char **references; /* every NAME@DIGEST that the engine knows for it */
	char *content;	   /* hash of its layers and settings; the same in every image store */
	char *arch;	   /* as from arch_name(); NULL: unknown */
	char **platforms;  /* the architectures that `reference` provides; NULL: unknown */
	int64_t built_ms;  /* when it was built, since the epoch; 0: unknown */
	int64_t tagged_ms; /* when it last got a tag on this machine; 0: unknown */
	int64_t bytes;	   /* its size in the engine; 0: unknown */
	char **volumes;	   /* the paths of its VOLUME instructions */
	/* The namespaces that have built it, unless it also has another name. An image without any
	 * name has IMAGE_OWNER_UNKNOWN. */
	char **owners;
	/* It was built on that machine and no registry has it, so it belongs to the asking
	 * namespace if that takes over a Compose project which uses it. */
	bool local_build;
	bool passed_over;  /* the asking namespace runs a newer build, or has not asked for it
			    */
	bool inherits_env; /* not encoded: it declares a variable without a value */
};
DEFINE_MODEL(image_seen);

/* The beginning of the names of the images that `ployzctl deploy` builds. No registry has them. */
#define IMAGE_BUILT "localhost/ployz/"
#define IMAGE_BUILT_DIGITS 16 /* of the id, which are the tag of such an image */
/* The repository of the names with which agentd keeps images in its engine. */
#define IMAGE_KEPT IMAGE_BUILT "kept"
#define IMAGE_OWNER_UNKNOWN "*" /* only the scope of every namespace matches it */
#define NEXT_BUILD                                                                        \
	"start a machine that has it, or run `ployzctl deploy` in the Compose project's " \
	"directory to build it again, with the sources of that release"

/* Whether `name` is an image id rather than a name. */
bool image_is_id(const char *name);
/* Whether the engines take `name` for an id, also without its prefix or its end. */
bool image_may_be_id(const char *name);
/* Returns the namespace in the name of a built image, or else NULL. The caller frees it. */
char *image_builder(const char *name);
/* Whether the tag or the digest is in the repository IMAGE_KEPT. */
bool image_is_kept_name(const char *name);
/* Splits a reference into repository and tag; both are owned by the caller. */
void image_split(const char *reference, char **ret_repository, char **ret_tag);
/* Returns the name with `docker.io` unless it begins with a registry. The caller frees it. */
char *image_qualified(const char *name);
/* Whether two names have the same repository, as `nginx` and `docker.io/library/nginx:1` do. */
bool image_same_repository(const char *a, const char *b);
/* Returns the values that identify the image, as described above; the caller owns the list. Any
 * namespace can add a digest to an image by pulling it from its own registry, and controls the
 * other architectures there, so only digests in the repository of `name` count. */
char **image_keys(const struct image_seen *seen, const char *name);
/* Whether the two have a key in common. */
bool image_same(const struct image_seen *a, const struct image_seen *b, const char *name);

/* Returns the name that images use for an architecture, such as amd64 for x86_64. It is static or
 * `arch` itself, which may be NULL. */
const char *arch_name(const char *arch);
/* Whether a machine runs an image without emulation. An unknown architecture (NULL) does. */
bool arch_runs(const char *machine, const char *image);

#endif
