/* The subscriptions of bus-message.c, which bus.c dispatches to and frees. */
#ifndef PLOYZ_BUS_MESSAGE_H
#define PLOYZ_BUS_MESSAGE_H

#include "lib/bus/bus-private.h"

struct bus_subscription {
	struct bus *bus;
	LIST_ENTRY(bus_subscription) link;
	uint64_t id;
	uint64_t read; /* messages_read() at the time this subscription was freed */
	natsSubscription *native;
	bus_message_fn fn;
	void *userdata;
};

/* Frees a subscription that is in no list, and that nats.c no longer uses. */
void bus_subscription_destroy(struct bus_subscription *subscription);
/* Frees the cancelled subscriptions that nats.c no longer uses. */
void bus_destroy_retired(struct bus *bus);

#endif
