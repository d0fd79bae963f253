/* Declares the ports of a container, and finds the one that a route leads to. */
#include "ployzctl/client/compose/ports.h"

const char *ports_protocol(const struct node *port)
{
	const char *protocol = compose_text(port, "protocol") ?: "tcp";

	return strcasecmp(protocol, "tcp") == 0	  ? "tcp"
	       : strcasecmp(protocol, "udp") == 0 ? "udp"
						  : protocol;
}

const char *ports_name(const struct compose_service *s, const struct node *number,
		       const char *protocol)
{
	const char *name = compose_name(s->compose,
					compose_print(s->compose, "%s-%s", protocol, number->text));
	const struct node *own = compose_at(s->from, COMPOSE_OWN "/ports");
	struct node *port = node_new(number, NODE_MAP);

	for (size_t i = 0; node_item(own, i) && own->type == NODE_MAP && i < MANIFEST_MAX_LIST; i++)
		if (streq(compose_text(own->items[i], "port"), number->text) &&
		    streq(ports_protocol(own->items[i]), protocol))
			return own->items[i]->key;
	compose_copy(port, "port", number);
	compose_put(port, "protocol", number, protocol);
	return node_set(node_make(s->to, "ports", NODE_MAP), name, port)->key;
}

struct node *ports_route(const struct compose_service *s, const char *kind, const struct node *at,
			 const struct node *number)
{
	struct node *item = node_add(node_make(s->to, "routes", NODE_LIST), node_new(at, NODE_MAP));
	struct node *route = node_make(item, kind, NODE_MAP);

	compose_put(route, "port", at, ports_name(s, number, "tcp"));
	return route;
}

const struct node *ports_guess(const struct compose_service *s, const struct node *at)
{
	const struct node *exposed = node_item(node_get(s->from, "expose"), 0);
	const struct node *target = compose_at(node_item(node_get(s->from, "ports"), 0), "target");

	if (node_text(exposed))
		return compose_split(exposed, exposed->text, '/')->items[0];
	if (!target)
		compose_warn(
			s->compose, at,
			"service %s names no port, so its route leads to port 80; for another, "
			"write `expose: [8080]`",
			s->from->key);
	return target ?: node_string(at, "80");
}
