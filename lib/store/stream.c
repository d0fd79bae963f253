/* Appends to streams, reads from them and queries their state through JetStream's wire API. */
#include "lib/store/stream.h"

#include <errno.h>
#include <inttypes.h>
#include <sodium.h>
#include <stdio.h>

#include "lib/base/log.h"
#include "lib/base/str.h"
#include "lib/model/problem/next.h"
#include "lib/store/stream-private.h"

#define APPEND_USEC 5000000ull

/* A request to JetStream's API or to a stream's subject, and its callback. */
struct js_call {
	char *what; /* the subject or stream to name in error messages */
	union {
		stream_append_fn append;
		stream_entry_fn entry;
		stream_done_fn done;
		stream_info_fn info;
	} fn;
	void *userdata;
};

static void js_call_free(void *p)
{
	struct js_call *call = p;

	free(call->what);
	free(call);
}

static struct js_call *js_call_new(const char *what, void *userdata)
{
	struct js_call *call = xcalloc(1, sizeof(*call));

	call->what = xstrdup(what);
	call->userdata = userdata;
	return call;
}

char *stream_api(const char *domain, const char *what, const char *stream, const char *more)
{
	return xasprintf("$JS.%s.API.%s%s%s%s%s", domain, what, stream ? "." : "",
			 stream ? stream : "", more ? "." : "", more ? more : "");
}

static void transport_failure(int error, const char *what, struct failure *failure)
{
	switch (error) {
	case -EHOSTUNREACH:
		failure_set(failure, FAILURE_NO_QUORUM, NEXT_STATUS,
			    "cannot use %s: the store does not answer", what);
		return;
	case -ETIMEDOUT:
		failure_set(failure, FAILURE_NO_QUORUM,
			    "retry in 10 s: the store may be electing a leader",
			    "cannot use %s: the store did not answer in time", what);
		return;
	case -EMSGSIZE:
		failure_set(failure, FAILURE_TOO_LARGE,
			    "make the entry smaller; files and environment variables count towards "
			    "the limit",
			    "cannot append to %s: the entry is larger than the bus limit of %u MiB",
			    what, BUS_PAYLOAD_MAX >> 20);
		return;
	case -ENAMETOOLONG:
		failure_set(
			failure, FAILURE_TOO_LARGE, "choose shorter names and paths",
			"cannot use %.64s...: the subject is %zu bytes long, but the limit is %d",
			what, strlen(what), SUBJECT_MAX - (int)strlen(SUBJECT_STORED));
		return;
	case -EINVAL:
		failure_set(failure, FAILURE_INVALID, NULL,
			    "cannot use '%s': it is not a valid subject", what);
		return;
	default:
		failure_set(failure, FAILURE_UNREACHABLE, "start nats-server on this machine",
			    "the local bus is not connected");
	}
}

/* JetStream's error text for a stream that has reached its configured size limit. */
#define STREAM_FULL "maximum bytes exceeded"

static void leader_failure(const char *what, struct failure *failure)
{
	failure_set(failure, FAILURE_NO_QUORUM,
		    "retry in 10 s, or run `ployzctl quorum show` to see which stores answer",
		    "cannot use %s: the store has no leader", what);
}

static char *log_hint(void)
{
	_cleanup_free_ char *journal = next_journal("store");

	return xasprintf("on a machine of the store, see `%s`", journal);
}

static void undecodable(struct failure *failure, enum failure_code code, const char *what,
			const char *why)
{
	_cleanup_free_ char *hint = log_hint();

	failure_set(failure, code, hint, "cannot decode the store's answer for %s: %s", what, why);
}

static int api_error(const json_t *json, const char *what, struct failure *failure)
{
	_cleanup_free_ char *log = NULL, *disk = NULL;
	const json_t *error = json_object_get(json, "error");
	int code = (int)json_integer_value(json_object_get(error, "err_code"));
	const char *text = json_string_value(json_object_get(error, "description"));

	if (!error)
		return 0;
	if (code == JS_ERR_UNAVAILABLE || code == JS_ERR_STREAM_OFFLINE) {
		leader_failure(what, failure);
		return code;
	}
	if (code == JS_ERR_STORE_FAILED && text && stream_disk_full(text, NULL, failure))
		return code;
	log = log_hint();
	disk = xasprintf("%s, and run `ployzctl status` to check its free disk space", log);
	failure_set(failure,
		    code == JS_ERR_STREAM_NOT_FOUND  ? FAILURE_NOT_FOUND
		    : code == JS_ERR_ENTRY_TOO_LARGE ? FAILURE_TOO_LARGE
						     : FAILURE_REFUSED,
		    text && str_starts(text, STREAM_FULL)
			    ? "run `ployzctl store usage` to see which namespace is filling the "
			      "stream, and `ployzctl store compact` to drop old entries"
		    : code == JS_ERR_ENTRY_TOO_LARGE
			    ? "make the entry smaller; instances, ports, files and environment "
			      "variables count towards the limit"
			    : disk,
		    "cannot use %s: the store refused the request: %s (JetStream error %d)", what,
		    text ? text : "no reason given", code);
	return code ? code : -1;
}

int stream_answer(int error, const struct bus_message *reply, const char *what, json_t **ret,
		  struct failure *failure)
{
	if (error < 0) {
		transport_failure(error, what, failure);
		return 0;
	}
	*ret = json_bounded(reply->data, reply->size, 0, NULL);
	if (json_is_object(*ret))
		return api_error(*ret, what, failure);
	undecodable(failure, FAILURE_BUG, what, "it is not a JSON object");
	return 0;
}

/* Whether the error is a temporary 503. A replica that cannot write to its disk returns this error
 * even though the other replicas may have stored the entry. The stream's own limit (`maximum bytes
 * exceeded`) has the same code but is final, because it is the same on every replica. */
static bool is_temporary(const json_t *json)
{
	const json_t *error = json_object_get(json, "error");
	const char *text = json_string_value(json_object_get(error, "description"));

	return json_integer_value(json_object_get(error, "code")) == 503 &&
	       !str_starts(text ? text : "", "maximum ");
}

/* Whether the store may have received a request that ended with this error. */
static bool was_sent(int error)
{
	return error != -EMSGSIZE && error != -ENAMETOOLONG && error != -EINVAL;
}

static void on_appended(int error, const struct bus_message *reply, void *userdata)
{
	struct js_call *call = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_json_ json_t *json = NULL;
	enum stream_outcome outcome = STREAM_DONE;
	int code = stream_answer(error, reply, call->what, &json, &failure);
	uint64_t sequence = (uint64_t)json_integer_value(json_object_get(json, "seq"));

	if (code == JS_ERR_WRONG_LAST_SEQUENCE || code == JS_ERR_WRONG_LAST_SEQUENCE_CONSTANT) {
		outcome = STREAM_CONFLICT;
		failure_set(&failure, FAILURE_STALE, "read it again and retry",
			    "cannot append to %s: another writer changed it", call->what);
	} else if (code != 0) {
		outcome = is_temporary(json) ? STREAM_UNKNOWN : STREAM_REFUSED;
	} else if (error < 0) {
		outcome = was_sent(error) ? STREAM_UNKNOWN : STREAM_REFUSED;
	} else if (!sequence) {
		/* Neither an acknowledgement nor an error: treated as no answer. */
		outcome = STREAM_UNKNOWN;
		undecodable(&failure, FAILURE_NO_QUORUM, call->what, "it has no sequence number");
	}
	failure.in_doubt = outcome == STREAM_UNKNOWN;
	call->fn.append(outcome, sequence, outcome == STREAM_DONE ? NULL : &failure,
			call->userdata);
	js_call_free(call);
}

void stream_append(struct bus *bus, const struct stream_append *append, stream_append_fn fn,
		   void *userdata, struct bus_request **ret)
{
	_cleanup_free_ char *stored = subject_to_store(append->subject);
	struct bus_headers headers = { .count = 0 };
	struct js_call *call = js_call_new(append->subject, userdata);
	struct bus_request *handle;
	char number[24];

	call->fn.append = fn;
	if (append->expected != STREAM_ANY) {
		snprintf(number, sizeof(number), "%" PRIu64, append->expected);
		headers.keys[headers.count] = "Nats-Expected-Last-Subject-Sequence";
		headers.values[headers.count++] = number;
	}
	bus_request(bus, stored, &headers, append->data, append->size,
		    append->timeout_usec ? append->timeout_usec : APPEND_USEC, on_appended, call,
		    &handle);
	bus_request_own(handle, js_call_free);
	if (ret)
		*ret = handle;
}

/* Decodes the message in a STREAM.MSG.GET answer, including its base64 data. */
static int entry_decode(const json_t *message, struct stream_entry *entry, char **ret_data)
{
	const char *subject = json_string_value(json_object_get(message, "subject"));
	uint64_t sequence = (uint64_t)json_integer_value(json_object_get(message, "seq"));
	const char *encoded = json_string_value(json_object_get(message, "data"));
	const char *time = json_string_value(json_object_get(message, "time"));
	size_t room = encoded ? strlen(encoded) : 0;
	_cleanup_free_ char *data = xmalloc(room + 1);

	if (!subject || !sequence)
		return -EBADMSG;
	entry->subject = subject_from_store(subject);
	entry->sequence = sequence;
	if (encoded && sodium_base642bin((unsigned char *)data, room + 1, encoded, room, NULL,
					 &entry->size, NULL, sodium_base64_VARIANT_ORIGINAL) != 0)
		return -EBADMSG;
	data[entry->size] = '\0';
	time_parse(time, &entry->time_usec);
	entry->data = data;
	*ret_data = steal(data);
	return 0;
}

static void on_message(int error, const struct bus_message *reply, void *userdata)
{
	struct js_call *call = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_json_ json_t *json = NULL;
	struct stream_entry entry = { 0 };
	_cleanup_free_ char *data = NULL;
	int code = stream_answer(error, reply, call->what, &json, &failure);

	if (code == JS_ERR_NO_MESSAGE)
		failure_clear(&failure);
	else if (!failure_is_set(&failure) &&
		 entry_decode(json_object_get(json, "message"), &entry, &data) < 0)
		undecodable(&failure, FAILURE_BUG, call->what, "the entry is malformed");
	call->fn.entry(failure_is_set(&failure) ? &failure : NULL, data ? &entry : NULL,
		       call->userdata);
	js_call_free(call);
}

static void message_get(struct bus *bus, const char *domain, const char *stream,
			const json_t *which, const char *what, uint64_t timeout_usec,
			stream_entry_fn fn, void *userdata, struct bus_request **ret)
{
	_cleanup_free_ char *api = stream_api(domain, "STREAM.MSG.GET", stream, NULL);
	_cleanup_free_ char *text = json_text(which);
	struct js_call *call = js_call_new(what, userdata);
	struct bus_request *handle;

	call->fn.entry = fn;
	bus_request(bus, api, NULL, text, strlen(text), timeout_usec, on_message, call, &handle);
	/* Duplicates of a large manifest could saturate a slow link. */
	if (!streq(stream, STREAM_MANIFESTS))
		bus_request_idempotent(handle);
	bus_request_own(handle, js_call_free);
	if (ret)
		*ret = handle;
}

void stream_last(struct bus *bus, const char *domain, const char *stream, const char *filter,
		 uint64_t timeout_usec, stream_entry_fn fn, void *userdata,
		 struct bus_request **ret)
{
	_cleanup_free_ char *stored = subject_to_store(filter);
	_cleanup_json_ json_t *which = json_pack("{s:s}", "last_by_subj", stored);

	message_get(bus, domain, stream, which,
		    streq(filter, STREAM_ALL_SUBJECTS) ? stream : filter, timeout_usec, fn,
		    userdata, ret);
}

void stream_next(struct bus *bus, const char *domain, const char *stream, const char *filter,
		 uint64_t sequence, uint64_t timeout_usec, stream_entry_fn fn, void *userdata,
		 struct bus_request **ret)
{
	_cleanup_free_ char *stored = subject_to_store(filter);
	_cleanup_json_ json_t *which =
		json_pack("{s:I, s:s}", "seq", (json_int_t)sequence, "next_by_subj", stored);

	message_get(bus, domain, stream, which, filter, timeout_usec, fn, userdata, ret);
}

void stream_at(struct bus *bus, const char *domain, const char *stream, uint64_t sequence,
	       uint64_t timeout_usec, stream_entry_fn fn, void *userdata, struct bus_request **ret)
{
	_cleanup_json_ json_t *which = json_pack("{s:I}", "seq", (json_int_t)sequence);
	_cleanup_free_ char *what = xasprintf("entry %" PRIu64 " of %s", sequence, stream);

	message_get(bus, domain, stream, which, what, timeout_usec, fn, userdata, ret);
}

bool stream_is_leaderless(const json_t *info)
{
	const json_t *cluster = json_object_get(info, "cluster");

	return json_array_size(json_object_get(cluster, "replicas")) &&
	       !json_string_length(json_object_get(cluster, "leader"));
}

static void on_info(int error, const struct bus_message *reply, void *userdata)
{
	struct js_call *call = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_json_ json_t *json = NULL;

	stream_answer(error, reply, call->what, &json, &failure);
	if (stream_is_leaderless(json))
		leader_failure(call->what, &failure);
	call->fn.info(failure_is_set(&failure) ? &failure : NULL,
		      failure_is_set(&failure) ? NULL : json, call->userdata);
	js_call_free(call);
}

static void info_get(struct bus *bus, const char *domain, const char *stream, const char *request,
		     uint64_t timeout_usec, stream_info_fn fn, void *userdata,
		     struct bus_request **ret)
{
	_cleanup_free_ char *api = stream_api(domain, "STREAM.INFO", stream, NULL);
	struct js_call *call = js_call_new(stream, userdata);
	struct bus_request *handle;

	call->fn.info = fn;
	bus_request(bus, api, NULL, request, strlen(request), timeout_usec, on_info, call, &handle);
	bus_request_idempotent(handle);
	bus_request_own(handle, js_call_free);
	if (ret)
		*ret = handle;
}

void stream_info(struct bus *bus, const char *domain, const char *stream, uint64_t timeout_usec,
		 stream_info_fn fn, void *userdata, struct bus_request **ret)
{
	info_get(bus, domain, stream, "", timeout_usec, fn, userdata, ret);
}

void stream_info_subjects(struct bus *bus, const char *domain, const char *stream, size_t offset,
			  uint64_t timeout_usec, stream_info_fn fn, void *userdata,
			  struct bus_request **ret)
{
	_cleanup_free_ char *request =
		xasprintf("{\"subjects_filter\":\">\",\"offset\":%zu}", offset);

	info_get(bus, domain, stream, request, timeout_usec, fn, userdata, ret);
}

#define STORE_NAME "store-" /* precedes the machine id in a store's server name */

bool stream_disk_full(const char *message, const char *server, struct failure *failure)
{
	_cleanup_free_ char *where = NULL;

	if (!strstr(message, "no space left on device") && !strstr(message, "disk quota exceeded"))
		return false;
	if (str_starts(server ? server : "", STORE_NAME))
		where = xasprintf(" on machine %.*s",
				  (int)strcspn(server + strlen(STORE_NAME), "_"),
				  server + strlen(STORE_NAME));
	failure_set(failure, FAILURE_REFUSED,
		    "free up space on that disk (run `ployzctl status` to identify it); writes "
		    "then resume automatically, and running instances are not affected",
		    "the store's disk%s is full: %s", where ? where : "", message);
	return true;
}
