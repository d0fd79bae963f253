/* Build (pure): builds the routing table from a view. */
#include "routed/table.h"
#include "lib/model/rules/restarted.h"

#include "lib/model/gateway/pause.h"
#include "lib/model/manifest/path.h"
#include "lib/model/rules/fallback.h"

#include <assert.h>

struct build {
	const struct view *view;
	struct table *table;
	struct map keys;     /* map key or tcp key → `<ns>/<service>` */
	struct map backends; /* owner → 1 + index in table->backends */
	struct map secure;   /* from claims_secure_hosts() */
	const int64_t *taken;
	size_t n_taken;
};

static void build_clear(struct build *build)
{
	map_clear(&build->keys, free);
	map_clear(&build->backends, NULL);
	map_clear(&build->secure, free);
}

/* --- servers */

static int64_t port_of(const struct instance *fact, const struct port *wanted)
{
	for (size_t i = 0; i < fact->n_ports; i++)
		if (streq(fact->ports[i].name, wanted->name))
			return fact->ports[i].port;
	return wanted->port;
}

static enum server_state state_of(int state)
{
	if (instance_is_routable((enum instance_state)state))
		return SERVER_READY;
	/* A deploy has drained or stopped the instance; see hold(). */
	return state == INSTANCE_DRAINING || state == INSTANCE_STOPPED ? SERVER_DRAIN : SERVER_DOWN;
}

/* Whether requests wait for an instance in this state. An old instance that is resumed after a
 * failed update is unready until it passes a probe, and the deploy stays open until then. */
static bool is_awaited(const struct head *head, int state)
{
	return state_of(state) == SERVER_DRAIN || state == INSTANCE_STARTING ||
	       (state == INSTANCE_UNREADY && head->open);
}

/* Holds requests if no server is ready. This happens in a stop-first update, while the head still
 * lists the stopped instances. */
static void hold(struct table_backend *backend)
{
	for (size_t i = 0; i < backend->n_servers; i++)
		if (backend->servers[i].state == SERVER_READY)
			return;
	for (size_t i = 0; i < backend->n_servers; i++)
		if (backend->servers[i].awaited)
			backend->servers[i].state = SERVER_HELD;
}

static void add_servers(struct build *build, const struct head *head,
			const struct head_service *service, const struct port *port,
			struct table_backend *backend)
{
	_cleanup_(map_clear_borrowed) struct map names = MAP_INIT;

	for (size_t i = 0; i < service->n_slots; i++) {
		const struct slot *slot = &service->slots[i];
		const struct instance *fact =
			view_instance(build->view, slot->machine, head->ns, slot->instance);
		const char *address = fact && fact->address ? fact->address : slot->address;
		struct table_server *server;

		/* HAProxy rejects the whole configuration if a server name is repeated. */
		if (map_put(&names, slot->instance, (void *)slot))
			continue;
		server = array_add(backend->servers, backend->n_servers);
		server->instance = xstrdup(slot->instance);
		server->machine = xstrdup(slot->machine);
		/* The name and address are used in HAProxy's configuration and commands, and
		 * HAProxy can reach addresses that containers cannot. An instance therefore gets no
		 * traffic if its name is invalid or its address is outside its machine's container
		 * range. */
		if (instance_id_valid(slot->instance) && !streq(slot->instance, HOLD_SERVER) &&
		    member_has_container(view_member(build->view, slot->machine), address))
			server->address = xstrdup(address);
		server->port = fact ? port_of(fact, port) : port->port;
		server->state = fact && !fact->finished ? state_of(fact->state) : SERVER_DOWN;
		server->returning = fact && fact->returning;
		server->unready = fallback_admits(service, fact);
		/* Such a server is not awaited, or `scale` would stop an overloaded site. */
		server->awaited = fact && !server->unready &&
				  (is_awaited(head, fact->state) || instance_is_restarting(fact));
	}
	hold(backend);
	if (!table_backend_falls_back(backend))
		return;
	for (size_t i = 0; i < backend->n_servers; i++)
		if (backend->servers[i].unready)
			backend->servers[i].state = SERVER_READY;
}

static const char *backend_for(struct build *build, const struct head *head,
			       const struct head_service *service, const struct port *port,
			       const struct table_route *route)
{
	const struct route_options *options = &route->options;
	const bool passes = options->tls.mode == TLS_PASSTHROUGH;
	_cleanup_free_ char *name = route_backend_port(port->name, route->listen, options);
	_cleanup_free_ char *owner = xasprintf("%s/%s/%s", head->ns, service->name, name);
	uintptr_t at = (uintptr_t)map_get(&build->backends, owner);
	struct table_backend *backend;

	if (at)
		return build->table->backends[at - 1].owner;
	backend = array_add(build->table->backends, build->table->n_backends);
	map_put(&build->backends, owner, (void *)(uintptr_t)build->table->n_backends);
	backend->owner = steal(owner);
	backend->kind = route->kind;
	backend->listen = route->listen;
	backend->h2c = options->protocol == BACKEND_H2C;
	backend->proxy_protocol = options->proxy_protocol;
	backend->passthrough = passes;
	backend->sticky = options->sticky;
	backend->compress = options->compress;
	backend->branch_auth = route->kind == KIND_HTTP && head->lineage && head->lineage->auth;
	add_servers(build, head, service, port, backend);
	return backend->owner;
}

/* --- routes */

/* Refuses a route that is malformed, or whose key does not match its host, path or port. Claims
 * protect the key, but traffic is routed by the other fields. */
static char *refuse_form(const struct table_route *route)
{
	_cleanup_free_ char *key = NULL, *reason = NULL;
	const char *option = NULL;
	char *why;

	if (route->kind == KIND_TCP) {
		if (route->listen < 1)
			return xstrdup("the route has neither a host nor a port to listen on");
		key = route_key_tcp(route->listen);
	} else {
		if (!hostname_valid(route->host) && !streq(route->host, ROUTE_DEFAULT_HOST) &&
		    !streq(route->host, ROUTE_DEFAULT_TLS))
			return xasprintf("'%s' is not a host name", route->host);
		/* An invalid path could inject a line into the map or a command. */
		why = route_path_error(route->path);
		if (why)
			return why;
		reason = route_options_error(&route->options, route->host, route->path, &option);
		if (reason)
			return xasprintf("%s: %s", option, reason);
		key = route_key_http(route->host, route->path);
	}
	return streq(key, route->key)
		       ? NULL
		       : xasprintf("the route's key in the committed state is %s, but should be %s",
				   route->key, key);
}

/* Refuses a route that this gateway cannot serve, regardless of claims. */
static char *refuse_service(const struct build *build, const struct table_route *route,
			    const struct head_service *service, const struct port *port)
{
	if (!service)
		return xasprintf("the committed state has no service %s", route->service);
	if (!port)
		return xasprintf("service %s has no port '%s'", route->service, route->port);
	if (port->protocol != PROTOCOL_TCP)
		return xasprintf("port '%s' uses UDP, which the gateway does not support",
				 route->port);
	if (route->kind == KIND_HTTP && route->strip &&
	    route_path_segments(route->path) > STRIP_MAX)
		return xasprintf("strip can remove at most %d segments, but %s has %d", STRIP_MAX,
				 route->path, route_path_segments(route->path));
	for (size_t i = 0; route->kind == KIND_TCP && i < build->n_taken; i++)
		if (build->taken[i] == route->listen)
			return xasprintf("port %lld is used by the HTTP gateway",
					 (long long)route->listen);
	return NULL;
}

/* A host that is passed through has exactly one route, which is its owner's. */
static char *refuse_passthrough(const struct build *build, const struct table_route *route)
{
	const struct secure_host *secure =
		route->host ? map_get(&build->secure, route->host) : NULL;
	const bool passed = secure && secure->options->tls.mode == TLS_PASSTHROUGH;

	if (passed == (route->options.tls.mode == TLS_PASSTHROUGH))
		return NULL;
	return passed ? xasprintf("namespace %s has `tls: passthrough` for the host", secure->ns)
		      : xstrdup("only the owner of the host can pass it through");
}

/* Why this route cannot be served, or NULL; owned by the caller. */
static char *refuse(struct build *build, const struct head *head, const struct head_route *wanted,
		    struct table_route *route, const struct head_service *service,
		    const struct port *port)
{
	_cleanup_free_ char *key = NULL;
	const char *holder;
	char *why;

	if (wanted - head->routes >= MANIFEST_MAX_ROUTES)
		return xasprintf("the namespace has %zu routes, but a gateway serves at most %d "
				 "per namespace",
				 head->n_routes, MANIFEST_MAX_ROUTES);
	why = refuse_form(route);
	if (!why)
		why = claims_judge(build->view, head, wanted, &route->unclaimed);
	if (!why)
		why = refuse_service(build, route, service, port);
	if (!why)
		why = refuse_passthrough(build, route);
	if (why)
		return why;
	key = route->kind == KIND_HTTP ? table_map_key(route) : xstrdup(route->key);
	holder = map_get(&build->keys, key);
	if (holder)
		return xasprintf("the route is defined twice and is already served by %s", holder);
	map_put(&build->keys, key, xasprintf("%s/%s", head->ns, route->service));
	return NULL;
}

static char *lower(const char *s)
{
	char *copy = xstrdup(s);

	for (char *c = copy; *c; c++)
		if (*c >= 'A' && *c <= 'Z')
			*c = (char)(*c - 'A' + 'a');
	return copy;
}

static void add_route(struct build *build, const struct head *head, const struct head_route *wanted)
{
	const struct head_service *service = head_service(head, wanted->service);
	const struct port *port = service ? head_service_port(service, wanted->port) : NULL;
	const struct view_item *item = map_get(&build->view->pauses, head->ns);
	const struct route_pause *pause = item ? item->object : NULL;
	struct table_route route = {
		.key = xstrdup(wanted->key),
		.kind = wanted->host ? KIND_HTTP : KIND_TCP,
		.ns = xstrdup(head->ns),
		.service = xstrdup(wanted->service),
		.port = xstrdup(wanted->port),
	};

	if (wanted->host) {
		route.host = lower(wanted->host);
		route.path = xstrdup(wanted->path ? wanted->path : "/");
		route.strip = wanted->strip;
		codec_copy_into(&route_options_schema, &route.options, &wanted->options);
		route.paused = pause && pause->paused && route.options.tls.mode != TLS_PASSTHROUGH;
		route.message = route.paused ? xstrdup(pause->message) : NULL;
	} else {
		route.options.proxy_protocol = wanted->options.proxy_protocol;
		route.listen = wanted->listen;
	}
	route.error = refuse(build, head, wanted, &route, service, port);
	/* refuse() rejects a route without a service or port. */
	assert(route.error || (service && port));
	if (!route.error)
		route.owner = xstrdup(backend_for(build, head, service, port, &route));
	*array_add(build->table->routes, build->table->n_routes) = route;
}

/* --- held items, needed facts, ended instances */

/* Adds the namespaces that hold or need the claim with this token. */
static void add_claimants(const struct build *build, const char *token, struct table_held *held)
{
	_cleanup_free_ char *key = view_claim_key(token);
	const struct view_item *claim = key ? view_claim(build->view, key) : NULL;

	for (struct map_item *i = NULL; key && (i = map_next(&build->view->heads, i));) {
		const struct view_item *head = i->value;
		_cleanup_(strv_freep) char **keys = route_claim_keys(head->object);

		if (strv_contains(keys, key))
			strv_push(&held->namespaces, xstrdup(i->key));
	}
	if (claim) {
		const struct route_claim *last = claim->object;

		strv_push_unique(&held->namespaces, xstrdup(last->ns));
	}
}

static void add_held(struct build *build, const char *subject, const char *reason)
{
	_cleanup_free_ char *a = NULL, *b = NULL;
	struct table_held *held;

	/* Ignore facts from machines that are not members. */
	if (subject_match(SUBJECT_INSTANCES, subject, &a, &b) &&
	    !view_machine_is_member(build->view, a))
		return;
	held = array_add(build->table->held, build->table->n_held);
	held->reason = xstrdup(reason);
	if (b) {
		strv_push(&held->namespaces, steal(b));
	} else if (subject_match(SUBJECT_NAMESPACE, subject, &a, NULL) ||
		   subject_match(SUBJECT_PAUSE, subject, &a, NULL)) {
		strv_push(&held->namespaces, xstrdup(a));
	} else if (subject_match(SUBJECT_ROUTE, subject, &a, NULL)) {
		add_claimants(build, a, held);
	}
}

static void add_needs(struct build *build, const struct map *heads)
{
	for (struct map_item *i = NULL; (i = map_next(heads, i));) {
		const struct head *head = ((const struct view_item *)i->value)->object;

		if (head->facts && head->generation == build->table->watermark.generation)
			*array_add(build->table->needs, build->table->n_needs) =
				(struct table_need){ xstrdup(i->key), head->facts };
	}
}

static void add_ended(struct build *build, const struct instances *facts)
{
	if (!view_machine_is_member(build->view, facts->machine))
		return;
	for (size_t i = 0; i < facts->n_instances; i++) {
		int state = facts->instances[i].state;

		if (state == INSTANCE_GONE || state == INSTANCE_STOPPED || state == INSTANCE_FAILED)
			strv_push(&build->table->ended, xstrdup(facts->instances[i].id));
	}
}

struct table *table_build(const struct view *view, const struct watermark *watermark,
			  const int64_t *taken, size_t n_taken)
{
	_cleanup_(build_clear) struct build build = { .view = view,
						      .taken = taken,
						      .n_taken = n_taken };

	build.table = codec_new(&table_schema);
	build.table->watermark = *watermark;
	claims_secure_hosts(view, &build.secure);
	for (struct map_item *i = NULL; (i = map_next(&view->heads, i));) {
		const struct head *head = ((const struct view_item *)i->value)->object;

		for (size_t j = 0; head->revision && j < head->n_routes; j++)
			add_route(&build, head, &head->routes[j]);
	}
	hosts_apply(build.table, view, &build.secure);
	for (struct map_item *i = NULL; (i = map_next(&view->facts, i));)
		add_ended(&build, ((const struct view_item *)i->value)->object);
	for (struct map_item *i = NULL; (i = map_next(&view->errors, i));)
		add_held(&build, i->key, i->value);
	add_needs(&build, &view->heads);
	add_needs(&build, &view->waiting);
	table_sort(build.table);
	options_apply(build.table, &(struct offers){ .items = MAP_INIT });
	return build.table;
}
