/* Keeps the values of variables out of the manifest. Those of a service become the members of one
 * secret, so that a change replaces no other service. */
#include "ployzctl/client/compose/compose.h"

#include "lib/codec/text.h"
#include "lib/model/cluster/secret.h"

/* More services than this share their secrets, because a manifest may name only so many. */
#define BUNDLES_MAX (MANIFEST_MAX_SECRETS * 3 / 4)

/* The values of one service. */
struct bundle {
	struct compose *compose;
	struct node *values; /* its key is the name of the secret */
	const char *prefix;  /* of the members' names */
};

static void add_secret(struct compose *c, const struct node *at, const char *name,
		       const char *value, size_t size)
{
	for (size_t i = 0; i < c->n_secrets; i++) {
		if (!streq(c->secrets[i].name, name))
			continue;
		if (c->secrets[i].size != size || memcmp(c->secrets[i].value, value, size) != 0)
			compose_error(c, at,
				      "two different values would be secret %s; rename one of them",
				      name);
		return;
	}
	if (size > (size_t)SECRET_VALUE_MAX)
		compose_error(c, at,
			      "secret %s would have %zu bytes, but the limit is %d; shorten it",
			      name, size, SECRET_VALUE_MAX);
	else if (c->n_secrets <= MANIFEST_MAX_SECRETS) /* the manifest's check reports more */
		*array_add(c->secrets, c->n_secrets) =
			(struct compose_secret){ name, xmemdup(value, size), size };
}

const char *sealing_label(const struct compose *c, const char *path)
{
	return compose_print(c, "file-%s", compose_relative(c, c->directory, path));
}

struct node *sealing_add(struct compose *c, const struct node *at, const char *label,
			 const char *value, size_t size)
{
	const char *name = compose_name(c, compose_print(c, SECRET_OF_PROJECT "%s", label));
	struct node *reference = node_new(at, NODE_MAP);

	if (size)
		add_secret(c, at, name, value, size);
	compose_put(reference, size ? "secret" : "text", at, size ? name : "");
	return reference;
}

static void add_names(const struct node *node, struct map *names)
{
	if (streq(node->key, "secret") && node_text(node))
		map_put(names, node->text, (void *)node);
	NODE_EACH (item, node)
		add_names(item, names);
}

bool sealing_has_room(const struct compose *c, const char *label, const char *value, size_t size)
{
	const char *name = compose_name(c, compose_print(c, SECRET_OF_PROJECT "%s", label));
	const struct node *services = node_get(c->manifest, "services");
	_cleanup_(map_clear_borrowed) struct map names = MAP_INIT;

	for (size_t i = 0; i < c->n_secrets; i++) {
		if (streq(c->secrets[i].name, name))
			return c->secrets[i].size == size &&
			       memcmp(c->secrets[i].value, value, size) == 0;
		map_put(&names, c->secrets[i].name, &c->secrets[i]);
	}
	if (size > (size_t)SECRET_VALUE_MAX || names.count >= MANIFEST_MAX_SECRETS)
		return false;
	add_names(services, &names);
	return names.count + MIN2(services->count, (size_t)BUNDLES_MAX) < MANIFEST_MAX_SECRETS;
}

static bool is_hidden(const struct node *value)
{
	return node_text(value) && value->written && *value->text;
}

static void refer(const struct bundle *b, struct node *reference, const struct node *value)
{
	const char *field = compose_print(b->compose, "%s%s", b->prefix, reference->key);

	if (!text_is_valid(value->text, strlen(value->text)))
		compose_error(b->compose, value,
			      "the value is not text in UTF-8; correct the variable");
	node_set(b->values, field, node_string(value, value->text));
	compose_put(reference, "secret", value, b->values->key);
	compose_put(reference, "field", value, field);
}

/* A word of a command becomes a variable, which agentd puts back. */
static void seal_command(struct compose *c, struct node *service, const struct node *command)
{
	NODE_EACH (word, command) {
		struct node *names = NULL;
		const char *name = NULL;

		if (!is_hidden(word) || compose_is_full(c, word))
			continue;
		compose_note(c, c->origin,
			     "a word of a command that has a variable is also in the container's "
			     "environment, as PLOYZ_WORD_N");
		names = node_make(service, "expand", NODE_LIST);
		name = compose_print(c, "PLOYZ_WORD_%zu", names->count + 1);
		node_add(names, node_string(word, name));
		node_set(node_make(service, "env", NODE_MAP), name, node_copy(word));
		word->text = compose_print(c, "$(%s)", name);
	}
}

static void seal_settings(const struct bundle *b, struct node *settings)
{
	NODE_EACH (setting, settings) {
		struct node *text = node_get(setting, "text");

		if (settings->type != NODE_MAP || compose_is_full(b->compose, setting))
			return;
		if (is_hidden(setting)) {
			refer(b, node_make(settings, setting->key, NODE_MAP), setting);
		} else if (is_hidden(text)) {
			refer(b, setting, text);
			text->tag = NODE_RESET;
		}
	}
}

void sealing_apply(struct compose *c)
{
	const struct node *services = node_get(c->manifest, "services");
	struct node *bundles = node_new(c->manifest, NODE_MAP);
	const bool shared = node_item(services, BUNDLES_MAX);

	NODE_EACH (service, services)
		for (size_t i = 0; i < ARRAY_SIZE(uses_commands); i++)
			seal_command(c, service, compose_at(service, uses_commands[i]));
	uses_record(c);
	NODE_EACH (service, services) {
		_cleanup_free_ char *hash = hash_hex(service->key, strlen(service->key));
		const char *name =
			shared ? compose_print(c, SECRET_OF_PROJECT "env-%lu",
					       strtoul(hash + strlen(hash) - 4, NULL, 16) %
						       BUNDLES_MAX)
			       : compose_name(c, compose_print(c, SECRET_OF_PROJECT "env-%s",
							       service->key));
		const struct bundle b = { c, node_make(bundles, name, NODE_MAP),
					  shared ? compose_print(c, "%s:", service->key) : "" };

		seal_settings(&b, node_get(service, "env"));
		seal_settings(&b, node_get(service, "files"));
	}
	NODE_EACH (values, bundles) {
		_cleanup_(secret_text_freep) char *text = NULL;
		_cleanup_json_ json_t *json = NULL;

		/* A name that is not text is reported with the manifest. */
		if (!values->count || node_to_json(values, &json, NULL) < 0)
			continue;
		text = json_sorted(json);
		add_secret(c, values->items[0], values->key, text, strlen(text));
	}
}
