/* Manages the NATS connection: nats.c's threads queue messages (lib/bus/handoff.c) and the loop
 * dispatches them. */
#include "lib/bus/bus.h"

#include <errno.h>
#include <nats/nats.h>
#include <stdio.h>
#include <sys/eventfd.h>

#include "lib/base/log.h"
#include "lib/base/str.h"
#include "lib/bus/bus-message.h"
#include "lib/bus/bus-private.h"
#include "lib/bus/handoff.h"

#define CONNECT_USEC 2000000ull
/* The reconnect delay is short, because a killed local server is restarted within two seconds. */
#define RECONNECT_WAIT_MSEC 100
#define PING_INTERVAL_MSEC 10000 /* a frozen server is noticed after two unanswered pings */
#define WRITE_DEADLINE_MSEC 2000 /* limits a blocked publish; well below any watchdog timeout */
#define HANDOFF_BATCH 256	 /* messages handled in one wake-up of the loop */

static void on_native_lost(_unused_ natsConnection *nc, void *userdata)
{
	handoff_put(userdata, INCOMING_LOST, 0, NULL);
}

static void on_native_back(_unused_ natsConnection *nc, void *userdata)
{
	handoff_put(userdata, INCOMING_BACK, 0, NULL);
}

static void on_native_closed(_unused_ natsConnection *nc, void *userdata)
{
	handoff_put(userdata, INCOMING_CLOSED, 0, NULL);
}

static void on_native_error(_unused_ natsConnection *nc, _unused_ natsSubscription *sub,
			    natsStatus status, _unused_ void *userdata)
{
	/* This thread's last error holds the server's message, such as a permission violation. */
	natsStatus last = NATS_OK;
	const char *text = nats_GetLastError(&last);

	log_warning("bus error: %s%s%s", natsStatus_GetText(status), text && *text ? ": " : "",
		    text ? text : "");
}

static void connection_changed(struct bus *bus, bool connected)
{
	if (bus->connected == connected)
		return;
	bus->connected = connected;
	if (connected)
		log_info("bus reconnected");
	else
		log_warning("bus connection lost; reconnecting");
	if (!connected)
		bus_requests_fail(bus);
	for (size_t i = 0; i < bus->n_watchers; i++) {
		struct bus_watcher watcher = bus->watchers[i];

		if (watcher.fn)
			watcher.fn(connected, watcher.userdata);
	}
}

/* nats.c closes a connection permanently when the server has rejected its user twice. The process
 * therefore exits, and reads the credentials again when it is restarted. */
static void connection_closed(struct bus *bus)
{
	const char *text = NULL;

	natsConnection_GetLastError(bus->native, &text);
	/* ployzctl reports the end of its loop itself. */
	if (!streq(bus->user, USER_OPERATOR))
		log_error(
			"cannot sign in to the bus again%s%s; exiting so that the credentials are "
			"reloaded on restart",
			text && *text ? ": " : "", text ? text : "");
	sd_event_exit(bus->loop, -EACCES);
}

static void dispatch(struct bus *bus, struct incoming *incoming)
{
	_cleanup_free_ char *opened = NULL;
	struct bus_message message;
	struct bus_subscription *sub;

	if (incoming->kind == INCOMING_CLOSED) {
		connection_closed(bus);
		return;
	}
	if (incoming->kind != INCOMING_MESSAGE) {
		connection_changed(bus, incoming->kind == INCOMING_BACK);
		return;
	}
	LIST_FOREACH (sub, &bus->subscriptions, link)
		if (sub->id == incoming->subscription)
			break;
	if (!sub)
		return;
	message.native = incoming->message;
	message.subject = natsMsg_GetSubject(incoming->message);
	message.reply = natsMsg_GetReply(incoming->message);
	message.data = natsMsg_GetData(incoming->message);
	message.size = (size_t)natsMsg_GetDataLength(incoming->message);
	if (!message.data)
		message.data = "";
	if (bus_is_sealed(&message)) {
		opened = sealer_open(bus->sealer, &message);
		if (!opened)
			return;
	}
	sub->fn(&message, sub->userdata);
}

static int on_handoff(_unused_ sd_event_source *source, int fd, _unused_ uint32_t events,
		      void *userdata)
{
	struct bus *bus = userdata;
	eventfd_t counter;
	bool more = true;

	eventfd_read(fd, &counter);
	for (int i = 0; i < HANDOFF_BATCH && more; i++) {
		struct incoming *incoming = handoff_take(bus->handoff, &more);

		if (!incoming)
			break;
		dispatch(bus, incoming);
		incoming_free(incoming);
	}
	bus_destroy_retired(bus);
	/* Let other event sources run before the remaining messages. */
	if (more)
		eventfd_write(fd, 1);
	return 0;
}

sd_event *bus_loop(const struct bus *bus)
{
	return bus->loop;
}

bool bus_uses_key(const struct bus *bus)
{
	return bus->uses_key;
}

void bus_watch_state(struct bus *bus, bus_state_fn fn, void *userdata)
{
	struct bus_watcher *watcher = NULL;

	for (size_t i = 0; i < bus->n_watchers && !watcher; i++)
		if (!bus->watchers[i].fn)
			watcher = &bus->watchers[i];
	if (!watcher)
		watcher = array_add(bus->watchers, bus->n_watchers);
	*watcher = (struct bus_watcher){ fn, userdata };
}

void bus_unwatch_state(struct bus *bus, const void *userdata)
{
	for (size_t i = 0; i < bus->n_watchers; i++)
		if (bus->watchers[i].userdata == userdata)
			bus->watchers[i] = (struct bus_watcher){ NULL, NULL };
}

int bus_flush(struct bus *bus, uint64_t usec)
{
	return natsConnection_FlushTimeout(bus->native, (int64_t)(usec / 1000)) == NATS_OK
		       ? 0
		       : -ETIMEDOUT;
}

static natsStatus native_options(natsOptions *o, const struct bus_options *options,
				 struct handoff *handoff, uint64_t connect_usec)
{
	natsStatus s = NATS_OK;

	/* One delivery thread for all subscriptions is enough, because it only queues messages. */
	IFOK(s, natsOptions_SetURL(o, options->url));
	IFOK(s, natsOptions_SetName(o, options->name));
	IFOK(s, bus_login(o, options));
	IFOK(s, natsOptions_UseGlobalMessageDelivery(o, true));
	IFOK(s, natsOptions_SetTimeout(o, (int64_t)(connect_usec / 1000)));
	IFOK(s, natsOptions_SetMaxReconnect(o, -1));
	IFOK(s, natsOptions_SetReconnectWait(o, RECONNECT_WAIT_MSEC));
	IFOK(s,
	     natsOptions_SetReconnectJitter(o, RECONNECT_WAIT_MSEC / 2, RECONNECT_WAIT_MSEC / 2));
	IFOK(s, natsOptions_SetIgnoreDiscoveredServers(o, true));
	IFOK(s, natsOptions_SetPingInterval(o, PING_INTERVAL_MSEC));
	IFOK(s, natsOptions_SetWriteDeadline(o, WRITE_DEADLINE_MSEC));
	IFOK(s, natsOptions_SetSendAsap(o, true));
	IFOK(s, natsOptions_SetDisconnectedCB(o, on_native_lost, handoff));
	IFOK(s, natsOptions_SetReconnectedCB(o, on_native_back, handoff));
	IFOK(s, natsOptions_SetClosedCB(o, on_native_closed, handoff));
	IFOK(s, natsOptions_SetErrorHandler(o, on_native_error, NULL));
	return s;
}

static const char *service_of(const struct bus_options *options)
{
	return options->service ? options->service : BUS_SERVICE;
}

static char *start_hint(const struct bus_options *options)
{
	return xasprintf("start nats-server (%s.service or `ployzctl dev`)", service_of(options));
}

static char *restart_hint(const struct bus_options *options)
{
	return xasprintf("restart nats-server (%s.service or `ployzctl dev`), or stop any other "
			 "program that is using its port",
			 service_of(options));
}

static int connect_failure(natsStatus s, const struct bus_options *options, struct failure *failure)
{
	_cleanup_free_ char *hint = s == NATS_TIMEOUT ? restart_hint(options) : start_hint(options);

	if (s == NATS_CONNECTION_AUTH_FAILED)
		failure_set(failure, FAILURE_UNREACHABLE,
			    "run `meshd --prepare`, then restart nats-server and this program",
			    "cannot sign in to the bus at %s as user %s: unknown user or wrong "
			    "password",
			    options->url, options->user ? options->user : "(none)");
	else
		failure_set(failure, FAILURE_UNREACHABLE, hint,
			    "cannot connect to the bus at %s: %s", options->url,
			    natsStatus_GetText(s));
	return s == NATS_CONNECTION_AUTH_FAILED ? -EACCES : -ECONNREFUSED;
}

/* *ret_server receives the server's name, owned by the caller. */
static int check_server(const struct bus_options *options, uint64_t connect_usec, char **ret_server,
			struct failure *failure)
{
	_cleanup_free_ char *version = NULL, *hint = start_hint(options);
	_cleanup_free_ char *server = xasprintf("nats-server at %s", options->url);
	int r;

	r = bus_server_version(options->url, connect_usec, &version, ret_server);
	if (r == -ETIMEDOUT || r == -EPROTO) {
		free(hint);
		hint = restart_hint(options);
	}
	if (r < 0) {
		failure_set(failure, FAILURE_UNREACHABLE, hint,
			    "cannot connect to the bus at %s: %s", options->url, strerror(-r));
		return r;
	}
	return bus_version_check(server, version, FAILURE_INVALID, failure);
}

/* Checks the owner of the port before anything is sent to it. */
static int check_listener(const struct bus_listener *listener, const struct bus_options *options,
			  struct failure *failure)
{
	_cleanup_free_ char *why = NULL;
	uid_t uid;

	if (!listener->port || bus_listener_find(listener, &uid) != BUS_LISTENS_UNTRUSTED)
		return 0;
	why = bus_listener_refusal(options->url, uid);
	failure_set(failure, FAILURE_UNREACHABLE, "stop that program", "%s", why);
	return -EADDRINUSE;
}

int bus_open(sd_event *loop, const struct bus_options *options, struct bus **ret,
	     struct failure *failure)
{
	uint64_t connect_usec = options->connect_usec ? options->connect_usec : CONNECT_USEC;
	_cleanup_(bus_freep) struct bus *bus = NULL;
	_cleanup_free_ char *wildcard = NULL, *server = NULL;
	struct bus_listener listener;
	natsOptions *native = NULL;
	natsStatus s;
	int r;

	bus_listener_init(&listener, options->url, service_of(options));
	r = check_listener(&listener, options, failure);
	if (r == 0)
		r = check_server(options, connect_usec, &server, failure);
	if (r < 0)
		return r;
	bus = xcalloc(1, sizeof(*bus));
	bus->listener = listener;
	bus->handoff = handoff_new();
	bus->loop = sd_event_ref(loop);
	bus->user = xstrdup(options->user);
	bus->machine = xstrdup(server ?: "unknown");
	bus->local_prefix = xasprintf(SUBJECT_PREFIX "%s.", server ? server : "");
	bus->resends = options->resends;
	bus->uses_key = options->key != nullptr;
	bus->sealer = sealer_new(server ? server : "local");
	bus->inbox = sealer_inbox(bus->sealer, options->user ? options->user : "anyone");
	wildcard = xasprintf("%s.*", bus->inbox);
	if (subject_check(wildcard) < 0)
		return failure_set(
			failure, FAILURE_INVALID, "correct the user name",
			"cannot sign in to the bus at %s as user '%.64s': the name is too long, or "
			"contains a space or a control character",
			options->url, bus->user ? bus->user : "");
	s = nats_Open(-1);
	IFOK(s, nats_SetMessageDeliveryPoolSize(1));
	IFOK(s, natsStatistics_Create(&bus->statistics));
	IFOK(s, natsOptions_Create(&native));
	IFOK(s, native_options(native, options, bus->handoff, connect_usec));
	if (bus->listener.port)
		IFOK(s, natsOptions_SetCustomReconnectDelay(native, bus_listener_await,
							    &bus->listener));
	IFOK(s, bus_handshake(native, &bus->native));
	natsOptions_Destroy(native);
	if (s != NATS_OK)
		return connect_failure(s, options, failure);
	bus->connected = true;
	r = sd_event_add_io(loop, &bus->source, handoff_event(bus->handoff), EPOLLIN, on_handoff,
			    bus);
	if (r >= 0)
		r = bus_subscribe(bus, wildcard, bus_requests_on_reply, bus, NULL);
	if (r < 0) {
		failure_set(failure, FAILURE_UNREACHABLE, "try again",
			    "cannot receive from the bus at %s: %s", options->url, strerror(-r));
		return r;
	}
	*ret = steal(bus);
	return 0;
}

void bus_free(struct bus *bus)
{
	struct bus_subscription *sub;

	if (!bus)
		return;
	bus_services_free(bus);
	handoff_close(bus->handoff);
	bus_requests_cancel(bus);
	while (!LIST_EMPTY(&bus->subscriptions))
		bus_subscription_free(LIST_FIRST(&bus->subscriptions));
	if (bus->connected)
		natsConnection_FlushTimeout(bus->native, 500);
	/* Closing joins the reading thread, which therefore cannot use the bus afterwards. */
	natsConnection_Close(bus->native);
	while ((sub = LIST_FIRST(&bus->retired))) {
		LIST_REMOVE(sub, link);
		bus_subscription_destroy(sub);
	}
	natsConnection_Destroy(bus->native);
	natsStatistics_Destroy(bus->statistics);
	timer_free(bus->gap);
	sd_event_source_disable_unref(bus->source);
	sd_event_unref(bus->loop);
	handoff_retire(bus->handoff);
	free(bus->watchers);
	distance_clear(&bus->distance);
	signer_free(bus->signer);
	sealer_free(bus->sealer);
	free(bus->inbox);
	free(bus->local_prefix);
	free(bus->machine);
	map_clear_borrowed(&bus->exhausted);
	free(bus->user);
	free(bus);
}
