/* Bus: serves the `applied`, `drained`, `routes`, `traffic`, `failures` and `status` endpoints. */
#include "routed/routed.h"

/* A `routes` request gets the last known state if HAProxy does not answer in this time. */
#define ROUTES_WAIT_USEC 250000ull

#include "lib/daemon/libraries.h"

static void on_applied(struct bus_call *call, _unused_ void *request, void *userdata)
{
	if (confirmation_add_applied(userdata, call))
		sync_confirm(userdata);
}

static void on_drained(struct bus_call *call, _unused_ void *request, void *userdata)
{
	if (confirmation_add_drained(userdata, call))
		sync_poll(userdata);
}

static enum route_server_state view_state(const struct table_server *server)
{
	static const enum route_server_state states[] = {
		[SERVER_DOWN] = ROUTE_SERVER_DOWN,
		[SERVER_DRAIN] = ROUTE_SERVER_DRAIN,
		[SERVER_HELD] = ROUTE_SERVER_HELD,
		[SERVER_READY] = ROUTE_SERVER_READY,
	};

	if (server_is_open(server))
		return ROUTE_SERVER_READY;
	if (server_is_ready(server))
		return server->unreached ? ROUTE_SERVER_UNREACHABLE : ROUTE_SERVER_RETURNED;
	return states[server->address ? server->state : SERVER_DOWN];
}

static const struct actual_server *in_role(const struct routed *routed, const char *backend,
					   const struct table_server *server, enum server_role role)
{
	_cleanup_free_ char *name = role_name(server->instance, role);

	return actual_server(&routed->actual, backend, name);
}

static bool is_failing(const struct routed *routed, const char *backend,
		       const struct table_server *server)
{
	const struct actual_server *actual = in_role(routed, backend, server, ROLE_NEAR);

	return server_is_open(server) && actual && actual->failing;
}

static bool uses_near(const struct routed *routed, const char *name,
		      const struct table_backend *backend)
{
	for (size_t i = 0; i < backend->n_servers; i++)
		if (!backend->servers[i].far && server_is_open(&backend->servers[i]) &&
		    !is_failing(routed, name, &backend->servers[i]))
			return true;
	return false;
}

static void view_server(const struct routed *routed, const char *backend,
			const struct table_server *server, bool stays_near,
			struct route_server *view)
{
	view->instance = xstrdup(server->instance);
	view->machine = xstrdup(server->machine);
	if (server->address)
		view->address = xasprintf("%s:%lld", server->address, (long long)server->port);
	view->state = view_state(server);
	view->reserve = stays_near && server->far && server_is_open(server);
	view->unready = server->unready && server_is_open(server);
	view->failing = is_failing(routed, backend, server);
	for (enum server_role role = ROLE_PLAIN; role < ROLES; role++) {
		const struct actual_server *actual = in_role(routed, backend, server, role);

		view->connections += actual ? actual->connections : 0;
	}
}

static void view_route(const struct routed *routed, const struct table_route *route, bool brief,
		       struct route_view *view)
{
	const struct table_backend *backend = table_backend(routed->table, route->owner);
	_cleanup_free_ char *name = backend ? table_backend_name(backend) : NULL;
	const struct history *history = records_history(&routed->records, route->owner);
	const bool stays_near = name && uses_near(routed, name, backend);
	unsigned listed = 0; /* a bit for each state */

	view->key = xstrdup(route->key);
	view->kind = xstrdup(kind_names[route->kind]);
	view->ns = xstrdup(route->ns);
	view->service = xstrdup(route->service);
	view->port = xstrdup(route->port);
	view->strip = route->strip;
	view->error = routed_route_error(routed, route);
	view->tls = route->options.tls.mode != TLS_OFF;
	view->lacks = xstrdup(routed_route_lack(routed, route));
	view->recent_errors =
		history && history_has_recent_errors(history, boot_now_usec(),
						     route_max_errors(&route->options));
	for (size_t i = 0; history && backend && i < backend->n_servers; i++)
		view->recent_errors |=
			records_suspect(&routed->records, backend, i, boot_now_usec()) != NULL;
	view->paused =
		route->paused && (!name || diff_can_serve(routed->table, &routed->actual, route));
	if (route->owner && tls_has_certificate(route->options.tls.mode) &&
	    loader_has(routed->loader, route->host))
		view->serial = xstrdup(((const struct supply_item *)map_get(
						&routed->keys.offers.items, route->host))
					       ->serial);
	for (size_t i = 0; name && i < backend->n_servers; i++) {
		const unsigned state = 1U << view_state(&backend->servers[i]);

		if (brief && (listed & state))
			continue;
		listed |= state;
		view_server(routed, name, &backend->servers[i], stays_near,
			    array_add(view->servers, view->n_servers));
	}
}

static void answer_routes(const struct routed *routed, struct bus_call *call)
{
	const struct routes_request *wanted = bus_call_request(call);
	_cleanup_(route_list_freep) struct route_list *list = codec_new(&route_list_schema);
	uint64_t stale = projection_stale_since(routed->projection);

	list->applied = routed->applied.watermark;
	list->stale_since = stale ? time_format(stale) : NULL;
	list->proxy_error = routed_proxy_error(routed);
	if (routed->config->gateway_http)
		list->http = xstrdup(routed->config->gateway_http[0]);
	if (routed->https)
		list->https = xstrdup(routed->https[0]);
	if (diff_changes_settings(routed->table, &routed->actual))
		list->settings_error = xstrdup(routed->reload_error);
	for (size_t i = 0; i < routed->table->n_routes; i++)
		view_route(routed, &routed->table->routes[i], wanted->brief,
			   array_add(list->routes, list->n_routes));
	bus_call_ok(call, list);
}

static bool answer_waiter(struct waiter *waiter, void *userdata)
{
	answer_routes(userdata, waiter->call);
	return true;
}

static void on_routes_timer(void *userdata)
{
	struct routed *routed = userdata;

	waiters_answer(&routed->routes_waiters, answer_waiter, routed);
}

/* Most polls do not read the connections and the health of the servers. An HAProxy that has not
 * answered the last poll is not waited for. */
static bool needs_read(const struct routed *routed)
{
	const uint64_t now_usec = boot_now_usec();

	return routed->known && now_usec - routed->read_usec > POLL_USEC &&
	       (routed->state == SYNC_IDLE ||
		now_usec - routed->answered_usec <= POLL_USEC + ROUTES_WAIT_USEC);
}

static void on_routes(struct bus_call *call, _unused_ void *request, void *userdata)
{
	static const struct watermark any;
	struct routed *routed = userdata;
	const bool outdated = needs_read(routed);

	if (outdated) {
		waiters_add(&routed->routes_waiters, call, &any, routed->projection);
		timer_arm_within(routed->routes_timer, ROUTES_WAIT_USEC);
	} else {
		answer_routes(routed, call);
	}
	/* The sender may be waiting for a certificate. */
	if (outdated || keys_are_outdated(&routed->keys))
		sync_poll(routed);
}

static void add_text(json_t *list, const char *text)
{
	if (text)
		json_array_append_new(list, json_utf8(text));
}

static json_t *held_list(const struct routed *routed)
{
	json_t *list = json_array();

	for (size_t i = 0; i < routed->table->n_held; i++) {
		_cleanup_free_ char *text =
			xasprintf("cannot decode %s; serving its last good entry",
				  routed->table->held[i].reason);

		add_text(list, text);
	}
	return list;
}

static json_t *unserved_list(const struct routed *routed)
{
	json_t *list = json_array();

	for (size_t i = 0; i < routed->table->n_routes; i++) {
		const struct table_route *route = &routed->table->routes[i];
		_cleanup_free_ char *error = routed_route_error(routed, route), *text = NULL;

		if (!error)
			continue;
		text = xasprintf("%s of %s/%s is not served: %s", route->key, route->ns,
				 route->service, error);
		add_text(list, text);
	}
	return list;
}

/* HAProxy may round its uptime up, so its start is taken as a second later. */
static void report_libraries(const struct routed *routed, json_t *proxy)
{
	const uint64_t latest_usec = routed->answered_usec + 1000000;
	const uint64_t age_usec = MIN2((uint64_t)routed->actual.uptime_s * 1000000, latest_usec);

	libraries_report_other(proxy, "/usr/sbin/haproxy", latest_usec - age_usec);
}

static json_t *proxy_status(const struct routed *routed)
{
	_cleanup_free_ char *error = routed_proxy_error(routed);
	json_t *proxy = json_object();

	json_object_set_new(proxy, "answers", json_boolean(routed->known && !error));
	if (routed->actual.pid) {
		json_object_set_new(proxy, "pid", json_integer(routed->actual.pid));
		json_object_set_new(proxy, "version", json_utf8(routed->actual.version));
		json_object_set_new(proxy, "uptime_s", json_integer(routed->actual.uptime_s));
		report_libraries(routed, proxy);
	}
	json_object_set_new(proxy, "reloads", json_integer(routed->reloads));
	return proxy;
}

/* Whether `gateway-ipv6 = ::` would make the gateway reachable over IPv6. */
static bool is_ipv4_only(const struct routed_config *config)
{
	bool wildcard = false;

	for (char **bind = config->gateway_http; bind && *bind; bind++) {
		_cleanup_free_ char *ipv6 = render_ipv6_bind(*bind, "::");

		if (strchr(*bind, ':') != strrchr(*bind, ':'))
			return false;
		wildcard |= ipv6 != NULL;
	}
	return wildcard && !config->gateway_ipv6;
}

static json_t *fallback_status(const struct routed *routed)
{
	const struct fallback *fallback = &routed->config->fallback;

	return json_pack("{s:s*, s:s*, s:b, s:o}", "http", fallback->http, "https", fallback->https,
			 "proxy_protocol", fallback->proxy_protocol, "certificates",
			 inspector_status(routed->inspector));
}

static json_t *status(void *userdata)
{
	const struct routed *routed = userdata;
	json_t *json = json_object();
	json_t *held = held_list(routed), *unserved = unserved_list(routed);

	json_object_set_new(json, "log", projection_status(routed->projection));
	json_object_set_new(json, "applied",
			    codec_encode(&watermark_schema, &routed->applied.watermark));
	json_object_set_new(json, "routes", json_integer((json_int_t)routed->table->n_routes));
	json_object_set_new(json, "haproxy", proxy_status(routed));
	if (is_ipv4_only(routed->config))
		json_object_set_new(json, "ipv4_only", json_true());
	if (routed->config->fallback.http || routed->config->fallback.https)
		json_object_set_new(json, "fallback", fallback_status(routed));
	json_object_set_new(json, "held", held);
	json_object_set_new(json, "unserved", unserved);
	return json;
}

static const struct bus_endpoint verbs[] = {
	{ SUBJECT_ROUTED_APPLIED, on_applied },	     { SUBJECT_ROUTED_DRAINED, on_drained },
	{ SUBJECT_ROUTED_ROUTES, on_routes },	     { SUBJECT_ROUTED_TRAFFIC, traffic_serve },
	{ SUBJECT_ROUTED_FAILURES, receiver_serve },
};

int routed_serve(struct routed *routed)
{
	routed->routes_timer = timer_new(routed->loop, on_routes_timer, routed);
	routed->daemon->health_ops = &routed_health;
	return daemon_serve(routed->daemon, verbs, ARRAY_SIZE(verbs), status, routed);
}
