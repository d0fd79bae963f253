/* Hand-off: the queue from nats.c's threads to the loop. It is private to lib/bus/. */
#ifndef PLOYZ_HANDOFF_H
#define PLOYZ_HANDOFF_H

#include <nats/nats.h>
#include <sys/queue.h>

#include "lib/base/mem.h"

/* Limits on the number and total size of queued messages; above them, nats.c's thread blocks. */
#define HANDOFF_MAX 16384
#define HANDOFF_MAX_BYTES (32u * 1024 * 1024)

enum incoming_kind {
	INCOMING_MESSAGE,
	INCOMING_LOST, /* the connection was lost */
	INCOMING_BACK,
	INCOMING_CLOSED, /* the connection was closed permanently */
};

struct incoming {
	STAILQ_ENTRY(incoming) link;
	enum incoming_kind kind;
	uint64_t subscription; /* an id, because the subscription may be freed meanwhile */
	natsMsg *message;
};
void incoming_free(struct incoming *incoming);

struct handoff;
/* Hand-off queues are reference-counted, because a thread may still be inside a callback when the
 * bus is freed. */
struct handoff *handoff_new(void);
struct handoff *handoff_ref(struct handoff *handoff);
void handoff_unref(struct handoff *handoff);
/* Called on nats.c's threads: queues the message, taking ownership of it, and wakes the loop.
 * Blocks while the queue is full; nats.c's own limit on pending messages then bounds the
 * backlog. */
void handoff_put(struct handoff *handoff, enum incoming_kind kind, uint64_t subscription,
		 natsMsg *message);
/* Called on the loop: returns the oldest item, owned by the caller, or NULL. *ret_more is set if
 * more items are queued. */
struct incoming *handoff_take(struct handoff *handoff, bool *ret_more);
/* The eventfd that is readable while something is queued; borrowed. */
int handoff_event(const struct handoff *handoff);
/* Stops queueing and wakes all threads that are blocked on a full queue. */
void handoff_close(struct handoff *handoff);
/* Keeps the hand-off until the process exits, and takes over the caller's reference. nats.c does
 * not signal when the connection's callbacks have finished, so they may still write to the
 * queue. */
void handoff_retire(struct handoff *handoff);

#endif
