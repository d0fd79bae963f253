/* The data that services keep outside named volumes, and the steps that make it a volume. */
#ifndef PLOYZ_MODEL_OUTSIDE_H
#define PLOYZ_MODEL_OUTSIDE_H

#include "lib/model/namespace/volume.h"
#include "lib/model/rules/mounts.h"

/* A VOLUME of an image to which an instance has written. */
struct outside_image {
	const char *ns;
	const struct service *service;
	const char *machine;
	bool is_drained; /* the machine takes no new instance until it is activated */
	const char *target;
	const char *name; /* image-ID */
};

/* Whether the service can write files to the mount's host path. Only its name shows that a path is
 * a socket or a device. */
bool outside_is_host_data(const struct mount *mount);
/* Returns the first such host path (borrowed), or nullptr. */
const char *outside_host_path(const struct service *service);
/* Whether the listed data of a VOLUME is still its service's: an instance mounts it, or the service
 * has no slot. */
bool outside_is_current(const struct head *head, const struct volume_copy *copy);
/* Returns the name for the volume that adopts the data `name`. The caller owns it. */
char *outside_volume_name(const char *service, const char *name);
/* Returns the steps that make the data a volume, and then `alternative`. The caller owns them. */
char *outside_image_step(const struct outside_image *data, const char *alternative);

/* Whether `backup_exclude` names this path in the container. */
bool outside_is_declined(const struct service *service, const char *target);
/* Both add the data that a backup lacks and the manifest does not decline. A key of `gaps` names
 * that data, and its value is the next step. `data->service` may be nullptr. */
void outside_add_image(struct pairs *gaps, const struct outside_image *data);
void outside_add_paths(struct pairs *gaps, const struct head *head,
		       const struct manifest *manifest);

#endif
