/* Overlap (pure decision): lets two instances of a slot run together only where that saves
 * requests, and loses no state. */
#include "placerd/planner/overlap.h"

struct overlap_choice overlap_choose(const struct overlap_facts *facts)
{
	if (facts->policy == OVERLAP_ALWAYS)
		return (struct overlap_choice){ ORDER_OVERLAP, NULL };
	if (facts->sockets == SOCKETS_REQUESTS)
		return (struct overlap_choice){ ORDER_OVERLAP, "it answers requests" };
	if (facts->has_unmounted_volume)
		return (struct overlap_choice){
			ORDER_STOP_FIRST, "it may save data in its image's VOLUME when it stops"
		};
	if (facts->sockets == SOCKETS_UNKNOWN)
		return (struct overlap_choice){ ORDER_OVERLAP,
						"its machine has not reported its ports" };
	if (facts->sockets == SOCKETS_NONE)
		return (struct overlap_choice){ ORDER_SIGNAL_FIRST,
						"it listens on no port, so its successor starts "
						"when it has exited, or after "
						"10 s" };
	if (facts->sockets == SOCKETS_PEERS)
		return (struct overlap_choice){ ORDER_STOP_FIRST,
						"its peers would count both instances" };
	if (facts->policy == OVERLAP_STATELESS)
		return (struct overlap_choice){ ORDER_OVERLAP, "a site uses it" };
	return (struct overlap_choice){ ORDER_STOP_FIRST,
					"it listens on a port, and does not answer HTTP" };
}
