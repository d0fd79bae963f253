/* Manages the NATS connection: nats.c's threads queue messages (lib/bus/handoff.c) and the loop
 * dispatches them. */
#include "lib/bus/bus.h"

#include <errno.h>
#include <nats/nats.h>
#include <sodium.h>
#include <stdio.h>
#include <sys/eventfd.h>

#include "lib/base/log.h"
#include "lib/base/str.h"
#include "lib/bus/bus-private.h"
#include "lib/bus/handoff.h"

#define CONNECT_USEC 2000000ull
#define RESEND_USEC 1500000ull /* resend interval of an idempotent request */
/* The reconnect delay is short, because a killed local server is restarted within two seconds. */
#define RECONNECT_WAIT_MSEC 100
#define PING_INTERVAL_MSEC 10000 /* a frozen server is noticed after two unanswered pings */
#define WRITE_DEADLINE_MSEC 2000 /* limits a blocked publish; well below any watchdog timeout */
#define HANDOFF_BATCH 256	 /* messages handled in one wake-up of the loop */
/* Round trips that a time limit grows by. A daemon may ask the store and other daemons in turn. */
#define STORE_TRIPS 2
#define DAEMON_TRIPS 8

/* 128 random bits in base64url, so that a client that may publish to this inbox cannot guess a
 * pending reply subject and forge an answer. */
#define TOKEN_BYTES 16
#define TOKEN_LENGTH 22

struct closure {
	struct handoff *handoff;
	uint64_t subscription;
};

DEFINE_CLEANUP(natsMsg, natsMsg_Destroy);

struct bus_subscription {
	struct bus *bus;
	LIST_ENTRY(bus_subscription) link;
	uint64_t id;
	uint64_t read; /* messages_read() at the time this subscription was freed */
	natsSubscription *native;
	bus_message_fn fn;
	void *userdata;
};

struct bus_request {
	struct bus *bus;
	LIST_ENTRY(bus_request) link;
	char token[TOKEN_LENGTH + 1]; /* last token of its reply subject */
	uint64_t number;	      /* sequence number, in the order of sending */
	int error; /* reported when the timer expires: -ETIMEDOUT or the send error */
	struct timer *timer;
	struct signed_message *signed_; /* NULL: not signed */
	struct timer *resend;		/* NULL: the request is sent only once */
	char *subject;
	char *text;		 /* what `resend` sends */
	uint64_t sent_usec;	 /* 0: it was sent again, so its answer measures nothing */
	uint64_t allowance_usec; /* what the time limit has grown by */
	bus_reply_fn fn;
	void *userdata;
	void (*destroy)(void *userdata); /* frees `userdata` on cancellation; may be NULL */
};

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

static void request_finish(struct bus_request *request, int error, const struct bus_message *reply)
{
	bus_reply_fn fn = request->fn;
	void *userdata = request->userdata;

	request->destroy = NULL;
	bus_request_cancel(request);
	fn(error, reply, userdata);
}

void bus_request_cancel(struct bus_request *request)
{
	if (!request)
		return;
	LIST_REMOVE(request, link);
	timer_free(request->timer);
	timer_free(request->resend);
	free(request->subject);
	free(request->text);
	signed_message_free(request->signed_);
	if (request->destroy)
		request->destroy(request->userdata);
	free(request);
}

void bus_request_own(struct bus_request *request, void (*destroy)(void *userdata))
{
	request->destroy = destroy;
}

uint64_t bus_allowance_usec(const struct bus *bus)
{
	return DAEMON_TRIPS * distance_usec(&bus->distance, boot_now_usec());
}

/* The distance is consulted only now, because other answers may have shown it meanwhile. */
static void on_request_timer(void *userdata)
{
	struct bus_request *request = userdata;
	const uint64_t trips =
		str_starts(request->subject, SUBJECT_PREFIX) ? DAEMON_TRIPS : STORE_TRIPS;
	const uint64_t usec = trips * distance_usec(&request->bus->distance, boot_now_usec());

	if (request->error != -ETIMEDOUT || usec <= request->allowance_usec) {
		request_finish(request, request->error, NULL);
		return;
	}
	timer_arm(request->timer, usec - request->allowance_usec);
	request->allowance_usec = usec;
}

static void token_make(char token[static TOKEN_LENGTH + 1])
{
	unsigned char bytes[TOKEN_BYTES];

	randombytes_buf(bytes, sizeof(bytes));
	sodium_bin2base64(token, TOKEN_LENGTH + 1, bytes, sizeof(bytes),
			  sodium_base64_VARIANT_URLSAFE_NO_PADDING);
}

/* The list of pending requests that a token belongs to. */
static struct bus_requests *requests_of(struct bus *bus, const char *token)
{
	return &bus->requests[(unsigned char)token[0] % ARRAY_SIZE(bus->requests)];
}

static void take_reply(struct bus_request *request, const struct bus_message *reply)
{
	const struct distance_sample sample = {
		.subject = request->subject,
		.challenged = signed_message_retry(request->bus, request->signed_, reply),
		.sent_usec = request->sent_usec,
		.answered_usec = boot_now_usec(),
	};

	if (request->sent_usec)
		distance_take(&request->bus->distance, &sample);
	if (!sample.challenged)
		request_finish(request, 0, reply);
}

static void on_reply(const struct bus_message *message, void *userdata)
{
	const char *token = strrchr(message->subject, '.');
	struct bus_request *r;

	if (!token++)
		return;
	LIST_FOREACH (r, requests_of(userdata, token), link)
		if (streq(r->token, token)) {
			if (natsMsg_IsNoResponders(message->native))
				request_finish(r, -EHOSTUNREACH, NULL);
			else
				take_reply(r, message);
			return;
		}
}

/* Fails the pending requests at once instead of letting them time out; they may or may not have
 * been executed. New requests that the callbacks send are not affected. */
static void fail_pending(struct bus *bus)
{
	uint64_t newest = bus->next_request;

	for (size_t i = 0; i < ARRAY_SIZE(bus->requests); i++) {
		struct bus_request *r = LIST_FIRST(&bus->requests[i]);

		while (r) {
			if (r->number < newest) {
				request_finish(r, r->error == -ETIMEDOUT ? -ECONNRESET : r->error,
					       NULL);
				r = LIST_FIRST(&bus->requests[i]);
			} else {
				r = LIST_NEXT(r, link);
			}
		}
	}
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
		fail_pending(bus);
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

/* Number of messages that nats.c's reading thread has begun to process. */
static uint64_t messages_read(struct bus *bus)
{
	uint64_t count = 0;

	if (natsConnection_GetStats(bus->native, bus->statistics) == NATS_OK)
		natsStatistics_GetCounts(bus->statistics, &count, NULL, NULL, NULL, NULL);
	return count;
}

static void subscription_destroy(struct bus_subscription *subscription)
{
	natsSubscription_Destroy(subscription->native);
	free(subscription);
}

/* nats.c's reading thread looks up a message's subscription and, up to nats.c 3.5, uses it without
 * holding a reference (natsConn_processMsg), so a freed subscription must not be destroyed before
 * that message is processed. Once the thread has started on a later message, it no longer uses the
 * subscription. */
static void destroy_retired(struct bus *bus)
{
	uint64_t now;

	if (LIST_EMPTY(&bus->retired) || !bus->connected)
		return;
	now = messages_read(bus);
	for (struct bus_subscription *sub = LIST_FIRST(&bus->retired), *next; sub; sub = next) {
		next = LIST_NEXT(sub, link);
		if (sub->read < now) {
			LIST_REMOVE(sub, link);
			subscription_destroy(sub);
		}
	}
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
	destroy_retired(bus);
	/* Let other event sources run before the remaining messages. */
	if (more)
		eventfd_write(fd, 1);
	return 0;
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

void bus_request(struct bus *bus, const char *subject, const struct bus_headers *headers,
		 const void *data, size_t size, uint64_t timeout_usec, bus_reply_fn fn,
		 void *userdata, struct bus_request **ret)
{
	struct bus_request *request = xcalloc(1, sizeof(*request));
	_cleanup_free_ char *reply = NULL;
	int r;

	request->bus = bus;
	request->subject = xstrdup(subject);
	request->sent_usec = boot_now_usec();
	token_make(request->token);
	request->number = bus->next_request++;
	request->fn = fn;
	request->userdata = userdata;
	request->timer = timer_new(bus->loop, on_request_timer, request);
	LIST_INSERT_HEAD(requests_of(bus, request->token), request, link);
	reply = xasprintf("%s.%s", bus->inbox, request->token);
	if (!headers)
		request->signed_ = signed_message_new(bus, subject, reply, data, size);
	r = request->signed_ ? signed_message_send(bus, request->signed_)
			     : bus_publish(bus, subject, reply, headers, data, size);
	/* A failure to send is reported in the next loop iteration, never before the caller has its
	 * handle. */
	request->error = r < 0 ? r : -ETIMEDOUT;
	timer_arm(request->timer, r < 0 ? 0 : timeout_usec);
	if (ret)
		*ret = request;
}

static void on_resend(void *userdata)
{
	struct bus_request *request = userdata;
	_cleanup_free_ char *reply = xasprintf("%s.%s", request->bus->inbox, request->token);
	int r = bus_publish(request->bus, request->subject, reply, NULL, request->text,
			    strlen(request->text));

	request->sent_usec = 0;
	if (r < 0)
		request_finish(request, r, NULL);
	else
		timer_arm(request->resend, RESEND_USEC);
}

void bus_request_idempotent(struct bus_request *request, const char *text)
{
	if (!request->bus->resends)
		return;
	request->text = xstrdup(text);
	request->resend = timer_new(request->bus->loop, on_resend, request);
	timer_arm(request->resend, RESEND_USEC);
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

sd_event *bus_loop(const struct bus *bus)
{
	return bus->loop;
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

char *bus_inbox(struct bus *bus)
{
	char token[TOKEN_LENGTH + 1];

	token_make(token);
	/* The subject has one more token than a reply subject, so the subscription for replies does
	 * not match it. */
	return xasprintf("%s.x.%s", bus->inbox, token);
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
	bus->resends = options->resends;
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
		r = bus_subscribe(bus, wildcard, on_reply, bus, NULL);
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
	for (size_t i = 0; i < ARRAY_SIZE(bus->requests); i++)
		while (!LIST_EMPTY(&bus->requests[i]))
			bus_request_cancel(LIST_FIRST(&bus->requests[i]));
	while (!LIST_EMPTY(&bus->subscriptions))
		bus_subscription_free(LIST_FIRST(&bus->subscriptions));
	if (bus->connected)
		natsConnection_FlushTimeout(bus->native, 500);
	/* Closing joins the reading thread, which therefore cannot use the bus afterwards. */
	natsConnection_Close(bus->native);
	while ((sub = LIST_FIRST(&bus->retired))) {
		LIST_REMOVE(sub, link);
		subscription_destroy(sub);
	}
	natsConnection_Destroy(bus->native);
	natsStatistics_Destroy(bus->statistics);
	sd_event_source_disable_unref(bus->source);
	sd_event_unref(bus->loop);
	handoff_retire(bus->handoff);
	free(bus->watchers);
	distance_clear(&bus->distance);
	signer_free(bus->signer);
	sealer_free(bus->sealer);
	free(bus->inbox);
	free(bus->user);
	free(bus);
}
