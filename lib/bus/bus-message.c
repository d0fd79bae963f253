/* Publishes messages, subscribes to them and reads their headers, on an open connection. */
#include "lib/bus/bus-message.h"

#include <errno.h>
#include <nats/nats.h>

#include "lib/base/str.h"
#include "lib/bus/bus-private.h"
#include "lib/bus/handoff.h"

struct closure {
	struct handoff *handoff;
	uint64_t subscription;
};

DEFINE_CLEANUP(natsMsg, natsMsg_Destroy);

static void on_native_message(_unused_ natsConnection *nc, _unused_ natsSubscription *sub,
			      natsMsg *message, void *userdata)
{
	struct closure *closure = userdata;

	handoff_put(closure->handoff, INCOMING_MESSAGE, closure->subscription, message);
}

static void on_native_complete(void *userdata)
{
	struct closure *closure = userdata;

	handoff_unref(closure->handoff);
	free(closure);
}

/* Number of messages that nats.c's reading thread has begun to process. */
static uint64_t messages_read(struct bus *bus)
{
	uint64_t count = 0;

	if (natsConnection_GetStats(bus->native, bus->statistics) == NATS_OK)
		natsStatistics_GetCounts(bus->statistics, &count, NULL, NULL, NULL, NULL);
	return count;
}

void bus_subscription_destroy(struct bus_subscription *subscription)
{
	natsSubscription_Destroy(subscription->native);
	free(subscription);
}

/* nats.c's reading thread looks up a message's subscription and, up to nats.c 3.5, uses it without
 * holding a reference (natsConn_processMsg), so a freed subscription must not be destroyed before
 * that message is processed. Once the thread has started on a later message, it no longer uses the
 * subscription. */
void bus_destroy_retired(struct bus *bus)
{
	uint64_t now;

	if (LIST_EMPTY(&bus->retired) || !bus->connected)
		return;
	now = messages_read(bus);
	for (struct bus_subscription *sub = LIST_FIRST(&bus->retired), *next; sub; sub = next) {
		next = LIST_NEXT(sub, link);
		if (sub->read < now) {
			LIST_REMOVE(sub, link);
			bus_subscription_destroy(sub);
		}
	}
}

int bus_subscribe(struct bus *bus, const char *subject, bus_message_fn fn, void *userdata,
		  struct bus_subscription **ret)
{
	struct bus_subscription *sub;
	struct closure *closure;
	int r = subject_check(subject);
	natsStatus s;

	if (r < 0)
		return r;
	sub = xcalloc(1, sizeof(*sub));
	closure = xcalloc(1, sizeof(*closure));
	sub->bus = bus;
	sub->id = closure->subscription = ++bus->next_subscription;
	sub->fn = fn;
	sub->userdata = userdata;
	closure->handoff = handoff_ref(bus->handoff);
	s = natsConnection_Subscribe(&sub->native, bus->native, subject, on_native_message,
				     closure);
	if (s != NATS_OK) {
		on_native_complete(closure);
		free(sub);
		return s == NATS_CONNECTION_CLOSED ? -ENOTCONN : -EINVAL;
	}
	natsSubscription_SetOnCompleteCB(sub->native, on_native_complete, closure);
	/* A consumer with flow control has at most 32 MiB in flight. */
	natsSubscription_SetPendingLimits(sub->native, 4 * HANDOFF_MAX, 2 * HANDOFF_MAX_BYTES);
	LIST_INSERT_HEAD(&bus->subscriptions, sub, link);
	if (ret)
		*ret = sub;
	return 0;
}

void bus_subscription_free(struct bus_subscription *subscription)
{
	struct bus *bus;

	if (!subscription)
		return;
	bus = subscription->bus;
	LIST_REMOVE(subscription, link);
	natsSubscription_Unsubscribe(subscription->native);
	subscription->read = messages_read(bus);
	LIST_INSERT_HEAD(&bus->retired, subscription, link);
}

int bus_publish(struct bus *bus, const char *subject, const char *reply,
		const struct bus_headers *headers, const void *data, size_t size)
{
	int r = subject_check(subject);
	_cleanup_(natsMsg_Destroyp) natsMsg *message = NULL;
	natsStatus s;

	if (r == 0 && reply)
		r = subject_check(reply);
	if (r < 0)
		return r;
	if (size > BUS_PAYLOAD_MAX)
		return -EMSGSIZE;
	if (!bus->connected)
		return -ENOTCONN;
	s = natsMsg_Create(&message, subject, reply, data, (int)size);
	for (size_t i = 0; s == NATS_OK && headers && i < headers->count; i++)
		s = natsMsgHeader_Set(message, headers->keys[i], headers->values[i]);
	if (s == NATS_OK)
		s = natsConnection_PublishMsg(bus->native, message);
	switch (s) {
	case NATS_OK:
		return 0;
	case NATS_MAX_PAYLOAD:
		return -EMSGSIZE;
	case NATS_NO_MEMORY:
		mem_exhausted();
	default:
		return -ENOTCONN;
	}
}

const char *bus_header(const struct bus_message *message, const char *key)
{
	const char *value = NULL;

	return natsMsgHeader_Get(message->native, key, &value) == NATS_OK ? value : NULL;
}

int bus_status(const struct bus_message *message)
{
	const char *value = bus_header(message, "Status");

	return value ? atoi(value) : 0;
}
