/* Merges one Compose file into another, or a service into the one that it extends. */
#include "ployzctl/client/compose/compose.h"

#include "lib/model/manifest/cdi.h"

/* The lists that are extended. Any other, such as a command, is replaced. */
static char *const extended[] = {
	"aliases",	"cache_from", "cap_add",   "cap_drop",	   "configs",	  "constraints",
	"devices",	"dns",	      "env_file",  "expose",	   "extra_hosts", "group_add",
	"label_file",	"links",      "platforms", "ports",	   "profiles",	  "secrets",
	"security_opt", "tmpfs",      "volumes",   "volumes_from", NULL,
};

/* A later item replaces an earlier one of the same identity. The caller frees the result. */
static char *identity_of(const char *list, const struct node *item)
{
	const char *target = compose_text(item, "target"), *colon = strchr(item->text, ':');

	if (streq(list, "ports"))
		return xasprintf("%s %s %s %s", compose_text(item, "host_ip") ?: "0.0.0.0",
				 compose_text(item, "published") ?: "", target ?: "",
				 compose_text(item, "protocol") ?: "tcp");
	if (streq(list, "devices") && colon && !cdi_name_valid(item->text))
		return xstrndup(colon + 1, strcspn(colon + 1, ":"));
	/* Reserved devices have no identity, so they add up. */
	if (streq(list, "devices") && item->type == NODE_MAP && !node_get(item, "source"))
		return xasprintf("%p", (const void *)item);
	if (streq(list, "secrets") && target && str_starts(target, "/run/secrets/"))
		target += strlen("/run/secrets/");
	return xstrdup(target ?: compose_text(item, "source") ?: compose_text(item, "path") ?: item->text);
}

static struct node *merge_lists(const struct node *base, const struct node *change)
{
	const struct node *const both[] = { base, change };
	_cleanup_(map_clear_borrowed) struct map items = MAP_INIT;
	struct node *list = node_new(change, NODE_LIST);

	for (size_t i = 0; i < ARRAY_SIZE(both); i++)
		NODE_EACH (item, both[i]) {
			_cleanup_free_ char *identity = identity_of(change->key, item);

			map_put(&items, identity, item);
		}
	for (const struct map_item *item = NULL; (item = map_next(&items, item));)
		node_add(list, item->value);
	list->tag = change->tag;
	return list;
}

/* In these places null is a value; elsewhere it changes nothing. */
static bool null_counts(const struct node *map, const struct node *item)
{
	static char *const maps[] = { "environment", "args", "labels", COMPOSE_OWN, NULL };

	return item->tag || strv_contains(maps, map->key) || streq(item->key, "command") ||
	       streq(item->key, "entrypoint");
}

struct node *merge_nodes(struct node *base, struct node *change)
{
	if (base && (base->type != change->type || base->tag == NODE_RESET || change->tag))
		base = NULL;
	if (change->type == NODE_LIST && strv_contains(extended, change->key))
		return merge_lists(base, change);
	if (change->type != NODE_MAP)
		return change;
	NODE_EACH (item, change) {
		struct node *old = node_get(base, item->key);

		if (!old || !node_is_null(item) || null_counts(change, item))
			node_set(base ?: change, item->key, merge_nodes(old, item));
	}
	return base ?: change;
}
