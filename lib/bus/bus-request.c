/* Sends requests, and ends each with its reply or its time limit. */
#include <errno.h>
#include <nats/nats.h>
#include <sodium.h>

#include "lib/base/str.h"
#include "lib/bus/bus-private.h"

/* While a machine's bus changes its store, that machine has no subscribers for this long, plus the
 * time that its subscriptions travel. A connection waits for one such gap in each period. */
#define GAP_USEC 600000ull
#define GAP_PERIOD_USEC (30 * 1000000ull)
#define RESEND_USEC 1500000ull	     /* resend interval of an idempotent request */
#define REPEAT_USEC (5 * 1000000ULL) /* the same for one with a deadline, whose daemon is busy */
/* Round trips that a time limit grows by. A daemon may ask the store and other daemons in turn. */
#define STORE_TRIPS 2
#define DAEMON_TRIPS 8

/* 128 random bits in base64url, so that a client that may publish to this inbox cannot guess a
 * pending reply subject and forge an answer. */
#define TOKEN_BYTES 16
#define TOKEN_LENGTH 22

struct bus_request {
	struct bus *bus;
	LIST_ENTRY(bus_request) link;
	char token[TOKEN_LENGTH + 1]; /* last token of its reply subject */
	uint64_t number;	      /* sequence number, in the order of sending */
	int error; /* reported when the timer expires: -ETIMEDOUT or the send error */
	struct timer *timer;
	struct bus_extension *extension; /* NULL: it has no deadline */
	uint64_t timeout_usec, repeated_usec;
	struct signed_message *signed_; /* NULL: not signed */
	struct timer *resend;		/* NULL: the request is sent only once */
	char *subject;
	char *text; /* what `resend` sends */
	size_t size;
	bool idempotent;
	bool in_gap;
	bool gets_manifest; /* it counts in `manifests_pending` */
	TAILQ_ENTRY(bus_request) gap_link;
	uint64_t sent_usec;	 /* 0: it was sent again, so its answer measures nothing */
	uint64_t allowance_usec; /* what the time limit has grown by */
	bus_reply_fn fn;
	void *userdata;
	void (*destroy)(void *userdata); /* frees `userdata` on cancellation; may be NULL */
};

static const struct deadline *deadline_of(const struct bus_request *request)
{
	return request->extension ? &request->extension->deadline : NULL;
}

static bool repeats_until_deadline(const struct bus_request *request)
{
	return request->extension && request->extension->deadline.idempotent;
}

/* `last` is the last token. The caller owns the result. */
static char *manifests_inbox(const struct bus *bus, const char *last)
{
	return xasprintf("%.*s.%s", (int)(strrchr(bus->inbox, '.') - bus->inbox), bus->inbox, last);
}

static char *reply_subject(const struct bus_request *request)
{
	return request->gets_manifest ? manifests_inbox(request->bus, request->token)
				      : xasprintf("%s.%s", request->bus->inbox, request->token);
}

/* A subscription fails only without a connection, in which case the request fails too. */
static void choose_inbox(struct bus_request *request)
{
	struct bus *bus = request->bus;
	_cleanup_free_ char *all = nullptr;

	if (!streq(bus->user, USER_OPERATOR) ||
	    !strstr(request->subject, ".STREAM.MSG.GET." STREAM_MANIFESTS))
		return;
	request->gets_manifest = true;
	bus->manifests_pending++;
	all = manifests_inbox(bus, "*");
	if (!bus->manifests)
		bus_subscribe(bus, all, bus_requests_on_reply, bus, &bus->manifests);
}

static void end_extension(struct bus_request *request)
{
	struct bus_extension *extension = steal(request->extension);

	if (extension)
		extension->destroy(extension);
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
	if (request->in_gap)
		TAILQ_REMOVE(&request->bus->in_gap, request, gap_link);
	if (request->gets_manifest && --request->bus->manifests_pending == 0)
		bus_subscription_free(steal(request->bus->manifests));
	timer_free(request->timer);
	timer_free(request->resend);
	free(request->subject);
	free(request->text);
	signed_message_free(request->signed_);
	end_extension(request);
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

static int publish(const struct bus_request *request, const struct bus_headers *given,
		   const void *data, size_t size)
{
	struct bus *bus = request->bus;
	struct bus_headers own = { .count = 0 };
	_cleanup_free_ char *reply = NULL, *deadline = NULL;

	if (request->signed_)
		return signed_message_send(bus, request->signed_);
	reply = reply_subject(request);
	deadline = bus_deadline_add_header(deadline_of(request), &own);
	return bus_publish(bus, request->subject, reply, deadline ? &own : given, data, size);
}

static void on_resend(void *userdata)
{
	struct bus_request *request = userdata;
	const int r = publish(request, NULL, request->text, request->size);

	request->sent_usec = 0;
	request->error = -ETIMEDOUT;
	if (r < 0)
		request_finish(request, r, NULL);
	else if (request->idempotent)
		timer_arm(request->resend, RESEND_USEC);
}

/* The request may have been lost in a restart of its daemon. The guard would refuse a signature
 * that it has seen. */
static void on_overdue(struct bus_request *request)
{
	const uint64_t now = boot_now_usec();

	if (!request->extension ||
	    !request->extension->extend(request->extension, request->timer)) {
		request_finish(request, -ETIMEDOUT, NULL);
	} else if (repeats_until_deadline(request) && !request->signed_ &&
		   now >= request->repeated_usec + MAX2(request->timeout_usec, REPEAT_USEC)) {
		request->repeated_usec = now;
		on_resend(request);
	}
}

/* The distance is consulted only now, because other answers may have shown it meanwhile. */
static void on_request_timer(void *userdata)
{
	struct bus_request *request = userdata;
	const uint64_t trips =
		str_starts(request->subject, SUBJECT_PREFIX) ? DAEMON_TRIPS : STORE_TRIPS;
	const uint64_t usec = trips * distance_usec(&request->bus->distance, boot_now_usec());

	if (request->error != -ETIMEDOUT) {
		request_finish(request, request->error, NULL);
	} else if (usec <= request->allowance_usec) {
		on_overdue(request);
	} else {
		timer_arm(request->timer, usec - request->allowance_usec);
		request->allowance_usec = usec;
	}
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
	if (request->extension && request->extension->take_reply(request->extension, reply))
		return;
	if (!sample.challenged)
		request_finish(request, 0, reply);
}

static void on_gap_end(void *userdata)
{
	struct bus *bus = userdata;
	struct bus_request *request;

	while ((request = TAILQ_FIRST(&bus->in_gap))) {
		TAILQ_REMOVE(&bus->in_gap, request, gap_link);
		request->in_gap = false;
		on_resend(request);
	}
}

/* Returns whether a request that has reached nobody will be sent again. */
static bool awaits_gap(struct bus_request *request)
{
	struct bus *bus = request->bus;
	const uint64_t now = boot_now_usec();
	const bool remote = str_starts(request->subject, "$JS." STORE_DOMAIN ".") ||
			    (str_starts(request->subject, SUBJECT_PREFIX) &&
			     !str_starts(request->subject, bus->local_prefix));

	if (!request->resend || !remote)
		return false;
	if (!bus->gap_end_usec || now > bus->gap_end_usec + GAP_PERIOD_USEC)
		bus->gap_end_usec =
			now + GAP_USEC + STORE_TRIPS * distance_usec(&bus->distance, now);
	if (now >= bus->gap_end_usec)
		return false;
	request->error = -EHOSTUNREACH;
	if (!bus->gap) {
		bus->gap = timer_new(bus->loop, on_gap_end, bus);
		TAILQ_INIT(&bus->in_gap);
	}
	if (!request->in_gap)
		TAILQ_INSERT_TAIL(&bus->in_gap, request, gap_link);
	request->in_gap = true;
	timer_arm(bus->gap, bus->gap_end_usec - now);
	return true;
}

void bus_requests_on_reply(const struct bus_message *message, void *userdata)
{
	const char *token = strrchr(message->subject, '.');
	struct bus_request *r;

	if (!token++)
		return;
	LIST_FOREACH (r, requests_of(userdata, token), link)
		if (streq(r->token, token)) {
			if (!natsMsg_IsNoResponders(message->native))
				take_reply(r, message);
			else if (!awaits_gap(r))
				request_finish(r, -EHOSTUNREACH, NULL);
			return;
		}
}

/* Fails the pending requests at once instead of letting them time out; they may or may not have
 * been executed. New requests that the callbacks send are not affected. */
void bus_requests_fail(struct bus *bus)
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

/* The extensions end first, because each may own another request. */
void bus_requests_cancel(struct bus *bus)
{
	struct bus_request *request = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(bus->requests); i++)
		LIST_FOREACH (request, &bus->requests[i], link)
			end_extension(request);
	for (size_t i = 0; i < ARRAY_SIZE(bus->requests); i++)
		while (!LIST_EMPTY(&bus->requests[i]))
			bus_request_cancel(LIST_FIRST(&bus->requests[i]));
}

static struct bus_request *request_new(struct bus *bus, const char *subject, uint64_t timeout_usec,
				       bus_reply_fn fn, void *userdata)
{
	struct bus_request *request = xcalloc(1, sizeof(*request));

	request->bus = bus;
	request->subject = xstrdup(subject);
	request->sent_usec = request->repeated_usec = boot_now_usec();
	request->timeout_usec = timeout_usec;
	token_make(request->token);
	request->number = bus->next_request++;
	request->fn = fn;
	request->userdata = userdata;
	request->timer = timer_new(bus->loop, on_request_timer, request);
	LIST_INSERT_HEAD(requests_of(bus, request->token), request, link);
	choose_inbox(request);
	return request;
}

static void request_send(struct bus_request *request, const struct bus_headers *headers,
			 const void *data, size_t size)
{
	struct bus *bus = request->bus;
	_cleanup_free_ char *reply = reply_subject(request);
	int r;

	if (!headers && bus->resends)
		request->resend = timer_new(bus->loop, on_resend, request);
	if (request->resend || repeats_until_deadline(request)) {
		request->text = xmemdup(data, size);
		request->size = size;
	}
	if (!headers)
		request->signed_ = signed_message_new(bus, request->subject, reply, data, size,
						      deadline_of(request));
	r = publish(request, headers, data, size);
	/* A failure to send is reported in the next loop iteration, never before the caller has its
	 * handle. */
	request->error = r < 0 ? r : -ETIMEDOUT;
	timer_arm(request->timer, r < 0 ? 0 : request->timeout_usec);
}

void bus_request(struct bus *bus, const char *subject, const struct bus_headers *headers,
		 const void *data, size_t size, uint64_t timeout_usec, bus_reply_fn fn,
		 void *userdata, struct bus_request **ret)
{
	struct bus_request *request = request_new(bus, subject, timeout_usec, fn, userdata);

	request_send(request, headers, data, size);
	if (ret)
		*ret = request;
}

struct bus_request *bus_request_extended(struct bus *bus, const char *subject, const char *text,
					 uint64_t timeout_usec, struct bus_extension *extension,
					 bus_reply_fn fn, void *userdata)
{
	struct bus_request *request = request_new(bus, subject, timeout_usec, fn, userdata);

	request->extension = extension;
	request_send(request, NULL, text, strlen(text));
	return request;
}

void bus_request_idempotent(struct bus_request *request)
{
	request->idempotent = true;
	if (request->resend)
		timer_arm(request->resend, RESEND_USEC);
}

char *bus_inbox(struct bus *bus)
{
	char token[TOKEN_LENGTH + 1];

	token_make(token);
	/* The subject has one more token than a reply subject, so the subscription for replies does
	 * not match it. */
	return xasprintf("%s.x.%s", bus->inbox, token);
}

char *bus_stream_inbox(struct bus *bus, const char *stream)
{
	char token[TOKEN_LENGTH + 1];

	if (!streq(bus->user, USER_OPERATOR) || !streq(stream, STREAM_MANIFESTS))
		return bus_inbox(bus);
	token_make(token);
	return manifests_inbox(bus, token);
}
