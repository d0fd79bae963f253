/* Origin judge (pure): finds the namespaces that would answer a pull, and decides whether they may.
 *
 * Whoever answers decides what a name means for all namespaces. A namespace may therefore answer if
 * all its operators can push images anyway, or if its policy has `registry`, or `host_network`,
 * with which it is a program of the host. The owner of a host with TLS may also answer for that
 * host, unless it has taken the host from another's route. */
#include "agentd/image/image.h"

#include <strings.h>

#include "lib/base/address.h"
#include "lib/bus/scope.h"
#include "lib/model/manifest/policy.h"

#define REGISTRY_PATH "/v2"
#define PORT_HTTP 80
#define PORT_HTTPS 443

/* The namespaces that the engine can reach. */
struct answerers {
	char **any;    /* through a port, a container's address, or a route without TLS */
	char **owners; /* only through a route with TLS for the host itself */
	char **others; /* through a wildcard or a default route */
	bool covered;  /* a route for the host itself gets every request to the registry */
	bool https;    /* a route of any host makes the gateway listen for HTTPS */
};

static void answerers_clear(struct answerers *answerers)
{
	strv_free(answerers->any);
	strv_free(answerers->owners);
	strv_free(answerers->others);
}

/* --- addresses */

/* The gateway ignores a final dot. */
int origin_take_name(struct origin *origin, const char *image)
{
	char *dot = NULL;

	origin->registry = xstrndup(image, strcspn(image, "/"));
	if (address_split(origin->registry, 0, &origin->host, &origin->port) < 0)
		return -EINVAL;
	dot = strrchr(origin->host, '.');
	if (dot && !dot[1])
		*dot = '\0';
	return 0;
}

static bool is_address(const struct origin *origin, const char *text)
{
	struct address other;

	for (size_t i = 0; text && i < origin->n_addresses; i++) {
		_cleanup_free_ char *host = NULL;
		int64_t port = 0;

		if (address_split(text, 0, &host, &port) == 0 &&
		    address_parse(host, 0, &other) == 0 &&
		    address_equal(&origin->addresses[i], &other))
			return true;
	}
	return false;
}

static bool is_loopback(const struct origin *origin)
{
	for (size_t i = 0; i < origin->n_addresses; i++)
		if (address_is_loopback(&origin->addresses[i]) ||
		    address_is_wildcard(&origin->addresses[i]))
			return true;
	return false;
}

static bool is_machine(const struct origin *origin, const struct member *member)
{
	const struct machine_facts *facts = map_get(&origin->keyring.facts, member->id);
	_cleanup_free_ char *bridge =
		member->subnet ? network_bridge_address(member->subnet) : NULL;

	for (char **endpoint = facts ? facts->endpoints : NULL; endpoint && *endpoint; endpoint++)
		if (is_address(origin, *endpoint))
			return true;
	return (origin->local && streq(member->id, origin->machine)) ||
	       is_address(origin, member->overlay) || is_address(origin, bridge);
}

static bool is_container(const struct origin *origin, const struct member *member)
{
	for (size_t i = 0; i < origin->n_addresses; i++) {
		uint32_t number = 0;
		_cleanup_free_ char *text =
			address_ipv4(&origin->addresses[i], &number) ? ipv4_format(number) : NULL;

		if (text && member_has_container(member, text))
			return true;
	}
	return false;
}

static bool any_member(const struct origin *origin,
		       bool (*test)(const struct origin *origin, const struct member *member))
{
	for (struct map_item *i = NULL; (i = map_next(&origin->keyring.members, i));)
		if (test(origin, i->value))
			return true;
	return false;
}

bool origin_is_in_cluster(const struct origin *origin)
{
	return origin->local || any_member(origin, is_machine) || any_member(origin, is_container);
}

/* --- ports */

/* Without a port in the name, the engine tries HTTPS, and for some hosts then HTTP. */
static bool tries(const struct origin *origin, int64_t port)
{
	return origin->port ? port == origin->port : port == PORT_HTTP || port == PORT_HTTPS;
}

/* Returns a port of the listening addresses that the engine tries, or 0. */
static int64_t tried_among(const struct origin *origin, char *const *addresses)
{
	for (; addresses && *addresses; addresses++) {
		_cleanup_free_ char *host = NULL;
		int64_t port = 0;

		if (address_split(*addresses, ADDRESS_PORT_REQUIRED, &host, &port) == 0 &&
		    tries(origin, port))
			return port;
	}
	return 0;
}

static bool is_published(const struct origin *origin, const struct instance *instance)
{
	for (char **text = instance->published; text && *text; text++) {
		int64_t port = 0;

		if (int_parse(*text, 1, UINT16_MAX, &port) == 0 && tries(origin, port))
			return true;
	}
	return false;
}

static void add_instances(const struct origin *origin, const struct instances *facts,
			  struct answerers *answerers)
{
	const struct member *member = map_get(&origin->keyring.members, facts->machine);

	for (size_t i = 0; member && i < facts->n_instances; i++) {
		const struct instance *instance = &facts->instances[i];

		if (instance->state != INSTANCE_GONE &&
		    (is_address(origin, instance->address) ||
		     (is_published(origin, instance) && is_machine(origin, member))))
			strv_push_unique(&answerers->any, xstrdup(facts->ns));
	}
}

/* --- routes */

static bool is_fallback(const struct origin *origin, const char *host)
{
	const char *domain = strchr(origin->host, '.');

	if (*host == '*' && domain && strcasecmp(host + 1, domain) == 0)
		return true;
	return streq(host, ROUTE_DEFAULT_HOST) || streq(host, ROUTE_DEFAULT_TLS);
}

static void add_http_route(const struct origin *origin, const char *ns,
			   const struct head_route *route, struct answerers *answerers)
{
	const char *path = route->path ? route->path : "/";
	const bool covers = streq(path, "/") || streq(path, REGISTRY_PATH);
	const bool verified = route->options.tls.mode != TLS_OFF && !is_loopback(origin) &&
			      ip_family(origin->host) == AF_UNSPEC;

	if (!covers && !str_starts(path, REGISTRY_PATH "/"))
		return;
	if (is_fallback(origin, route->host)) {
		strv_push_unique(&answerers->others, xstrdup(ns));
	} else if (strcasecmp(route->host, origin->host) == 0) {
		strv_push_unique(verified ? &answerers->owners : &answerers->any, xstrdup(ns));
		answerers->covered |= covers;
	}
}

static void add_routes(const struct origin *origin, const struct head *head,
		       struct answerers *answerers)
{
	const bool gateway = tried_among(origin, origin->gateway_http) ||
			     tried_among(origin, origin->gateway_https);

	answerers->https |= head_has_tls(head);
	for (size_t i = 0; i < head->n_routes; i++) {
		const struct head_route *route = &head->routes[i];

		if (!route->host && tries(origin, route->listen))
			strv_push_unique(&answerers->any, xstrdup(head->ns));
		else if (route->host && gateway)
			add_http_route(origin, head->ns, route, answerers);
	}
}

/* Moves every namespace that needs trust into `any`. */
static void find_answerers(const struct origin *origin, struct answerers *answerers)
{
	const bool machine = origin->local || any_member(origin, is_machine);

	for (struct map_item *i = NULL; (i = map_next(&origin->view.facts, i));)
		add_instances(origin, ((const struct view_item *)i->value)->object, answerers);
	for (struct map_item *i = NULL; machine && (i = map_next(&origin->view.heads, i));)
		add_routes(origin, ((const struct view_item *)i->value)->object, answerers);
	for (char **other = answerers->others; other && *other; other++) {
		if (!answerers->covered)
			strv_push_unique(&answerers->any, xstrdup(*other));
		for (char **owner = answerers->owners; owner && *owner; owner++)
			if (!streq(*owner, *other))
				strv_push_unique(&answerers->any, xstrdup(*owner));
	}
}

/* --- the verdict */

/* Returns an operator of the namespace who may not push images, or NULL if it is trusted. */
static const char *limited_operator(const struct origin *origin, const char *ns)
{
	const struct view_item *item = map_get(&origin->view.policies, ns);
	const struct policy *policy = item ? item->object : NULL;

	if (privileges_unlimited(ns) ||
	    (policy && (policy->privileges.registry || policy->privileges.host_network)))
		return NULL;
	for (struct map_item *i = NULL; (i = map_next(&origin->keyring.operators, i));) {
		const struct operator_record *record = i->value;

		if (operator_key(record) && !record->cluster && !operator_only_reads(record) &&
		    scope_has_namespace(record, ns))
			return record->name;
	}
	return NULL;
}

/* Whether a program other than the gateway holds a port of this machine that the engine tries. */
static bool has_listener(const struct origin *origin, const struct answerers *answerers)
{
	const int64_t ports[] = { origin->port, PORT_HTTP, PORT_HTTPS };
	const int64_t http = tried_among(origin, origin->gateway_http);
	const int64_t https = answerers->https ? tried_among(origin, origin->gateway_https) : 0;

	for (size_t i = 0; i < ARRAY_SIZE(ports); i++)
		if (tries(origin, ports[i]) && ports[i] != http && ports[i] != https &&
		    listeners_has(origin->listeners, ports[i]))
			return true;
	return false;
}

char *origin_refusal(const struct origin *origin)
{
	_cleanup_(answerers_clear) struct answerers answerers = { 0 };
	const struct map_item *error = map_next(&origin->view.errors, NULL);

	if (error)
		return xasprintf(
			"it is not known who answers at %s: cannot decode %s; " NEXT_STATUS,
			origin->registry, (const char *)error->value);
	find_answerers(origin, &answerers);
	for (char **ns = answerers.any; ns && *ns; ns++) {
		const char *name = limited_operator(origin, *ns);

		if (name)
			return xasprintf(
				"namespace %s answers at %s, and its operator %s may not choose "
				"the "
				"images of other namespaces; if it runs your registry, run "
				"`ployzctl ns policy %s registry=true`, which lets its operators "
				"choose them, or name the image by its digest",
				*ns, origin->registry, name, *ns);
	}
	/* The engine verifies no certificate there, and any namespace could take a free port, host
	 * or address before the engine connects. */
	if (!answerers.any && !answerers.owners &&
	    (is_loopback(origin) ? !has_listener(origin, &answerers)
				 : any_member(origin, is_container)))
		return xasprintf("no registry runs at %s", origin->registry);
	return NULL;
}
