/* Hosts (pure): applies the rules that concern all routes of one host. */
#include "routed/table.h"

struct host {
	struct table_route **routes; /* those that are served */
	size_t n_routes;
};

static void host_free(void *value)
{
	struct host *host = value;

	free(host->routes);
	free(host);
}

/* Returns the longest route that matches the path of the challenge, of `ns` unless that is NULL. */
static const struct table_route *challenge_route(const struct host *host, const char *ns)
{
	const struct table_route *best = NULL;

	for (size_t i = 0; host && i < host->n_routes; i++) {
		const struct table_route *route = host->routes[i];
		_cleanup_free_ char *key = table_map_key(route);

		if (str_starts(ROUTE_CHALLENGE_PATH "/", key + strlen(route->host)) &&
		    (!ns || streq(route->ns, ns)) &&
		    (!best || strlen(route->key) > strlen(best->key)))
			best = route;
	}
	return best;
}

/* Keeps the challenge from another namespace's shorter path, and from its wildcard. */
static void reserve_challenge(struct table *table, const struct map *hosts, const char *name,
			      const char *owner)
{
	const struct host *host = map_get(hosts, name);
	_cleanup_free_ char *wildcard = xasprintf("*%s", name + strcspn(name, "."));
	const struct table_route *match = challenge_route(host, NULL);
	const struct table_route *own = challenge_route(host, owner);

	if (!match && !streq(wildcard, ROUTE_DEFAULT_HOST))
		match = challenge_route(map_get(hosts, wildcard), NULL);
	if (match && !streq(match->ns, owner))
		*array_add(table->challenges, table->n_challenges) =
			(struct table_challenge){ xstrdup(name), own ? xstrdup(own->key) : NULL };
}

/* A route can be selected by its host alone, unless that is a wildcard, whose hosts may have routes
 * of their own. A service may read an encoded path as one that another route protects. */
static void mark_routes(const struct host *host, const struct secure_host *secure)
{
	bool guarded = false;

	for (size_t i = 0; i < host->n_routes; i++)
		guarded |= (host->routes[i]->options.auth || host->routes[i]->options.allow) &&
			   !streq(host->routes[i]->path, "/");
	for (size_t i = 0; i < host->n_routes; i++) {
		struct table_route *route = host->routes[i];

		route->alone =
			host->n_routes == 1 && route->host[0] != '*' && streq(route->path, "/");
		route->strict = guarded;
		route_tls_custom.free(&route->options.tls);
		route->options.tls.mode = secure ? secure->options->tls.mode : TLS_OFF;
		/* Only certd needs the name of a certificate's secret. */
		if (route->options.tls.mode == TLS_SECRET)
			route->options.tls.mode = TLS_AUTO;
		route->options.plain = secure ? secure->options->plain : PLAIN_REDIRECT;
		route->options.hsts = secure ? secure->options->hsts : 0;
	}
}

static bool has_root(const struct host *host)
{
	for (size_t i = 0; host && i < host->n_routes; i++)
		if (streq(host->routes[i]->path, "/"))
			return true;
	return false;
}

/* A host without a route at `/` leaves its other paths to the wildcard, whose service may be the
 * one that the host protects. */
static void mark_wildcard(const struct map *hosts, const char *name)
{
	const struct host *host = map_get(hosts, name);
	_cleanup_free_ char *key = xasprintf("*%s", name + strcspn(name, "."));
	const struct host *wildcard = strchr(name, '.') ? map_get(hosts, key) : NULL;

	if (has_root(host))
		return;
	for (size_t i = 0; wildcard && i < host->n_routes; i++)
		for (size_t j = 0; host->routes[i]->strict && j < wildcard->n_routes; j++)
			wildcard->routes[j]->strict |=
				streq(wildcard->routes[j]->ns, host->routes[i]->ns);
}

/* Returns the key in `hosts` (borrowed) whose routes get the host's other paths, or NULL. */
static const char *fallback_of(const struct map *hosts, const char *name)
{
	_cleanup_free_ char *wildcard = xasprintf("*%s", name + strcspn(name, "."));
	const struct host *host = map_get(hosts, name);
	const struct host *other = strchr(name, '.') ? map_get(hosts, wildcard) : NULL;

	if (has_root(host))
		return NULL;
	if (!other && !host)
		other = map_get(hosts, ROUTE_DEFAULT_HOST);
	return other && other != host ? other->routes[0]->host : NULL;
}

/* A host stays its owner's also if none of its routes can be served. */
static void close_hosts(struct table *table, const struct view *view, const struct map *hosts)
{
	_cleanup_(map_clear_borrowed) struct map done = MAP_INIT;

	for (size_t i = 0; i < table->n_routes; i++) {
		char *name = table->routes[i].host;
		const char *fallback = NULL;

		if (!name || !hostname_valid(name) || map_put(&done, name, name))
			continue;
		fallback = fallback_of(hosts, name);
		if (fallback && !claims_may_fall_back(view, name, fallback))
			strv_push(&table->closed, xstrdup(name));
		if (map_get(hosts, ROUTE_DEFAULT_TLS) &&
		    !claims_may_fall_back(view, name, ROUTE_DEFAULT_TLS))
			strv_push(&table->closed_tls, xstrdup(name));
	}
}

void hosts_apply(struct table *table, const struct view *view, const struct map *secure)
{
	struct map hosts = MAP_INIT;

	for (size_t i = 0; i < table->n_routes; i++) {
		struct table_route *route = &table->routes[i];
		struct host *host = NULL;

		if (route->kind != KIND_HTTP || route->error)
			continue;
		host = map_get(&hosts, route->host);
		if (!host) {
			host = xcalloc(1, sizeof(*host));
			map_put(&hosts, route->host, host);
		}
		*array_add(host->routes, host->n_routes) = route;
	}
	for (struct map_item *i = NULL; (i = map_next(&hosts, i));) {
		const struct host *host = i->value;

		mark_routes(host, map_get(secure, i->key));
		if (!host->routes[0]->alone && claims_owner(view, i->key))
			reserve_challenge(table, &hosts, i->key, claims_owner(view, i->key));
	}
	for (struct map_item *i = NULL; (i = map_next(&hosts, i));)
		mark_wildcard(&hosts, i->key);
	close_hosts(table, view, &hosts);
	map_clear(&hosts, host_free);
}
