/* Refuses a project that has lost a value of its committed revision, for example with its `.env`.
 * Compose would start the services with empty or default passwords. */
#include "ployzctl/client/compose/keeping.h"

#include "lib/model/cluster/secret.h"

#define NEXT_SET                                                                         \
	"; set it in .env or in the environment, keep it with --keep-variables, or set " \
	"`%s=` to empty it on purpose"

/* Whether `secret rm` has removed the variable. */
static bool is_removed(const struct compose *c, const char *name)
{
	for (size_t i = 0; c->stored && i < c->stored->n_edits; i++)
		if (streq(c->stored->edits[i].name, name) && !c->stored->edits[i].value)
			return true;
	return false;
}

static void refuse(struct compose *c, struct node *refused, const struct node *at, const char *name)
{
	if (node_get(refused, name) || is_removed(c, name))
		return;
	node_set(refused, name, node_new(at, NODE_MAP));
	compose_error(
		c, at,
		"variable %s has a value in the committed revision, but is not set now" NEXT_SET,
		name, name);
}

static bool is_sealed(const struct setting *setting)
{
	return setting->field && secret_is_generated(setting->secret);
}

/* Checks a value that was made from a variable in the committed revision. */
static void check_value(struct compose *c, struct node *refused, const struct node *value)
{
	const char *name = value && !value->written ? variables_unset_at(c, value) : NULL;
	char *const *recorded = c->get_committed(c->userdata)->variables;

	if (name && (recorded ? strv_contains(recorded, name) : !node_get(c->usage.valued, name)))
		refuse(c, refused, value, name);
}

static void check_command(struct compose *c, struct node *refused, char *const *committed,
			  const struct node *command)
{
	for (size_t i = 0; committed && committed[i]; i++)
		if (str_starts(committed[i], "$(PLOYZ_WORD_"))
			check_value(c, refused, node_item(command, i) ?: command);
}

/* A revision may lack `variables`, and one name may be set for one part of the project and unset
 * for another. */
static void check_values(const struct compose_service *s, const struct service *committed,
			 struct node *refused)
{
	struct compose *c = s->compose;

	for (size_t i = 0; i < committed->env.count; i++)
		if (is_sealed(&committed->env.items[i]))
			check_value(c, refused,
				    node_get(node_get(s->from, "environment"),
					     committed->env.items[i].key));
	for (size_t i = 0; i < committed->files.count; i++)
		if (is_sealed(&committed->files.items[i]))
			check_value(c, refused,
				    node_get(node_get(node_get(s->to, "files"),
						      committed->files.items[i].key),
					     "text"));
	check_command(c, refused, committed->command, node_get(s->to, "command"));
	check_command(c, refused, committed->entrypoint, node_get(s->to, "entrypoint"));
	check_command(c, refused, committed->ready ? committed->ready->exec : NULL,
		      compose_at(s->to, "ready/exec"));
}

/* A line that is removed from an env file is taken for intent, but the loss of all lines is not. */
static void check_env_file(const struct compose_service *s, const struct service *committed)
{
	struct compose *c = s->compose;
	const struct node *file = node_get(c->usage.files, s->from->key);

	for (size_t i = 0; file && i < committed->env.count; i++) {
		const char *name = committed->env.items[i].key;

		if (is_sealed(&committed->env.items[i]) && !is_removed(c, name) &&
		    !strv_contains(committed->expand, name) &&
		    !node_get(node_get(s->from, "environment"), name) &&
		    !node_get(node_get(s->to, "env"), name))
			compose_error(c, file,
				      "variable %s has a value in the committed revision, but %s "
				      "is absent or empty now; restore that file, write `%s=` into "
				      "it to empty the variable, or run `ployzctl secret rm %s/%s`",
				      name, compose_relative(c, c->cwd, file->text), name, c->ns,
				      name);
	}
}

static int by_text(const void *a, const void *b)
{
	return strcmp((*(struct node *const *)a)->text, (*(struct node *const *)b)->text);
}

static void record_names(struct compose *c)
{
	struct node *names = node_new(c->origin, NODE_LIST);
	const bool keeps = c->usage.kept->count || c->usage.notes->count;
	const struct manifest *committed =
		keeps && c->get_committed ? c->get_committed(c->userdata) : NULL;

	NODE_EACH (name, c->usage.valued)
		node_add(names, node_string(name, name->text));
	/* A kept value may contain variables that only the absent files name. */
	for (char **name = committed ? committed->variables : NULL; name && *name; name++)
		if (!node_get(c->usage.valued, *name) && !is_removed(c, *name) &&
		    !given_find(c, &(struct variable){ .name = *name }))
			node_add(names, node_string(c->origin, compose_print(c, "%s", *name)));
	if (!names->count)
		return;
	qsort(names->items, names->count, sizeof(struct node *), by_text);
	node_set(c->manifest, "variables", names);
}

void unset_check(struct compose *c)
{
	const bool may_lose = c->usage.unset->count || c->usage.files->count;
	const struct manifest *committed =
		may_lose && c->get_committed ? c->get_committed(c->userdata) : NULL;
	struct node *refused = node_new(c->origin, NODE_MAP);

	record_names(c);
	if (!committed)
		return;
	for (char **name = committed->variables; name && *name; name++)
		if (node_get(c->usage.unset, *name) && !node_get(c->usage.valued, *name))
			refuse(c, refused, node_get(c->usage.unset, *name), *name);
	NODE_EACH (service, node_get(c->project, "services")) {
		const struct compose_service s = compose_service(c, service);
		const struct service *before = s.to ? manifest_service(committed, s.to->key) : NULL;

		if (!before)
			continue;
		check_values(&s, before, refused);
		check_env_file(&s, before);
	}
}
