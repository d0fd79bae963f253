/* Finds what the containers of a running Compose project mount, for the deploy that replaces them.
 */
#include "ployzctl/client/compose/mounts.h"

static bool has_target(const struct compose_service *s, const char *target)
{
	const struct node *both[] = { node_get(s->to, "mounts"),
				      compose_at(s->from, COMPOSE_OWN "/mounts") };

	for (size_t i = 0; i < ARRAY_SIZE(both); i++)
		NODE_EACH (mount, both[i])
			if (streq(compose_path(s->compose, "/",
					       compose_text(mount, "target") ?: ""),
				  target))
				return true;
	return node_get(node_get(s->to, "files"), target);
}

static const char *label_of(const struct compose_service *s, const char *target)
{
	return compose_print(s->compose, TAKEOVER_ANONYMOUS "%s:%s", s->to->key, target);
}

static void keep(const struct mounting *m, const struct compose_service *s, const char *target)
{
	struct node *mount = node_new(s->from, NODE_MAP);
	const char *label = label_of(s, target), *name = NULL;

	if (has_target(s, target))
		return;
	name = binds_declare(m, mount, label, label);
	compose_put(mount, "target", mount, target);
	binds_add(s, mount, "volume", name);
	compose_note(s->compose, mount,
		     "the anonymous volume that Compose had at %s is volume %s, until the service "
		     "gets another mount there",
		     target, name);
}

static const struct service *committed_with_anonymous(const struct compose_service *s)
{
	const struct compose *c = s->compose;
	const struct head *head = c->get_head ? c->get_head(c->userdata) : NULL;

	for (size_t i = 0; head && i < head->n_volumes; i++)
		if (str_starts(head->volumes[i].name, TAKEOVER_ANONYMOUS))
			return compose_committed(c, s->to);
	return NULL;
}

void originals_keep_anonymous(const struct mounting *m, const struct compose_service *s)
{
	struct compose *c = s->compose;
	const struct original *original = sources_find_original(c, binds_takeover(c), s->to->key);
	const struct service *committed = committed_with_anonymous(s);

	for (size_t i = 0; original && i < original->mounts.count; i++)
		if (sources_is_anonymous(original->mounts.items[i].value))
			keep(m, s, compose_path(c, "/", original->mounts.items[i].key));
	for (size_t i = 0; committed && i < committed->n_mounts; i++) {
		const char *target = compose_path(c, "/", committed->mounts[i].target);

		if (streq(committed->mounts[i].volume, compose_name(c, label_of(s, target))))
			keep(m, s, target);
	}
}
