/* The schemas of a gateway's counters and of its failed requests. */
#include "lib/model/gateway/traffic.h"

/* The limit lets a client multiply a count by the length of a step. */
#define COUNT(member, text)                                                \
	FIELD(struct traffic_step, member, CODEC_INT, .flags = CODEC_OMIT, \
	      .max = INT64_MAX / TRAFFIC_HISTORY_MS, .note = (text))

static const struct codec_field traffic_request_fields[] = {
	FIELD(struct traffic_request, namespaces, CODEC_STRV,
	      .note = "names and patterns; * means all except system"),
	FIELD(struct traffic_request, history_ms, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "how much history is wanted; routed keeps 15 minutes"),
	FIELD(struct traffic_request, step_ms, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "absent: the whole history is one step"),
	FIELD_END,
};
const struct codec_schema traffic_request_schema = SCHEMA(traffic_request);

static const struct codec_field traffic_step_fields[] = {
	FIELD(struct traffic_step, age_ms, CODEC_INT, .max = TRAFFIC_HISTORY_MS,
	      .note = "of the newer end of the step"),
	COUNT(requests, "that have ended; without http: new connections"),
	COUNT(errors, "responses with 5xx, and abandoned requests"),
	COUNT(abandoned, "the client left after a long wait for a silent service"),
	COUNT(total_ms, "estimated sum of the times until the response began"),
	COUNT(interrupted, "like abandoned, but other requests were answered; not in errors"),
	COUNT(slow, "the response began after more than a second"),
	FIELD_END,
};
static const struct codec_schema traffic_step_schema = SCHEMA(traffic_step);

static const struct codec_field replica_traffic_fields[] = {
	FIELD(struct replica_traffic, instance, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_LIST(struct replica_traffic, steps, n_steps, CODEC_LIST, &traffic_step_schema,
		   .note = "newest first, back to its first failure"),
	FIELD_END,
};
static const struct codec_schema replica_traffic_schema = SCHEMA(replica_traffic);

static const struct codec_field port_traffic_fields[] = {
	FIELD_KEY(struct port_traffic, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct port_traffic, service, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct port_traffic, port, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "its name, then any listening port or protocol"),
	FIELD(struct port_traffic, http, CODEC_BOOL),
	FIELD(struct port_traffic, requests, CODEC_INT, .note = "without http: connections"),
	FIELD(struct port_traffic, connect_errors, CODEC_INT),
	FIELD_KEY(struct port_traffic, responses[0], "status_1xx", CODEC_INT),
	FIELD_KEY(struct port_traffic, responses[1], "status_2xx", CODEC_INT),
	FIELD_KEY(struct port_traffic, responses[2], "status_3xx", CODEC_INT),
	FIELD_KEY(struct port_traffic, responses[3], "status_4xx", CODEC_INT),
	FIELD_KEY(struct port_traffic, responses[4], "status_5xx", CODEC_INT),
	FIELD(struct port_traffic, error_age_ms, CODEC_INT, .flags = CODEC_OMIT,
	      .max = TRAFFIC_HISTORY_MS, .note = "no error in the steps is newer"),
	FIELD_LIST(struct port_traffic, steps, n_steps, CODEC_LIST, &traffic_step_schema,
		   .note = "newest first; none for a step without requests"),
	FIELD(struct port_traffic, usual_permille, CODEC_INT, .flags = CODEC_OMIT, .max = 1000,
	      .note = "the usual share of abandoned and interrupted requests"),
	FIELD_LIST(struct port_traffic, suspects, n_suspects, CODEC_LIST, &replica_traffic_schema,
		   .note = "instances whose recent requests have mostly failed"),
	FIELD_END,
};
static const struct codec_schema port_traffic_schema = SCHEMA(port_traffic);

static const struct codec_field traffic_fields[] = {
	FIELD_LIST(struct traffic, ports, n_ports, CODEC_LIST, &port_traffic_schema),
	FIELD(struct traffic, recorded_ms, CODEC_INT, .flags = CODEC_OMIT,
	      .min = TRAFFIC_UNRECORDED, .max = INT64_MAX, .initial = TRAFFIC_UNRECORDED,
	      .note = "how far back the history goes; absent: the answer has none"),
	FIELD(struct traffic, step_ms, CODEC_INT, .flags = CODEC_OMIT, .max = TRAFFIC_HISTORY_MS,
	      .note = "longer than wanted if the answer would be too large"),
	FIELD_END,
};
const struct codec_schema traffic_schema = SCHEMA(traffic);

static const struct codec_field failures_request_fields[] = {
	FIELD_KEY(struct failures_request, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct failures_request, service, CODEC_NAME, .note = "absent: all"),
	FIELD(struct failures_request, after_usec, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "only requests with a later at_usec"),
	FIELD(struct failures_request, slow, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "also the slow requests"),
	FIELD_END,
};
const struct codec_schema failures_request_schema = SCHEMA(failures_request);

static const struct codec_field failed_request_fields[] = {
	FIELD(struct failed_request, at_usec, CODEC_INT, .note = "when it ended, since the epoch"),
	FIELD(struct failed_request, service, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct failed_request, instance, CODEC_STRING, .note = "absent: it was sent to none"),
	FIELD(struct failed_request, method, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct failed_request, host, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct failed_request, path, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "without the query"),
	FIELD(struct failed_request, status, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "absent: no response was sent"),
	FIELD(struct failed_request, duration_ms, CODEC_INT),
	FIELD(struct failed_request, end, CODEC_STRING, .note = "HAProxy's termination state"),
	FIELD(struct failed_request, reason, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "who ended the request, as text"),
	FIELD(struct failed_request, id, CODEC_STRING, .note = "its header X-Request-Id"),
	FIELD(struct failed_request, slow, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it has not failed, but its response began after more than a second"),
	FIELD(struct failed_request, waited_ms, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "of a slow one: until it was connected to an instance"),
	FIELD(struct failed_request, response_ms, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "of a slow one: from then until the response began"),
	FIELD_END,
};
const struct codec_schema failed_request_schema = SCHEMA(failed_request);

static const struct codec_field failed_requests_fields[] = {
	FIELD_LIST(struct failed_requests, requests, n_requests, CODEC_LIST, &failed_request_schema,
		   .note = "oldest first"),
	FIELD(struct failed_requests, since_usec, CODEC_INT,
	      .note = "when the namespace's record begins, since the epoch"),
	FIELD(struct failed_requests, dropped, CODEC_INT,
	      .note = "failed requests of the namespace that are not in the record"),
	FIELD(struct failed_requests, slow_dropped, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "the same for slow requests"),
	FIELD_END,
};
const struct codec_schema failed_requests_schema = SCHEMA(failed_requests);
