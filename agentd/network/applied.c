/* Applied: answers an `applied` request once the packet filter's tables in the kernel reflect the
 * store up to the request's watermark. */
#include "agentd/network/network.h"
#include "agentd/agentd.h"

static bool try_answer(struct waiter *waiter, void *userdata)
{
	struct agentd *agentd = userdata;

	/* A container is waiting, so the tables are updated without the pause between updates. */
	if (!watermark_reached(&agentd->applied.settled, waiter->wanted) ||
	    !filter_ensure(agentd->filter))
		return false;
	bus_call_ok(waiter->call, &(struct applied){ .applied = agentd->applied.settled });
	return true;
}

static void on_poll(void *userdata)
{
	struct agentd *agentd = userdata;

	waiters_answer(&agentd->applied.waiters, try_answer, agentd);
}

void applied_begin(struct agentd *agentd)
{
	agentd->applied.poll = deferred_new(agentd->daemon->loop, on_poll, agentd);
}

void applied_end(struct agentd *agentd)
{
	waiters_clear(&agentd->applied.waiters);
	deferred_free(steal(agentd->applied.poll));
}

void applied_add(struct agentd *agentd, struct bus_call *call)
{
	const struct applied_request *request = bus_call_request(call);

	/* Without a packet filter, nothing depends on the addresses. */
	if (!agentd->filter) {
		bus_call_ok(call, &(struct applied){ .applied = request->wanted });
		return;
	}
	waiters_add(&agentd->applied.waiters, call, &request->wanted, agentd->projection);
	applied_poll(agentd, NULL);
}

void applied_poll(struct agentd *agentd, const struct watermark *settled)
{
	if (settled)
		agentd->applied.settled = *settled;
	if (agentd->applied.waiters.count)
		deferred_schedule(agentd->applied.poll);
}
