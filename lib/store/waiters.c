/* Waiters: a bounded queue of requests that wait until a daemon has reached a watermark. */
#include "lib/store/waiters.h"

#include "lib/base/clock.h"

static void refuse_oldest(struct waiters *waiters)
{
	_cleanup_free_ char *wanted = watermark_text(waiters->items[0].wanted);

	bus_call_failf(waiters->items[0].call, FAILURE_NOT_READY, "repeat the command",
		       "cannot wait for %s: %d newer requests are waiting", wanted, WAITERS_MAX);
	memmove(waiters->items, waiters->items + 1, --waiters->count * sizeof(*waiters->items));
}

void waiters_add(struct waiters *waiters, struct bus_call *call, const struct watermark *wanted,
		 struct projection *projection)
{
	if (waiters->count == WAITERS_MAX)
		refuse_oldest(waiters);
	*array_add(waiters->items, waiters->count) =
		(struct waiter){ .call = call, .wanted = wanted, .since_usec = boot_now_usec() };
	projection_expect(projection, wanted);
}

void waiters_answer(struct waiters *waiters, waiter_fn fn, void *userdata)
{
	size_t left = 0;

	for (size_t i = 0; i < waiters->count; i++)
		if (!fn(&waiters->items[i], userdata))
			waiters->items[left++] = waiters->items[i];
	waiters->count = left;
}

void waiters_clear(struct waiters *waiters)
{
	for (size_t i = 0; i < waiters->count; i++)
		bus_call_drop(waiters->items[i].call);
	free(steal(waiters->items));
	waiters->count = 0;
}
