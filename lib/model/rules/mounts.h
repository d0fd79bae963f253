/* The data that services keep in their mounts, share through them, or lose without them (pure). */
#ifndef PLOYZ_MODEL_MOUNTS_H
#define PLOYZ_MODEL_MOUNTS_H

#include "lib/model/manifest/manifest.h"
#include "lib/model/namespace/image.h"
#include "lib/model/namespace/plan.h"

/* Whether `path` is `top` or below it. */
bool mount_path_is_within(const char *path, const char *top);
/* Returns a host path of `a` (borrowed) that overlaps one of `b`, if either may write to it;
 * otherwise NULL. The services may be the same. Sockets are ignored. */
const char *services_shared_path(const struct service *a, const struct service *b);
/* The same, but NULL for global services and in the namespace `system`. */
const char *services_binding_path(const char *ns, const struct service *a, const struct service *b);
bool host_path_holds_data(const char *path); /* false for NULL */
bool services_mount(const struct manifest *manifest, const char *volume);
/* Returns a host path (borrowed) with data that a service of this volume would leave behind in a
 * failover, or NULL. `manifest` may be NULL. */
const char *services_left_path(const struct manifest *manifest, const char *volume);
bool service_writes(const struct service *service, const char *volume);
/* Whether the service can write to this volume, and the manifest makes it exclusive. */
bool service_writes_exclusive(const struct manifest *manifest, const struct service *service,
			      const char *volume);
/* Whether two services of a namespace may both write to one volume or host path. */
bool services_write_together(const struct service *a, const struct service *b);
/* Whether one of the service's mounts or files has exactly this path. */
bool service_mounts_path(const struct service *service, const char *path);
/* Returns the image's volumes that the service does not mount; the caller owns the list. `image`
 * may be NULL. */
char **service_unmounted(const struct service *service, const struct image_seen *image);
/* Returns a warning about the image's volumes that the service does not mount, or NULL. `image` may
 * be NULL. The caller frees the result. */
struct warning *service_unmounted_warning(const struct service *service,
					  const struct image_seen *image);
/* Adds warnings to the plan about the data in the VOLUMEs of the row's old instance that no new
 * one inherits. `old` may be NULL, and so may `service` for a removal. */
void service_warn_image_data(const struct service *service, const struct plan_slot *row,
			     const struct instance *old, struct plan *plan);

/* The next step for data in a VOLUME whose machine is unavailable; both arguments are its id. */
#define NEXT_IMAGE_DATA \
	"start machine %s; to continue without that data, run `ployzctl machine drain %s`"

#endif
