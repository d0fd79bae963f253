/* Refuses a change of a volume's `name` or key that Compose would read in another way. Compose
 * finds a volume's data by its name, and Ployz by its key. */
#include "ployzctl/client/compose/mounts.h"

#define TOPIC "volume "
#define PROJECT_MARK '*' /* stands for the project's name, which differs in a branch */

/* Returns the name that Compose gives to the volume. */
static const char *pattern_of(const struct compose *c, const struct node *volume)
{
	const struct node *external = compose_at(volume, "external");
	const struct node *name = compose_at(volume, "name") ?: compose_at(external, "name");
	const char *project = NULL;

	if (!node_text(name) && external && node_boolean(external) != 0)
		return volume->key;
	if (!node_text(name))
		return compose_print(c, "%c_%s", PROJECT_MARK, volume->key);
	if (name->written && strstr(name->written, "COMPOSE_PROJECT_NAME"))
		project = strstr(name->text, c->name);
	if (!project)
		return name->text;
	return compose_print(c, "%.*s%c%s", (int)(project - name->text), name->text, PROJECT_MARK,
			     project + strlen(c->name));
}

static const char *expand(const struct compose *c, const char *pattern)
{
	const char *mark = strchr(pattern, PROJECT_MARK);

	return mark ? compose_print(c, "%.*s%s%s", (int)(mark - pattern), pattern, c->name,
				    mark + 1)
		    : pattern;
}

/* `entry` is of the committed manifest. */
static void compare(struct compose *c, const struct node *volume, const char *name,
		    const struct pair *entry)
{
	const char *old_name = entry->key + strlen(TOPIC);
	const char *is = expand(c, pattern_of(c, volume)), *was = expand(c, entry->value);

	if (!binds_has_volume(c, old_name))
		return;
	if (streq(old_name, name) && !streq(is, was))
		compose_error(
			c, volume,
			"the `name` of volume %s changes from %s to %s, but the volume would "
			"keep its data; for a new and empty one, also rename its key `%s`; to "
			"keep the data, write `name: %s`",
			volume->key, was, is, volume->key, was);
	else if (streq(is, was) && !binds_has_volume(c, name))
		compose_error(
			c, volume,
			"volume %s has the `name` of volume %s, but would be new and empty; to "
			"keep the data, give it the key `%s` again; for an empty one, give it "
			"another `name`",
			volume->key, old_name, old_name);
}

void volume_names_check(const struct compose_service *s, const struct node *volume,
			const char *name)
{
	struct compose *c = s->compose;
	const struct manifest *committed = c->get_committed ? c->get_committed(c->userdata) : NULL;

	remembered_put(s, compose_print(c, TOPIC "%s", name), pattern_of(c, volume));
	for (size_t i = 0; committed && i < committed->n_services; i++) {
		const struct pairs *entries = &committed->services[i].remembered;

		for (size_t j = 0; j < entries->count; j++)
			if (str_starts(entries->items[j].key, TOPIC))
				compare(c, volume, name, &entries->items[j]);
	}
}
