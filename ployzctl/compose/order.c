/* Translates how services refer to each other: their names, and the order of their starts. */
#include "ployzctl/compose/compose.h"

#include <ctype.h>

static struct compose_service find(struct compose *c, const char *name)
{
	return compose_service(c, node_get(node_get(c->project, "services"), name));
}

/* --- names */

static void add_alias(const struct compose_service *s, const struct node *at, const char *name)
{
	if (s->to && name && *name && strcasecmp(name, s->to->key) != 0 &&
	    !node_item(node_get(s->to, "aliases"), MANIFEST_MAX_LIST))
		compose_list(s->to, "aliases", at, name);
}

static void take_names(const struct compose_service *s)
{
	const struct node *container = compose_at(s->from, "container_name");
	const struct node *host = compose_at(s->from, "hostname");
	const char *domain = compose_text(s->from, "domainname") ?: "";
	char *name = NULL;

	add_alias(s, s->from, s->from->key);
	add_alias(s, container, node_text(container));
	NODE_EACH (network, node_get(s->from, "networks"))
		NODE_EACH (alias, node_get(network, "aliases"))
			add_alias(s, alias, alias->text);
	if (*domain && !host)
		compose_warn(s->compose, node_get(s->from, "domainname"),
			     "`domainname` has no effect without `hostname`");
	if (!host || !*host->text)
		return;
	if (strstr(host->text, "{{")) {
		compose_warn(s->compose, host,
			     "`hostname` has no effect: the templates of Swarm are not expanded");
		return;
	}
	add_alias(s, host, host->text);
	name = compose_print(s->compose, "%s%s%s", host->text, *domain ? "." : "", domain);
	for (char *p = name; *p; p++)
		*p = (char)(*p == '_' ? '-' : tolower((unsigned char)*p));
	if (!streq(name, host->text))
		compose_warn(s->compose, host, "the container's host name is %s", name);
	compose_put(s->to, "hostname", host, name);
}

static void check_networks(struct compose *c)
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
			if (option->key &&
			    (strstr(option->key, "host_binding") ||
			     (strstr(option->key, ".enable_i") && node_boolean(option) == 0)))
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
		compose_warn(c, defined ?: used,
			     "the %zu networks become one, so their separation is lost: every "
			     "service of the "
			     "namespace can reach every other",
			     used->count);
}

/* --- dependencies */

static struct compose_service depend(const struct compose_service *s, const struct node *at,
				     const char *name)
{
	const struct compose_service other = find(s->compose, name);

	if (other.to)
		compose_list(s->to, "depends_on", at, other.to->key);
	else if (!other.from && node_boolean(node_get(at, "required")) != 0)
		compose_error(s->compose, at,
			      "there is no service %s; correct the name, or select its profile "
			      "with --profile",
			      name);
	return other;
}

static void take_dependency(const struct compose_service *s, const struct node *dependency)
{
	const struct compose_service other = depend(s, dependency, dependency->key);
	const char *condition = compose_text(dependency, "condition") ?: "service_started";

	if (!other.to)
		return;
	if (streq(condition, "service_completed_successfully")) {
		compose_put(other.to, "once", dependency, "true");
		compose_note(s->compose, other.from,
			     "service %s runs once, and again when it changes", other.from->key);
	} else if (!streq(condition, "service_started") && !streq(condition, "service_healthy")) {
		compose_error(s->compose, node_get(dependency, "condition"),
			      "`condition` must be service_started, service_healthy or "
			      "service_completed_successfully");
	}
	if (compose_is(dependency, "restart"))
		compose_list(s->to, "replace_with", dependency, other.to->key);
}

static void take_dependencies(const struct compose_service *s)
{
	NODE_EACH (dependency, node_get(s->from, "depends_on"))
		take_dependency(s, dependency);
	NODE_EACH (link, node_get(s->from, "links")) {
		const struct node *parts = compose_split(link, link->text, ':');
		const struct compose_service other = depend(s, link, parts->items[0]->text);

		add_alias(&other, link, node_text(node_item(parts, 1)));
	}
	NODE_EACH (item, node_get(s->from, "volumes_from"))
		depend(s, item, compose_split(item, item->text, ':')->items[0]->text);
}

/* --- proxies that resolve a name only when they start */

static bool names_proxy(const char *text)
{
	return text &&
	       (strstr(text, "nginx") || strstr(text, "openresty") || strstr(text, "haproxy"));
}

static bool resolves_once(const struct compose_service *s)
{
	const char *context = compose_text(s->from, "build/context");
	_cleanup_free_ char *dockerfile = NULL;

	NODE_EACH (file, node_get(s->to, "files"))
		if (names_proxy(file->key))
			return true;
	if (context && *context == '/' &&
	    file_read(compose_path(s->compose, context,
				   compose_text(s->from, "build/dockerfile") ?: "Dockerfile"),
		      FILES_MAX_BYTES, &dockerfile, NULL) == 0 &&
	    names_proxy(dockerfile))
		return true;
	return names_proxy(s->from->key) || names_proxy(compose_text(s->from, "image")) ||
	       names_proxy(compose_text(s->from, "build/dockerfile_inline")) ||
	       names_proxy(node_text(node_item(node_get(s->from, "command"), 0)));
}

static bool depends_on(const struct node *services, struct node *service, const struct node *other,
		       struct map *seen)
{
	if (!service || service == other || map_put(seen, service->key, service))
		return service == other;
	NODE_EACH (name, node_get(service, "depends_on"))
		if (depends_on(services, node_get(services, name->text), other, seen))
			return true;
	return false;
}

/* Adds the services that a configuration names after `proxy_pass`, `server` and the like. `names`
 * has each service under all its names. */
static void find_upstreams(const struct compose_service *s, const struct node *file,
			   const struct map *names)
{
	_cleanup_free_ char *text = xstrdup(compose_text(file, "text") ?: "");
	const char *before = "";
	char *state = NULL;

	for (char *word = strtok_r(text, " \t\r\n;{", &state); word;
	     before = word, word = strtok_r(NULL, " \t\r\n;{", &state)) {
		_cleanup_(map_clear_borrowed) struct map seen = MAP_INIT;
		char *host = strstr(word, "://") ? strstr(word, "://") + strlen("://") : word;
		struct node *other = NULL;

		host[strcspn(host, ":/")] = '\0';
		other = streq(before, "server") || strstr(before, "_pass") ? map_get(names, host)
									   : NULL;
		if (other &&
		    !depends_on(node_get(s->compose->manifest, "services"), other, s->to, &seen))
			compose_list(s->to, "depends_on", file, other->key);
		else if (other && other != s->to)
			compose_warn(s->compose, file,
				     "service %s resolves %s only when it starts, but has to start "
				     "first; "
				     "reverse their `depends_on`",
				     s->from->key, host);
	}
}

static void follow_upstreams(const struct compose_service *s, const struct map *names)
{
	NODE_EACH (file, node_get(s->to, "files"))
		find_upstreams(s, file, names);
	NODE_EACH (name, node_get(s->to, "depends_on"))
		if (!compose_is(map_get(names, name->text), "once"))
			compose_list(s->to, "replace_with", name, name->text);
	if (node_get(s->to, "replace_with"))
		compose_note(s->compose, s->from,
			     "service %s resolves names only when it starts, so it is replaced "
			     "together with "
			     "the services that it uses",
			     s->from->key);
	else if (node_item(node_get(s->compose->manifest, "services"), 1))
		compose_warn(
			s->compose, s->from,
			"service %s resolves names only when it starts; if it forwards to other "
			"services, list them in `depends_on`",
			s->from->key);
}

void order_translate(struct compose *c)
{
	const struct node *services = node_get(c->project, "services");
	_cleanup_(map_clear_borrowed) struct map names = MAP_INIT;

	check_networks(c);
	NODE_EACH (service, services) {
		const struct compose_service s = compose_service(c, service);

		if (s.to && !compose_is_full(c, service)) {
			take_names(&s);
			take_dependencies(&s);
		}
	}
	NODE_EACH (service, node_get(c->manifest, "services")) {
		NODE_EACH (alias, node_get(service, "aliases"))
			if (!map_get(&names, alias->text))
				map_put(&names, alias->text, service);
		map_put(&names, service->key, service);
	}
	NODE_EACH (service, services) {
		const struct compose_service s = compose_service(c, service);

		if (s.to && !compose_is_full(c, service) && resolves_once(&s))
			follow_upstreams(&s, &names);
	}
}
