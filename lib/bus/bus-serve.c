/* Endpoints: the requests that a daemon answers, and the NATS Services protocol (ADR-32). */
#include <errno.h>
#include <stdio.h>

#include "lib/base/log.h"
#include "lib/base/str.h"
#include "lib/bus/bus-private.h"
#include "lib/model/cluster/operator.h"
#include "lib/base/previous-release.h"

#define SERVICES_ALL "$SRV.>"
/* Size limit for requests that operators may send. The largest valid request contains a 256 KiB
 * manifest; decoding can expand a request to forty times its size. */
#define OPERATOR_REQUEST_MAX (512u * 1024)
/* Minimum interval between log messages about bad reply subjects; messages dropped in between are
 * only counted. */
#define REFUSED_LOG_USEC 10000000ull

struct endpoint {
	struct bus_endpoint row;
	char *subject;
	uint64_t requests, errors;
	uint64_t usec; /* total time from receiving requests to answering them */
	char *last_error;
};

/* The endpoints registered by one bus_serve(), and their unanswered requests. Both are freed with
 * the bus. */
struct bus_service {
	LIST_ENTRY(bus_service) link;
	struct bus *bus;
	char *daemon, *machine, *id, *started;
	struct endpoint *endpoints;
	size_t n_endpoints;
	bus_status_fn status;
	void *userdata;
	LIST_HEAD(, bus_call) calls;
	uint64_t refused_usec; /* CLOCK_BOOTTIME when a bad reply subject was last logged */
	uint64_t refused;      /* messages dropped since `refused_usec` */
};

struct bus_call {
	struct bus_service *service;
	LIST_ENTRY(bus_call) link;
	struct endpoint *endpoint;
	char *reply;
	void *request;	       /* the decoded request */
	const char *challenge; /* challenge to include in the answer, or NULL */
	struct bus_signer signer;
	uint64_t since;		/* CLOCK_BOOTTIME when the request arrived */
	uint64_t deadline_usec; /* as in struct deadline */
};

static void call_free(struct bus_call *call)
{
	LIST_REMOVE(call, link);
	if (call->endpoint)
		codec_destroy(subjects[call->endpoint->row.subject].request, call->request);
	free(call->reply);
	free(call->signer.operator_);
	free(call->signer.key);
	free(call->signer.creator);
	operator_record_free(call->signer.record);
	free(call);
}

void bus_services_free(struct bus *bus)
{
	for (struct bus_service *service; (service = LIST_FIRST(&bus->services));) {
		LIST_REMOVE(service, link);
		while (!LIST_EMPTY(&service->calls))
			call_free(LIST_FIRST(&service->calls));
		for (size_t i = 0; i < service->n_endpoints; i++) {
			free(service->endpoints[i].subject);
			free(service->endpoints[i].last_error);
		}
		free(service->endpoints);
		free(service->daemon);
		free(service->machine);
		free(service->id);
		free(service->started);
		free(service);
	}
}

/* Sends an error in place of an answer that exceeds the payload limit; otherwise the client would
 * wait until it timed out. */
static void answer_too_large(const struct bus_call *call, size_t size)
{
	_cleanup_free_ char *message = xasprintf(
		"cannot answer request %s: the answer is %zu bytes long, but the limit is %u",
		call->endpoint ? subject_verb(call->endpoint->row.subject) : "(unknown)", size,
		BUS_PAYLOAD_MAX);
	_cleanup_json_ json_t *json =
		json_pack("{s:{s:s, s:s}}", "error", "code", failure_code_names[FAILURE_TOO_LARGE],
			  "message", message);
	_cleanup_free_ char *text = json_text(json);

	log_error("%s", message);
	bus_publish_for(call->service->bus, call->reply, call->reply, NULL, text);
}

static void answer(struct bus_call *call, const char *key, json_t *value,
		   const struct bus_headers *headers)
{
	_cleanup_json_ json_t *json = json_object();
	_cleanup_free_ char *text = NULL;

	json_object_set_new(json, key, value);
	text = json_text(json);
	if (call->reply && bus_publish_for(call->service->bus, call->reply, call->reply, headers,
					   text) == -EMSGSIZE)
		answer_too_large(call, strlen(text));
	if (call->endpoint && !call->challenge) {
		call->endpoint->requests++;
		call->endpoint->usec += boot_now_usec() - call->since;
	}
	call_free(call);
}

void bus_call_ok(struct bus_call *call, const void *object)
{
	json_t *value = object ? codec_encode(subjects[call->endpoint->row.subject].reply, object)
			       : json_object();

	answer(call, "ok", value, NULL);
}

/* Describes the sender: `operator ada`, or the bus user that receives the answer. Returns NULL on a
 * bus without authentication. */
static char *asker_of(const struct bus_call *call)
{
	_cleanup_(strv_freep) char **inbox = strv_split(call->reply, ".");

	if (call->signer.operator_)
		return xasprintf("operator %s", call->signer.operator_);
	if (subject_is_guest_reply(call->reply))
		return xstrdup("a guest");
	return call->service->bus->user && strv_count(inbox) > 2
		       ? xasprintf("user %s on machine %s", inbox[1], inbox[2])
		       : NULL;
}

/* Logs the sender and verb of a refused request. Other failures are not logged, because the same
 * request may succeed later. */
static void log_refused(const struct bus_call *call, const struct failure *failure)
{
	bool refused = failure->code == FAILURE_REFUSED || failure->code == FAILURE_INVALID ||
		       failure->code == FAILURE_TOO_LARGE;
	_cleanup_free_ char *asker =
		refused && call->endpoint && !call->challenge ? asker_of(call) : NULL;

	if (asker)
		log_warning("refused %s from %s: %s%s%s", subject_verb(call->endpoint->row.subject),
			    asker, failure->path ? failure->path : "", failure->path ? ": " : "",
			    failure->message);
}

static void answer_error(struct bus_call *call, const struct failure *failure)
{
	/* The Services protocol counts a reply with these headers as an error. */
	struct bus_headers headers = { .keys = { HEADER_ERROR, HEADER_ERROR "-Code" }, .count = 2 };
	json_t *error = json_object();
	char number[16];

	log_refused(call, failure);
	snprintf(number, sizeof(number), "%d", failure_exit((enum failure_code)failure->code));
	headers.values[0] = failure->message ? failure->message : "";
	headers.values[1] = number;
	if (call->challenge) {
		headers.keys[headers.count] = HEADER_CHALLENGE;
		headers.values[headers.count++] = call->challenge;
	}
	json_object_set_new(error, "code", json_string(failure_code_names[failure->code]));
	json_object_set_new(error, "message", json_utf8(failure->message ? failure->message : ""));
	if (failure->hint)
		json_object_set_new(error, "hint", json_utf8(failure->hint));
	if (failure->path)
		json_object_set_new(error, "path", json_utf8(failure->path));
	if (failure->machine)
		json_object_set_new(error, "machine", json_utf8(failure->machine));
	if (failure->cause == CAUSE_UNAUTHORISED)
		json_object_set_new(error, "cause", json_string(CAUSE_UNAUTHORISED_NAME));
	if (call->endpoint && !call->challenge) {
		call->endpoint->errors++;
		free(call->endpoint->last_error);
		call->endpoint->last_error = xstrdup(failure->message);
	}
	/* A header cannot contain a line break, so a multi-line error is sent only in the body. */
	answer(call, "error", error, strpbrk(headers.values[0], "\r\n") ? NULL : &headers);
}

void bus_call_fail(struct bus_call *call, const struct failure *failure)
{
	_cleanup_(failure_clear) struct failure unknown = FAILURE_INIT;
	_cleanup_free_ char *hint =
		failure->in_doubt && call->endpoint
			? doubt_hint(bus_call_subject(call), bus_call_request(call))
			: NULL;

	if (hint)
		doubt_set(&unknown, bus_call_subject(call), hint, failure->message);
	answer_error(call, hint ? &unknown : failure);
}

void bus_call_failf(struct bus_call *call, enum failure_code code, const char *hint,
		    const char *format, ...)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	va_list args;

	va_start(args, format);
	failure_vset(&failure, code, hint, format, args);
	va_end(args);
	bus_call_fail(call, &failure);
}

void bus_call_challenge(struct bus_call *call, const char *challenge, const struct failure *failure)
{
	call->challenge = challenge;
	bus_call_fail(call, failure);
}

void bus_call_drop(struct bus_call *call)
{
	call_free(call);
}

void *bus_call_request(struct bus_call *call)
{
	return call->request;
}

const char *bus_call_inbox(const struct bus_call *call)
{
	_cleanup_free_ char *machine = subject_inbox_machine(call->reply);

	return machine ? call->reply : NULL;
}

void bus_call_waiting(const struct bus_call *call, const char *what)
{
	static const struct bus_headers headers = { { HEADER_WAITING }, { "1" }, 1 };

	if (call->deadline_usec && call->reply)
		bus_publish_for(call->service->bus, call->reply, call->reply, &headers, what);
}

static void on_inner_waiting(const char *what, void *call)
{
	bus_call_waiting(call, what);
}

struct deadline bus_call_deadline(struct bus_call *call)
{
	return (struct deadline){ call->deadline_usec, true, on_inner_waiting, call };
}

enum subject_id bus_call_subject(const struct bus_call *call)
{
	return call->endpoint->row.subject;
}

void bus_guard(struct bus *bus, bus_guard_fn fn, void *userdata)
{
	bus->guard = fn;
	bus->guard_userdata = userdata;
}

struct bus_signer *bus_call_signer(struct bus_call *call)
{
	return &call->signer;
}

void bus_call_serve(struct bus_call *call)
{
	call->endpoint->row.handler(call, call->request, call->service->userdata);
}

static struct bus_call *call_new(struct bus_service *service, struct endpoint *endpoint,
				 const char *reply)
{
	struct bus_call *call = xcalloc(1, sizeof(*call));

	call->service = service;
	call->endpoint = endpoint;
	call->reply = xstrdup(reply);
	call->since = boot_now_usec();
	LIST_INSERT_HEAD(&service->calls, call, link);
	return call;
}

static void refuse_unknown(struct bus_service *service, const char *word, struct bus_call *call)
{
	_cleanup_(strbuf_clear) struct strbuf known = STRBUF_INIT;

	for (size_t i = 0; i < service->n_endpoints; i++)
		strbuf_printf(&known, "%s, ", subject_verb(service->endpoints[i].row.subject));
	strbuf_puts(&known, STATUS_VERB);
	bus_call_failf(call, FAILURE_INVALID,
		       "check that all programs of this cluster have the same version",
		       "cannot serve request '%s': %s has no such verb (valid verbs: %s)", word,
		       service->daemon, known.text);
}

/* Whether the reply subject is an inbox of a user that may send this request. Other messages were
 * not sent as requests; a JetStream consumer, for example, can deliver ($JS.ACK.…) to subjects on
 * which its creator may not publish. If `endpoint` is NULL, only operators are accepted. */
static bool reply_is_allowed(struct bus_service *service, const struct bus_message *message,
			     const struct endpoint *endpoint)
{
	const char *users = endpoint ? subjects[endpoint->row.subject].askers : USER_OPERATOR;
	uint64_t now = boot_now_usec();

	if (endpoint && endpoint->row.subject == SUBJECT_ADMIT &&
	    subject_is_guest_reply(message->reply))
		return true;
	if (!users)
		users = "nobody";
	if (subject_is_inbox_of(message->reply, service->bus->user ? users : NULL))
		return true;
	service->refused++;
	if (service->refused_usec && now - service->refused_usec < REFUSED_LOG_USEC)
		return false;
	log_warning("cannot accept a message on %s: its reply subject '%.100s' is not an inbox of "
		    "%s; messages dropped since the last warning: %llu",
		    message->subject, message->reply ? message->reply : "", users,
		    (unsigned long long)service->refused);
	service->refused_usec = now;
	service->refused = 0;
	return false;
}

/* Whether a request that operators may send is too large. The limit applies to every sender: the
 * request is decoded before its signature is checked, and any client with the operators' password
 * can use the reply subject of a daemon. */
static bool is_excessive(const struct endpoint *endpoint, const struct bus_message *message)
{
	return message->size > OPERATOR_REQUEST_MAX &&
	       subject_user_in(subjects[endpoint->row.subject].askers, USER_OPERATOR);
}

/* Whether the subject is one of this daemon's own events, which its endpoint subscription also
 * matches. */
static bool is_own_event(const struct bus_service *service, const char *word)
{
	for (size_t i = 0; word && i < SUBJECT_COUNT; i++)
		if (subjects[i].kind == SUBJECT_EVENT &&
		    streq(subjects[i].owner, service->daemon) &&
		    streq(subject_verb((enum subject_id)i), word))
			return true;
	return false;
}

static json_t *status_of(const struct bus_service *service)
{
	const struct bus *bus = service->bus;
	json_t *status = service->status ? service->status(service->userdata) : json_object();

	previous_add_features(nullptr, status);
	if (bus->extension)
		json_object_update_new(status, bus->extension(bus->extension_userdata));
	return status;
}

void bus_extend_status(struct bus *bus, bus_status_fn fn, void *userdata)
{
	bus->extension = fn;
	bus->extension_userdata = userdata;
}

static void on_request(const struct bus_message *message, void *userdata)
{
	struct bus_service *service = userdata;
	/* `word` is NULL for a consumer's delivery, which carries the subject of its stream
	 * entry. */
	const char *word = subject_verb_in(message->subject);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct endpoint *endpoint = NULL;
	struct bus_call *call;

	if (bus_is_event(message) && is_own_event(service, word))
		return;
	for (size_t i = 0; word && i < service->n_endpoints; i++)
		if (streq(subject_verb(service->endpoints[i].row.subject), word))
			endpoint = &service->endpoints[i];
	if (!reply_is_allowed(service, message, endpoint) || !word)
		return;
	call = call_new(service, endpoint, message->reply);
	call->deadline_usec = deadline_inherit(bus_header(message, HEADER_DEADLINE), call->since);
	if (streq(word, STATUS_VERB)) {
		answer(call, "ok", status_of(service), NULL);
		return;
	}
	if (!endpoint) {
		refuse_unknown(service, word, call);
		return;
	}
	if (is_excessive(endpoint, message)) {
		bus_call_failf(call, FAILURE_TOO_LARGE, "send a smaller request",
			       "cannot decode request %s: the request is larger than %u bytes",
			       word, OPERATOR_REQUEST_MAX);
		return;
	}
	if (codec_parse(subjects[endpoint->row.subject].request,
			message->size ? message->data : "{}", message->size ? message->size : 2,
			CODEC_LENIENT, &call->request, &failure) < 0) {
		bus_call_failf(
			call, FAILURE_INVALID,
			failure.hint
				? failure.hint
				: "check that all programs of this cluster have the same version",
			"cannot decode request %s: %s %s", word,
			failure.path ? failure.path : "the request", failure.message);
		return;
	}
	if (service->bus->guard)
		service->bus->guard(call, message, service->bus->guard_userdata);
	else
		bus_call_serve(call);
}

static json_t *endpoint_json(const struct endpoint *endpoint, bool stats)
{
	json_t *json = json_object();

	json_object_set_new(json, "name", json_string(subject_verb(endpoint->row.subject)));
	json_object_set_new(json, "subject", json_string(endpoint->subject));
	json_object_set_new(json, "queue_group", json_string(""));
	if (!stats) {
		json_object_set_new(
			json, "metadata",
			json_pack("{s:s}", "description", subjects[endpoint->row.subject].note));
		return json;
	}
	json_object_set_new(json, "num_requests", json_integer((json_int_t)endpoint->requests));
	json_object_set_new(json, "num_errors", json_integer((json_int_t)endpoint->errors));
	json_object_set_new(json, "last_error",
			    json_utf8(endpoint->last_error ? endpoint->last_error : ""));
	json_object_set_new(json, "processing_time",
			    json_integer((json_int_t)endpoint->usec * 1000));
	json_object_set_new(json, "average_processing_time",
			    json_integer(endpoint->requests ? (json_int_t)(endpoint->usec * 1000 /
									   endpoint->requests)
							    : 0));
	return json;
}

/* $SRV.<PING|INFO|STATS>[.<name>[.<id>]] */
static void on_services(const struct bus_message *message, void *userdata)
{
	struct bus_service *service = userdata;
	_cleanup_(strv_freep) char **words = strv_split(message->subject, ".");
	size_t n = strv_count(words);
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *text = NULL, *type = NULL;
	json_t *list;
	bool ping;

	if (!reply_is_allowed(service, message, NULL) || n < 2 || n > 4 ||
	    (n > 2 && !streq(words[2], service->daemon)) ||
	    (n > 3 && !streq(words[3], service->id)))
		return;
	ping = streq(words[1], "PING");
	if (!ping && !streq(words[1], "INFO") && !streq(words[1], "STATS"))
		return;
	type = xasprintf("io.nats.micro.v1.%s_response", ping			   ? "ping"
							 : streq(words[1], "INFO") ? "info"
										   : "stats");
	json = json_pack("{s:s, s:s, s:s, s:s, s:{s:s}}", "type", type, "name", service->daemon,
			 "id", service->id, "version", PLOYZ_VERSION, "metadata", "machine",
			 service->machine);
	if (!ping) {
		bool stats = streq(words[1], "STATS");

		json_object_set_new(json, stats ? "started" : "description",
				    json_string(stats ? service->started : "ployz"));
		list = json_array();
		for (size_t i = 0; i < service->n_endpoints; i++)
			json_array_append_new(list, endpoint_json(&service->endpoints[i], stats));
		json_object_set_new(json, "endpoints", list);
	}
	text = json_text(json);
	if (bus_publish_for(service->bus, message->reply, message->reply, NULL, text) < 0)
		log_debug("cannot answer %s: the bus is not connected", message->subject);
}

int bus_serve(struct bus *bus, const char *daemon, const char *machine,
	      const struct bus_endpoint *endpoints, size_t count, bus_status_fn status,
	      void *userdata)
{
	_cleanup_free_ char *own = subject_endpoints(machine, daemon),
			    *all = subject_endpoints(NULL, daemon);
	struct bus_service *service = xcalloc(1, sizeof(*service));
	int r;

	service->bus = bus;
	service->daemon = xstrdup(daemon);
	service->machine = xstrdup(machine);
	service->id = id_new();
	service->started = time_format(time_now_usec());
	service->status = status;
	service->userdata = userdata;
	service->endpoints = xcalloc(count, sizeof(*service->endpoints));
	service->n_endpoints = count;
	for (size_t i = 0; i < count; i++) {
		service->endpoints[i].row = endpoints[i];
		service->endpoints[i].subject = subject_make(endpoints[i].subject, machine, NULL);
	}
	LIST_INSERT_HEAD(&bus->services, service, link);
	r = bus_subscribe(bus, own, on_request, service, NULL);
	if (r >= 0)
		r = bus_subscribe(bus, all, on_request, service, NULL);
	if (r >= 0)
		r = bus_subscribe(bus, SERVICES_ALL, on_services, service, NULL);
	return r;
}

int bus_event(struct bus *bus, enum subject_id subject, const char *a, const char *b,
	      const void *object)
{
	_cleanup_free_ char *name = subject_make(subject, a, b);
	_cleanup_free_ char *text = codec_print(subjects[subject].request, object);

	return bus_publish(bus, name, NULL, NULL, text, strlen(text));
}
