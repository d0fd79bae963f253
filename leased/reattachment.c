/* Delays questions about leases while their watch attaches again after a restart of the bus.
 *
 * `operator rm` can cause that restart, and the next command must not report the store as down. */
#include "leased/leased.h"

#define REATTACH_USEC (3 * 1000000ull)
#define CHECK_USEC 100000ull

struct reattachment {
	struct bus *bus;
	struct timer *timer;
	uint64_t end_usec; /* boot-time clock */
	struct bus_call **calls;
	size_t n_calls;
};

static void on_bus_state(bool connected, void *userdata)
{
	struct reattachment *reattachment = userdata;

	if (connected)
		reattachment->end_usec = boot_now_usec() + REATTACH_USEC;
}

static void serve_again(void *userdata)
{
	struct reattachment *reattachment = userdata;
	_cleanup_free_ struct bus_call **calls = steal(reattachment->calls);
	const size_t count = reattachment->n_calls;

	reattachment->n_calls = 0;
	for (size_t i = 0; i < count; i++)
		bus_call_serve(calls[i]);
}

struct reattachment *reattachment_new(const struct daemon *daemon)
{
	struct reattachment *reattachment = xcalloc(1, sizeof(*reattachment));

	reattachment->bus = daemon->bus;
	reattachment->timer = timer_new(daemon->loop, serve_again, reattachment);
	bus_watch_state(daemon->bus, on_bus_state, reattachment);
	return reattachment;
}

bool reattachment_delays(struct reattachment *reattachment, struct bus_call *call)
{
	if (boot_now_usec() >= reattachment->end_usec)
		return false;
	if (!reattachment->n_calls)
		timer_arm(reattachment->timer, CHECK_USEC);
	*array_add(reattachment->calls, reattachment->n_calls) = call;
	return true;
}

void reattachment_free(struct reattachment *reattachment)
{
	if (!reattachment)
		return;
	bus_unwatch_state(reattachment->bus, reattachment);
	timer_free(reattachment->timer);
	free(reattachment->calls);
	free(reattachment);
}
