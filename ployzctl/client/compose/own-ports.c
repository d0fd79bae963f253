/* Decides which of a service's `ports` the lists `routes` and `publish` of `x-ployz` replace. */
#include "ployzctl/client/compose/ports.h"

/* An item names a port by its number, which means TCP, or by its name. */
static bool leads_to(const struct compose_service *s, const struct node *item,
		     const struct node *port)
{
	const struct node *target = compose_at(port, "target");
	const char *name = compose_text(item, "port"), *protocol = ports_protocol(port);

	return name && node_text(target) &&
	       ((streq(name, target->text) && streq(protocol, "tcp")) ||
		streq(name, ports_name(s, target, protocol)));
}

static bool is_web(const char *number)
{
	return streq(number, "80") || streq(number, "443");
}

/* Ports 80 and 443 are one site, which the gateway serves once a route leads to either. A route
 * without hosts takes the place of the default route, and one with `tls` that of port 443. */
static bool replaces_web_port(const struct compose_service *s, const struct node *http,
			      const char *number)
{
	bool found = !node_item(node_get(http, "hosts"), 0) ||
		     compose_has(node_get(http, "hosts"), "*") ||
		     (streq(number, "443") && compose_at(http, "tls"));

	NODE_EACH (port, node_get(s->from, "ports"))
		found |= is_web(compose_text(port, "published")) && leads_to(s, http, port);
	return found;
}

static bool route_replaces(const struct compose_service *s, const struct node *route,
			   const struct node *port, const char *number)
{
	const struct node *http = compose_at(route, "http"), *tcp = compose_at(route, "tcp");

	if (leads_to(s, http ?: tcp, port) || streq(compose_text(tcp, "listen"), number))
		return true;
	return http && is_web(number) && replaces_web_port(s, http, number);
}

static bool publish_replaces(const struct compose_service *s, const struct node *item,
			     const struct node *port, const char *number)
{
	return leads_to(s, item, port) || (streq(compose_text(item, "host_port"), number) &&
					   streq(ports_protocol(port), "tcp"));
}

/* An empty list or null closes all ports of its kind. */
bool own_ports_replace(const struct compose_service *s, const struct node *port, const char *kind,
		       const char *number)
{
	const struct node *list = node_get(node_get(s->from, COMPOSE_OWN), kind);
	bool found = list && !node_item(list, 0);

	NODE_EACH (item, list)
		found = found || (streq(kind, "routes") ? route_replaces(s, item, port, number)
							: publish_replaces(s, item, port, number));
	return found;
}
