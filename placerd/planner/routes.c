/* Routes (pure): refuses conflicting routes and lists the changes to the committed routes. */
#include "placerd/planner/planner.h"

#include "lib/base/address.h"
#include "lib/model/namespace/takeover.h"

static void add_listens(struct planning *planning, const struct head *head)
{
	planning->https |= head_has_tls(head);
	for (size_t i = 0; i < head->n_routes; i++)
		if (!head->routes[i].host)
			*array_add(planning->listens, planning->n_listens) =
				(struct listen){ head->routes[i].listen, head->ns };
}

void listens_make(struct planning *planning)
{
	add_listens(planning, planning->wanted);
	for (size_t i = 0; i < planning->input->n_others; i++)
		add_listens(planning, planning->input->others[i].head);
}

/* The manifest path of one of the head's routes; owned by the caller. */
static char *route_path(const struct manifest *manifest, const struct head_route *route)
{
	const struct service *service = manifest_service(manifest, route->service);

	for (size_t i = 0; service && i < service->n_routes; i++) {
		const struct http_route *http = service->routes[i].http;
		const struct tcp_route *tcp = service->routes[i].tcp;

		if (tcp && !route->host && tcp->listen == route->listen)
			return xasprintf("services.%s.routes[%zu].tcp.listen", service->name, i);
		for (size_t j = 0; http && route->host && http->hosts[j]; j++) {
			_cleanup_free_ char *key = route_key_http(
				route_options_host(&http->options, http->hosts[j]), http->path);

			if (streq(key, route->key))
				return xasprintf("services.%s.routes[%zu].http.hosts[%zu]",
						 service->name, i, j);
		}
	}
	return xasprintf("services.%s.routes", route->service);
}

static void check_owner(struct planning *planning, const struct route_owners *owners,
			const struct head_route *route)
{
	_cleanup_(route_conflict_clear) struct route_conflict conflict = { 0 };
	_cleanup_free_ char *hint = NULL;

	if (!route_conflict_of(owners, planning->wanted, route, &conflict))
		return;
	hint = xasprintf("choose another %s remove the route from namespace %s first%s%s",
			 route->host ? "host or path," : "port, or", conflict.ns,
			 route->host ? ", or have that namespace's manifest grant the host to "
				     : "",
			 route->host ? planning->wanted->ns : "");
	plan_refuse(planning, route_path(planning->input->manifest, route),
		    conflict.reserved ? "choose another path" : hint, "cannot claim route %s: %s",
		    route->key, conflict.reason);
}

/* Whether the route was claimed earlier. If so, a listening socket with no known owner may belong
 * to the gateway. */
static bool was_claimed(const struct plan_input *input, const char *key)
{
	for (size_t i = 0; input->routes && i < input->routes->n_claims; i++)
		if (streq(input->routes->claims[i].claim->key, key))
			return true;
	return false;
}

/* Describes the program that listens on this port at the machine's gateway address, or returns
 * NULL. The caller owns the string. */
static char *listener(const struct plan_input *input, const struct probe *probe, int64_t port,
		      bool https, bool *ret_known)
{
	*ret_known = true;
	if (https && gateway_has_https(probe, port, NULL))
		return xstrdup("the gateway's HTTPS frontend");
	if (gateway_has_port(probe, port, NULL))
		return xstrdup("the gateway's HTTP frontend");
	for (size_t i = 0; i < probe->n_host_ports; i++) {
		const struct host_port *taken = &probe->host_ports[i];

		if (taken->port != port || taken->protocol != PROTOCOL_TCP ||
		    !addresses_overlap(taken->address, probe->gateway_address) ||
		    takeover_frees(input->takeover, probe->machine, taken))
			continue;
		*ret_known = taken->owner;
		return taken->owner ? xasprintf("service %s", taken->owner)
				    : xstrdup("a program outside the cluster");
	}
	return NULL;
}

static bool is_resolver(const struct machine_view *view, int64_t port)
{
	const char *address = view->probe->gateway_address;

	return resolver_has_port(
		view, &(struct host_port){
			      .port = port,
			      .protocol = PROTOCOL_TCP,
			      .address = (char *)(streq(address, "*") ? "0.0.0.0" : address) });
}

/* The gateway of every machine listens on the port of a tcp route. */
static void check_listen(struct planning *planning, const struct head_route *route)
{
	const struct plan_input *input = planning->input;
	_cleanup_free_ char *first = NULL, *more = NULL;
	const char *machine = NULL;
	bool claimed = was_claimed(input, route->key), known = false;
	size_t count = 0;

	for (size_t i = 0; i < planning->n_hosts; i++) {
		const struct machine_view *view = planning->hosts[i].view;
		bool this_known;
		_cleanup_free_ char *who =
			view->probe ? listener(planning->input, view->probe, route->listen,
					       planning->https, &this_known)
				    : NULL;

		if (!who)
			continue;
		if (is_resolver(view, route->listen)) {
			plan_refuse(planning, route_path(input->manifest, route), NEXT_RESOLVER,
				    "cannot serve route %s: " RESOLVER_OWNER
				    ", has that port on every machine",
				    route->key);
			return;
		}
		if (!this_known && claimed) {
			plan_warn(planning, WARNING_ROUTE_PORT_TAKEN,
				  OBJECT_OF(route->key, view->member->id), NEXT_NONE,
				  "route %s: on machine %s, %s listens on that port; unless that "
				  "program is the gateway, the route cannot be served there",
				  route->key, view->member->id, who);
		} else if (count++ == 0) {
			first = steal(who);
			machine = view->member->id;
			known = this_known;
		}
	}
	if (!count)
		return;
	more = count > 1 ? xasprintf(" (and on %zu other machine%s)", count - 1,
				     count == 2 ? "" : "s")
			 : xstrdup("");
	plan_refuse(planning, route_path(input->manifest, route),
		    known ? "choose another port, or first remove the published port in a separate "
			    "deploy"
			  : "choose another port, or stop that program",
		    "cannot serve route %s: %s listens on port %lld of machine %s%s", route->key,
		    first, (long long)route->listen, machine, more);
}

/* Describes what has the machine's HTTPS port, or returns NULL. The caller owns the string. */
static char *https_user(const struct planning *planning, const struct probe *probe)
{
	const struct head *head = planning->input->head;
	/* The gateway may be the unknown program. */
	bool taken = probe->passes_https || (head && head_has_tls(head));

	for (size_t i = 0; i < planning->input->n_others; i++)
		taken |= head_has_tls(planning->input->others[i].head);
	for (size_t i = 0; i < planning->n_listens; i++)
		if (gateway_has_https(probe, planning->listens[i].port, NULL))
			return xasprintf("route tcp/%lld of namespace %s",
					 (long long)planning->listens[i].port,
					 planning->listens[i].ns);
	for (size_t i = 0; i < probe->n_host_ports; i++) {
		const struct host_port *port = &probe->host_ports[i];
		_cleanup_free_ char *key = route_key_tcp(port->port);

		if (port->protocol != PROTOCOL_TCP ||
		    !gateway_has_https(probe, port->port, port->address) ||
		    takeover_frees(planning->input->takeover, probe->machine, port))
			continue;
		if (port->owner)
			return xasprintf("service %s", port->owner);
		if (!taken && !(head && head_route(head, key)))
			return xstrdup("a program outside the cluster");
	}
	return NULL;
}

/* The gateway of every machine listens for HTTPS once a route has TLS. */
static void check_https(struct planning *planning, const struct head_route *route)
{
	for (size_t i = 0; i < planning->n_hosts; i++) {
		const struct machine_view *view = planning->hosts[i].view;
		_cleanup_free_ char *who = view->probe ? https_user(planning, view->probe) : NULL;

		if (!who)
			continue;
		plan_refuse(planning, route_path(planning->input->manifest, route),
			    "free the port first, or set `gateway-https` on that machine",
			    "cannot serve route %s over HTTPS: %s uses %s on machine %s",
			    route->key, who, view->probe->gateway_https[0], view->member->id);
		return;
	}
}

/* Only the owner of a host decides about its TLS. */
static void check_tls_owner(struct planning *planning, const struct route_owners *owners,
			    const struct head_route *route)
{
	_cleanup_(route_conflict_clear) struct route_conflict conflict = { 0 };
	_cleanup_free_ char *key = route_key_http(route->host, NULL);
	const struct head_route root = { .key = key, .host = route->host, .path = (char *)"/" };

	if (!route_conflict_of(owners, planning->wanted, route, NULL) &&
	    route_conflict_of(owners, planning->wanted, &root, &conflict))
		plan_warn(planning, WARNING_ROUTE_TLS_IGNORED, OBJECT_OF(route->key), NEXT_NONE,
			  "route %s: `tls` has no effect, because namespace %s owns the host and "
			  "decides",
			  route->key, conflict.ns);
}

static const struct head_route *committed_route(const struct planning *planning, const char *key)
{
	return planning->input->head ? head_route(planning->input->head, key) : NULL;
}

/* Warns about another namespace's routes that will no longer be served because this plan revokes
 * their grant. */
static void warn_ungranted(struct planning *planning, const struct head *other,
			   const struct route_owners *before, const struct route_owners *after)
{
	for (size_t i = 0; i < other->n_routes; i++) {
		const struct head_route *route = &other->routes[i];
		_cleanup_(route_conflict_clear) struct route_conflict conflict = { 0 };

		if (route_conflict_of(before, other, route, NULL) ||
		    !route_conflict_of(after, other, route, &conflict))
			continue;
		plan_warn(
			planning, WARNING_ROUTE_LOSES_GRANT, OBJECT_OF(conflict.key, other->ns),
			NEXT_NONE,
			"route %s of namespace %s will lose its grant and no longer be served: %s",
			conflict.key, other->ns, conflict.reason);
	}
}

static void check_grants(struct planning *planning, const struct route_owners *owners)
{
	const struct plan_input *input = planning->input;
	_cleanup_free_ const struct head **heads =
		xcalloc(input->n_others + 1, sizeof(struct head *));
	struct route_known known = { .heads = heads, .n_heads = 1 };
	_cleanup_(route_owners_freep) struct route_owners *after = NULL;

	if (!input->head || !input->head->n_grants || !input->routes)
		return;
	heads[0] = planning->wanted;
	for (size_t i = 0; i < input->n_others; i++)
		heads[known.n_heads++] = input->others[i].head;
	known.claims = input->routes->claims;
	known.n_claims = input->routes->n_claims;
	known.unreadable = input->routes->unreadable;
	after = route_owners_new(&known);
	for (size_t i = 0; i < input->n_others; i++)
		warn_ungranted(planning, input->others[i].head, owners, after);
}

void routes_check(struct planning *planning)
{
	const struct plan_input *input = planning->input;
	static const struct route_known nothing = { .n_claims = 0 };
	_cleanup_(route_owners_freep) struct route_owners *owners =
		route_owners_new(input->routes ? input->routes : &nothing);
	/* A namespace that has TLS already is not blocked by a port that was taken later. */
	bool secure = input->head && head_has_tls(input->head);

	for (size_t i = 0; i < planning->wanted->n_routes; i++) {
		const struct head_route *route = &planning->wanted->routes[i];

		check_owner(planning, owners, route);
		if (!route->host && !committed_route(planning, route->key))
			check_listen(planning, route);
		if (!route->options.tls.mode)
			continue;
		check_tls_owner(planning, owners, route);
		if (!secure)
			check_https(planning, route);
		secure = true;
	}
	check_grants(planning, owners);
}

static bool same_route(const struct head_route *a, const struct head_route *b)
{
	return streq(a->service, b->service) && streq(a->port, b->port) && a->strip == b->strip &&
	       route_options_equal(&a->options, &b->options);
}

static void add_row(struct plan *plan, const char *key, const char *service,
		    enum route_action action)
{
	*array_add(plan->routes, plan->n_routes) = (struct plan_route){
		.key = xstrdup(key),
		.service = xstrdup(service),
		.action = action,
	};
}

void routes_plan(struct planning *planning)
{
	const struct head *wanted = planning->wanted, *head = planning->input->head;

	for (size_t i = 0; i < wanted->n_routes; i++) {
		const struct head_route *route = &wanted->routes[i];
		const struct head_route *was = committed_route(planning, route->key);

		add_row(planning->plan, route->key, route->service,
			!was			 ? ROUTE_ADD
			: same_route(was, route) ? ROUTE_KEEP
						 : ROUTE_CHANGE);
		protection_warn(planning, route, was);
	}
	protection_warn_open(planning);
	for (size_t i = 0; head && i < head->n_routes; i++)
		if (!head_route(wanted, head->routes[i].key))
			add_row(planning->plan, head->routes[i].key, NULL, ROUTE_REMOVE);
}
