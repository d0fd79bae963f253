/* The machines that a service prefers, for a deploy and for a rebalance (pure). */
#ifndef PLOYZ_PLACERD_CHOOSE_H
#define PLOYZ_PLACERD_CHOOSE_H

#include "placerd/planner/planner.h"

/* Returns the best machine for a new container of the service, or NULL if none is eligible.
 * `ret_why` receives the reason for the choice, owned by the caller. */
struct host *choose_host(struct placing *placing, char **ret_why);
/* Whether the host's region has a service with volumes on which this one depends, also through
 * others. The first call for a service decides for the whole plan. */
bool choose_is_near_data(struct placing *placing, const struct host *host);

#endif
