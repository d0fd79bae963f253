/* Names the differences from Compose that follow from a whole service, and not from one key. */
#include "ployzctl/client/compose/compose.h"

#include <arpa/inet.h>

static bool has_any(const char *text, const char *const *words, size_t count)
{
	for (size_t i = 0; text && i < count; i++)
		if (strcasestr(text, words[i]))
			return true;
	return false;
}

static bool only_monitors(const struct node *service)
{
	return compose_is(service, "env/WATCHTOWER_MONITOR_ONLY") ||
	       compose_has(node_get(service, "command"), "--monitor-only");
}

static void report_updater(const struct compose_service *s)
{
	static const char *const updaters[] = { "watchtower", "ouroboros",	 "getwud/wud",
						"tugtainer",  "whats-up-docker", "dockcheck",
						"shepherd",   "docker-updater" };

	if (has_any(compose_text(s->to, "image"), updaters, ARRAY_SIZE(updaters)) &&
	    !only_monitors(s->to))
		compose_warn(s->compose, s->from,
			     "service %s updates containers, and one that it replaces gets no "
			     "traffic until the next deploy; remove the service, and update with "
			     "`ployzctl deploy --pull`",
			     s->from->key);
}

static bool has_group_address(const char *text)
{
	while (*(text += strcspn(text, "0123456789"))) {
		_cleanup_free_ char *word = xstrndup(text, strspn(text, "0123456789."));
		struct in_addr address;

		if (inet_pton(AF_INET, word, &address) == 1 && IN_MULTICAST(ntohl(address.s_addr)))
			return true;
		text += strlen(word);
	}
	return false;
}

static bool mentions_multicast(const struct node *node)
{
	static const char *const words[] = { "multicast", "mcast", "jgroups", "hazelcast" };
	const char *text = node_text(node) ?: "";
	bool found = has_group_address(text) || has_any(text, words, ARRAY_SIZE(words));

	if (node_boolean(node) != 0 && node)
		found |= has_any(node->key, words, ARRAY_SIZE(words));
	NODE_EACH (item, node)
		found = found || (!streq(item->key, "base64") && mentions_multicast(item));
	return found;
}

/* These products look for their other members by multicast unless they are configured otherwise. */
static bool has_members(const struct compose *c, const struct node *service)
{
	static const char *const products[] = { "hazelcast", "infinispan", "ignite",
						"keycloak",  "wildfly",	   "payara" };
	const char *image = compose_text(service, "image");
	bool has_twin = strtol(compose_text(service, "replicas") ?: "1", NULL, 10) != 1;

	NODE_EACH (other, node_get(c->manifest, "services"))
		has_twin |= other != service && streq(compose_text(other, "image"), image);
	return has_twin && has_any(image, products, ARRAY_SIZE(products));
}

static void report_multicast(const struct compose_service *s)
{
	static const char *const keys[] = { "env", "command", "entrypoint", "files" };
	bool found = has_members(s->compose, s->to);

	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		found = found || mentions_multicast(node_get(s->to, keys[i]));
	if (found && !compose_is(s->to, "host_network"))
		compose_warn(
			s->compose, s->from,
			"service %s may use multicast, which does not pass between containers; "
			"have it find its peers by their names, or write `network_mode: host`",
			s->from->key);
}

static bool is_in_directory(const struct node *files, const char *path)
{
	_cleanup_free_ char *parent = xstrdup(path ?: "");

	for (char *slash = NULL; (slash = strrchr(parent, '/'));) {
		*slash = '\0';
		if (compose_is(node_get(files, parent), "directory"))
			return true;
	}
	return false;
}

static void report_mounts(const struct compose_service *s)
{
	struct compose *c = s->compose;
	const struct node *files = node_get(s->to, "files");

	NODE_EACH (mount, node_get(s->to, "mounts")) {
		if (!compose_at(mount, "volume") || compose_is(mount, "readonly"))
			continue;
		compose_note(c, c->origin,
			     "a new volume that only root could write belongs to the `user` of its "
			     "service or image");
		if (compose_is(s->to, "read_only") ||
		    is_in_directory(files, compose_text(mount, "target")))
			compose_note(c, c->origin,
				     "a volume below a read-only directory is also mounted in "
				     "/.ployz-volumes");
	}
	NODE_EACH (file, files) {
		if (compose_at(file, "secret") && is_in_directory(files, file->key))
			compose_note(c, file,
				     "a secret in a copied directory is a link to /.ployz-secrets");
	}
}

void differences_report(struct compose *c)
{
	NODE_EACH (service, node_get(c->project, "services")) {
		const struct compose_service s = compose_service(c, service);

		if (!s.to || compose_is_full(c, service))
			continue;
		report_updater(&s);
		report_multicast(&s);
		report_mounts(&s);
	}
}
