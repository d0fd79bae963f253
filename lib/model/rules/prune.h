/* Decides which copies `volume prune` leaves to `volume rm`, although nothing uses them. */
#ifndef PLOYZ_PRUNE_H
#define PLOYZ_PRUNE_H

#include "lib/model/namespace/volume.h"

/* Returns the name of a snapshot that is taken without --name. The caller owns it. */
char *prune_snapshot_name(uint64_t now_usec);
/* Whether the name has the form of those names, which is reserved for them. */
bool prune_is_time_name(const char *name);
/* Whether the copy is a snapshot that was given a name, or the data of an image's VOLUME. */
bool prune_keeps(const struct volume_copy *copy);

#endif
