/* Declarations for the announcement of a new container's address (part of network.h). The packet
 * filters of all machines and the local resolver identify a container by its address, so they must
 * know the address before the container's first start. */
#ifndef PLOYZ_AGENTD_NETWORK_ANNOUNCE_H
#define PLOYZ_AGENTD_NETWORK_ANNOUNCE_H

#include <sys/queue.h>

#include "agentd/network/filter.h"
#include "lib/store/waiters.h"

#define ANNOUNCE_ASK_USEC 1000000ull  /* timeout for one `applied` request */
#define ANNOUNCE_RETRY_USEC 250000ull /* delay before a failed request is repeated */
/* A start waits this long for a daemon that it needs and that does not answer in time. */
#define ANNOUNCE_SLOW_USEC (5 * 1000000ull)
/* A start waits this long for an agentd that it needs and that is absent or refuses the request. An
 * agentd without the request `applied` updates its packet filter within this time. */
#define ANNOUNCE_ABSENT_USEC (FILTER_UPDATE_USEC + 500000ull)

/* --- announce.c: waits until a new container's address is known */
struct announcement;
struct announcements {
	LIST_HEAD(, announcement) list;
	struct watermark wanted; /* covers all addresses that this process has announced */
	uint64_t rounds;	 /* number of rounds of requests that have been sent */
};
/* Announces the address in the fact of `instance`. `done` is called from the loop once the store
 * has the fact, and every machine has confirmed it or is recorded as unconfirmed; it may free the
 * announcement. Returns NULL if there is no packet filter. */
struct announcement *announce_new(struct agentd *agentd, const struct agent_command *command,
				  const char *instance, void (*done)(void *userdata),
				  void *userdata);
void announce_free(struct announcement *announcement);
/* Whether the container may start; true for NULL. */
bool announce_is_done(const struct announcement *announcement);
/* Continues the announcements whose facts the store has acknowledged. */
void announce_stored(struct agentd *agentd);

/* --- unconfirmed.c: the machines whose packet filter may have outdated addresses of this machine
 */
/* Reads the saved machines into agentd->unconfirmed. Returns 0, or a negative errno after logging
 * the reason. */
int unconfirmed_load(struct agentd *agentd);
/* Records whether the machine has confirmed announcement number `round`, and schedules an update of
 * the packet filter if that changes the set. */
void unconfirmed_set(struct agentd *agentd, const char *machine, uint64_t round, bool confirmed);

/* --- applied.c: answers `applied` requests */
struct applied_queue {
	struct waiters waiters;
	struct watermark settled; /* the filter's view has the entries up to here */
	struct deferred *poll;	  /* lets requests that arrive together share one update */
};
void applied_begin(struct agentd *agentd);
void applied_end(struct agentd *agentd);
/* Takes ownership of the call. */
void applied_add(struct agentd *agentd, struct bus_call *call);
/* Schedules a check of the waiting requests. `settled` is the view's new watermark, or NULL. */
void applied_poll(struct agentd *agentd, const struct watermark *settled);

#endif
