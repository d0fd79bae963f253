/* The result of `deploy --watch`, as a schema and as text (pure). */
#include <inttypes.h>

#include "ployzctl/app/project/watch.h"

static const char *const verdict_names[] = {
	[WATCH_OFF] = "off",
	[WATCH_GOOD] = "good",
	[WATCH_UNMEASURED] = "unmeasured",
	[WATCH_TOO_FEW] = "too_few_requests",
	[WATCH_NO_WORSE] = "no_worse",
	[WATCH_UNKNOWN] = "unknown",
	[WATCH_REGRESSED] = "regressed",
	[WATCH_UNCHANGED] = "unchanged",
	[WATCH_SUPERSEDED] = "superseded",
	[WATCH_INTERRUPTED] = "interrupted",
	NULL,
};
static const char *const rollback_names[] = {
	[ROLLBACK_NONE] = "none",
	[ROLLBACK_DONE] = "done",
	[ROLLBACK_IMPOSSIBLE] = "impossible",
	[ROLLBACK_SUPERSEDED] = "superseded",
	[ROLLBACK_FAILED] = "failed",
	[ROLLBACK_UNKNOWN] = "unknown",
	[ROLLBACK_WITHHELD] = "withheld",
	NULL,
};

static const struct codec_field watch_requests_fields[] = {
	FIELD(struct watch_requests, requests, CODEC_INT),
	FIELD(struct watch_requests, errors, CODEC_INT),
	FIELD(struct watch_requests, abandoned, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "the errors in which the client left before a response"),
	FIELD(struct watch_requests, partial, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "a gateway has not reported the whole period"),
	FIELD_END,
};
static const struct codec_schema watch_requests_schema = SCHEMA(watch_requests);

static const struct codec_field watch_route_fields[] = {
	FIELD(struct watch_route, key, CODEC_STRING),
	FIELD(struct watch_route, service, CODEC_NAME),
	FIELD(struct watch_route, verdict, CODEC_ENUM, .names = verdict_names),
	FIELD(struct watch_route, max_errors, CODEC_INT, .note = "in percent; 100: off"),
	FIELD(struct watch_route, before, CODEC_STRUCT, .schema = &watch_requests_schema),
	FIELD(struct watch_route, after, CODEC_STRUCT, .schema = &watch_requests_schema),
	FIELD(struct watch_route, instance, CODEC_STRING, .note = "it fails, while others answer"),
	FIELD(struct watch_route, burst, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "too many requests have failed, but only briefly"),
	FIELD(struct watch_route, next, CODEC_STRING, .note = "how to have the route measured"),
	FIELD_END,
};
static const struct codec_schema watch_route_schema = SCHEMA(watch_route);

static const struct codec_field watch_replicas_fields[] = {
	FIELD(struct watch_replicas, replicas, CODEC_INT),
	FIELD(struct watch_replicas, failing, CODEC_INT,
	      .note = "they restart repeatedly, stay unready or have ended"),
	FIELD(struct watch_replicas, unknown, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "they cannot be observed, or have only just become unready"),
	FIELD_END,
};
static const struct codec_schema watch_replicas_schema = SCHEMA(watch_replicas);

static const struct codec_field watch_service_fields[] = {
	FIELD(struct watch_service, name, CODEC_NAME),
	FIELD(struct watch_service, verdict, CODEC_ENUM, .names = verdict_names),
	FIELD(struct watch_service, restarts, CODEC_INT, .note = "during the watch"),
	FIELD(struct watch_service, reason, CODEC_STRING,
	      .note = "of one replica that fails, or else of one that is unknown"),
	FIELD(struct watch_service, before, CODEC_STRUCT, .schema = &watch_replicas_schema),
	FIELD(struct watch_service, after, CODEC_STRUCT, .schema = &watch_replicas_schema),
	FIELD_END,
};
static const struct codec_schema watch_service_schema = SCHEMA(watch_service);

static const struct codec_field watch_result_fields[] = {
	FIELD_KEY(struct watch_result, ns, "namespace", CODEC_NAME),
	FIELD(struct watch_result, deploy, CODEC_NAME),
	FIELD(struct watch_result, revision, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct watch_result, verdict, CODEC_ENUM, .names = verdict_names),
	FIELD(struct watch_result, reason, CODEC_STRING, .note = "why the revision is not judged"),
	FIELD(struct watch_result, watched_ms, CODEC_INT),
	FIELD_LIST(struct watch_result, routes, n_routes, CODEC_LIST, &watch_route_schema),
	FIELD_LIST(struct watch_result, services, n_services, CODEC_LIST, &watch_service_schema),
	FIELD(struct watch_result, logs, CODEC_STRV, .note = "the commands that show why it fails"),
	FIELD(struct watch_result, rollback, CODEC_ENUM, .names = rollback_names),
	FIELD_END,
};
const struct codec_schema watch_result_schema = SCHEMA(watch_result);

/* --- text */

static const char *const labels[] = {
	[WATCH_OFF] = "not judged (max_errors: off)",
	[WATCH_GOOD] = "good",
	[WATCH_UNMEASURED] = "not measured",
	[WATCH_TOO_FEW] = "too few requests to judge",
	[WATCH_NO_WORSE] = "already failing before",
	[WATCH_UNKNOWN] = "unknown",
	[WATCH_REGRESSED] = "worse",
};

static void put_requests(struct strbuf *line, const struct watch_requests *counts)
{
	strbuf_printf(line, "%" PRId64 " of %" PRId64 " requests failed%s", counts->errors,
		      counts->requests, counts->partial ? " (incomplete)" : "");
	if (counts->abandoned)
		strbuf_printf(line, " (%" PRId64 " abandoned)", counts->abandoned);
}

static char *route_line(const struct watch_route *route)
{
	struct strbuf line = { 0 };

	strbuf_printf(&line, "route %s to %s, %s: ", route->key, route->service,
		      labels[route->verdict]);
	if (route->next) {
		strbuf_puts(&line, route->next);
		return strbuf_steal(&line);
	}
	put_requests(&line, &route->after);
	if (route->instance)
		strbuf_printf(&line, ", and instance %s fails most of its own", route->instance);
	else if (route->burst)
		strbuf_puts(&line, ", but only briefly");
	else if (route->verdict == WATCH_REGRESSED)
		strbuf_printf(&line, ", and the limit is %" PRId64 "%%", route->max_errors);
	strbuf_printf(&line, "; before, ");
	put_requests(&line, &route->before);
	return strbuf_steal(&line);
}

static void put_replicas(struct strbuf *line, const struct watch_replicas *counts)
{
	strbuf_printf(line, "%" PRId64 " of %" PRId64 " replicas failing", counts->failing,
		      counts->replicas);
	if (counts->unknown)
		strbuf_printf(line, ", %" PRId64 " unknown", counts->unknown);
}

static char *service_line(const struct watch_service *service)
{
	struct strbuf line = { 0 };

	strbuf_printf(&line, "service %s, %s: %" PRId64 " restart%s, ", service->name,
		      labels[service->verdict], service->restarts,
		      service->restarts == 1 ? "" : "s");
	put_replicas(&line, &service->after);
	if (service->reason)
		strbuf_printf(&line, " (%s)", service->reason);
	strbuf_printf(&line, "; before, ");
	put_replicas(&line, &service->before);
	return strbuf_steal(&line);
}

char **watch_lines(const struct watch_result *result)
{
	char **lines = NULL;

	for (size_t i = 0; i < result->n_routes; i++)
		strv_push(&lines, route_line(&result->routes[i]));
	for (size_t i = 0; i < result->n_services; i++)
		if (result->services[i].verdict != WATCH_GOOD || result->services[i].restarts)
			strv_push(&lines, service_line(&result->services[i]));
	for (char **command = result->logs; command && *command; command++)
		strv_push(&lines, xasprintf("to see why, run `%s`", *command));
	return lines;
}

static void add_output(struct watch_result *result, const char *service, const char *since)
{
	strv_push_unique(&result->logs,
			 xasprintf("ployzctl logs %s/%s --since %s", result->ns, service, since));
}

void watch_add_logs(struct watch_result *result, const char *since)
{
	for (size_t i = 0; i < result->n_routes; i++)
		if (result->routes[i].verdict > WATCH_GOOD && result->routes[i].after.errors)
			add_output(result, result->routes[i].service, since);
	if (result->logs)
		strv_push(&result->logs,
			  xasprintf("ployzctl logs --gateway %s --since %s", result->ns, since));
	for (size_t i = 0; i < result->n_services; i++)
		if (result->services[i].after.failing || result->services[i].restarts)
			add_output(result, result->services[i].name, since);
}
