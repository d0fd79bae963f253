/* Finds the variables of a new secret whose values a removed machine knows from an earlier one. */
#include "ployzctl/client/values/values.h"

/* The names of these parts are stored without encryption, and a file may have any text as a key. */
#define PART_OF_FILE "some values"

/* What one machine knows of one version. */
struct knowledge {
	const struct plaintext *old;
	char *const *parts; /* NULL: all */
};

static bool knows_part(const struct knowledge *k, const char *part)
{
	return !k->parts || strv_contains(k->parts, part);
}

/* Whether the value is that of this field, or a distinct value of any field. */
static bool knows_field(const struct knowledge *k, const char *field, const char *value)
{
	const char *key = NULL;
	const json_t *member = NULL;

	json_object_foreach (k->old->fields, key, member) {
		const char *old = json_string_value(member);

		if (old && *old && knows_part(k, key) &&
		    (streq(key, field) || strlen(old) >= VALUE_DISTINCT_BYTES) && streq(value, old))
			return true;
	}
	return false;
}

static void add_url_password(const char *text, struct pairs *variables)
{
	const char *user = strstr(text, "://"), *at = user ? strchr(user, '@') : NULL;
	const char *colon = at ? strchr(user + 1, ':') : NULL;
	_cleanup_(secret_text_freep) char *password =
		colon && colon + 1 < at ? xstrndup(colon, (size_t)(at + 1 - colon)) : NULL;

	if (password)
		pairs_add(variables, "the password", password);
}

static void compare_field(const struct knowledge *k, const char *field, const char *value,
			  const json_t *uses, char ***found)
{
	const char *old = json_string_value(json_object_get(k->old->fields, field));
	_cleanup_(pairs_free) struct pairs variables = { NULL, 0 };

	if (!value)
		return;
	if (knows_field(k, field, value)) {
		strv_push_unique(found, xstrdup(field));
		return;
	}
	place_variables(uses, value, &variables);
	add_url_password(value, &variables);
	for (size_t i = 0; i < variables.count; i++) {
		const struct pair *variable = &variables.items[i];
		_cleanup_free_ char *part = xasprintf("%s in %s", variable->key, field);

		if (streq(variable->value, value))
			continue;
		if (knows_field(k, variable->key, variable->value) ||
		    (old && strstr(old, variable->value) &&
		     (knows_part(k, field) || knows_part(k, part))))
			strv_push_unique(found, steal(part));
	}
}

/* Returns the parts of the new secret that are known, or NULL. */
static char **compare_secret(const struct knowledge *k, const struct values *values,
			     const char *name)
{
	_cleanup_(places_clear) struct places places = places_list(values);
	const struct plaintext *made = map_get(&values->made, name);
	_cleanup_(strv_freep) char **found = NULL;
	bool has_fields = false;
	const char *key = NULL;
	const json_t *member = NULL;

	for (size_t i = 0; i < places.count; i++) {
		const struct place *place = &places.items[i];

		if (!place->setting || !place->setting->field ||
		    !streq(place->setting->secret, name))
			continue;
		has_fields = true;
		compare_field(k, place->setting->field, place_text(values, place), place->uses,
			      &found);
	}
	if (has_fields)
		return steal(found);
	json_object_foreach (made->fields, key, member)
		compare_field(k, key, json_string_value(member), NULL, &found);
	return found ? strv_copy((char *[]){ PART_OF_FILE, NULL }) : NULL;
}

static void add_machine(const struct values *values, const struct secret_version *version,
			const struct plaintext *old, const char *machine, struct secret_set *set)
{
	_cleanup_(strv_freep) char **parts = disclosure_parts(version, machine);
	_cleanup_(strv_freep) char **found =
		compare_secret(&(struct knowledge){ old, parts }, values, set->name);
	const struct plaintext *made = map_get(&values->made, set->name);

	if (found || (made->size == old->size && memcmp(made->text, old->text, old->size) == 0))
		strv_push_unique(&set->known_to, xstrdup(machine));
	for (char **part = found; part && *part; part++)
		strv_push_unique(&set->known_to, xasprintf("%s %s", machine, *part));
}

static void add_version(const struct values *values, struct secret_reader *reader, const char *name,
			const struct secret_version *version, struct secret_set *set)
{
	_cleanup_(strv_freep) char **machines = disclosure_machines(reader->ctl, version);
	const struct plaintext *old = machines ? reader_open(reader, name, version->version) : NULL;

	for (char **machine = machines; old && *machine; machine++)
		add_machine(values, version, old, *machine, set);
	/* A value that cannot be compared does not count as new. */
	if (!old && streq(name, set->name))
		disclosure_inherit(reader->ctl, version, &set->known_to);
}

void known_find(const struct values *values, struct secret_reader *reader, struct secret_set *set)
{
	_cleanup_(strv_freep) char **parts = NULL;
	_cleanup_free_ char *names = NULL;

	for (size_t i = 0; i < reader->stored.count; i++) {
		const struct secret *secret = reader->stored.items[i];

		if (streq(secret->name, SECRET_USES) || streq(secret->name, SECRET_VARIABLES))
			continue;
		for (size_t j = 0; j < secret->n_versions; j++)
			add_version(values, reader, secret->name, &secret->versions[j], set);
	}
	if (!set->known_to || reader != values->reader)
		return;
	parts = disclosure_parts(&(struct secret_version){ .known_to = set->known_to },
				 set->known_to[0]);
	names = strv_join(parts, ", ");
	terminal_line(stderr, "note: the removed machine %s could decrypt %s of %s/%s too",
		      set->known_to[0], parts ? names : "this value", set->ns, set->name);
}
