/* Diff (pure): computes the commands that change HAProxy's state to match the table. */
#include "routed/haproxy.h"

#define SLOT_LETTERS POOL_LETTERS "s"
/* The reload of a draining gateway waits at most this long for a backend that holds requests. */
#define HOLD_WAIT_S 30

void diff_clear(struct diff *diff)
{
	strv_free(diff->commands);
	strv_free(diff->closing);
	free(diff->reload);
	free(diff->refused);
	*diff = (struct diff){ 0 };
}

/* The slot number in a backend name such as `p7`, or 0. */
static int64_t slot_number(const char *backend)
{
	int64_t slot;

	return strspn(backend, SLOT_LETTERS) && int_parse(backend + 1, 1, SLOT_MAX, &slot) == 0
		       ? slot
		       : 0;
}

static bool is_hold(const struct actual_server *server)
{
	return streq(server->name, HOLD_SERVER);
}

/* Whether requests may still refer to this server. This includes requests that are waiting to retry
 * a connection: HAProxy does not count such requests, and version 2.6 does not check for them
 * before deleting a server. */
static bool is_used(const struct actual_server *server)
{
	return server->state != SERVER_DOWN || server->connections || server->changed_s < CLOSED_S;
}

/* A bit set of slot numbers. */
struct numbers {
	uint8_t bits[SLOT_MAX / 8 + 1];
};

static bool numbers_has(const struct numbers *numbers, int64_t number)
{
	return numbers->bits[number / 8] >> number % 8 & 1;
}

static void numbers_add(struct numbers *numbers, int64_t number)
{
	numbers->bits[number / 8] |= (uint8_t)(1u << number % 8);
}

/* The allocation state of HAProxy's HTTP backends. */
struct slots {
	struct map owners;    /* owner → slot, according to HAProxy's map */
	struct numbers busy;  /* still used by HAProxy's map or by a server */
	struct numbers taken; /* assigned to a backend of the table */
	int64_t next;	      /* lowest slot that may be free */
};

static void slots_free(struct slots *slots)
{
	map_clear(&slots->owners, NULL);
	free(slots);
}
DEFINE_CLEANUP(struct slots, slots_free);

static struct slots *slots_new(const struct table *table, const struct actual *actual)
{
	struct slots *slots = xcalloc(1, sizeof(*slots));

	slots->next = 1;
	for (size_t i = 0; i < actual->n_servers; i++)
		if (is_used(&actual->servers[i]))
			numbers_add(&slots->busy, slot_number(actual->servers[i].backend));
	for (struct map_item *i = NULL; (i = map_next(&actual->map, i));) {
		_cleanup_(strv_freep) char **parts = strv_split(i->value, "|");
		int64_t slot = parts ? slot_number(parts[0]) : 0;

		numbers_add(&slots->busy, slot);
		/* Ignore a slot that has no backend in HAProxy, because keeping it would force the
		 * pool to grow to that slot number. */
		if (strv_count(parts) == 3 && slot && actual_has_backend(actual, parts[0]) &&
		    !map_get(&slots->owners, parts[2]))
			map_put(&slots->owners, parts[2], (void *)(uintptr_t)slot);
	}
	for (size_t i = 0; i < table->n_backends; i++)
		if (table->backends[i].kind == KIND_HTTP)
			numbers_add(&slots->taken, table->backends[i].slot);
	return slots;
}

static void take_slot(struct slots *slots, struct table_backend *backend, int64_t slot)
{
	if (!slot || numbers_has(&slots->taken, slot))
		return;
	backend->slot = slot;
	numbers_add(&slots->taken, slot);
}

/* Returns the lowest free slot, or 0 if there is none. */
static int64_t free_slot(struct slots *slots)
{
	while (slots->next <= SLOT_MAX &&
	       (numbers_has(&slots->taken, slots->next) || numbers_has(&slots->busy, slots->next)))
		slots->next++;
	return slots->next <= SLOT_MAX ? slots->next : 0;
}

static bool has_server(const struct table_backend *backend, const char *name)
{
	for (size_t i = 0; i < backend->n_servers; i++)
		if (streq(backend->servers[i].instance, name))
			return true;
	return false;
}

/* Returns the slot number in a map value, or 0 if the value contains no slot. */
static int64_t value_slot(const char *value)
{
	char *end = NULL;
	long slot = strspn(value, SLOT_LETTERS) ? strtol(value + 1, &end, 10) : 0;

	return slot > 0 && slot <= SLOT_MAX && *end == '|' ? slot : 0;
}

static int64_t highest_slot(const struct table *table)
{
	int64_t highest = 0;

	for (size_t i = 0; i < table->n_backends; i++)
		highest = MAX2(highest, table->backends[i].slot);
	return highest;
}

/* Unassigns slots that HAProxy uses for another owner, because sharing a slot would mix the
 * requests of two services. This can happen if the slots come from a saved table that is older than
 * HAProxy's state. */
static void release_slots(struct table *table, const struct actual *actual)
{
	const int64_t highest = highest_slot(table);
	_cleanup_free_ struct table_backend **users =
		xcalloc((size_t)highest + 1, sizeof(struct table_backend *));
	struct numbers own = { 0 }; /* slots with the same owner in HAProxy's map */

	for (size_t i = 0; i < table->n_backends; i++)
		if (table->backends[i].kind == KIND_HTTP)
			users[table->backends[i].slot] = &table->backends[i];
	for (struct map_item *i = NULL; (i = map_next(&actual->map, i));) {
		const char *value = i->value, *owner = strrchr(value, '|');
		int64_t slot = value_slot(value);

		if (!slot || slot > highest || !users[slot])
			continue;
		if (streq(owner + 1, users[slot]->owner))
			numbers_add(&own, slot);
		else
			users[slot]->slot = 0;
	}
	for (size_t i = 0; i < actual->n_servers; i++) {
		const struct actual_server *server = &actual->servers[i];
		int64_t slot = slot_number(server->backend);

		if (slot && slot <= highest && users[slot] && !numbers_has(&own, slot) &&
		    is_used(server) && !has_server(users[slot], server->instance))
			users[slot]->slot = 0;
	}
}

void diff_assign(struct table *table, const struct actual *actual, const struct table *before)
{
	_cleanup_(slots_freep) struct slots *slots = NULL;

	if (!before)
		release_slots(table, actual);
	slots = slots_new(table, actual);
	for (size_t i = 0; i < table->n_backends; i++) {
		struct table_backend *backend = &table->backends[i];

		if (backend->kind == KIND_HTTP && !backend->slot)
			take_slot(slots, backend,
				  (int64_t)(uintptr_t)map_get(&slots->owners, backend->owner));
	}
	for (size_t i = 0; before && i < before->n_backends; i++)
		if (before->backends[i].kind == KIND_HTTP)
			numbers_add(&slots->busy, before->backends[i].slot);
	for (size_t i = 0; before && i < table->n_backends; i++) {
		struct table_backend *backend = &table->backends[i];
		const struct table_backend *old = table_backend(before, backend->owner);

		if (backend->kind == KIND_HTTP && !backend->slot && old)
			take_slot(slots, backend, old->slot);
	}
	for (size_t i = 0; i < table->n_backends; i++)
		if (table->backends[i].kind == KIND_HTTP && !table->backends[i].slot)
			take_slot(slots, &table->backends[i], free_slot(slots));
}

static void command(struct diff *diff, char *text)
{
	strv_add(&diff->commands, &diff->n_commands, text);
}

static void reload(struct diff *diff, char *why)
{
	if (diff->reload)
		free(why);
	else
		diff->reload = why;
}

/* Without these options, HAProxy 2.6 opens a new connection for each request to a server that was
 * added at run time, because defaults apply only to statically configured servers. */
#define POOL "pool-purge-delay 5s pool-max-conn -1"

/* When a server's address changes, HAProxy closes only idle connections. Active connections are
 * shut down first, because HAProxy would otherwise reuse them later, when the old address may
 * belong to another instance. */
static void move_server(struct diff *diff, const struct actual_server *server,
			const struct table_server *wanted)
{
	command(diff, xasprintf("shutdown sessions server %s/%s", server->backend, server->name));
	command(diff, xasprintf("set server %s/%s addr %s port %lld", server->backend, server->name,
				wanted->address, (long long)wanted->port));
}

/* Adds or enables a server. These commands come first, so that the server is ready before any other
 * change. */
static void open_server(struct diff *diff, const struct actual *actual, const char *backend,
			const struct table_server *wanted, enum server_role role,
			const struct table_backend *owner)
{
	_cleanup_free_ char *name = role_name(wanted->instance, role);
	const struct actual_server *server = actual_server(actual, backend, name);

	if (!server)
		command(diff, xasprintf("add server %s/%s %s:%lld " POOL "%s%s", backend, name,
					wanted->address, (long long)wanted->port,
					table_server_options(owner), role_options(owner, role)));
	else if (!streq(server->address, wanted->address) || server->port != wanted->port)
		move_server(diff, server, wanted);
	if (server && server->state == SERVER_READY)
		return;
	if (role == ROLE_NEAR)
		command(diff, xasprintf("enable health %s/%s", backend, name));
	command(diff, xasprintf("set server %s/%s state ready", backend, name));
}

/* Once it is no longer needed, the placeholder HOLD_SERVER is disabled rather than deleted, because
 * requests that are waiting for a retry may still refer to it. */
static void open_hold(struct diff *diff, const struct actual *actual, const char *backend)
{
	const struct actual_server *server = actual_server(actual, backend, HOLD_SERVER);

	if (!server)
		command(diff, xasprintf("add server %s/" HOLD_SERVER " " HOLD_ADDRESS ":%d",
					backend, HOLD_PORT));
	if (!server || server->state != SERVER_READY)
		command(diff, xasprintf("set server %s/" HOLD_SERVER " state ready", backend));
}

static void open_backend(struct diff *diff, const struct actual *actual, const char *name,
			 const struct table_backend *backend)
{
	const bool has_far = roles_have_far(backend, server_is_open);

	for (size_t i = 0; i < backend->n_servers; i++)
		if (server_is_open(&backend->servers[i]))
			open_server(diff, actual, name, &backend->servers[i],
				    role_of(&backend->servers[i], has_far), backend);
	if (table_backend_holds(backend))
		open_hold(diff, actual, name);
}

static void open_servers(const struct table *table, const struct actual *actual, struct diff *diff)
{
	for (size_t i = 0; i < table->n_backends; i++) {
		const struct table_backend *backend = &table->backends[i];
		_cleanup_free_ char *name = table_backend_name(backend);
		const bool has_far = roles_have_far(backend, server_is_open);

		if (!name || (backend->passthrough && !actual_has_backend(actual, HAS_PASSTHROUGH)))
			continue;
		if (!actual_has_backend(actual, name)) {
			diff->reload_first |= table_backend_pool(backend) != 0;
			reload(diff,
			       backend->kind == KIND_TCP
				       ? xasprintf("port %lld is new", (long long)backend->listen)
				       : xasprintf("no spare backend is left for %s",
						   backend->owner));
			continue;
		}
		open_backend(diff, actual, name, backend);
		if (has_far && !actual_has_backend(actual, HAS_ROLES))
			reload(diff,
			       xstrdup("its configuration cannot keep far instances in reserve"));
	}
}

/* Returns the backend that HAProxy's map has for the route, if that is for the same port and may
 * get its servers; otherwise NULL. The caller owns the result. */
static char *former_backend(const struct actual *actual, const struct table_route *route)
{
	_cleanup_free_ char *key = table_map_key(route), *owner = NULL, *port = NULL;
	const char *value = map_get(&actual->map, key);
	_cleanup_(strv_freep) char **parts = value ? strv_split(value, "|") : NULL;

	if (!parts || strv_count(parts) != 3 || !strspn(parts[0], POOL_LETTERS) ||
	    !actual_has_backend(actual, parts[0]))
		return NULL;
	/* The requests of that backend must have passed the same guards. */
	if ((route->options.auth || route->options.allow) &&
	    !streq(strchr(parts[1], ':'), route->encoded))
		return NULL;
	owner = xasprintf("%s/", parts[2]);
	port = xasprintf("%s/%s/%s/", route->ns, route->service, route->port);
	return str_starts(owner, port) ? xstrdup(parts[0]) : NULL;
}

/* An option such as `sticky` moves a route to another backend. The former one gets the same
 * servers, and is added to `names`, until a reload has created the new one, or if it holds
 * requests, which cannot move; see serves_held(). */
static void open_former(const struct table *table, const struct actual *actual, struct map *names,
			struct diff *diff)
{
	for (size_t i = 0; i < table->n_routes; i++) {
		const struct table_route *route = &table->routes[i];
		struct table_backend *backend = table_backend(table, route->owner);
		_cleanup_free_ char *former = NULL;
		const struct actual_server *hold;

		if (backend && backend->kind == KIND_HTTP && !backend->passthrough)
			former = former_backend(actual, route);
		if (!former || map_get(names, former))
			continue;
		hold = actual_server(actual, former, HOLD_SERVER);
		if ((hold && hold->state == SERVER_READY) ||
		    !diff_can_serve(table, actual, route)) {
			map_put(names, former, backend);
			open_backend(diff, actual, former, backend);
		}
	}
}

/* Whether a map value points to a service in the same namespace as `owner`. */
static bool is_of_namespace(const char *value, const char *owner)
{
	const char *bar = strrchr(value, '|');

	return bar && strncmp(bar + 1, owner, strcspn(owner, "/") + 1) == 0;
}

static bool needs_options(const struct table_route *route)
{
	return route->encoded || streq(route->host, ROUTE_DEFAULT_HOST);
}

bool diff_can_serve(const struct table *table, const struct actual *actual,
		    const struct table_route *route)
{
	_cleanup_free_ char *name = table_backend_name(table_backend(table, route->owner));

	return name && actual_has_backend(actual, name) &&
	       (!needs_options(route) || actual_has_backend(actual, HAS_OPTIONS));
}

static void put_entry(const struct actual *actual, const char *map, const char *key,
		      const char *value, struct diff *diff)
{
	const char *now = map_get(&actual->map, key);

	if (!now)
		command(diff, xasprintf("add map %s %s %s", map, key, value));
	else if (!streq(now, value))
		command(diff, xasprintf("set map %s %s %s", map, key, value));
}

/* Puts the routes with `auth` or `allow`, or the others, and adds their keys to `wanted`. */
static void put_routes(const struct table *table, const struct actual *actual, const char *map,
		       bool guarded, struct map *wanted, struct diff *diff)
{
	for (size_t i = 0; i < table->n_routes; i++) {
		const struct table_route *route = &table->routes[i];
		const struct table_backend *backend = table_backend(table, route->owner);
		_cleanup_free_ char *name = backend ? table_backend_name(backend) : NULL;
		_cleanup_free_ char *key = NULL, *value = NULL;
		const char *now;

		if (route->kind != KIND_HTTP || !name ||
		    guarded != (route->options.auth || route->options.allow))
			continue;
		key = table_map_key(route);
		now = map_get(&actual->map, key);
		/* Until a reload creates the backend, the host keeps its old service. If another
		 * namespace has taken over the host, the old entry is deleted now, because the
		 * reload may fail. */
		if (!diff_can_serve(table, actual, route)) {
			if (!now || is_of_namespace(now, route->owner))
				map_put(wanted, key, (void *)route);
			continue;
		}
		map_put(wanted, key, (void *)route);
		value = table_map_value(table, route);
		put_entry(actual, map, key, value, diff);
	}
}

static bool is_default_key(const char *key)
{
	return str_starts(key, ROUTE_DEFAULT_HOST "/") || str_starts(key, ROUTE_DEFAULT_HOST ":");
}

static void delete_keys(const struct actual *actual, const char *map, const struct map *wanted,
			bool defaults, struct diff *diff)
{
	for (struct map_item *i = NULL; (i = map_next(&actual->map, i));)
		if (!map_get(wanted, i->key) && defaults == is_default_key(i->key))
			command(diff, xasprintf("del map %s %s", map, i->key));
}

/* Emits one atomic command per key: first for the entries that routes depend on, then for new and
 * changed routes, then for deleted keys. Default routes are deleted before the keys that exempt
 * hosts from them. An open route must not get the requests of a guarded one that is still missing.
 */
static void change_map(const struct table *table, const struct actual *actual, const char *map,
		       struct diff *diff)
{
	_cleanup_(map_clear_borrowed) struct map wanted = MAP_INIT;

	for (struct map_item *i = NULL; (i = map_next(&table->entries, i));) {
		put_entry(actual, map, i->key, i->value, diff);
		map_put(&wanted, i->key, i);
	}
	put_routes(table, actual, map, true, &wanted, diff);
	put_routes(table, actual, map, false, &wanted, diff);
	delete_keys(actual, map, &wanted, true, diff);
	delete_keys(actual, map, &wanted, false, diff);
}

static bool has_name(const struct table_backend *backend, const struct table_server *server,
		     const char *name)
{
	_cleanup_free_ char *wanted = role_name(
		server->instance, role_of(server, roles_have_far(backend, server_is_open)));

	return streq(wanted, name);
}

static bool is_wanted(const struct table_backend *backend, const struct actual_server *server)
{
	if (is_hold(server))
		return table_backend_holds(backend);
	for (size_t i = 0; i < backend->n_servers; i++)
		if (server_is_open(&backend->servers[i]) &&
		    streq(backend->servers[i].instance, server->instance))
			return has_name(backend, &backend->servers[i], server->name);
	return false;
}

/* Whether held requests may still need this server of a backend that has left the table. */
static bool serves_held(const struct table *table, const struct actual *actual,
			const struct actual_server *server)
{
	const struct actual_server *hold = actual_server(actual, server->backend, HOLD_SERVER);

	if (!hold || !is_used(hold))
		return false;
	for (size_t i = 0; i < table->n_backends; i++)
		for (size_t j = 0; j < table->backends[i].n_servers; j++) {
			const struct table_server *wanted = &table->backends[i].servers[j];

			if (server_is_open(wanted) && streq(wanted->instance, server->instance) &&
			    streq(wanted->address, server->address))
				return true;
		}
	return false;
}

/* TCP retransmits for about 15 minutes, and HAProxy waits minutes for a response. Closing the
 * connections to a lost machine lets clients fail sooner. */
static bool is_lost(const struct table_backend *backend, const char *instance)
{
	for (size_t i = 0; backend && i < backend->n_servers; i++)
		if (streq(backend->servers[i].instance, instance))
			return backend->servers[i].lost;
	return false;
}

/* A server that is no longer wanted gets no new connections and is deleted after its last
 * connection closes. Connections to an exited instance are shut down explicitly, because a
 * container's network can disappear before the FIN is sent. */
static void close_servers(const struct table *table, const struct map *names,
			  const struct actual *actual, struct diff *diff)
{
	_cleanup_(map_clear_borrowed) struct map closing = MAP_INIT;
	size_t n_closing = 0;

	for (size_t i = 0; i < actual->n_servers; i++) {
		const struct actual_server *server = &actual->servers[i];
		const struct table_backend *backend = map_get(names, server->backend);

		if (backend && is_wanted(backend, server))
			continue;
		if ((!is_hold(server) || is_used(server)) &&
		    !map_put(&closing, server->backend, diff))
			strv_add(&diff->closing, &n_closing, xstrdup(server->backend));
		if (!backend && serves_held(table, actual, server))
			continue;
		if (is_hold(server)) {
			if (server->state == SERVER_READY)
				command(diff, xasprintf("set server %s/" HOLD_SERVER " state maint",
							server->backend));
		} else if (server->state == SERVER_READY) {
			command(diff, xasprintf("set server %s/%s state drain", server->backend,
						server->name));
		} else if (server->state == SERVER_DRAIN && !server->connections) {
			command(diff, xasprintf("set server %s/%s state maint", server->backend,
						server->name));
		} else if (!is_used(server)) {
			command(diff, xasprintf("del server %s/%s", server->backend, server->name));
		} else if (server->connections && (strv_contains(table->ended, server->instance) ||
						   is_lost(backend, server->instance))) {
			command(diff, xasprintf("shutdown sessions server %s/%s", server->backend,
						server->name));
		}
	}
}

static bool is_listen_wanted(const struct map *names, const char *backend)
{
	_cleanup_free_ char *plain = xstrndup(backend, strcspn(backend, "."));
	_cleanup_free_ char *proxy = xasprintf("%s" PROXY_SUFFIX, plain);

	return map_get(names, plain) || map_get(names, proxy);
}

bool diff_changes_settings(const struct table *table, const struct actual *actual)
{
	return table->settings && !actual_has_backend(actual, table->settings);
}

/* Held requests would stay in the old process, which gets no new servers. */
static bool drain_waits(const struct table *table, const struct actual *actual)
{
	for (size_t i = 0; table->state == GATEWAY_DRAINING && i < actual->n_servers; i++) {
		const struct actual_server *server = &actual->servers[i];

		if (is_hold(server) && server->state == SERVER_READY &&
		    server->changed_s < HOLD_WAIT_S)
			return true;
	}
	return false;
}

/* Requests a reload if the frontends or the rules must change. */
static void change_frontends(const struct table *table, const struct actual *actual,
			     struct diff *diff)
{
	if (table->https != actual_has_backend(actual, HAS_HTTPS))
		reload(diff, xstrdup(table->https ? "a route needs the HTTPS port"
						  : "no route needs the HTTPS port"));
	if (table->default_tls && actual_has_backend(actual, HAS_PASSTHROUGH) &&
	    !actual_has_backend(actual, HAS_DEFAULT_TLS))
		reload(diff, xstrdup("the configuration cannot pass a default route through"));
	if (table->passthrough != actual_has_backend(actual, HAS_PASSTHROUGH))
		reload(diff, xstrdup(table->passthrough ? "a host is passed through"
							: "no host is passed through"));
	for (size_t i = 0; !actual_has_backend(actual, HAS_OPTIONS) && i < table->n_routes; i++)
		if (table->routes[i].owner && needs_options(&table->routes[i]))
			reload(diff, xstrdup("its configuration has no rules for route options"));
	if (!actual_has_backend(actual, HAS_FAILURE_LOG))
		reload(diff, xstrdup("its configuration does not log failed requests"));
	if (diff_changes_settings(table, actual) && !drain_waits(table, actual))
		reload(diff, xstrdup(table->state == GATEWAY_REMOVED
					     ? "this machine was removed, and stops listening"
					     : "its settings have changed"));
}

/* Requests a reload to release each port that no longer has a route. */
static void close_listens(const struct map *names, const struct actual *actual, struct diff *diff)
{
	for (struct map_item *i = NULL; (i = map_next(&actual->backends, i));)
		if (str_starts(i->key, "tcp-") && !is_listen_wanted(names, i->key))
			reload(diff, xasprintf("port %.*s no longer has a route",
					       (int)strcspn(i->key + strlen("tcp-"), "-"),
					       i->key + strlen("tcp-")));
}

void diff_make(const struct table *table, const struct actual *actual, const char *map,
	       struct diff *ret)
{
	_cleanup_(map_clear_borrowed) struct map names = MAP_INIT;

	table_name_backends(table, &names);
	open_servers(table, actual, ret);
	open_former(table, actual, &names, ret);
	ret->n_opening = ret->n_commands;
	change_map(table, actual, map, ret);
	close_servers(table, &names, actual, ret);
	close_listens(&names, actual, ret);
	change_frontends(table, actual, ret);
}
