/* Decides which images fill a new volume before anything starts on it (pure decision).
 *
 * An engine copies an image's files and owner into a volume whenever it creates a container on an
 * empty one. Compose creates all containers first. A rollout creates each one late, which would
 * undo the work of a service that has run on the volume before. */
#ifndef PLOYZ_LEASED_ROLLOUT_FILLING_H
#define PLOYZ_LEASED_ROLLOUT_FILLING_H

#include "leased/rollout/rollout.h"

/* Returns the new volumes that the candidate shares with another service on its machine, or NULL.
 * The caller owns the list. */
char **filling_volumes(const struct rollout *r, const struct candidate *c);
/* Returns the next candidate whose image fills such volumes, or NULL. A dependency comes first. */
struct candidate *filling_next(const struct rollout *r);

#endif
