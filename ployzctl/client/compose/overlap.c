/* Sets `overlap` for the services without a route, so that placerd chooses their order. */
#include "ployzctl/client/compose/compose.h"

#define NAME_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-"

struct search {
	struct map names;     /* see order_map_names() */
	struct map upstreams; /* the set of the services that a site may use */
};

static void add_upstream(struct search *search, struct node *service);

static void add_mentioned(struct search *search, const struct node *node)
{
	for (const char *text = node_text(node) ?: ""; *text;) {
		const size_t length = strspn(text, NAME_BYTES);
		_cleanup_free_ char *word = xstrndup(text, length);

		add_upstream(search, map_get(&search->names, word));
		text += MAX2(length, 1U);
	}
	NODE_EACH (item, node)
		add_mentioned(search, item);
}

/* A service may use another without `depends_on`, so every mention of a name counts. */
static void add_upstream(struct search *search, struct node *service)
{
	static const char *const keys[] = { "depends_on", "env", "command", "entrypoint", "files" };

	if (!service || map_put(&search->upstreams, service->key, service))
		return;
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		add_mentioned(search, node_get(service, keys[i]));
}

static bool has_own_order(const struct compose_service *s)
{
	return node_item(node_get(s->to, "routes"), 0) ||
	       node_item(node_get(s->to, "publish"), 0) || node_get(s->to, "update") ||
	       node_get(s->to, "schedule") || compose_is(s->to, "once") ||
	       node_get(compose_at(s->from, COMPOSE_OWN), "overlap");
}

void overlap_translate(struct compose *c)
{
	struct search search = { MAP_INIT, MAP_INIT };
	struct compose_service last = { .to = NULL };
	bool has_key = false;

	order_map_names(c, &search.names);
	NODE_EACH (service, node_get(c->project, "services")) {
		const struct compose_service s = compose_service(c, service);

		if (s.to && order_is_entrance(&s))
			add_upstream(&search, s.to);
	}
	NODE_EACH (service, node_get(c->project, "services")) {
		const struct compose_service s = compose_service(c, service);

		if (s.to)
			last = s;
		if (!s.to || has_own_order(&s))
			continue;
		compose_put(s.to, "overlap", service,
			    map_get(&search.upstreams, s.to->key) ? "stateless" : "http");
		has_key = true;
	}
	/* The stored manifests have this mark, so without it an unchanged project would differ. */
	if (!has_key && last.to)
		remembered_mark(&last);
	map_clear_borrowed(&search.names);
	map_clear_borrowed(&search.upstreams);
}
