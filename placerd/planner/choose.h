/* The regions that a service prefers, for a deploy and for a rebalance (pure). */
#ifndef PLOYZ_PLACERD_CHOOSE_H
#define PLOYZ_PLACERD_CHOOSE_H

#include "placerd/planner/planner.h"

/* Whether the machines are in more than one region. */
bool choose_has_regions(const struct planning *planning);
/* Returns the regions of the services with volumes on which this one depends, also through others,
 * or NULL. The caller owns the list. */
char **choose_data_regions(const struct placing *placing);
bool choose_is_in(const struct host *host, char *const *regions);

#endif
