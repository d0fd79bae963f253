/* Guards (pure decision): finds the protected paths that a route receives in another spelling, and
 * what protects them there. A service may ignore the case of a path, and decode it twice. */
#include "routed/table.h"

#include "lib/model/manifest/path.h"

/* A wildcard also gets the paths of a host that have no route of their own. */
static bool may_receive(const struct table_route *route, const struct table_route *other)
{
	if (streq(route->host, other->host))
		return route_path_covers(route->path, other->path) &&
		       strlen(route->path) < strlen(other->path);
	return str_starts(route->host, "*.") && streq(route->host + 1, strchr(other->host, '.')) &&
	       streq(route->ns, other->ns) && route_path_covers(route->path, other->path);
}

static bool is_guarded(const struct table_route *route, const struct table_route *other)
{
	return other->owner && route_is_protected(&other->options) && may_receive(route, other);
}

static bool is_same_service(const struct table_route *route, const struct table_route *other)
{
	return streq(route->ns, other->ns) && streq(route->service, other->service);
}

/* Returns the route whose protection the service of `route` has at the path of `other`. */
static const struct table_route *own_route_at(const struct table *table,
					      const struct table_route *route,
					      const struct table_route *other)
{
	const struct table_route *best = route;

	for (const struct table_route *own = table->routes; own < table->routes + table->n_routes;
	     own++)
		if (is_guarded(route, own) && is_same_service(route, own) &&
		    (streq(own->host, route->host) || streq(own->host, other->host)) &&
		    route_path_covers(own->path, other->path) &&
		    strlen(own->path) >= strlen(best->path))
			best = own;
	return best;
}

/* Another service keeps what protects it, because the other route's password must not open it. */
static struct table_route guard_of(const struct table_route *route, const struct table_route *other)
{
	const bool is_same = is_same_service(route, other);
	struct table_route guard = *route;

	if (other->options.auth && (is_same || !route->options.auth)) {
		guard.options.auth = other->options.auth;
		guard.ns = other->ns;
	}
	if (other->options.allow && (is_same || !route->options.allow))
		guard.options.allow = other->options.allow;
	guard.host = other->host;
	guard.path = other->path;
	guard.encoded = guard.lacks = nullptr;
	return guard;
}

/* Such a route passes `/v1/admin` to the same service as `/admin`. */
static bool is_stripped_to(const struct table_route *route, const struct table_route *other)
{
	return route->strip && !other->strip && !streq(route->path, "/") &&
	       !streq(other->path, "/") && other->owner && route_is_protected(&other->options) &&
	       streq(route->host, other->host) && is_same_service(route, other) &&
	       streq(route->port, other->port);
}

struct table_route *guards_of(const struct table *table, const struct table_route *route,
			      size_t *ret_count)
{
	struct table_route *guards = nullptr;

	*ret_count = 0;
	for (size_t i = 0; route->strict && i < table->n_routes; i++) {
		const struct table_route *other = &table->routes[i];
		struct table_route own = *route;

		if (is_stripped_to(route, other)) {
			struct table_route *guard = array_add(guards, *ret_count);

			*guard = guard_of(route, other);
			guard->path = xasprintf("%s%s", route->path, other->path);
		}
		if (!is_guarded(route, other))
			continue;
		if (!is_same_service(route, other))
			own = guard_of(route, own_route_at(table, route, other));
		own = guard_of(&own, other);
		own.path = xstrdup(own.path);
		*array_add(guards, *ret_count) = own;
	}
	return guards;
}
