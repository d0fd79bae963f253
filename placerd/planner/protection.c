/* Protection (pure): warns about routes that are less protected than the operator may assume. */
#include "placerd/planner/planner.h"

#include "lib/model/manifest/path.h"
#include "lib/model/rules/open-routes.h"

/* Returns the name of an option that protects `other` but not `route`, or NULL. */
static const char *lacking(const struct head_route *route, const struct head_route *other)
{
	if (other->options.auth && !route->options.auth)
		return "auth";
	return other->options.allow && !route->options.allow ? "allow" : NULL;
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

		if (route_is_protected(&route->options) && lacking(route, above) &&
		    streq(route->host, above->host) && route_path_covers(above->path, route->path))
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
	if (route_is_protected(&route->options))
		warn_below(planning, route);
}

static struct protected_routes protected_with(const struct plan_input *input,
					      const struct head *own)
{
	struct protected_routes routes = {};

	protected_routes_add(&routes, own);
	for (size_t i = 0; i < input->n_others; i++)
		protected_routes_add(&routes, input->others[i].head);
	return routes;
}

void protection_warn_open(struct planning *planning)
{
	const struct head *head = planning->input->head, *wanted = planning->wanted;
	_cleanup_(protected_routes_clear) struct protected_routes before =
		protected_with(planning->input, head);
	_cleanup_(protected_routes_clear) struct protected_routes after =
		protected_with(planning->input, wanted);

	for (size_t i = 0; i < wanted->n_routes; i++) {
		const struct head_route *route = &wanted->routes[i];
		const struct head_route *above = open_route_below(&after, wanted, route);
		const struct head_route *was = above && head ? head_route(head, route->key) : NULL;
		const bool was_open = was && open_route_below(&before, head, was);

		if (above)
			plan_warn(planning,
				  was_open ? WARNING_ROUTE_UNPROTECTED : WARNING_ROUTE_OPENED,
				  OBJECT_OF(route->key, above->key), next_step_new(NEXT_OPEN_ROUTE),
				  "route %s does not inherit the `%s` of route %s, and answers "
				  "everyone",
				  route->key, lacking(route, above), above->key);
	}
}
