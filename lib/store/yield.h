/* Interrupts a scheduled refresh of standbys, or a scheduled heal, that holds a lease. */
#ifndef PLOYZ_STORE_YIELD_H
#define PLOYZ_STORE_YIELD_H

#include "lib/bus/bus.h"

/* Work that has yielded leaves the lease alone for this long, so that the other change can take it,
 * also for a further deploy. */
#define YIELD_PAUSE_USEC (10 * 1000000ULL)

struct lease_seen;
/* Returns false if the lease, which may be NULL, has no such holder. The request may be lost, so
 * the caller repeats it until the lease is free. */
bool lease_ask_to_yield(struct bus *bus, const struct lease_seen *seen);

#endif
