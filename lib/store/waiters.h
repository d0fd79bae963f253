/* Waiters: a bounded queue of requests that wait until a daemon has reached a watermark. */
#ifndef PLOYZ_WAITERS_H
#define PLOYZ_WAITERS_H

#include "lib/store/projection.h"

#define WAITERS_MAX 256

struct waiter {
	struct bus_call *call;
	const struct watermark *wanted; /* borrowed from the call's request */
	uint64_t since_usec;		/* CLOCK_BOOTTIME of the request's arrival */
	int polls;			/* a counter for the queue's owner; initially 0 */
};
/* Zero-initialised before use. */
struct waiters {
	struct waiter *items; /* oldest first */
	size_t count;
};

/* Takes ownership of the call and calls projection_expect() with `wanted`. A full queue refuses its
 * oldest request, whose sender is the most likely to have given up: otherwise abandoned requests
 * could block all new ones. */
void waiters_add(struct waiters *waiters, struct bus_call *call, const struct watermark *wanted,
		 struct projection *projection);
/* The callback returns true if it has answered the waiter's call. It must not modify the queue. */
typedef bool (*waiter_fn)(struct waiter *waiter, void *userdata);
/* Calls `fn` for each waiter, oldest first, and removes the answered waiters. */
void waiters_answer(struct waiters *waiters, waiter_fn fn, void *userdata);
/* Drops all calls without answering them. */
void waiters_clear(struct waiters *waiters);

#endif
