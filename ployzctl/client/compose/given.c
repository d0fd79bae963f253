/* Collects the variables that a project has, by name and file, for the store. */
#include "lib/codec/text.h"
#include "lib/model/cluster/secret.h"
#include "ployzctl/client/compose/keeping.h"

static char *index_key(const struct variable *key)
{
	return xasprintf("%d %s %s %s", key->kind, key->name, key->service ?: "", key->file ?: "");
}

struct variable *given_find(const struct compose *c, const struct variable *key)
{
	_cleanup_free_ char *text = index_key(key);
	const size_t *index = map_get(&c->given_index, text);

	return index ? &c->given.items[*index] : nullptr;
}

static char *copy_text(const char *text)
{
	return text && text_is_valid(text, strlen(text)) ? xstrdup(text) : nullptr;
}

struct variable *given_add(struct compose *c, const struct variable *key, const struct node *value,
			   const char *written)
{
	_cleanup_free_ char *text = index_key(key);
	struct variable *variable = given_find(c, key);
	const bool has_uses = value && value->uses && value->uses->count;

	if (!variable) {
		map_put(&c->given_index, text, xmemdup(&c->given.count, sizeof(size_t)));
		variable = variable_add(&c->given, &(struct variable){ .name = key->name,
								       .kind = key->kind,
								       .file = key->file,
								       .service = key->service });
	}
	free(variable->value);
	free(variable->written);
	variable->value = copy_text(node_text(value));
	variable->written = has_uses ? copy_text(written) : nullptr;
	if (variable->value && strstr(variable->value, VARIABLE_UNKNOWN))
		free(steal(variable->value));
	variable->node = value;
	variable->is_kept = false;
	return variable;
}

static struct variable key_of(const struct variables *scope, const char *name)
{
	return (struct variable){
		.name = (char *)name,
		.kind = scope->is_passed ? VARIABLE_PASSED : VARIABLE_SUBSTITUTED,
		.file = (char *)scope->file,
	};
}

void given_line(struct compose *c, const struct variables *scope, const struct node *value,
		const char *written)
{
	const struct variable key = key_of(scope, value->key);
	bool is_hidden = false;

	for (const struct variables *outer = scope->outer; outer; outer = outer->outer)
		is_hidden |= node_get(outer->values, value->key) != nullptr;
	if (c->stored && (scope->file || (scope->compose && !is_hidden)))
		given_add(c, &key, value, written);
}

struct variable *given_find_line(const struct compose *c, const struct variables *scope,
				 const struct node *value)
{
	const struct variable key = key_of(scope, value->key);
	struct variable *line = c->stored ? given_find(c, &key) : nullptr;

	return line && line->node == value ? line : nullptr;
}

void given_use(struct compose *c, const struct variables *scope, const char *name,
	       const struct node *value)
{
	struct variable key = { .name = (char *)name }, *variable = nullptr;

	while (scope && node_get(scope->values, name) != value)
		scope = scope->outer;
	if (!c->stored)
		return;
	if (scope && !scope->outer)
		given_add(c, &key, value, nullptr)->is_of_shell = true;
	else if (scope && scope->is_passed)
		return;
	key.file = scope ? (char *)scope->file : nullptr;
	variable = given_find(c, &key);
	if (variable)
		variable->is_used = true;
}

void given_file(struct compose *c, const char *label, const char *bytes, size_t size)
{
	const char *name = compose_name(c, compose_print(c, SECRET_OF_PROJECT "%s", label));
	struct variable *file = nullptr;

	if (!c->stored || !size)
		return;
	file = given_add(c, &(struct variable){ .name = (char *)name, .kind = VARIABLE_FILE },
			 nullptr, nullptr);
	free(file->digest);
	file->digest = variable_hash(bytes, size);
}

/* --- the services */

void given_to_service(struct compose *c, const struct variables *scope, const char *service)
{
	NODE_EACH (value, scope->values) {
		struct variable *line = given_find_line(c, scope, value);

		if (line)
			strv_push_unique(&line->services, xstrdup(compose_name(c, service)));
	}
}

/* `users` maps the name of a variable to a map of its services. */
static void add_users(struct node *users, const char *service, const struct node *node)
{
	for (size_t i = 0; node && node->uses && node_text(node) && i < node->uses->count; i++) {
		const char *name = node->uses->items[i].name;

		node_make(node_make(users, name + strspn(name, USES_TESTED), NODE_MAP), service,
			  NODE_MAP);
	}
	NODE_EACH (item, node)
		add_users(users, service, item);
}

static struct node *find_users(const struct compose *c, const struct node *project)
{
	static const char *const contents[] = { "secrets", "configs" };
	struct node *users = node_new(c->origin, NODE_MAP);

	NODE_EACH (service, node_get(project, "services")) {
		const char *name = service->key ? compose_name(c, service->key) : "";

		add_users(users, name, service);
		for (size_t i = 0; i < ARRAY_SIZE(contents); i++)
			NODE_EACH (grant, node_get(service, contents[i]))
				add_users(users, name,
					  node_get(node_get(project, contents[i]),
						   compose_text(grant, "source") ?: ""));
	}
	return users;
}

/* An unused line of `.env` may be a password of something else, so it stays on this computer. */
void given_finish(struct compose *c, const struct node *project)
{
	const struct node *users = c->stored ? find_users(c, project) : nullptr;
	_cleanup_(variable_list_clear) struct variable_list all = c->given;

	c->given = (struct variable_list){};
	map_clear(&c->given_index, free);
	for (size_t i = 0; users && i < all.count; i++) {
		struct variable *variable = &all.items[i];
		const struct variable *stored = variable_find(&c->stored->variables, variable);
		_cleanup_free_ char *key = index_key(variable);

		if (variable->kind == VARIABLE_SUBSTITUTED && !variable->is_used &&
		    (!stored || stored->is_dropped))
			continue;
		variable->is_readable = node_get(c->usage.readable, variable->name);
		variable->is_in_image =
			compose_at(node_get(c->usage.readable, variable->name), "image");
		NODE_EACH (user, variable->kind == VARIABLE_SUBSTITUTED
					 ? node_get(users, variable->name)
					 : nullptr)
			strv_push(&variable->services, xstrdup(user->key));
		strv_sort(variable->services);
		map_put(&c->given_index, key, xmemdup(&c->given.count, sizeof(size_t)));
		*array_add(c->given.items, c->given.count) = *variable;
		*variable = (struct variable){};
	}
}
