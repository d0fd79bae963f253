/* What the record of a release states about its changes (pure). */
#ifndef PLOYZ_LEASED_ROLLOUT_DIFFERENCES_H
#define PLOYZ_LEASED_ROLLOUT_DIFFERENCES_H

#include "leased/rollout/rollout.h"

/* Lists the differences of an uncommitted release in the record. */
void differences_update(struct rollout *rollout);

#endif
