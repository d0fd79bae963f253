/* Chooses the machines that have room for the temporary snapshots of a backup. */
#ifndef PLOYZ_MODEL_MOVE_SITE_H
#define PLOYZ_MODEL_MOVE_SITE_H

#include "lib/model/cluster/machine.h"
#include "lib/model/namespace/volume.h"

/* Both fields are borrowed. */
struct move_site {
	const struct member *member;
	/* NULL: it has not answered. Only the volumes' own copies need their sizes. */
	const struct volume_listed *listed;
};

/* Adds to `sites`, as for struct capture_request, an active machine for each of the volumes whose
 * own machine lacks room. A volume that cannot be read is left out. Returns 0, or a negative errno
 * with `failure` if no machine has room for one of them. */
int move_choose_sites(const struct head *head, char *const *volumes,
		      const struct move_site *machines, size_t n_machines, struct pairs *sites,
		      struct failure *failure);
/* Returns the driver of such a snapshot on another machine than its volume's. */
enum volume_driver move_site_driver(enum volume_driver driver, const struct volume_listed *target);

#endif
