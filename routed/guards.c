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

/* Another service keeps what protects it, because the other route's password must not open it. */
static struct table_route guard_of(const struct table_route *route, const struct table_route *other)
{
	const bool is_same = streq(route->ns, other->ns) && streq(route->service, other->service);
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

struct table_route *guards_of(const struct table *table, const struct table_route *route,
			      size_t *ret_count)
{
	struct table_route *guards = nullptr;

	*ret_count = 0;
	for (size_t i = 0; route->strict && i < table->n_routes; i++) {
		const struct table_route *other = &table->routes[i];

		if (other->owner && route_is_protected(&other->options) &&
		    may_receive(route, other))
			*array_add(guards, *ret_count) = guard_of(route, other);
	}
	return guards;
}
