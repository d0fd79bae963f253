/* Follows a stream with an ephemeral JetStream push consumer.
 *
 * If a heartbeat, a delivery or one of the leader's entries is missing, or the connection was lost,
 * a new consumer resumes after the last sequence. Consumers are created with
 * $JS.API.CONSUMER.CREATE (nats-server 2.10); the reply subject of each delivery carries its
 * sequences (NATS ADR-15). */
#include <errno.h>
#include <stdio.h>

#include "lib/base/log.h"
#include "lib/base/loop.h"
#include "lib/base/str.h"
#include "lib/store/stream-private.h"
#include "lib/store/streams.h"

#define HEARTBEAT_USEC 5000000ull
#define ATTACH_USEC 5000000ull	   /* time limit for each request while attaching */
#define RETRY_FIRST_USEC 100000ull /* doubled after each attempt */
#define RETRY_MAX_USEC 2000000ull  /* how late a reader may be when the store is back */
/* Time without a delivery after which the replica is considered to be lagging. */
#define LAG_USEC 1000000ull
#define LAG_ONCE_MAX 5		/* how many times a `once` follower replaces a lagging consumer */
#define VERIFY_USEC 30000000ull /* interval between checks against the leader while live */
/* Both intervals of a quiet follower; the server allows no flow control without heartbeats. */
#define QUIET_USEC (24ull * 3600 * 1000000)

/* Flow control needs a subscription that the store propagates to every machine. Flow control is
 * therefore disabled if the stream is at most this large, or if the consumer is at most this many
 * entries behind. */
#define BURST_BYTES (4 << 20)
#define BURST_ENTRIES 32

/* The request for the last entry of one filter. */
struct target {
	struct stream_follow *follow;
	struct bus_request *request;
};

struct stream_follow {
	struct bus *bus;
	char *domain, *stream;
	char **filters; /* NULL: all */
	enum stream_from from;
	uint64_t start; /* first sequence to deliver; 0 if not known yet, or no lower bound */
	uint64_t heartbeat_usec;
	bool quiet;
	bool once;
	bool eager; /* until the first attachment has the stream's state, or has ended */
	bool headers_only;
	const struct stream_follow_ops *ops;
	void *userdata;

	bool dead;		    /* freed inside a callback; destruction is deferred */
	int busy;		    /* number of callbacks that are running */
	struct stream_seen seen;    /* the stream as known from earlier attachments */
	struct stream_seen now;	    /* the stream as the leader last described it */
	char *reread;		    /* STREAMS_REREAD at the last attachment, or NULL */
	uint64_t last;		    /* last stream sequence that was delivered */
	uint64_t reached;	    /* nothing up to this sequence is missing; 0: unknown */
	json_int_t bytes;	    /* size of the stream when the follower attached */
	uint64_t consumer_sequence; /* consumer sequence of the last delivery */
	bool attached;		    /* the server has confirmed the consumer's creation */
	bool live;
	bool contradicted;	 /* the stream was rejected, and has not been accepted since */
	bool checking;		 /* a request to the leader is pending while live */
	uint64_t requested_usec; /* when the reader last requested a check */
	uint64_t asked_usec;	 /* when the leader was last asked for its state */
	uint64_t checked_usec;	 /* `asked_usec` of the last check that completed */
	uint64_t head;		 /* the stream's last sequence when the leader answered */
	uint64_t target;	 /* the leader's last sequence for the filters */
	size_t targets_pending;	 /* filters whose last entry is not known yet */
	struct target *targets;
	uint64_t lag_last; /* `last` when the lag timer was armed */
	int lags;	   /* lagging consumers replaced so far; used only with `once` */
	char *consumer;	   /* the consumer's name on the server */
	char *inbox;
	struct bus_subscription *subscription;
	/* Pending request for the stream's info or one of its entries. */
	struct bus_request *request;
	struct bus_request *creation; /* pending request that creates the consumer */
	struct timer *silence, *retry, *lag, *verify;
	uint64_t retry_usec;
};

static void attach(void *userdata);

static uint64_t heartbeat_usec(const struct stream_follow *f)
{
	return f->quiet ? QUIET_USEC : f->heartbeat_usec;
}

static void consumer_delete(struct stream_follow *f)
{
	_cleanup_free_ char *api = NULL;

	if (!f->consumer)
		return;
	api = stream_api(f->domain, "CONSUMER.DELETE", f->stream, f->consumer);
	/* The answer is not needed: the server deletes an unused consumer after
	 * STREAMS_INACTIVE_USEC. */
	if (bus_publish(f->bus, api, NULL, NULL, "", 0) < 0)
		log_debug("cannot delete consumer %s of %s: the bus is not connected", f->consumer,
			  f->stream);
	free(steal(f->consumer));
}

static size_t n_targets(const struct stream_follow *f)
{
	return f->filters ? strv_count(f->filters) : 1;
}

static void detach(struct stream_follow *f)
{
	consumer_delete(f);
	bus_subscription_free(steal(f->subscription));
	bus_request_cancel(steal(f->request));
	bus_request_cancel(steal(f->creation));
	for (size_t i = 0; i < n_targets(f); i++)
		bus_request_cancel(steal(f->targets[i].request));
	timer_disarm(f->silence);
	timer_disarm(f->retry);
	timer_disarm(f->lag);
	timer_disarm(f->verify);
	f->attached = f->live = f->checking = f->eager = false;
	f->consumer_sequence = 0;
}

static void destroy(struct stream_follow *f)
{
	timer_free(f->silence);
	timer_free(f->retry);
	timer_free(f->lag);
	timer_free(f->verify);
	stream_seen_clear(&f->seen);
	stream_seen_clear(&f->now);
	strv_free(f->filters);
	free(f->targets);
	free(f->domain);
	free(f->stream);
	free(f->inbox);
	free(f->reread);
	free(f);
}

void stream_follow_free(struct stream_follow *f)
{
	if (!f || f->dead)
		return;
	detach(f);
	bus_unwatch_state(f->bus, f);
	f->dead = true;
	if (!f->busy)
		destroy(f);
}

/* Call this after each callback; returns false if the follower was freed. Destruction is deferred
 * until the outermost callback has returned. */
static bool leave(struct stream_follow *f)
{
	f->busy--;
	if (f->dead && !f->busy) {
		destroy(f);
		return false;
	}
	return !f->dead;
}

static void lost(struct stream_follow *f, const struct failure *why)
{
	detach(f);
	if (!f->once) {
		f->retry_usec =
			MIN2(f->retry_usec ? f->retry_usec * 2 : RETRY_FIRST_USEC, RETRY_MAX_USEC);
		timer_arm(f->retry, f->retry_usec);
	}
	f->busy++;
	if (f->ops->lost)
		f->ops->lost(why, f->userdata);
	leave(f);
}

/* The stream's state explains a failure best, so an eager attachment is repeated in order. */
static void request_failed(struct stream_follow *f, const struct failure *why)
{
	if (f->eager)
		stream_follow_kick(f);
	else
		lost(f, why);
}

static void on_silence(void *userdata)
{
	struct stream_follow *f = userdata;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	failure_set(&why, FAILURE_NO_QUORUM, NEXT_STATUS, "no heartbeat from %s for %llu s",
		    f->stream, (unsigned long long)(heartbeat_usec(f) * 5 / 2 / 1000000));
	f->retry_usec = 0;
	lost(f, &why);
}

/* --- comparing deliveries with the leader's entries */

static bool is_complete(const struct stream_follow *f)
{
	uint64_t before = f->start ? f->start - 1 : 0;

	return MAX2(f->last, before) >= f->target;
}

static void lag_arm(struct stream_follow *f)
{
	f->lag_last = f->last;
	timer_arm(f->lag, LAG_USEC + bus_allowance_usec(f->bus));
}

/* Completes the attachment or the check if all entries have been delivered. */
static void check_complete(struct stream_follow *f)
{
	uint64_t reached = MAX2(f->last, f->head);
	bool was_live = f->live;

	if (!f->attached || f->request || f->targets_pending || (f->live && !f->checking))
		return;
	if (!is_complete(f)) {
		if (!timer_is_armed(f->lag))
			lag_arm(f);
		return;
	}
	timer_disarm(f->lag);
	timer_arm(f->verify, f->quiet ? QUIET_USEC : VERIFY_USEC);
	f->live = true;
	f->checking = false;
	f->checked_usec = f->asked_usec;
	f->reached = reached;
	f->retry_usec = 0;
	f->busy++;
	if (!was_live && f->ops->live)
		f->ops->live(reached, f->userdata);
	else if (was_live && f->ops->reached)
		f->ops->reached(reached, f->userdata);
	/* A one-shot reader is done and gets no further notifications. */
	if (leave(f) && f->once) {
		detach(f);
		bus_unwatch_state(f->bus, f);
	}
}

static void on_lag(void *userdata)
{
	struct stream_follow *f = userdata;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	if (f->last > f->lag_last) {
		lag_arm(f);
		return;
	}
	/* The next consumer may be on another replica. A quiet follower's may have ended long ago.
	 */
	if ((f->once && f->lags++ < LAG_ONCE_MAX) || (f->quiet && f->live)) {
		stream_follow_kick(f);
		return;
	}
	failure_set(&why, FAILURE_NO_QUORUM, "retrying",
		    "a replica of %s is behind: it delivered entries up to %llu, but the leader is "
		    "at entry %llu",
		    f->stream, (unsigned long long)f->last, (unsigned long long)f->target);
	lost(f, &why);
}

static void on_target(const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct target *target = userdata;
	struct stream_follow *f = target->follow;

	target->request = NULL;
	if (failure) {
		request_failed(f, failure);
		return;
	}
	if (entry)
		f->target = MAX2(f->target, entry->sequence);
	f->targets_pending--;
	check_complete(f);
}

/* Records `now` as the stream's known state. */
static void take_head(struct stream_follow *f)
{
	stream_seen_copy(&f->seen, &f->now);
	f->head = f->now.sequence;
	f->target = 0;
}

/* Requests the leader's last entries for the filters, so that every entry up to `head` is
 * covered. */
static void ask_targets(struct stream_follow *f)
{
	f->targets_pending = n_targets(f);
	for (size_t i = 0; i < n_targets(f); i++)
		stream_last(f->bus, f->domain, f->stream,
			    f->filters ? f->filters[i] : STREAM_ALL_SUBJECTS, ATTACH_USEC,
			    on_target, &f->targets[i], &f->targets[i].request);
}

static bool must_reread(const struct stream_follow *f, const json_t *info)
{
	return f->from == STREAM_FROM_LAST_PER_SUBJECT && f->ops->restart && f->reread &&
	       !streq(f->reread, streams_reread(info));
}

static void on_check_info(const struct failure *failure, const json_t *info, void *userdata)
{
	struct stream_follow *f = userdata;

	f->request = NULL;
	if (failure) {
		lost(f, failure);
		return;
	}
	stream_seen_clear(&f->now);
	stream_seen_parse(info, &f->now);
	/* If the stream has changed, reattach; attaching handles every kind of change. */
	if (stream_seen_compare(&f->seen, &f->now, f->stream, NULL) != STREAM_SAME ||
	    must_reread(f, info)) {
		stream_follow_kick(f);
		return;
	}
	take_head(f);
	if (f->requested_usec >= f->checked_usec || f->head > MAX2(f->reached, f->last)) {
		ask_targets(f);
		return;
	}
	/* The periodic check of an idle stream reads no entries, to limit the load on the store. It
	 * does not advance `checked_usec`, because a leader that is cut off describes its stream
	 * for longer than it serves reads. */
	f->asked_usec = f->checked_usec;
	check_complete(f);
}

static void on_verify(void *userdata)
{
	struct stream_follow *f = userdata;

	f->checking = true;
	f->asked_usec = boot_now_usec();
	stream_info(f->bus, f->domain, f->stream, ATTACH_USEC, on_check_info, f, &f->request);
}

/* --- deliveries */

/* Handles a control message. A flow control request must be answered on its reply subject. A
 * heartbeat carries the number of deliveries and, if the consumer has stalled, a subject to answer
 * on. */
static void on_control(struct stream_follow *f, const struct bus_message *message)
{
	const char *stalled = bus_header(message, "Nats-Consumer-Stalled");
	const char *delivered = bus_header(message, "Nats-Last-Consumer");
	const char *answer = message->reply && *message->reply ? message->reply : stalled;
	int64_t n;

	if (answer && bus_publish(f->bus, answer, NULL, NULL, "", 0) < 0)
		log_debug("cannot answer a flow control request for %s: the bus "
			  "is not connected",
			  f->stream);
	if (delivered && int_parse(delivered, 0, INT64_MAX, &n) == 0 &&
	    (uint64_t)n > f->consumer_sequence) {
		log_info("gap in deliveries from %s (last received %llu, server reports %lld); "
			 "attaching again",
			 f->stream, (unsigned long long)f->consumer_sequence, (long long)n);
		stream_follow_kick(f);
	}
}

static void on_delivery(const struct bus_message *message, void *userdata)
{
	struct stream_follow *f = userdata;
	struct stream_entry entry = { .subject = subject_from_store(message->subject),
				      .data = message->data,
				      .size = message->size };
	uint64_t consumer_sequence, time_nsec;
	int64_t size;
	int status = bus_status(message);

	timer_arm(f->silence, heartbeat_usec(f) * 5 / 2);
	if (status == 100) {
		on_control(f, message);
		return;
	}
	if (status) { /* for example 409: the consumer or its leader is gone */
		log_info("the server ended the consumer of %s (status %d); attaching again",
			 f->stream, status);
		stream_follow_kick(f);
		return;
	}
	if (stream_delivery_parse(message->reply, &entry.sequence, &consumer_sequence, &time_nsec) <
	    0)
		return;
	/* Readers rely on in-order delivery without gaps. */
	if (consumer_sequence != f->consumer_sequence + 1 || entry.sequence <= f->last) {
		log_info("a delivery from %s was skipped or repeated; attaching again", f->stream);
		stream_follow_kick(f);
		return;
	}
	entry.time_usec = time_nsec / 1000;
	if (f->headers_only &&
	    int_parse(bus_header(message, "Nats-Msg-Size"), 0, INT64_MAX, &size) == 0)
		entry.size = (size_t)size;
	f->consumer_sequence = consumer_sequence;
	f->last = entry.sequence;
	if (entry.sequence > f->seen.sequence) {
		f->seen.sequence = entry.sequence;
		f->seen.time_usec = entry.time_usec;
	}
	f->busy++;
	f->ops->entry(&entry, f->userdata);
	if (leave(f))
		check_complete(f);
}

/* --- attaching */

static void on_created(int error, const struct bus_message *reply, void *userdata)
{
	struct stream_follow *f = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_json_ json_t *json = NULL;

	f->creation = NULL;
	stream_answer(error, reply, f->stream, &json, &failure);
	if (failure_is_set(&failure)) {
		request_failed(f, &failure);
		return;
	}
	f->attached = true;
	check_complete(f);
}

static bool lacks_little(const struct stream_follow *f)
{
	return f->bytes <= BURST_BYTES ||
	       (f->reached && f->head <= MAX2(f->reached, f->last) + BURST_ENTRIES);
}

static void create(struct stream_follow *f)
{
	struct stream_consumer consumer = {
		.filters = f->filters,
		.last_per_subject = f->from == STREAM_FROM_LAST_PER_SUBJECT,
		.start = f->last ? f->last + 1 : f->start,
		.heartbeat_usec = heartbeat_usec(f),
		.headers_only = f->headers_only,
		.no_flow_control = !f->eager && lacks_little(f),
	};
	_cleanup_json_ json_t *request = NULL;
	_cleanup_free_ char *api = NULL, *text = NULL, *more = NULL;
	const char *filter;

	f->consumer = id_new();
	free(f->inbox);
	f->inbox = bus_stream_inbox(f->bus, f->stream);
	if (bus_subscribe(f->bus, f->inbox, on_delivery, f, &f->subscription) < 0) {
		detach(f);
		timer_arm(f->retry, RETRY_FIRST_USEC);
		return;
	}
	consumer.name = f->consumer;
	consumer.inbox = f->inbox;
	request = json_pack("{s:s, s:o}", "stream_name", f->stream, "config",
			    stream_consumer_config(&consumer));
	filter = json_string_value(
		json_object_get(json_object_get(request, "config"), "filter_subject"));
	more = filter ? xasprintf("%s.%s", f->consumer, filter) : xstrdup(f->consumer);
	api = stream_api(f->domain, "CONSUMER.CREATE", f->stream, more);
	text = json_text(request);
	timer_arm(f->silence, heartbeat_usec(f) * 5 / 2);
	bus_request(f->bus, api, NULL, text, strlen(text), ATTACH_USEC, on_created, f,
		    &f->creation);
	bus_request_idempotent(f->creation);
}

static void begin(struct stream_follow *f)
{
	if (f->from == STREAM_FROM_NEW && !f->start)
		f->start = f->now.sequence + 1;
	f->contradicted = false;
	take_head(f);
	ask_targets(f);
	create(f);
}

static void begin_again(struct stream_follow *f)
{
	f->last = f->reached = 0;
	if (f->from == STREAM_FROM_NEW)
		f->start = 0;
	f->busy++;
	if (f->ops->restart)
		f->ops->restart(f->userdata);
	if (leave(f))
		begin(f);
}

/* Verifies the last known entry. If it is unchanged, the later entries continue the history that
 * was already delivered. */
static void on_evidence(const struct failure *failure, const struct stream_entry *entry,
			void *userdata)
{
	struct stream_follow *f = userdata;
	_cleanup_(failure_clear) struct failure reverted = FAILURE_INIT;

	f->request = NULL;
	if (failure) {
		lost(f, failure);
	} else if (entry && entry->time_usec != f->seen.time_usec) {
		stream_seen_reverted(&f->seen, f->stream, &reverted);
		f->contradicted = true;
		lost(f, &reverted);
	} else if (!entry && f->last && f->from == STREAM_FROM_LAST_PER_SUBJECT) {
		log_debug(
			"%s has dropped the last entry that was read; reading the stream from the "
			"beginning",
			f->stream);
		begin_again(f);
	} else {
		begin(f);
	}
}

static void on_info(const struct failure *failure, const json_t *info, void *userdata)
{
	struct stream_follow *f = userdata;
	_cleanup_(failure_clear) struct failure foreign = FAILURE_INIT;
	enum stream_verdict verdict = STREAM_FIRST;
	bool rereads = false;

	f->request = NULL;
	if (failure) {
		lost(f, failure);
		return;
	}
	stream_seen_clear(&f->now);
	stream_seen_parse(info, &f->now);
	f->bytes = json_integer_value(json_object_get(json_object_get(info, "state"), "bytes"));
	verdict = stream_seen_compare(&f->seen, &f->now, f->stream, &foreign);
	rereads = must_reread(f, info);
	if (verdict != STREAM_FOREIGN) {
		free(f->reread);
		f->reread = xstrdup(streams_reread(info));
	}
	switch (verdict) {
	case STREAM_FOREIGN:
		/* Remember the generation, because a later increase means that an operator has
		 * accepted the store. */
		if (!f->seen.generation)
			f->seen.generation = f->now.generation;
		f->contradicted = true;
		lost(f, &foreign);
		return;
	case STREAM_NEWER:
		log_notice(
			"%s now has store generation %lld; reading the stream from the beginning",
			f->stream, (long long)f->now.generation);
		begin_again(f);
		return;
	case STREAM_SAME:
		if (rereads) {
			log_notice("a replica of %s was damaged; reading the stream from the "
				   "beginning",
				   f->stream);
			begin_again(f);
			return;
		}
		if (f->seen.time_usec && f->now.sequence > f->seen.sequence) {
			stream_at(f->bus, f->domain, f->stream, f->seen.sequence, ATTACH_USEC,
				  on_evidence, f, &f->request);
			return;
		}
		begin(f);
		return;
	case STREAM_FIRST:
		begin(f);
		return;
	}
}

/* `head` stays 0, because the leader may have read the filters' last entries before its state. */
static void on_eager_info(const struct failure *failure, const json_t *info, void *userdata)
{
	struct stream_follow *f = userdata;

	f->request = NULL;
	f->eager = false;
	if (failure) {
		lost(f, failure);
		return;
	}
	stream_seen_parse(info, &f->now);
	if (f->seen.sequence > f->now.sequence) {
		f->now.sequence = f->seen.sequence;
		f->now.time_usec = f->seen.time_usec;
	}
	stream_seen_copy(&f->seen, &f->now);
	f->reread = xstrdup(streams_reread(info));
	check_complete(f);
}

static void attach(void *userdata)
{
	struct stream_follow *f = userdata;

	f->asked_usec = boot_now_usec();
	stream_info(f->bus, f->domain, f->stream, ATTACH_USEC, f->eager ? on_eager_info : on_info,
		    f, &f->request);
	if (!f->eager)
		return;
	ask_targets(f);
	create(f);
}

void stream_follow_kick(struct stream_follow *f)
{
	detach(f);
	timer_arm(f->retry, 0);
}

void stream_follow_set_quiet(struct stream_follow *f, bool quiet)
{
	if (f->quiet == quiet)
		return;
	f->quiet = quiet;
	if (f->consumer)
		stream_follow_kick(f);
}

void stream_follow_check(struct stream_follow *f)
{
	f->requested_usec = boot_now_usec();
	if (timer_is_armed(f->retry)) {
		timer_arm(f->retry, 0);
	} else if (f->live && !f->checking) {
		timer_disarm(f->verify);
		on_verify(f);
	}
}

static void on_bus(bool connected, void *userdata)
{
	struct stream_follow *f = userdata;
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	if (connected) {
		stream_follow_kick(f);
		return;
	}
	failure_set(&why, FAILURE_UNREACHABLE, "start nats-server on this machine",
		    "the local bus is not connected");
	lost(f, &why);
}

struct stream_follow *stream_follow_new(struct bus *bus,
					const struct stream_follow_options *options,
					const struct stream_follow_ops *ops, void *userdata)
{
	struct stream_follow *f = xcalloc(1, sizeof(*f));

	f->bus = bus;
	f->domain = xstrdup(options->domain);
	f->stream = xstrdup(options->stream);
	f->filters = options->filters ? strv_copy((char *const *)options->filters) : NULL;
	f->targets = xcalloc(n_targets(f), sizeof(*f->targets));
	for (size_t i = 0; i < n_targets(f); i++)
		f->targets[i].follow = f;
	f->from = options->from;
	f->start = options->from == STREAM_FROM_SEQUENCE ? options->sequence : 0;
	f->heartbeat_usec = options->heartbeat_usec ? options->heartbeat_usec : HEARTBEAT_USEC;
	f->once = options->once;
	f->eager = options->eager && !options->seen && options->from != STREAM_FROM_NEW;
	f->headers_only = options->headers_only;
	if (options->seen)
		stream_seen_copy(&f->seen, options->seen);
	f->ops = ops;
	f->userdata = userdata;
	f->silence = timer_new(bus_loop(bus), on_silence, f);
	f->retry = timer_new(bus_loop(bus), attach, f);
	f->lag = timer_new(bus_loop(bus), on_lag, f);
	f->verify = timer_new(bus_loop(bus), on_verify, f);
	bus_watch_state(bus, on_bus, f);
	timer_arm(f->retry, 0);
	return f;
}

uint64_t stream_follow_checked(const struct stream_follow *f)
{
	return f->live ? f->checked_usec : 0;
}

bool stream_follow_is_live(const struct stream_follow *f)
{
	return f->live;
}

bool stream_follow_is_contradicted(const struct stream_follow *f)
{
	return f->contradicted;
}

const struct stream_seen *stream_follow_seen(const struct stream_follow *f)
{
	return &f->seen;
}
