/* Table (pure): the schema of table.json, and lookups in the routing table. */
#include "routed/table.h"

#include "lib/model/manifest/path.h"

const char *const kind_names[] = { "http", "tcp", NULL };
const char *const server_state_names[] = { "down", "drain", "held", "ready", NULL };
static const char *const gateway_state_names[] = { "ready", "unready", "draining", "removed",
						   NULL };

static const struct codec_field server_fields[] = {
	FIELD(struct table_server, instance, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct table_server, machine, CODEC_STRING),
	FIELD(struct table_server, address, CODEC_STRING),
	FIELD(struct table_server, port, CODEC_INT, .min = 1, .max = 65535, .initial = 1),
	FIELD(struct table_server, state, CODEC_ENUM, .names = server_state_names),
	FIELD(struct table_server, far, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct table_server, unready, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD_END,
};
static const struct codec_schema server_schema = {
	.name = "table_server",
	.size = sizeof(struct table_server),
	.fields = server_fields,
};

static const struct codec_field backend_fields[] = {
	FIELD(struct table_backend, owner, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct table_backend, kind, CODEC_ENUM, .names = kind_names),
	FIELD(struct table_backend, h2c, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct table_backend, proxy_protocol, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct table_backend, passthrough, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct table_backend, sticky, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct table_backend, compress, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct table_backend, branch_auth, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct table_backend, slot, CODEC_INT, .min = 0, .max = SLOT_MAX),
	FIELD(struct table_backend, listen, CODEC_INT, .min = 0, .max = 65535),
	FIELD_LIST(struct table_backend, servers, n_servers, CODEC_LIST, &server_schema),
	FIELD_END,
};
static const struct codec_schema backend_schema = {
	.name = "table_backend",
	.size = sizeof(struct table_backend),
	.fields = backend_fields,
};

static const struct codec_field route_fields[] = {
	FIELD(struct table_route, key, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct table_route, kind, CODEC_ENUM, .names = kind_names),
	FIELD_KEY(struct table_route, ns, "namespace", CODEC_STRING),
	FIELD(struct table_route, service, CODEC_STRING),
	FIELD(struct table_route, port, CODEC_STRING),
	FIELD(struct table_route, host, CODEC_STRING),
	FIELD(struct table_route, path, CODEC_STRING),
	FIELD(struct table_route, strip, CODEC_BOOL),
	FIELD(struct table_route, alone, CODEC_BOOL),
	FIELD(struct table_route, listen, CODEC_INT, .min = 0, .max = 65535),
	FIELD(struct table_route, owner, CODEC_STRING),
	FIELD(struct table_route, error, CODEC_STRING),
	FIELD(struct table_route, options, CODEC_STRUCT, .flags = CODEC_OMIT,
	      .schema = &route_options_schema),
	FIELD(struct table_route, strict, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct table_route, paused, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct table_route, message, CODEC_STRING),
	FIELD_END,
};
static const struct codec_schema route_schema = {
	.name = "table_route",
	.size = sizeof(struct table_route),
	.fields = route_fields,
};

static const struct codec_field held_fields[] = {
	FIELD(struct table_held, reason, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct table_held, namespaces, CODEC_STRV),
	FIELD_END,
};
static const struct codec_schema held_schema = {
	.name = "table_held",
	.size = sizeof(struct table_held),
	.fields = held_fields,
};

static const struct codec_field need_fields[] = {
	FIELD_KEY(struct table_need, ns, "namespace", CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct table_need, facts, CODEC_INT),
	FIELD_END,
};
static const struct codec_schema need_schema = {
	.name = "table_need",
	.size = sizeof(struct table_need),
	.fields = need_fields,
};

static const struct codec_field table_challenge_fields[] = {
	FIELD(struct table_challenge, host, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct table_challenge, route, CODEC_STRING),
	FIELD_END,
};
static const struct codec_schema challenge_schema = SCHEMA(table_challenge);

static const struct codec_field table_fields[] = {
	FIELD(struct table, watermark, CODEC_STRUCT, .schema = &watermark_schema),
	FIELD(struct table, seen, CODEC_STRING),
	FIELD_LIST(struct table, backends, n_backends, CODEC_LIST, &backend_schema),
	FIELD_LIST(struct table, routes, n_routes, CODEC_LIST, &route_schema),
	FIELD_LIST(struct table, held, n_held, CODEC_LIST, &held_schema),
	FIELD_LIST(struct table, needs, n_needs, CODEC_LIST, &need_schema),
	FIELD(struct table, ended, CODEC_STRV),
	FIELD_LIST(struct table, challenges, n_challenges, CODEC_LIST, &challenge_schema),
	FIELD(struct table, closed, CODEC_STRV),
	FIELD(struct table, closed_tls, CODEC_STRV),
	FIELD(struct table, state, CODEC_ENUM, .flags = CODEC_OMIT, .names = gateway_state_names),
	FIELD(struct table, trust, CODEC_POINTER, .schema = &route_trust_schema),
	FIELD_END,
};
const struct codec_schema table_schema = { .name = "table",
					   .size = sizeof(struct table),
					   .fields = table_fields };

void table_reset(struct table *table)
{
	for (size_t i = 0; i < table->n_routes; i++) {
		free(steal(table->routes[i].encoded));
		free(steal(table->routes[i].lacks));
	}
	map_clear(&table->entries, free);
	free(steal(table->settings));
	table->https = table->passthrough = table->default_tls = false;
}

void table_free(struct table *table)
{
	if (table)
		table_reset(table);
	codec_destroy(&table_schema, table);
}

const struct table_route *table_route(const struct table *table, const char *key)
{
	for (size_t i = 0; key && i < table->n_routes; i++)
		if (table->routes[i].owner && streq(table->routes[i].key, key))
			return &table->routes[i];
	return NULL;
}

static int by_owner(const void *a, const void *b)
{
	return strcmp(((const struct table_backend *)a)->owner,
		      ((const struct table_backend *)b)->owner);
}

void table_sort(struct table *table)
{
	if (table->n_backends)
		qsort(table->backends, table->n_backends, sizeof(*table->backends), by_owner);
}

struct table_backend *table_backend(const struct table *table, const char *owner)
{
	const struct table_backend wanted = { .owner = (char *)owner };

	if (!owner || !table->n_backends)
		return NULL;
	return bsearch(&wanted, table->backends, table->n_backends, sizeof(wanted), by_owner);
}

bool table_backend_is_held(const struct table_backend *backend)
{
	for (size_t i = 0; i < backend->n_servers; i++)
		if (backend->servers[i].state == SERVER_HELD)
			return true;
	return false;
}

bool table_backend_holds(const struct table_backend *backend)
{
	bool awaited = false;

	for (size_t i = 0; i < backend->n_servers; i++) {
		const struct table_server *server = &backend->servers[i];

		if (server->state == SERVER_READY && !server->left_out)
			return false;
		awaited |= server->state == SERVER_HELD || server->awaited || server->expected;
	}
	return awaited;
}

bool table_backend_falls_back(const struct table_backend *backend)
{
	for (size_t i = 0; i < backend->n_servers; i++) {
		const struct table_server *server = &backend->servers[i];

		if (server->awaited || server->state == SERVER_HELD ||
		    (server_is_ready(server) && !server->unready && !server->unreached))
			return false;
	}
	return true;
}

static bool observe_backend(struct table_backend *backend, const struct observation *observation)
{
	enum observed_state nearest = OBSERVED_UNREACHABLE;
	bool changed = false, falls_back;

	for (size_t i = 0; i < backend->n_servers; i++)
		backend->servers[i].unreached =
			observation_of(observation, backend->servers[i].machine) ==
			OBSERVED_UNREACHABLE;
	falls_back = table_backend_falls_back(backend);
	for (size_t i = 0; i < backend->n_servers; i++) {
		struct table_server *server = &backend->servers[i];
		const bool substitute = falls_back && server->unready && server->address &&
					!server_is_ready(server);

		changed |= substitute != server->substitute;
		server->substitute = substitute;
		if (substitute || server_is_ready(server))
			nearest = MIN2(nearest, observation_of(observation, server->machine));
	}
	for (size_t i = 0; i < backend->n_servers; i++) {
		struct table_server *server = &backend->servers[i];
		enum observed_state state = observation_of(observation, server->machine);
		bool left_out = state == OBSERVED_UNREACHABLE || state > nearest;
		bool lost = observation_is_lost(observation, server->machine);
		const bool expected = (server->returning && !lost) ||
				      (server_is_ready(server) &&
				       observation_is_awaited(observation, server->machine));

		changed |= left_out != server->left_out || lost != server->lost ||
			   expected != server->expected;
		server->expected = expected;
		server->left_out = left_out;
		server->lost = lost;
	}
	return changed;
}

bool table_observe(struct table *table, const struct observation *observation)
{
	bool changed = false;

	for (size_t i = 0; i < table->n_backends; i++)
		changed |= observe_backend(&table->backends[i], observation);
	return changed;
}

unsigned table_backend_pool(const struct table_backend *backend)
{
	return (backend->sticky ? POOL_STICKY : 0U) | (backend->compress ? POOL_COMPRESS : 0U) |
	       (backend->branch_auth ? POOL_BRANCH : 0U);
}

char *table_backend_name(const struct table_backend *backend)
{
	if (backend->kind == KIND_TCP)
		return xasprintf("tcp-%lld-%.*s%s", (long long)backend->listen,
				 (int)strcspn(backend->owner, "/"), backend->owner,
				 backend->proxy_protocol ? PROXY_SUFFIX : "");
	if (!backend->slot)
		return NULL;
	return xasprintf("%c%lld",
			 backend->passthrough ? 's' : POOL_LETTERS[table_backend_pool(backend)],
			 (long long)backend->slot);
}

void table_name_backends(const struct table *table, struct map *ret)
{
	for (size_t i = 0; i < table->n_backends; i++) {
		_cleanup_free_ char *name = table_backend_name(&table->backends[i]);

		if (name)
			map_put(ret, name, &table->backends[i]);
	}
}

const char *table_server_options(const struct table_backend *backend)
{
	return backend->h2c ? " proto h2" : backend->proxy_protocol ? " send-proxy-v2" : "";
}

char *table_map_value(const struct table *table, const struct table_route *route)
{
	const struct table_backend *backend = table_backend(table, route->owner);
	_cleanup_free_ char *name = backend ? table_backend_name(backend) : NULL;
	const char *options = route->encoded ? route->encoded : "";

	if (!name)
		return NULL;
	if (route->alone)
		return xasprintf("%s|raw%s|%s", name, options, route->owner);
	return xasprintf("%s|%d%s|%s", name, route->strip ? route_path_segments(route->path) : 0,
			 options, route->owner);
}

char *table_map_key(const struct table_route *route)
{
	size_t size = strlen(route->path);

	while (size && route->path[size - 1] == '/')
		size--;
	return xasprintf("%s%.*s/", route->host, (int)size, route->path);
}

int64_t table_needs(const struct table *table, const char *ns)
{
	int64_t facts = 0;

	for (size_t i = 0; i < table->n_needs; i++)
		if (!ns || streq(table->needs[i].ns, ns))
			facts = MAX2(facts, table->needs[i].facts);
	return facts;
}

const char *table_held_of(const struct table *table, const char *ns)
{
	for (size_t i = 0; i < table->n_held; i++)
		if (!ns || strv_contains(table->held[i].namespaces, ns))
			return table->held[i].reason;
	return NULL;
}
