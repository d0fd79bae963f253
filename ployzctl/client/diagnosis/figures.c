/* Reduces the gateways' histories to the current figures of a route (pure). */
#include "ployzctl/client/diagnosis/figures.h"

static const struct codec_field route_figures_fields[] = {
	FIELD(struct route_figures, period_ms, CODEC_INT, .note = "the time that is counted"),
	FIELD(struct route_figures, requests, CODEC_INT,
	      .note = "of all routes to the same port of the service"),
	FIELD(struct route_figures, errors, CODEC_INT, .note = "those of them that failed"),
	FIELD(struct route_figures, abandoned, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "the errors in which the client left before a response"),
	FIELD(struct route_figures, response_ms, CODEC_INT,
	      .note = "mean time until the response began; 0 without requests"),
	FIELD(struct route_figures, slow, CODEC_INT,
	      .note = "requests whose response began after more than a second"),
	FIELD(struct route_figures, partial, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "a gateway has not reported its requests"),
	FIELD_END,
};
const struct codec_schema route_figures_schema = SCHEMA(route_figures);

bool figures_exist(const struct head_route *route)
{
	return route->host && route->options.tls.mode != TLS_PASSTHROUGH &&
	       !route->options.redirect;
}

char *figures_remedy(const struct head_route *route)
{
	/* Recognises a Compose file by a port named `tcp-NUMBER`, because the translator of Compose
	 * files generates such names. */
	const bool compose = str_starts(route->port, "tcp-");
	const char *open = compose ? "x-ployz: {" : "", *close = compose ? "}" : "";

	if (!route->host)
		return xasprintf("if it carries HTTP, write `%sroutes: [{http: {port: %s, hosts: "
				 "[HOST]}}]%s`, which moves it from port %lld to port 80",
				 open, route->port + (compose ? strlen("tcp-") : 0), close,
				 (long long)route->listen);
	if (route->options.tls.mode != TLS_PASSTHROUGH)
		return NULL;
	return xasprintf("if the service has a port for plain HTTP, write `%sroutes: [{http: "
			 "{port: PORT, hosts: [%s], tls: auto}}]%s`",
			 open, *route->host == '*' ? "HOST" : route->host, close);
}

void figures_note_unmeasured(const struct head *head, struct problem_list *notes)
{
	for (size_t i = 0; i < head->n_routes; i++) {
		const struct head_route *route = &head->routes[i];
		_cleanup_free_ char *remedy = figures_remedy(route);

		if (remedy)
			problem_add(notes, PROBLEM_ROUTE_UNMEASURED,
				    OBJECT_OF(head->ns, route->key), next_step_new("%s", remedy),
				    "the responses of route %s to %s/%s are not measured",
				    route->key, head->ns, route->service);
	}
}

struct route_figures *figures_of(const struct answers *answers, const char *ns,
				 const struct head_route *route)
{
	const struct traffic_sum sum = traffic_sum(answers, ns, route, 0, FIGURES_PERIOD_MS);
	struct route_figures figures = {
		.period_ms = sum.covered_ms,
		.requests = sum.requests,
		.errors = sum.errors,
		.abandoned = sum.abandoned,
		.slow = MIN2(sum.slow, sum.requests),
		.response_ms = sum.requests ? sum.total_ms / sum.requests : 0,
	};

	if (!figures_exist(route) || !sum.covered_ms)
		return NULL;
	for (size_t i = 0; i < answers->count; i++)
		figures.partial |= traffic_source_of(&answers->items[i]) != TRAFFIC_ANSWERED;
	return codec_copy(&route_figures_schema, &figures);
}
