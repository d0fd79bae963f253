/* The `source` phase: refuses a plan that would leave the newest data of a volume behind, because
 * the machine of a failover is not lost, or because the store has lost a failover. */
#include "leased/phases/phases.h"

enum phase_result phase_source_start(struct rollout *r)
{
	enum phase_result result;

	if (r->nothing)
		return PHASE_DONE;
	result = standbys_check_ahead(r);
	return result == PHASE_DONE ? failover_poll(r) : result;
}

enum phase_result phase_source_poll(struct rollout *r)
{
	return failover_poll(r);
}
