/* Keeps the ports closed that an older version has left closed, because an upgrade must open none.
 */
#include "ployzctl/client/compose/ports.h"

#include "lib/model/gateway/route.h"

bool old_ports_has_published(const struct service *service, const struct node *port,
			     const char *number, const char *address)
{
	for (size_t i = 0; service && i < service->n_publish; i++) {
		const struct publish *publish = &service->publish[i];
		const struct port *target = service_port(service, publish->port);

		if (publish->host_port == strtol(number, NULL, 10) && target &&
		    streq(protocol_names[target->protocol], ports_protocol(port)) &&
		    streq(publish->address, address))
			return true;
	}
	return false;
}

/* An older version has ignored `[::]` beside the same port for IPv4. */
bool old_ports_stay_ipv4(const struct compose_service *s, const struct node *port,
			 const char *number)
{
	const struct service *before = compose_committed(s->compose, s->to);
	const char *topic = compose_print(s->compose, "ipv6 %s/%s", number, ports_protocol(port));

	if (!old_ports_has_published(before, port, number, "0.0.0.0") ||
	    old_ports_has_published(before, port, number, "::") ||
	    !remembered_defers(s, topic, "closed"))
		return false;
	compose_warn(
		s->compose, port,
		"port %s stays closed for IPv6, as it has been; to open it, deploy once without "
		"this line, and then with it",
		number);
	return true;
}

static bool has_routed(const struct service *service, const char *number)
{
	for (size_t i = 0; i < service->n_routes; i++) {
		const struct route_spec *route = &service->routes[i];

		if (route->tcp && route->tcp->listen == strtol(number, NULL, 10))
			return true;
		if (route->http && strv_contains(route->http->hosts, ROUTE_DEFAULT_HOST) &&
		    streq(number, route->http->options.tls.mode == TLS_PASSTHROUGH ? "443" : "80"))
			return true;
	}
	return false;
}

/* Returns the item of `routes` or `publish` that opens the port. */
static const char *opening_item(const struct compose_service *s, const struct node *port,
				const char *number, const char *address)
{
	const struct compose *c = s->compose;
	const char *target = compose_text(port, "target");

	if (address)
		return compose_print(c, "{port: %s, host_port: %s, address: \"%s\"}",
				     ports_name(s, node_get(port, "target"), ports_protocol(port)),
				     number, address);
	if (streq(number, "80"))
		return compose_print(c, "{http: {port: %s}}", target);
	if (streq(number, "443"))
		return compose_print(c, "{http: {port: %s, tls: passthrough}}", target);
	return compose_print(c, "{tcp: {port: %s, listen: %s}}", target, number);
}

/* In an older version, such a list has replaced every port. */
bool old_ports_stay_closed(const struct compose_service *s, const struct service *before,
			   const struct node *port, const char *number, bool local,
			   const char *address)
{
	const char *kind = local ? "publish" : "routes";

	if (!before || !node_get(node_get(s->from, COMPOSE_OWN), kind) ||
	    has_routed(before, number) || old_ports_has_published(before, port, number, address) ||
	    old_ports_has_published(before, port, number, "0.0.0.0"))
		return false;
	compose_warn(s->compose, port,
		     "port %s stays closed, as it has been; to open it, add `- %s` to `%s` "
		     "of " COMPOSE_OWN,
		     number, opening_item(s, port, number, local ? (address ?: "127.0.0.1") : NULL),
		     kind);
	return true;
}
