/* Decides on which ports a new instance must answer like the old one, and judges its failed probes
 * while it starts (pure). */
#include "leased/rollout/rollout.h"

#define ANY_HOST "localhost"
#define SHOW_FIRST_USEC (5 * 1000000ULL)
#define SHOW_AGAIN_USEC (15 * 1000000ULL)
/* Unlike 502 and 503, this status is not how a service reports that it is still starting. */
#define ERROR_STATUS 500
#define ERROR_USEC (10 * 1000000ULL)

bool answers_may_be_waived(const struct rollout *r)
{
	return streq(r->request->verb, "deploy") || streq(r->request->verb, "rollback");
}

/* Another protocol could take a request for data, so only the usual ports of web servers get one.
 */
static bool is_web_port(int64_t port)
{
	static const int64_t ranges[][2] = {
		{ 80, 89 },	{ 1337, 1337 }, { 1880, 1880 }, { 2368, 2368 }, { 3000, 3099 },
		{ 4000, 4099 }, { 4200, 4200 }, { 4567, 4567 }, { 5000, 5009 }, { 5173, 5173 },
		{ 5678, 5678 }, { 8000, 8099 }, { 8501, 8501 }, { 8888, 8888 }, { 9292, 9292 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(ranges); i++)
		if (port >= ranges[i][0] && port <= ranges[i][1])
			return true;
	return false;
}

/* Returns NULL for a route that leads to no TCP port. */
static const struct port *port_of(const struct service *service, const struct route_spec *route)
{
	const char *name = route->http ? route->http->port : route->tcp->port;

	if (!name || (route->http && route->http->options.redirect))
		return NULL;
	return service_port(service, name);
}

/* Returns the Host of a request to the route's port, or NULL if it may not speak plain HTTP/1. */
static const char *host_of(const struct route_spec *route, const struct port *port)
{
	const struct http_route *http = route->http;

	if (!http)
		return !route->tcp->proxy_protocol &&
				       (is_web_port(port->port) || is_web_port(route->tcp->listen))
			       ? ANY_HOST
			       : NULL;
	if (http->options.tls.mode == TLS_PASSTHROUGH || http->options.proxy_protocol ||
	    http->options.protocol != BACKEND_HTTP1)
		return NULL;
	for (char **host = http->hosts; host && *host; host++)
		if (!strchr(*host, '*') && !streq(*host, ROUTE_DEFAULT_HOST))
			return *host;
	return ANY_HOST;
}

bool answers_is_site(const struct service *service)
{
	for (size_t i = 0; i < service->n_routes; i++) {
		const struct port *port = port_of(service, &service->routes[i]);

		if (port && (service->routes[i].http || host_of(&service->routes[i], port)))
			return true;
	}
	return false;
}

static void add(struct port_checks *checks, int64_t port, const char *host)
{
	for (size_t i = 0; i < checks->count; i++)
		if (checks->items[i].port == port)
			return;
	*array_add(checks->items, checks->count) =
		(struct port_check){ .port = port, .host = xstrdup(host) };
}

static void add_ports(struct port_checks *checks, const struct service *service)
{
	int64_t number = 0;

	for (size_t i = 0; i < service->n_routes; i++) {
		const struct port *port = port_of(service, &service->routes[i]);

		if (port)
			add(checks, port->port, host_of(&service->routes[i], port));
	}
	for (size_t i = 0; i < service->n_publish; i++) {
		const struct port *port = service_port(service, service->publish[i].port);

		if (port && port->protocol == PROTOCOL_TCP)
			add(checks, port->port, is_web_port(port->port) ? ANY_HOST : NULL);
	}
	for (char **text = service->expose; text && *text; text++)
		if (int_parse(*text, 1, UINT16_MAX, &number) == 0)
			add(checks, number, is_web_port(number) ? ANY_HOST : NULL);
}

static bool has_probe(const struct service *service)
{
	const struct ready *ready = service->ready;

	return ready && (ready->http || ready->tcp || ready->exec || ready->running);
}

struct port_checks *answers_list(const struct rollout *r, const struct candidate *c)
{
	_cleanup_(port_checks_freep) struct port_checks *checks = codec_new(&port_checks_schema);
	const bool probed = has_probe(c->service);

	add_ports(checks, c->service);
	for (size_t i = 0; (probed || !answers_may_be_waived(r)) && i < checks->count; i++)
		free(steal(checks->items[i].host));
	return checks->count ? steal(checks) : NULL;
}

static char *key_of(const struct route_spec *route)
{
	return route->http ? route_key_http(route->http->hosts[0], route->http->path)
			   : route_key_tcp(route->tcp->listen);
}

int64_t answers_old_port(const struct rollout *r, const struct candidate *c, int64_t port)
{
	const struct head_service *before = head_service(r->base, c->service->name);

	for (size_t i = 0; before && i < c->service->n_routes; i++) {
		const struct port *now = port_of(c->service, &c->service->routes[i]), *old = NULL;
		_cleanup_free_ char *key = key_of(&c->service->routes[i]);
		const struct head_route *route = head_route(r->base, key);

		if (now && now->port == port && route && streq(route->service, before->name))
			old = head_service_port(before, route->port);
		if (old)
			return old->port;
	}
	return port;
}

/* A line is sent only to the namespace's operators, so it may have the output of the probe. One
 * replica stands for its service. */
static void show(struct rollout *r, const struct candidate *c, const char *text)
{
	_cleanup_free_ char *message = xasprintf("not ready yet: %s", text);
	struct progress progress = { .kind = PROGRESS_LINE,
				     .machine = c->slot->machine,
				     .service = c->slot->service,
				     .slot = c->slot->slot,
				     .instance = c->instance,
				     .message = message };

	if (c->shown_miss &&
	    (streq(text, c->shown_miss) || r->now_usec - c->shown_usec < SHOW_AGAIN_USEC))
		return;
	r->ops->progress(r, &progress);
	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *replica = r->candidates[i];

		if (replica->service != c->service)
			continue;
		free(replica->shown_miss);
		replica->shown_miss = xstrdup(text);
		replica->shown_usec = r->now_usec;
	}
}

/* Returns whether the error page has lasted for too long. */
static bool take_error(const struct rollout *r, struct candidate *c, bool error)
{
	if (!error)
		c->error_usec = 0;
	else if (!c->error_usec)
		c->error_usec = r->now_usec;
	return error && r->now_usec - c->error_usec >= ERROR_USEC;
}

enum phase_result answers_take_miss(struct rollout *r, struct candidate *c,
				    const struct probe_miss *miss)
{
	c->error_page = miss && miss->status == ERROR_STATUS;
	if (miss && r->now_usec - c->ran_usec >= SHOW_FIRST_USEC)
		show(r, c, miss->text);
	if (!take_error(r, c, c->error_page && !crashes_are_excused(r, c)) || !miss)
		return PHASE_WAIT;
	return rollout_failf(r, FAILURE_FAILED, NEXT_PORT_CHECK,
			     "cannot start service %s, slot %lld on machine %s: %s",
			     c->service->name, (long long)c->slot->slot, c->slot->machine,
			     miss->text);
}

/* --- a kept proxy, whose page shows whether the application behind it works */

const struct candidate *answers_upstream(const struct rollout *r, const struct candidate *c)
{
	if (!c->service->follow_addresses || has_probe(c->service) || !answers_may_be_waived(r))
		return NULL;
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *other = r->candidates[i];

		if (other->action == SLOT_REPLACE && other->slot->keeps_address &&
		    service_follows(c->service, other->service->name))
			return other;
	}
	return NULL;
}

enum phase_result answers_take_page(struct rollout *r, struct candidate *c,
				    const struct port_check *failed)
{
	const struct candidate *upstream = answers_upstream(r, c);
	_cleanup_free_ char *text = NULL;
	const bool lasts = take_error(r, c,
				      failed && failed->status == ERROR_STATUS &&
					      !crashes_are_excused(r, upstream));

	if (!failed)
		return PHASE_DONE;
	if (failed->status)
		text = xasprintf("now answers GET / on port %lld with status %lld",
				 (long long)failed->port, (long long)failed->status);
	else
		text = xasprintf("no longer answers GET / on port %lld", (long long)failed->port);
	if (r->now_usec - r->phase_usec >= SHOW_FIRST_USEC)
		show(r, c, text);
	if (!lasts && r->now_usec - r->phase_usec < candidate_ready_usec(upstream))
		return PHASE_WAIT;
	return rollout_failf(r, FAILURE_FAILED,
			     NEXT_PORT_CHECK "; if that service does not reconnect, restart it, "
					     "and write `restart: true` under its `depends_on`",
			     "cannot replace service %s: service %s, which uses it, %s",
			     upstream->service->name, c->service->name, text);
}
