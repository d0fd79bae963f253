/* Decides which old instances stop before the volumes are sealed, and how long each may take (pure
 * decision). */
#include "leased/rollout/restoring.h"

#include "lib/model/rules/restoring.h"

bool restoring_applies(const struct rollout *r)
{
	return r->plan && plan_is_restoring(r->plan, r->request->failover);
}

bool restoring_stops_before_seal(const struct rollout *r, const struct candidate *c)
{
	return restoring_applies(r) || moves_concern(r, c->service);
}

bool restoring_removes(const struct rollout *r, const struct instance *instance)
{
	return restoring_applies(r) && instance->state != INSTANCE_GONE &&
	       !(r->base && head_instance(r->base, instance->id, NULL)) &&
	       !pairs_get(&r->swept, instance->id);
}

uint64_t restoring_limit(const struct rollout *r, uint64_t grace_usec, uint64_t elapsed_usec)
{
	const uint64_t limit_usec = RESTORING_GRACE_S * 1000000ULL;

	if (!restoring_applies(r))
		return grace_usec;
	return elapsed_usec < limit_usec ? MIN2(grace_usec, limit_usec) : 0;
}
