/* Interrupts a scheduled refresh of standbys, or a scheduled heal, that holds a lease. */
#include "lib/store/yield.h"

#include "lib/model/namespace/deploy.h"
#include "lib/store/lease.h"

#define YIELD_USEC (5 * 1000000ULL)

bool lease_ask_to_yield(struct bus *bus, const struct lease_seen *seen)
{
	const struct lease *lease = seen ? seen->lease : NULL;

	if (!lease || lease->state != LEASE_HELD || !lease->yields || !lease->deploy ||
	    !lease->machine)
		return false;
	bus_ask(bus, SUBJECT_YIELD, lease->machine,
		&(struct deploy_ref){ .deploy = lease->deploy, .ns = lease->ns }, YIELD_USEC, NULL,
		NULL, NULL);
	return true;
}
