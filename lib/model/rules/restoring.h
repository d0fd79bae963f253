/* Recognises a deploy that stops all old instances before a volume's earlier data takes writes. */
#ifndef PLOYZ_MODEL_RESTORING_H
#define PLOYZ_MODEL_RESTORING_H

#include "lib/model/namespace/plan.h"

/* The longest time between the stop signal of such an instance and SIGKILL. */
#define RESTORING_GRACE_S 10

/* `failover` may be NULL. A failover stops nothing more than it must, because the site is down and
 * the release stays the same. A fill without a snapshot is that of a branch. */
static inline bool plan_is_restoring(const struct plan *plan, const struct failover_terms *failover)
{
	for (size_t i = 0; !failover && i < plan->n_volumes; i++)
		if (plan->volumes[i].fill && plan->volumes[i].fill->snapshot)
			return true;
	return false;
}

#endif
