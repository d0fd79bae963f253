/* Records the names of a project that the resolver cannot derive from its namespace. */
#include "ployzctl/client/compose/compose.h"

#define NETWORK_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
#define NETWORK_MAX 253

/* Returns the project's `name` unless it is that of the namespace, or of a source of the branch. */
static const char *other_project(struct compose *c)
{
	const char *written = compose_text(c->project, "name");
	const char *name = written && *written ? compose_name(c, written) : c->ns;
	const struct head *head =
		!streq(name, c->ns) && c->get_head ? c->get_head(c->userdata) : NULL;
	_cleanup_(strv_freep) char **sources = head ? head_sources(head) : NULL;

	return streq(name, c->ns) || strv_contains(sources, name) ? NULL : name;
}

/* A network without its own name is PROJECT_KEY, which the resolver knows. */
static void take_network(const struct compose_service *s, const char *key)
{
	const struct node *network = node_get(node_get(s->compose->project, "networks"), key);
	const struct node *external = compose_at(network, "external");
	const char *name = compose_text(network, "name") ?: compose_text(external, "name");

	if (!name && external && node_boolean(external) != 0)
		name = key;
	if (name && *name && !name[strspn(name, NETWORK_BYTES)] && strlen(name) <= NETWORK_MAX &&
	    !node_item(node_get(s->to, "compose_networks"), MANIFEST_MAX_LIST - 1))
		compose_list(s->to, "compose_networks", network, name);
}

static bool is_routed(const struct compose *c, const char *name)
{
	NODE_EACH (service, node_get(c->manifest, "services"))
		NODE_EACH (route, node_get(service, "routes"))
			if (compose_has(compose_at(route, "http/hosts"), name))
				return true;
	return false;
}

/* The host name differs from `hostname` if it has a domain or had an underscore. The host of a
 * route keeps leading to the gateway, as under Compose. */
static void take_hostname(const struct compose_service *s)
{
	const char *name = compose_text(s->to, "hostname");
	const char *written = compose_text(s->from, "hostname");

	if (!name || !written || strcasecmp(name, written) == 0 ||
	    node_get(compose_at(s->from, COMPOSE_OWN), "aliases"))
		return;
	if (!is_routed(s->compose, name))
		compose_list(s->to, "aliases", node_get(s->to, "hostname"), name);
}

void names_finish(struct compose *c)
{
	const char *project = other_project(c);

	NODE_EACH (service, node_get(c->project, "services")) {
		const struct compose_service s = compose_service(c, service);
		const struct node *own = compose_at(service, COMPOSE_OWN);

		if (!s.to)
			continue;
		take_hostname(&s);
		if (project && !node_get(own, "compose_project"))
			compose_put(s.to, "compose_project", service, project);
		if (node_get(own, "compose_networks") || compose_at(service, "network_mode"))
			continue;
		if (!node_item(node_get(service, "networks"), 0))
			take_network(&s, "default");
		NODE_EACH (network, node_get(service, "networks"))
			take_network(&s, network->key);
	}
}
