/* The refresh of standbys after a restore, without which a failover would undo that restore. */
#ifndef PLOYZ_PLOYZCTL_VOLUME_RENEWAL_H
#define PLOYZ_PLOYZCTL_VOLUME_RENEWAL_H

#include "ployzctl/client/copies/copies.h"

/* --- renewal-choice.c (pure decision) */

/* Returns the volumes whose standbys on the machine must be refreshed, or NULL. The inventory is of
 * one namespace, from after the restore. `manifest` may be NULL. The caller owns the list. */
char **renewal_choose(const struct inventory *inventory, const struct manifest *manifest,
		      char *const *restored, const char *machine);

/* --- renewal.c */

/* Refreshes the standbys of the restored volumes, and warns of each that stays as it is. The
 * restore has committed, so a failure does not change the exit code. */
void renewal_run(struct ployzctl *ctl, const char *ns, char *const *restored);

#endif
