/* Failures (pure): finds the failed and slow requests in HAProxy's log, and keeps the last ones of
 * each namespace. render.c defines the format of a line. */
#include <ctype.h>
#include <fnmatch.h>

#include "routed/traffic.h"

#define METHOD_MAX_BYTES 16
#define TEXT_MAX_BYTES 256
#define ID_MAX_BYTES 64

/* The strings point into the line. */
struct logged {
	const char *ns, *service, *server, *end, *backend, *method, *host, *path;
	const char *id, *client_id; /* they begin with `-` if the request has none */
	int64_t ms, status;
	int64_t waited_ms, response_ms; /* 0 in the lines of an earlier version */
};

/* --- parsing */

/* Skips the words before the one that begins with `key`, and returns the rest of that, or NULL. */
static char *take_word(char **rest, const char *key)
{
	for (char *word; (word = strsep(rest, " "));)
		if (str_starts(word, key))
			return word + strlen(key);
	return NULL;
}

/* Returns the quoted text after `key`, or NULL. It may lack its end, if the line was too long.
 * Escapes of control characters are kept. */
static const char *take_quoted(char **rest, const char *key)
{
	char *text, *from, *to;

	if (!*rest || !str_starts(*rest, key))
		return NULL;
	text = from = to = *rest + strlen(key);
	while (*from && *from != '"' && *from != '\n') {
		if (*from == '\\' && ispunct((unsigned char)from[1]))
			from++;
		*to++ = *from++;
	}
	*rest = *from ? from + 1 : NULL;
	*to = '\0';
	return text;
}

static bool take_number(char **rest, const char *key, int64_t *ret)
{
	const char *word = take_word(rest, key);

	return word && int_parse(word, -1, INT32_MAX, ret) == 0;
}

/* A time is -1 if the request has not come that far. */
static void take_details(char **rest, struct logged *ret)
{
	int64_t queue_ms = 0, connect_ms = 0;

	if (!*rest || !str_starts(*rest, "queue_ms=") ||
	    !take_number(rest, "queue_ms=", &queue_ms) ||
	    !take_number(rest, "connect_ms=", &connect_ms) ||
	    !take_number(rest, "response_ms=", &ret->response_ms))
		return;
	ret->waited_ms = MAX2(queue_ms, 0) + MAX2(connect_ms, 0);
	ret->id = take_word(rest, "id=");
}

/* The client's texts come last, so they cannot imitate another field. */
static bool parse(char *line, struct logged *ret)
{
	char *server;

	ret->ns = take_word(&line, "namespace=");
	ret->service = take_word(&line, "service=");
	server = take_word(&line, "instance=");
	ret->server = strsep(&server, ROLE_SEPARATOR);
	ret->end = take_word(&line, "end=");
	ret->backend = take_word(&line, "backend=");
	if (!ret->ns || !ret->service || !ret->server || !ret->end || !ret->backend ||
	    !take_number(&line, "ms=", &ret->ms) || !take_number(&line, "status=", &ret->status))
		return false;
	take_details(&line, ret);
	ret->method = take_word(&line, "method=");
	ret->host = take_quoted(&line, "host=\"");
	ret->client_id = take_quoted(&line, " client_id=\"");
	ret->path = take_quoted(&line, " path=\"");
	return name_valid(ret->service) && strlen(ret->end) == 2;
}

/* --- judging */

/* The termination state has a letter for who ended the request, and one for its phase. */
static bool ends(const struct logged *logged, const char *pattern)
{
	return fnmatch(pattern, logged->end, 0) == 0;
}

static bool client_has_left(const struct logged *logged)
{
	return ends(logged, "C[QCH]");
}

static bool has_instance(const struct logged *logged)
{
	return instance_id_valid(logged->server) && !streq(logged->server, HOLD_SERVER);
}

static bool has_failed(const struct logged *logged)
{
	if (logged->status >= 500)
		return true;
	if (client_has_left(logged))
		return logged->ms >= ABANDONED_MS;
	/* Either side may end an upgraded connection in any way. */
	return logged->status != 101 && ends(logged, "[SsKDRI]?");
}

static bool is_slow(const struct logged *logged)
{
	return logged->response_ms >= 0 &&
	       logged->waited_ms + logged->response_ms > TRAFFIC_SLOW_MS;
}

static const char *reason_of(const struct logged *logged)
{
	static const struct {
		const char *end, *reason;
	} reasons[] = {
		{ "C[QC]", "the client left while it waited for an instance" },
		{ "CH", "the client left while it waited for the instance's response" },
		{ "[-Cc]?", "the instance sent this status" },
		{ "SC", "the instance refused the connection, or was unreachable" },
		{ "s[QC]", "the instance did not accept the connection in time" },
		{ "SH", "the instance closed the connection without a response" },
		{ "sH", "the gateway's timeout passed before the instance responded" },
		{ "S?", "the instance closed the connection during its response" },
		{ "s?", "the gateway's timeout passed during the instance's response" },
		{ "P[HD]", "the gateway refused the instance's response as invalid or too large" },
		{ "[KD]?", "the gateway closed the connection, because the instance was gone" },
		{ "L?",
		  "the gateway refused it, because the namespace had too many active requests" },
		{ "R?", "the gateway had no memory, sockets or ports left" },
	};

	if (ends(logged, "[Ss][QC]") && !has_instance(logged))
		return "the gateway found no ready instance";
	for (size_t i = 0; i < ARRAY_SIZE(reasons); i++)
		if (ends(logged, reasons[i].end))
			return reasons[i].reason;
	return "the gateway could not process the request";
}

/* --- recording */

static char *client_text(const char *text, size_t max)
{
	_cleanup_free_ char *valid = text && *text ? str_valid(text, strnlen(text, max)) : NULL;

	return valid ? str_cut(valid, max) : xstrdup("-");
}

static struct failed_request request_of(const struct logged *logged, const char *reason,
					uint64_t at_usec)
{
	const char *id = logged->id && *logged->id != '-' ? logged->id : NULL;

	if (logged->client_id && *logged->client_id && !streq(logged->client_id, "-"))
		id = logged->client_id;

	return (struct failed_request){
		.at_usec = (int64_t)at_usec,
		.service = xstrdup(logged->service),
		.instance = has_instance(logged) ? xstrdup(logged->server) : NULL,
		.method = client_text(logged->method, METHOD_MAX_BYTES),
		.host = client_text(logged->host, TEXT_MAX_BYTES),
		.path = client_text(logged->path, TEXT_MAX_BYTES),
		.status = client_has_left(logged) ? 0 : MAX2(logged->status, 0),
		.duration_ms = MAX2(logged->ms, 0),
		.end = xstrdup(logged->end),
		.reason = xstrdup(reason),
		.id = id ? client_text(id, ID_MAX_BYTES) : NULL,
	};
}

static void keep(struct traffic_record *record, const struct logged *logged, const char *reason,
		 uint64_t at_usec)
{
	struct failed_request *request;

	if (!record->failures)
		record->failures = xcalloc(FAILURES_MAX, sizeof(*record->failures));
	request = &record->failures[record->n_failures++ % FAILURES_MAX];
	codec_clear(&failed_request_schema, request);
	*request = request_of(logged, reason, at_usec);
}

static void keep_slow(struct traffic_record *record, const struct logged *logged, uint64_t at_usec)
{
	_cleanup_free_ char *waited = duration_human((uint64_t)logged->waited_ms * 1000);
	_cleanup_free_ char *response = duration_human((uint64_t)logged->response_ms * 1000);
	_cleanup_free_ char *reason = xasprintf(
		"slow: %s to reach the instance, and %s until it responded", waited, response);
	struct failed_request request = request_of(logged, reason, at_usec);

	request.slow = true;
	request.waited_ms = logged->waited_ms;
	request.response_ms = logged->response_ms;
	slow_keep(&record->slow, request);
}

static const char *owner_of(const struct table *table, const struct logged *logged)
{
	_cleanup_free_ char *prefix = xasprintf("%s/%s/", logged->ns, logged->service);
	int64_t slot;

	if (!strspn(logged->backend, POOL_LETTERS) ||
	    int_parse(logged->backend + 1, 1, SLOT_MAX, &slot) < 0)
		return NULL;
	for (size_t i = 0; i < table->n_backends; i++)
		if (table->backends[i].slot == slot && str_starts(table->backends[i].owner, prefix))
			return table->backends[i].owner;
	return NULL;
}

/* A single request does not show whether it is a long poll or the instance hangs. It is
 * therefore only `interrupted` if the backend has answered another request in the meantime. */
static void count_abandoned(struct traffic_record *record, const char *owner,
			    const struct logged *logged, uint64_t now_usec)
{
	struct history *history = records_open_history(record, owner, now_usec);

	history_note_leaving(history, now_usec, logged->ms);
	if (!ends(logged, "CH")) {
		history_add(
			history, now_usec,
			&(struct sample){ .errors = 1, .abandoned = 1, .total_ms = logged->ms });
	} else if (history->answered_usec + (uint64_t)logged->ms * 1000 <= now_usec) {
		history->unanswered++;
		history->unanswered_ms += logged->ms;
	} else {
		history_add(history, now_usec, &(struct sample){ .interrupted = 1 });
	}
}

/* The frontend's own 503 is the maintenance page, or is for a route whose password cannot be
 * checked. Returns the owner of such a route, or NULL. */
static const char *unavailable_owner(const struct table *table, const struct logged *logged)
{
	for (size_t i = 0; logged->status == 503 && i < table->n_routes; i++) {
		const struct table_route *route = &table->routes[i];

		if (route->options.auth && route->lacks && !route->paused &&
		    streq(route->ns, logged->ns) && streq(route->service, logged->service))
			return route->owner;
	}
	return NULL;
}

void failures_take(const struct map *records, const struct table *table, char *line,
		   uint64_t at_usec, uint64_t now_usec)
{
	struct logged logged = { 0 };
	struct traffic_record *record = parse(line, &logged) ? map_get(records, logged.ns) : NULL;
	const char *owner;

	/* The new process logs the requests that an old one forwards. */
	if (!record || streq(logged.backend, SUCCESSOR))
		return;
	owner = is_slow(&logged) ? owner_of(table, &logged) : NULL;
	if (owner)
		history_add(records_open_history(record, owner, now_usec), now_usec,
			    &(struct sample){ .slow = 1 });
	if (!has_failed(&logged)) {
		if (owner)
			keep_slow(record, &logged, at_usec);
		return;
	}
	if (streq(logged.backend, FRONTEND)) {
		owner = unavailable_owner(table, &logged);
		if (!owner)
			return;
		keep(record, &logged, "the gateway could not check the route's password", at_usec);
		history_add(records_open_history(record, owner, now_usec), now_usec,
			    &(struct sample){ .requests = 1, .errors = 1 });
		return;
	}
	keep(record, &logged, reason_of(&logged), at_usec);
	record->unlogged -= logged.status >= 500 && logged.status < 600;
	owner = owner_of(table, &logged);
	if (!owner || (logged.status < 500 && !client_has_left(&logged)))
		return;
	if (has_instance(&logged))
		history_add(records_open_replica(record, owner, logged.server, now_usec), now_usec,
			    &(struct sample){
				    .requests = 1, .errors = 1, .abandoned = logged.status < 500 });
	if (logged.status >= 500) {
		struct history *history = records_open_history(record, owner, now_usec);

		history->failed_usec = now_usec;
		history->uncounted++;
	} else {
		count_abandoned(record, owner, &logged, now_usec);
	}
}

static void add_wanted(struct failed_requests *list, const struct failures_request *request,
		       const struct failed_request *failed)
{
	if (failed->at_usec > request->after_usec &&
	    (!request->service || streq(request->service, failed->service)))
		codec_copy_into(&failed_request_schema, array_add(list->requests, list->n_requests),
				failed);
}

static int by_time(const void *a, const void *b)
{
	const struct failed_request *first = a, *second = b;

	return (first->at_usec > second->at_usec) - (first->at_usec < second->at_usec);
}

void failures_list(const struct traffic_record *record, const struct failures_request *request,
		   struct failed_requests *list)
{
	const int64_t room = FAILURES_MAX - (request->slow ? (int64_t)record->slow.count : 0);
	const int64_t overwritten = MAX2(record->n_failures - room, 0);

	list->dropped = overwritten + MAX2(record->unlogged, 0);
	if (overwritten)
		list->since_usec = record->failures[overwritten % FAILURES_MAX].at_usec;
	for (int64_t i = overwritten; i < record->n_failures; i++)
		add_wanted(list, request, &record->failures[i % FAILURES_MAX]);
	if (!request->slow)
		return;
	list->slow_dropped = record->slow.dropped;
	for (size_t i = 0; i < record->slow.count; i++)
		add_wanted(list, request, &record->slow.items[i].request);
	if (list->requests)
		qsort(list->requests, list->n_requests, sizeof(*list->requests), by_time);
}
