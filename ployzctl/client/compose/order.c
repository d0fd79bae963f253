/* Translates how services refer to each other: their names, and the order of their starts. */
#include "ployzctl/client/compose/compose.h"

#include "ployzctl/client/compose/remark.h"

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
			     "service %s runs once, and again when it changes; if it fails, the "
			     "earlier containers keep running",
			     other.from->key);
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
		if (node_item(parts, 1))
			compose_note(s->compose, link,
				     "an alias of `links` resolves in every service");
	}
	NODE_EACH (item, node_get(s->from, "volumes_from"))
		depend(s, item, compose_split(item, item->text, ':')->items[0]->text);
}

/* --- the upstreams in the configuration of a proxy */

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

static void follow_upstream(const struct compose_service *s, const struct node *file,
			    struct node *other)
{
	_cleanup_(map_clear_borrowed) struct map seen = MAP_INIT;

	if (!other || other == s->to)
		return;
	if (depends_on(node_get(s->compose->manifest, "services"), other, s->to, &seen)) {
		compose_warn(s->compose, file,
			     "service %s resolves %s only when it starts, but has to start first; "
			     "reverse their `depends_on`",
			     s->from->key, other->key);
		return;
	}
	compose_list(s->to, "depends_on", file, other->key);
	if (!compose_is(other, "once"))
		compose_list(s->to, "replace_with", file, other->key);
}

/* Returns the word of a directive of nginx or HAProxy that names a server, or NULL. */
static char *upstream_of(char *directive)
{
	char *state = NULL;
	const char *name = strtok_r(directive, " \t\r", &state);
	char *first = name ? strtok_r(NULL, " \t\r", &state) : NULL;
	char *second = first ? strtok_r(NULL, " \t\r", &state) : NULL;

	if (streq(name, "server"))
		return second && strchr(second, ':') ? second : first;
	return name && streq(strrchr(name, '_'), "_pass") ? first : NULL;
}

/* `names` has each service under all its names. */
static void find_upstreams(const struct compose_service *s, const struct node *file,
			   const struct map *names)
{
	_cleanup_free_ char *text = xstrdup(compose_text(file, "text") ?: "");
	char *state = NULL;

	for (char *directive = strtok_r(text, "\n;{}", &state); directive;
	     directive = strtok_r(NULL, "\n;{}", &state)) {
		char *host = upstream_of(directive);

		if (!host)
			continue;
		if (strstr(host, "://"))
			host = strstr(host, "://") + strlen("://");
		host[strcspn(host, ":/")] = '\0';
		follow_upstream(s, file, map_get(names, host));
	}
}

void order_map_names(const struct compose *c, struct map *names)
{
	NODE_EACH (service, node_get(c->manifest, "services")) {
		NODE_EACH (alias, node_get(service, "aliases"))
			if (!map_get(names, alias->text))
				map_put(names, alias->text, service);
		map_put(names, service->key, service);
	}
}

void order_translate(struct compose *c)
{
	const struct node *services = node_get(c->project, "services");
	_cleanup_(map_clear_borrowed) struct map names = MAP_INIT;

	NODE_EACH (service, services) {
		const struct compose_service s = compose_service(c, service);

		if (s.to && !compose_is_full(c, service)) {
			take_names(&s);
			take_dependencies(&s);
		}
	}
	order_map_names(c, &names);
	NODE_EACH (service, services) {
		const struct compose_service s = compose_service(c, service);

		NODE_EACH (file, node_get(s.to, "files"))
			if (!compose_is_full(c, file))
				find_upstreams(&s, file, &names);
	}
}

/* --- the complete services */

static bool pauses(const struct compose_service *s)
{
	const struct node *volumes = node_get(s->compose->manifest, "volumes");

	NODE_EACH (mount, node_get(s->to, "mounts")) {
		const struct node *volume = node_get(volumes, compose_text(mount, "volume"));

		if (volume && streq(compose_text(volume, "mode") ?: "exclusive", "exclusive"))
			return true;
	}
	return streq(compose_text(s->to, "update"), "stop-first") || compose_at(s->to, "publish");
}

/* A service that accepts a pause for its dependency in the committed revision may need that. */
static bool has_followed(const struct compose_service *s, const char *name)
{
	const struct compose *c = s->compose;
	const struct service *before = compose_committed(c, s->to);

	return before && strv_contains(before->replace_with, name) &&
	       service_update(c->get_committed(c->userdata), before, NULL) == UPDATE_STOP_FIRST;
}

bool order_is_entrance(const struct compose_service *s)
{
	return node_item(node_get(s->to, "routes"), 0) ||
	       (node_item(node_get(s->to, "publish"), 0) && !runtime_is_database(s));
}

/* The services that are replaced with their dependencies, and those that are not. */
struct followers {
	struct node *replaced, *kept;
};

static void follow(const struct compose_service *s, const struct node *name,
		   const struct node *dependency, const struct followers *followers)
{
	const struct node *other = node_get(node_get(s->compose->manifest, "services"), name->text);
	bool follows = false;

	if (compose_is(s->to, "once") || compose_is(other, "once") ||
	    compose_at(s->to, "schedule") || node_boolean(compose_at(dependency, "restart")) == 0)
		return;
	/* `replace_with` is for the machines and clients that do not know the other key. */
	if (!pauses(s) || has_followed(s, name->text))
		compose_list(s->to, "replace_with", name, name->text);
	follows = compose_has(node_get(s->to, "replace_with"), name->text) || order_is_entrance(s);
	if (follows && !compose_is(dependency, "restart") &&
	    !compose_at(s->from, COMPOSE_OWN "/follow_addresses"))
		compose_list(s->to, "follow_addresses", name, name->text);
	node_set(follows ? followers->replaced : followers->kept, s->from->key,
		 node_new(s->from, NODE_MAP));
}

static void finish_dependencies(const struct compose_service *s, const struct followers *followers)
{
	const struct node *own = compose_at(s->from, COMPOSE_OWN);
	struct node *written = node_new(s->from, NODE_MAP);

	NODE_EACH (dependency, node_get(s->from, "depends_on"))
		node_set(written, compose_name(s->compose, dependency->key), node_copy(dependency));
	NODE_EACH (name, node_get(s->to, "depends_on")) {
		const struct node *dependency = node_get(written, name->text);

		if (compose_is_full(s->compose, name))
			return;
		if (!node_get(own, "depends_on") && !node_get(own, "depends_on_start") &&
		    streq(compose_text(dependency, "condition") ?: "service_started",
			  "service_started"))
			compose_list(s->to, "depends_on_start", name, name->text);
		if (!node_get(own, "replace_with"))
			follow(s, name, dependency, followers);
	}
}

void order_finish(struct compose *c)
{
	const struct followers followers = { node_new(c->project, NODE_MAP),
					     node_new(c->project, NODE_MAP) };

	NODE_EACH (service, node_get(c->project, "services")) {
		const struct compose_service s = compose_service(c, service);

		if (s.to)
			finish_dependencies(&s, &followers);
	}
	if (followers.replaced->count)
		compose_note(c, followers.replaced->items[0],
			     "if a service gets a new address, a deploy also replaces what "
			     "depends on it: %s; `restart: false` under a dependency prevents that",
			     compose_enumerate(c, followers.replaced));
	if (followers.kept->count)
		remark_add(c, followers.kept->items[0], REMARK_NOTE,
			   "if a service gets a new address, these dependents keep "
			   "running, because they would pause: %s; for one that resolves names "
			   "only when it starts, write `restart: true` under the dependency in "
			   "`depends_on`",
			   compose_enumerate(c, followers.kept));
}
