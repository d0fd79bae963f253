/* Decides whether the repair of a store can begin, and whether it is complete (pure decision). */
#include "ployzctl/cluster/store/repair-progress.h"

#include "lib/base/mem.h"
#include "lib/store/streams.h"

bool repair_is_usable(const struct quorum_plan *plan, _unused_ const char *machine)
{
	for (size_t i = 0; i < plan->n_machines; i++)
		if (plan->machines[i].probe && !plan->machines[i].probe->usable)
			return false;
	return true;
}

bool repair_is_complete(const struct quorum_plan *plan, const char *machine)
{
	for (size_t i = 0; i < plan->n_streams; i++) {
		const struct replica_view *replica =
			stream_view_replica(&plan->streams[i], machine);

		if (!replica || !replica->current)
			return false;
	}
	return plan->n_streams == STREAMS_COUNT && repair_is_usable(plan, machine);
}
