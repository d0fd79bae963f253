/* Problems: reports what prevents the gateway from serving the current view. */
#include "routed/routed.h"

char *routed_route_error(const struct routed *routed, const struct table_route *route)
{
	const struct table_backend *backend = table_backend(routed->table, route->owner);
	_cleanup_free_ char *name = backend ? table_backend_name(backend) : NULL;

	if (route->error)
		return xstrdup(route->error);
	if (routed->http_error && route->kind != KIND_TCP)
		return xstrdup(routed->http_error);
	/* HAProxy cannot add backends or listen on new ports without a reload. */
	if (routed->known && routed->reload_error && name &&
	    !diff_can_serve(routed->table, &routed->actual, route))
		return xasprintf("HAProxy has no backend for the route: %s", routed->reload_error);
	return NULL;
}

const char *routed_route_lack(const struct routed *routed, const struct table_route *route)
{
	if (route->lacks || !route->owner || !route->options.tls.mode)
		return route->lacks;
	if (routed->reload_error && !actual_has_backend(&routed->actual, HAS_HTTPS))
		return routed->reload_error;
	if (tls_has_certificate(route->options.tls.mode) &&
	    !loader_has(routed->loader, route->host))
		return "HAProxy has not loaded the certificate yet";
	return NULL;
}

/* A hung HAProxy is reported after SILENT_USEC, before its session times out. */
char *routed_proxy_error(const struct routed *routed)
{
	uint64_t silent = boot_now_usec() - routed->answered_usec;

	if (routed->proxy_error)
		return xstrdup(routed->proxy_error);
	if (!routed->answered_usec)
		return xasprintf("HAProxy has not answered yet at %s", routed->socket);
	if (silent < SILENT_USEC)
		return NULL;
	return xasprintf("HAProxy does not answer at %s: %s", routed->socket, strerror(ETIMEDOUT));
}

const char *routed_error(const struct routed *routed)
{
	if (routed->proxy_error)
		return routed->proxy_error;
	if (routed->files_error)
		return routed->files_error;
	return projection_stale_since(routed->projection)
		       ? projection_stale_reason(routed->projection)
		       : NULL;
}

/* Counts the ready instances on a machine; an instance with several routes counts once. */
static size_t left_out_on(const struct table *table, const char *machine)
{
	_cleanup_(map_clear_borrowed) struct map instances = MAP_INIT;

	for (size_t i = 0; i < table->n_backends; i++)
		for (size_t j = 0; j < table->backends[i].n_servers; j++) {
			const struct table_server *server = &table->backends[i].servers[j];

			if (server_is_ready(server) && streq(server->machine, machine))
				map_put(&instances, server->instance, (void *)server);
		}
	return instances.count;
}

static void check_machines(const struct routed *routed, struct problem_list *list)
{
	_cleanup_(strv_freep) char **machines =
		observation_list(observer_observation(routed->observer), OBSERVED_UNREACHABLE);

	for (char **machine = machines; machine && *machine; machine++) {
		size_t count = left_out_on(routed->table, *machine);
		struct problem *problem;

		if (!count)
			continue;
		problem =
			problem_add(list, PROBLEM_PEER_UNREACHABLE, OBJECT_OF(*machine),
				    next_step_new("run `ployzctl machine rtt %s`",
						  routed->config->daemon.machine),
				    "machine %s unreachable: its %zu ready instance%s receive%s no "
				    "requests until the machine answers",
				    *machine, count, count == 1 ? "" : "s", count == 1 ? "s" : "");
		problem->peer = xstrdup(*machine);
	}
}

/* The error may be that of a reload, whose own step then comes first. */
static void add_proxy_error(const struct routed *routed, enum problem_kind kind, const char *error,
			    struct next_step next, struct problem_list *list)
{
	const char *own = streq(error, routed->reload_error) ? routed->reload_step : NULL;
	_cleanup_free_ char *reason = next_strip(error, own);

	if (own) {
		_cleanup_free_ char *general = next.text;

		next = next_step_new("%s; %s", own, general);
	}
	problem_add(list, kind, NULL, next, "%s", reason);
}

/* HAProxy cannot start if an HTTP port is in use, so check the ports too. */
static void check_proxy(const struct routed *routed, struct problem_list *list)
{
	_cleanup_free_ char *error = routed_proxy_error(routed);

	for (size_t i = 0; error && i < routed->n_taken; i++)
		check_port(list, (unsigned)routed->taken[i], "ployz-gateway");
	if (error)
		add_proxy_error(routed, PROBLEM_PROXY_UNREACHABLE, error, next_restart("gateway"),
				list);
	if (routed->reload_error)
		add_proxy_error(routed, PROBLEM_PROXY_RELOAD_FAILED, routed->reload_error,
				next_log("gateway"), list);
	if (routed->files_error) {
		_cleanup_free_ char *reason = next_strip(routed->files_error, NEXT_RETRYING);

		problem_add(list, PROBLEM_PROXY_FILES_UNWRITABLE, NULL, next_of_hint(NEXT_RETRYING),
			    "%s", reason);
	}
	if (routed->keys.error)
		problem_raise(list, PROBLEM_PROXY_KEYS_UNUSABLE, NULL, next_restart("certd"), "%s",
			      routed->keys.error);
	if (routed->keys.offers.https_error)
		problem_raise(list, PROBLEM_HTTPS_UNAVAILABLE, NULL,
			      next_step_new("free the port, or set `gateway-https`"), "%s",
			      routed->keys.offers.https_error);
	if (routed->http_error)
		problem_raise(
			list, PROBLEM_HTTP_UNAVAILABLE, NULL,
			next_step_new(
				"%s",
				routed->config->fallback.http
					? "move the proxy that has the port to the fallback's ports"
					: "deploy the Compose project that has the port, or stop "
					  "it; for a proxy, see \"Keep an existing proxy\" in the "
					  "manual"),
			"%s", routed->http_error);
	if (routed->ipv6_error)
		problem_raise(list, PROBLEM_IPV6_UNAVAILABLE, NULL,
			      next_step_new("free the port, or change `gateway-ipv6`"), "%s",
			      routed->ipv6_error);
}

/* Returns the next step with which the route's error may end, or NULL; owned by the caller. */
static char *included_step(const struct routed *routed, const struct table_route *route)
{
	if (!route->error)
		return xstrdup(routed->reload_step);
	if (route->unclaimed)
		return xasprintf(NEXT_CLAIM, route->ns);
	return route->kind == KIND_TCP ? xstrdup(NEXT_RETRYING) : NULL;
}

static struct next_step route_next_step(const struct table_route *route, const char *included)
{
	if (included && route->kind != KIND_TCP)
		return next_of_hint(included);
	if (!route->error)
		return next_log("gateway");
	if (route->kind == KIND_TCP)
		return next_step_new("free the port, or deploy the service with a different port");
	return next_step_new("correct the route or the grant, and deploy again");
}

static void check_route(const struct routed *routed, const struct table_route *route,
			struct problem_list *list)
{
	_cleanup_free_ char *error = routed_route_error(routed, route), *step = NULL,
			    *reason = NULL;
	struct problem *problem;

	if (!error)
		return;
	step = included_step(routed, route);
	reason = next_strip(error, step);
	problem = problem_add(
		list, PROBLEM_ROUTE_REFUSED, OBJECT_OF(route->ns, route->service, route->key),
		route_next_step(route, step), "route %s of %s/%s not served by the gateway: %s",
		route->key, route->ns, route->service, reason);
	if (!problem->route)
		problem->route = xstrdup(route->key);
}

static void check(struct problem_list *list, void *userdata)
{
	const struct routed *routed = userdata;
	const struct table *table = routed->table;

	check_proxy(routed, list);
	greeter_check(routed->http_greeter, list);
	greeter_check(routed->https_greeter, list);
	inspector_check(routed->inspector, list);
	check_projection(list, routed->projection);
	check_machines(routed, list);
	for (size_t i = 0; i < table->n_held; i++)
		problem_add(list, PROBLEM_ENTRY_UNDECODABLE, OBJECT_OF(table->held[i].reason),
			    next_step_new("serving its last good entry"), "cannot decode %s",
			    table->held[i].reason);
	for (size_t i = 0; i < table->n_routes; i++)
		check_route(routed, &table->routes[i], list);
}

const struct health_ops routed_health = { .check = check };
