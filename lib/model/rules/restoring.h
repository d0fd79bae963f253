/* Recognises a deploy that stops all old instances before a volume's earlier data takes writes. */
#ifndef PLOYZ_MODEL_RESTORING_H
#define PLOYZ_MODEL_RESTORING_H

#include "lib/base/str.h"
#include "lib/model/namespace/volume.h"

/* The longest time between the stop signal of such an instance and SIGKILL. */
#define RESTORING_GRACE_S 10

/* `failover` may be NULL. A failover stops nothing more than it must, because the site is down and
 * the release stays the same; so does `migrate --from-standby` for a lost volume. A fill without a
 * snapshot is that of a branch. */
static inline bool plan_is_restoring(const struct plan *plan, const struct failover_terms *failover)
{
	for (size_t i = 0; !failover && i < plan->n_volumes; i++) {
		const struct fill *fill = plan->volumes[i].fill;

		if (fill && fill->snapshot &&
		    !(plan->volumes[i].from_lost && streq(fill->snapshot, STANDBY_NAME)))
			return true;
	}
	return false;
}

#endif
