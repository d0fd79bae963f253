/* Translates the networks of a project, which become the one network of its namespace. */
#include "ployzctl/client/compose/compose.h"

#include "ployzctl/client/compose/remark.h"

#define ADDRESS_BYTES "0123456789."

static bool is_internal(const struct node *network)
{
	return compose_is(network, "internal") &&
	       node_boolean(compose_at(network, COMPOSE_OWN "/internal")) != 0;
}

/* Returns the `internal` of one of the service's networks if all of them have it. */
static const struct node *only_internal(const struct compose_service *s)
{
	const struct node *defined = node_get(s->compose->project, "networks");
	const struct node *networks = node_get(s->from, "networks");
	const struct node *last = node_get(defined, "default");

	NODE_EACH (network, networks) {
		last = node_get(defined, network->key);
		if (!is_internal(last))
			return NULL;
	}
	return is_internal(last) ? node_get(last, "internal") : NULL;
}

void networks_translate(const struct compose_service *s)
{
	static char *const usual[] = { "", "bridge", "default", NULL };
	const struct node *mode = compose_at(s->from, "network_mode"), *internal = only_internal(s);

	if (streq(node_text(mode), "host")) {
		compose_put(s->to, "host_network", mode, "true");
		compose_put(s->to, "update", mode, "stop-first");
		compose_note(s->compose, mode,
			     "a service on the host's network also resolves the other services");
	} else if (streq(node_text(mode), "none")) {
		compose_put(s->to, "network", mode, "none");
	} else if (mode && !strv_contains(usual, mode->text)) {
		compose_error(
			s->compose, mode,
			"cannot use `network_mode: %s`: a container has its own address in the "
			"namespace, the machine's, or none; remove the key if that is safe for it",
			mode->text);
	} else if (internal && !(mode && *mode->text)) {
		compose_put(s->to, "network", internal, "internal");
		compose_note(s->compose, internal,
			     "a service with only internal networks cannot connect to the outside, "
			     "but can resolve its names");
	}
}

/* Turning IPv6 off restricts nothing, because containers have only IPv4. */
static bool is_restriction(const struct node *option)
{
	if (!option->key || strstr(option->key, ".enable_ipv6"))
		return false;
	return strstr(option->key, "host_binding") ||
	       (strstr(option->key, ".enable_i") && node_boolean(option) == 0);
}

static bool is_on(const struct node *service, const char *network)
{
	const struct node *networks = node_get(service, "networks");

	return node_item(networks, 0) ? node_get(networks, network) != NULL
				      : streq(network, "default");
}

static bool share_network(const struct node *a, const struct node *b)
{
	NODE_EACH (network, node_get(a, "networks"))
		if (is_on(b, network->key))
			return true;
	return is_on(a, "default") && is_on(b, "default");
}

/* Whether two services that are deployed could not reach each other under Compose. */
static bool separates_services(const struct compose *c)
{
	const struct node *services = node_get(c->project, "services");

	NODE_EACH (a, services)
		NODE_EACH (b, services)
			if (!proxies_is_one(a) && !proxies_is_one(b) && !share_network(a, b))
				return true;
	return false;
}

static void check_definitions(struct compose *c)
{
	const struct node *defined = node_get(c->project, "networks");
	struct node *used = node_new(c->project, NODE_MAP);

	NODE_EACH (service, node_get(c->project, "services")) {
		if (!node_item(node_get(service, "networks"), 0) &&
		    !compose_at(service, "network_mode"))
			node_make(used, "default", NODE_MAP);
		NODE_EACH (network, node_get(service, "networks"))
			node_set(used, network->key, node_new(network, NODE_MAP));
	}
	NODE_EACH (network, used) {
		const struct node *driver = compose_at(node_get(defined, network->key), "driver");

		if (!streq(network->key, "default") && !node_get(defined, network->key))
			compose_error(
				c, network,
				"network %s is not defined; add it to the top-level `networks`",
				network->key);
		NODE_EACH (option, compose_at(node_get(defined, network->key), "driver_opts"))
			if (is_restriction(option))
				compose_error(c, option,
					      "cannot apply this restriction; remove it, and begin "
					      "each private port with its address");
		if (driver && !streq(driver->text, "bridge") && !streq(driver->text, "overlay"))
			compose_error(c, driver,
				      "cannot use the network driver %s; remove it, or write "
				      "`network_mode: host`",
				      driver->text);
	}
	if (used->count > 1)
		remark_add(c, defined ?: used,
			   separates_services(c) ? REMARK_WARNING : REMARK_MINOR_WARNING,
			   "the %zu networks become one, so their separation is lost: every "
			   "service of the namespace can reach every other",
			   used->count);
}

/* --- fixed addresses */

/* `owners` maps each fixed address to the name of its service. */
static void find_addresses(struct compose *c, const struct node *node, const char *label,
			   const struct node *owners)
{
	const char *text = node_text(node) ?: "";

	while (*(text += strcspn(text, "0123456789")) && !compose_is_full(c, node)) {
		_cleanup_free_ char *address = xstrndup(text, strspn(text, ADDRESS_BYTES));
		const char *owner = node_text(node_get(owners, address));

		if (owner)
			compose_warn(c, node,
				     "%s has the address %s, which service %s will not get; write "
				     "the name %s instead",
				     label, address, owner, owner);
		text += strlen(address);
	}
	NODE_EACH (item, node)
		find_addresses(c, item, item->key && !streq(item->key, "text") ? item->key : label,
			       owners);
}

void networks_check(struct compose *c)
{
	struct node *owners = node_new(c->project, NODE_MAP);

	check_definitions(c);
	NODE_EACH (service, node_get(c->project, "services"))
		NODE_EACH (network, node_get(service, "networks"))
			if (compose_text(network, "ipv4_address"))
				node_set(owners, compose_text(network, "ipv4_address"),
					 node_string(network, service->key));
	if (owners->count)
		find_addresses(c, node_get(c->manifest, "services"), "", owners);
}
