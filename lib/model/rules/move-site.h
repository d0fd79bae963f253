/* Chooses the machines that have room for the temporary snapshots of a backup. */
#ifndef PLOYZ_MODEL_MOVE_SITE_H
#define PLOYZ_MODEL_MOVE_SITE_H

#include "lib/model/cluster/machine.h"
#include "lib/model/namespace/volume.h"
#include "lib/model/recovery/offsite.h"

/* Both fields are borrowed. */
struct move_site {
	const struct member *member;
	/* NULL: it has not answered. Only the volumes' own copies need their sizes. */
	const struct volume_listed *listed;
};

/* What is known of the cluster; all fields are borrowed. */
struct move_cluster {
	const struct move_site *machines;
	size_t n_machines;
	const struct offsite_state *offsite; /* may be NULL */
};
/* These are the fields of struct capture_request. */
struct move_sites {
	struct pairs sites;
	char **standbys; /* may have further volumes, whose standbys belong to the same instant */
};
void move_sites_clear(struct move_sites *sites);

/* Chooses other machines if those of the volumes lack room: first those of their standbys, and then
 * any active one. A volume that cannot be read is left out. Returns 0, or a negative errno with
 * `failure` if no machine has room for one of them. The caller clears `ret` in both cases. */
int move_choose_sites(const struct head *head, char *const *volumes,
		      const struct move_cluster *cluster, struct move_sites *ret,
		      struct failure *failure);
/* Returns the driver of such a snapshot on another machine than its volume's. */
enum volume_driver move_site_driver(enum volume_driver driver, const struct volume_listed *target);

#endif
