/* Decides whether a route is open below a protected one (pure decision). */
#include "lib/model/rules/open-routes.h"

#include "lib/base/str.h"
#include "lib/model/gateway/route.h"
#include "lib/model/manifest/path.h"

void protected_routes_add(struct protected_routes *routes, const struct head *head)
{
	for (size_t i = 0; head && i < head->n_routes; i++)
		if (route_is_protected(&head->routes[i].options))
			*array_add(routes->items, routes->count) = &head->routes[i];
}

void protected_routes_clear(struct protected_routes *routes)
{
	free(routes->items);
}

/* A host without a route at `/` leaves its other paths to its wildcard. */
static bool covers_host(const struct head_route *above, const struct head *head, const char *host)
{
	_cleanup_free_ char *root = nullptr;

	if (streq(above->host, host))
		return true;
	if (!str_starts(above->host, "*.") || !streq(above->host + 1, strchr(host, '.')))
		return false;
	root = route_key_http(host, nullptr);
	return !head_route(head, root);
}

const struct head_route *open_route_below(const struct protected_routes *routes,
					  const struct head *head, const struct head_route *route)
{
	if (!route->host || route->options.open || route_is_protected(&route->options))
		return nullptr;
	for (size_t i = 0; i < routes->count; i++)
		if (covers_host(routes->items[i], head, route->host) &&
		    route_path_covers(routes->items[i]->path, route->path))
			return routes->items[i];
	return nullptr;
}
