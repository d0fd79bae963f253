/* Decides on which ports a new instance must answer like the old one, and judges its failed probes
 * while it starts (pure). */
#include "leased/rollout/rollout.h"

#include "lib/model/rules/http-port.h"

#define SHOW_FIRST_USEC (5 * 1000000ULL)
#define SHOW_AGAIN_USEC (15 * 1000000ULL)
/* Unlike 502 and 503, this status is not how a service reports that it is still starting. */
#define ERROR_STATUS 500
#define ERROR_USEC (10 * 1000000ULL)

bool answers_may_be_waived(const struct rollout *r)
{
	return operation_has(r->request->verb, TRAIT_NEW_CODE);
}

bool answers_is_site(const struct service *service)
{
	for (size_t i = 0; i < service->n_routes; i++) {
		const struct port *port = service_route_port(service, &service->routes[i]);

		if (port && (service->routes[i].http ||
			     port_speaks_http(service, port->port, HTTP_GUESSED)))
			return true;
	}
	return false;
}

/* A guess that the port has a page is safe, because the new instance must only answer if the old
 * one does. */
static void add(struct port_checks *checks, const struct service *service, int64_t port)
{
	for (size_t i = 0; i < checks->count; i++)
		if (checks->items[i].port == port)
			return;
	*array_add(checks->items, checks->count) =
		(struct port_check){ .port = port, .host = xstrdup(port_page_host(service, port)) };
}

static void add_ports(struct port_checks *checks, const struct service *service)
{
	int64_t number = 0;

	for (size_t i = 0; i < service->n_routes; i++) {
		const struct port *port = service_route_port(service, &service->routes[i]);

		if (port)
			add(checks, service, port->port);
	}
	for (size_t i = 0; i < service->n_publish; i++) {
		const struct port *port = service_port(service, service->publish[i].port);

		if (port && port->protocol == PROTOCOL_TCP)
			add(checks, service, port->port);
	}
	for (char **text = service->expose; text && *text; text++)
		if (int_parse(*text, 1, UINT16_MAX, &number) == 0)
			add(checks, service, number);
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
		const struct port *now = service_route_port(c->service, &c->service->routes[i]),
				  *old = NULL;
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

/* --- the status of the page, with which a failover compares */

/* A request can lengthen a pause, so only a recorded error page is tested again. A release with
 * --no-port-check may bring one. */
bool answers_wants_page(const struct rollout *r, const struct candidate *c)
{
	const struct head_service *before =
		r->base ? head_service(r->base, c->service->name) : NULL;

	return answers_may_be_waived(r) && !c->page_status && !c->finished &&
	       service_page_port(c->service) &&
	       (!before || !before->page_status || before->page_status == ERROR_STATUS ||
		r->request->no_port_check);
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
	_cleanup_free_ char *fault = NULL, *text = NULL;
	const bool lasts = take_error(r, c,
				      failed && failed->status == ERROR_STATUS &&
					      !crashes_are_excused(r, upstream));

	if (!failed)
		return PHASE_DONE;
	fault = page_fault(&(struct page_change){ .service = c->service,
						  .port = failed->port,
						  .before = PAGE_WORKED,
						  .status = failed->status });
	text = xasprintf("now %s", fault);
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
