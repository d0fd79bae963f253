/* Records where the variables are in the values, so that a branch can get other ones without the
 * project's files. */
#include "ployzctl/client/compose/compose.h"

/* Empty variables within each other multiply the uses without making a text longer. */
#define USES_MAX 100000

const char *const uses_commands[4] = { "entrypoint", "command", "ready/exec",
				       "pre_deploy/command" };

struct uses *uses_new(struct compose *c, const char *text)
{
	struct uses *uses = xcalloc(1, sizeof(*uses));

	uses->text = text;
	*array_add(c->all_uses, c->n_all_uses) = uses;
	return uses;
}

void uses_add(struct compose *c, struct uses *uses, struct use use, const struct uses *within)
{
	if (++c->n_used > USES_MAX)
		return;
	*array_add(uses->items, uses->count) = use;
	for (size_t i = 0; within && i < within->count; i++) {
		struct use inner = within->items[i];

		inner.begin += use.begin;
		inner.end += use.begin;
		inner.depth += use.depth + 1;
		uses_add(c, uses, inner, NULL);
	}
}

static void add_fixed(const struct compose *c, const struct use *use, const char *key)
{
	json_object_set_new(json_object_get(c->uses, "fixed"), use->name, json_utf8(key));
}

static void add_all_fixed(const struct compose *c, const struct node *node, const char *key)
{
	for (size_t i = 0; node && node->uses && i < node->uses->count; i++)
		add_fixed(c, &node->uses->items[i], key);
	NODE_EACH (item, node)
		add_all_fixed(c, item, key);
}

/* The text of an item `KEY=VALUE` has lost its beginning. Any other change makes its uses fixed. */
static void add_place(const struct compose *c, struct node *value, const char *place)
{
	const struct uses *uses = value->uses;
	const size_t lost = (uintptr_t)value->text - (uintptr_t)uses->text;
	_cleanup_json_ json_t *list = json_array();

	if (lost > strlen(uses->text))
		return;
	for (size_t i = 0; i < uses->count; i++) {
		const struct use *use = &uses->items[i];

		if (use->is_fixed || use->begin < lost)
			add_fixed(c, use, place);
		else
			json_array_append_new(list,
					      json_pack("[s,I,I,i]", use->name,
							(json_int_t)(use->begin - lost),
							(json_int_t)(use->end - lost), use->depth));
	}
	if (json_array_size(list))
		json_object_set(json_object_get(c->uses, "places"), place, list);
	value->uses = NULL;
}

static void add_places(const struct compose *c, const struct node *service, const char *path)
{
	struct node *values = compose_at(service, path);

	NODE_EACH (item, values) {
		struct node *value = node_get(item, "text") ?: item;
		_cleanup_free_ char *index = xasprintf("%zu", item_index);
		_cleanup_free_ char *place =
			xasprintf("%s %s %s", service->key, path,
				  values->type == NODE_MAP ? item->key : index);

		if (value->uses)
			add_place(c, value, place);
		/* The shell before a health check has only the position of that check. */
		if (values->type == NODE_LIST)
			value->uses = NULL;
	}
	if (values)
		values->uses = NULL;
}

/* The other keys select no data and no outside service, or a branch replaces them. */
static void add_service(const struct compose *c, const struct node *service)
{
	static const char *const keys[] = { "image",	   "env",	  "files",
					    "mounts",	   "extra_hosts", "hostname",
					    "working_dir", "user",	  "devices" };

	add_places(c, service, "env");
	add_places(c, service, "files");
	for (size_t i = 0; i < ARRAY_SIZE(uses_commands); i++)
		add_places(c, service, uses_commands[i]);
	for (size_t i = 0; i < ARRAY_SIZE(keys); i++)
		add_all_fixed(c, node_get(service, keys[i]),
			      compose_print(c, "%s %s", service->key, keys[i]));
	add_all_fixed(c, node_get(c->builds, service->key),
		      compose_print(c, "%s build", service->key));
}

/* Adds what only the service of the project shows. */
static void add_written(const struct compose *c, const struct node *service)
{
	json_t *passed = json_object_get(c->uses, "passed");

	add_all_fixed(c, node_get(service, "env_file"),
		      compose_print(c, "%s env_file", service->key));
	NODE_EACH (value, node_get(service, "environment")) {
		if (!value->key || !node_is_null(value))
			continue;
		if (!json_object_get(passed, value->key))
			json_object_set_new(passed, value->key, json_object());
		json_object_set_new(json_object_get(passed, value->key),
				    compose_name(c, service->key), json_true());
	}
}

void uses_record(struct compose *c)
{
	static const char *const contents[] = { "secrets", "configs" };

	if ((!c->n_used && !c->usage.unset->count) || c->n_used > USES_MAX)
		return;
	c->uses = json_pack("{s:{}, s:{}, s:{}}", "places", "fixed", "passed");
	add_all_fixed(c, c->selectors, "extends or include");
	NODE_EACH (service, node_get(c->manifest, "services"))
		add_service(c, service);
	NODE_EACH (service, node_get(c->project, "services"))
		add_written(c, service);
	for (size_t i = 0; i < ARRAY_SIZE(contents); i++)
		NODE_EACH (item, node_get(c->project, contents[i]))
			add_all_fixed(c, node_get(item, "file"), contents[i]);
}
