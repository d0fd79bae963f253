/* Declarations for the choice of a service's image (part of planner.h). */
#ifndef PLOYZ_PLACERD_IMAGE_H
#define PLOYZ_PLACERD_IMAGE_H

#include "lib/ployz.h"

struct build;
struct host;
struct placing;
struct planning;

/* --- build.c */

/* Finds the service's image on all machines, starting from any of its descriptions. */
void build_find(const struct placing *placing, const struct image_seen *from, struct build *ret);
void build_clear(struct build *build);
/* Whether `key`, which may be NULL, is one of the image's ids. */
bool build_has(const struct build *build, const char *key);
/* Returns the machine's description of the image (borrowed), or NULL if it lacks the image. */
const struct image_seen *build_on(const struct placing *placing, const struct build *build,
				  const struct host *host);
/* Returns what the service's image name means on the machine (borrowed), or NULL. */
const struct image_seen *build_named(const struct placing *placing, const struct host *host);
/* Like build_on(), for the image that image_find() has chosen. */
const struct image_seen *seen_on(const struct placing *placing, const struct host *host);
/* Like seen_on(), but prefers the description under the service's image name. */
const struct image_seen *build_as_source(const struct placing *placing, const struct host *host);
/* Returns the id of the service's image (borrowed) if the machine has that image and can run it,
 * otherwise NULL. */
const char *host_digest(const struct host *host, const struct placing *placing);
/* Returns a machine whose copy of the image runs on `host`, or NULL. */
const struct host *image_source(const struct placing *placing, const struct host *host);
/* Whether a registry may have the image for the machine's architecture. */
bool image_may_pull(const struct placing *placing, const struct host *host);
/* Returns a name (borrowed) of the image on `placing->source`; that may be its id. */
const char *image_source_name(const struct placing *placing);
/* Whether a relocation can get the committed image from no machine and no registry. */
bool image_is_lost(const struct placing *placing);

/* --- newest.c */

/* Returns the id (borrowed) that the service, or else another one of its namespace, has committed
 * under the service's image name; or NULL. */
const char *newest_in_use(const struct placing *placing);
/* Returns the machine on which the service's image name means the build to run, or NULL. Sets
 * *ret_older if that is older than the committed build, and nobody has asked for it. */
const struct host *newest_find(const struct placing *placing, bool *ret_older);
/* Warns about a build under the same name that is not used. Call it after placing the slots. */
void newest_warn(const struct placing *placing);

/* --- owners.c */

/* Adds the service to the plan's `image_owners` if its image is a build of other namespaces. */
void owners_plan(const struct placing *placing);
/* Fills the plan's `builds` for a takeover. */
void owners_take_over(struct planning *planning);

/* --- image.c */

/* Determines the service's image. Call it before placing any slot. */
void image_find(struct placing *placing);
/* Whether the deploy asks the registry what the name means. */
bool image_is_pulled(const struct placing *placing);
/* Adds the image to the plan. Call it after placing all slots of the service. */
void image_plan(const struct placing *placing);
/* Returns the row that names `machine` as the image's source. The caller owns its fields. */
struct plan_image image_row(const struct placing *placing, const char *machine);
/* Adds the participating machines to the plan. Call this after placing all slots. */
void participants_plan(struct planning *planning);

/* --- spares.c */

/* Fills the plan's `spares`. Call it after placing all slots. */
void spares_plan(struct planning *planning);

#endif
