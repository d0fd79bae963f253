/* Roles (pure): decides which servers a gateway prefers. HAProxy itself changes to the others, so
 * that this works without routed and the store. */
#include "routed/table.h"

#include "lib/model/rules/domain.h"

#define CHECKS(interval)                                                    \
	" check inter " interval " fastinter 1s downinter 1s rise 1 fall 1" \
	" observe layer4 error-limit 1 on-error mark-down"

static const char *const suffixes[ROLES] = {
	[ROLE_PLAIN] = "",
	[ROLE_NEAR] = ROLE_SEPARATOR "near",
	[ROLE_FAR] = ROLE_SEPARATOR "far",
};

/* If all servers are far, none is marked: HAProxy waits a second before a retry on a backup. */
static void mark_backend(struct table_backend *backend, const struct view *view,
			 const struct member *self)
{
	bool has_near = false;

	for (size_t i = 0; !has_near && i < backend->n_servers; i++)
		has_near = !domain_is_far(self, view_member(view, backend->servers[i].machine));
	for (size_t i = 0; has_near && i < backend->n_servers; i++)
		backend->servers[i].far =
			domain_is_far(self, view_member(view, backend->servers[i].machine));
}

void roles_mark_far(struct table *table, const struct view *view, const char *machine)
{
	for (size_t i = 0; i < table->n_routes; i++) {
		const struct table_route *route = &table->routes[i];
		struct table_backend *backend = table_backend(table, route->owner);

		if (backend && head_service(view_head(view, route->ns), route->service)->near)
			mark_backend(backend, view, view_member(view, machine));
	}
}

bool roles_have_far(const struct table_backend *backend,
		    bool (*is_used)(const struct table_server *server))
{
	for (size_t i = 0; i < backend->n_servers; i++)
		if (backend->servers[i].far && is_used(&backend->servers[i]))
			return true;
	return false;
}

/* Without a far server, requests must keep trying the near ones instead of failing at once. */
enum server_role role_of(const struct table_server *server, bool has_far)
{
	if (server->far)
		return ROLE_FAR;
	return has_far ? ROLE_NEAR : ROLE_PLAIN;
}

char *role_name(const char *instance, enum server_role role)
{
	return xasprintf("%s%s", instance, suffixes[role]);
}

char *role_instance(const char *name)
{
	return xstrndup(name, strcspn(name, ROLE_SEPARATOR));
}

/* `observe` needs `check`. The checks are frequent only after a failure, because every gateway of
 * the region makes them, and some services log or count connections without a request. With h2c,
 * HAProxy 3.2 takes a failed connection for a failed response, so only a check detects it. */
const char *role_options(const struct table_backend *backend, enum server_role role)
{
	if (role == ROLE_NEAR)
		return backend->h2c ? CHECKS("1s") : CHECKS("1h");
	return role == ROLE_FAR ? " backup" : "";
}
