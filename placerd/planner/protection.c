/* Protection (pure): warns about routes that are less protected than the operator may assume. */
#include "placerd/planner/planner.h"

/* Returns the name of an option that protects `other` but not `route`, or NULL. */
static const char *lacking(const struct head_route *route, const struct head_route *other)
{
	if (other->options.auth && !route->options.auth)
		return "auth";
	return other->options.allow && !route->options.allow ? "allow" : NULL;
}

static bool is_below(const struct head_route *route, const struct head_route *other)
{
	return streq(route->host, other->host) && str_starts(route->path, other->path) &&
	       (streq(other->path, "/") || route->path[strlen(other->path)] == '/');
}

static void warn_changed(struct planning *planning, const struct head_route *route,
			 const struct head_route *was)
{
	const struct setting *auth = route->options.auth, *before = was->options.auth;

	if (lacking(route, was))
		plan_warn(planning, WARNING_ROUTE_LOSES_PROTECTION,
			  OBJECT_OF(route->key, lacking(route, was)), NEXT_NONE,
			  "route %s loses its `%s`", route->key, lacking(route, was));
	if (was->options.tls.mode && !route->options.tls.mode)
		plan_warn(planning, WARNING_ROUTE_LOSES_PROTECTION, OBJECT_OF(route->key, "tls"),
			  NEXT_NONE, "route %s loses its `tls`", route->key);
	if (auth && before && streq(auth->secret, before->secret) && auth->version &&
	    auth->version < before->version)
		plan_warn(planning, WARNING_ROUTE_OLD_PASSWORDS, OBJECT_OF(route->key), NEXT_NONE,
			  "route %s returns to the passwords in version %lld of secret %s",
			  route->key, (long long)auth->version, auth->secret);
}

static void warn_below(struct planning *planning, const struct head_route *above)
{
	for (size_t i = 0; i < planning->wanted->n_routes; i++) {
		const struct head_route *route = &planning->wanted->routes[i];

		if (lacking(route, above) && is_below(route, above))
			plan_warn(planning, WARNING_ROUTE_UNPROTECTED,
				  OBJECT_OF(route->key, above->key),
				  next_step_new("repeat that key to protect it"),
				  "route %s does not inherit the `%s` of route %s", route->key,
				  lacking(route, above), above->key);
	}
}

void protection_warn(struct planning *planning, const struct head_route *route,
		     const struct head_route *was)
{
	if (was)
		warn_changed(planning, route, was);
	if (route->options.auth || route->options.allow)
		warn_below(planning, route);
}
