/* Puts the own values of a branch into a manifest.
 *
 * A secret with such a value gets a name that begins with SECRET_OF_BRANCH. A deploy then never
 * writes to a secret that the operator has stored, and placerd can refuse an older ployzctl. */
#include "ployzctl/client/values/values.h"

#define HASH_DIGITS 8

struct substitution {
	const struct own_values *own;
	struct values *values;
	json_t *texts;	 /* the name of a place → its new text */
	char **services; /* those with such a place */
	json_t *secrets; /* the name of a secret → the fields that the manifest uses */
};

static void substitution_clear(struct substitution *a)
{
	json_decref(a->texts);
	json_decref(a->secrets);
	strv_free(a->services);
}

static char *branch_name(const char *kind, const char *rest)
{
	_cleanup_free_ char *name = xasprintf(SECRET_OF_BRANCH "%s%s", kind, rest),
			    *hash = hash_hex(name, strlen(name));

	return name_valid(name) ? steal(name)
				: xasprintf("%.*s-%.*s", NAME_LENGTH_MAX - HASH_DIGITS - 1, name,
					    HASH_DIGITS, hash);
}

static void refer(struct setting *setting, const char *secret, const char *field, int64_t version)
{
	free(steal(setting->text));
	free(steal(setting->base64));
	free(setting->secret);
	setting->secret = xstrdup(secret);
	free(setting->field);
	setting->field = xstrdup(field);
	setting->version = version;
}

/* --- the new texts */

/* A word of a command becomes a variable, as in the translation. */
static char *seal_word(const struct substitution *a, const struct place *place)
{
	struct service *service = place->service;
	char *key = xasprintf("PLOYZ_WORD_%zu", strv_count(service->expand) + 1);
	char *name = xasprintf("%s env %s", service->name, key);
	json_t *places = json_object_get(a->values->uses, "places");

	strv_push(&service->expand, xstrdup(key));
	*array_add(service->env.items, service->env.count) =
		(struct setting){ .key = key, .text = *place->word };
	*place->word = xasprintf("$(%s)", key);
	json_object_set(places, name, place->uses);
	json_object_del(places, place->name);
	return name;
}

static void find_text(struct substitution *a, const struct place *place)
{
	const char *old = own_needs_old(a->own, place) ? place_text(a->values, place) : NULL;
	bool is_whole = false;
	_cleanup_(secret_text_freep) char *text = own_text(a->own, place, old, &is_whole);
	_cleanup_free_ char *name = NULL;

	if (is_whole)
		json_object_del(json_object_get(a->values->uses, "places"), place->name);
	if (!text)
		return;
	name = place->word ? seal_word(a, place) : xstrdup(place->name);
	json_object_set_new(a->texts, name, json_utf8(text));
	strv_push_unique(&a->services, xstrdup(place->service->name));
}

/* seal_word() moves the variables of a service, but its words follow them in the list. */
static void find_texts(struct substitution *a)
{
	_cleanup_(places_clear) struct places places = places_list(a->values);

	for (size_t i = 0; i < places.count; i++)
		find_text(a, &places.items[i]);
}

/* --- the secrets */

/* Returns whether the branch has its own version of this file. */
static bool take_file(const struct substitution *a, const struct place *place)
{
	struct setting *setting = place->setting;

	for (char **own = a->own->secrets; !setting->field && own && *own; own++) {
		_cleanup_free_ char *name = branch_name("", *own + strlen(SECRET_OF_PROJECT));
		const int64_t version =
			own_version(a->own, reader_secret(a->own->reader, *own))->version;
		const struct plaintext *file = reader_open(a->own->reader, *own, version);

		if (!streq(setting->secret, *own) && !streq(setting->secret, name))
			continue;
		json_object_del(json_object_get(a->values->uses, "places"), place->name);
		plaintext_free(map_remove(&a->values->made, *own));
		if (file)
			values_make(a->values, name, file->text, file->size);
		refer(setting, file ? name : *own, NULL, version);
		return true;
	}
	return false;
}

static int take_field(const struct substitution *a, const struct place *place)
{
	struct setting *setting = place->setting;
	const char *text = json_string_value(json_object_get(a->texts, place->name));
	const bool is_own = strv_contains(a->services, place->service->name);
	_cleanup_free_ char *name = branch_name("env-", place->service->name);

	if (!text && !(setting->field && secret_is_generated(setting->secret)))
		return 0;
	if (!text)
		text = values_text(a->values, setting);
	if (!text)
		return is_own ? reader_report(a->values->reader, setting->secret) : 0;
	if (is_own)
		refer(setting, name, setting->key, 0);
	if (!json_object_get(a->secrets, setting->secret))
		json_object_set_new(a->secrets, setting->secret, json_object());
	json_object_set_new(json_object_get(a->secrets, setting->secret), setting->field,
			    json_string(text));
	return 0;
}

/* Each secret keeps only the fields in use, so that the branch stores no value that it replaces. */
static int make_secrets(const struct substitution *a)
{
	_cleanup_(places_clear) struct places places = places_list(a->values);
	const char *name = NULL;
	const json_t *fields = NULL;
	int code = 0;

	for (size_t i = 0; !code && i < places.count; i++) {
		const struct place *place = &places.items[i];
		const struct setting *assumed =
			a->own->is_unread ? place_in(place, a->values->committed) : NULL;

		if (assumed && str_starts(assumed->secret ?: "", SECRET_OF_BRANCH))
			refer(place->setting, assumed->secret, assumed->field, assumed->version);
		else if (place->setting && !take_file(a, place))
			code = take_field(a, place);
	}
	json_object_foreach (a->secrets, name, fields) {
		_cleanup_(secret_text_freep) char *text = json_sorted(fields);

		values_make(a->values, name, text, strlen(text));
	}
	for (const struct map_item *i = NULL; (i = map_next(&a->values->made, i));)
		if (!values_are_used(a->values->manifest, i->key))
			plaintext_free(map_remove(&a->values->made, i->key));
	return code;
}

/* Adds the variables that a service takes from the shell, where the source had none. */
static void add_passed(const struct own_values *own, const struct values *values,
		       struct service *service)
{
	for (size_t i = 0; i < own->sealed.count; i++) {
		const char *name = own->sealed.items[i].key;

		if (json_object_get(json_object_get(json_object_get(values->uses, "passed"), name),
				    service->name) &&
		    !settings_get(&service->env, name))
			*array_add(service->env.items, service->env.count) =
				(struct setting){ .key = xstrdup(name), .text = xstrdup("") };
	}
}

static void record_fixed(const struct own_values *own, json_t *uses)
{
	json_t *applied = json_object();
	const char *name = NULL;
	const json_t *place = NULL;

	json_object_foreach (json_object_get(uses, "fixed"), name, place)
		if (own_get(own, NULL, name))
			json_object_set_new(applied, name, json_utf8(own_get(own, NULL, name)));
	json_object_set_new(uses, "own", applied);
}

int own_apply(const struct own_values *own, struct values *values)
{
	_cleanup_(substitution_clear) struct substitution a = {
		.own = own, .values = values, .texts = json_object(), .secrets = json_object()
	};
	const char *conflict = own_conflict(own);

	if (!own->readable.count && !own->sealed.count && !own->secrets && !own->is_unread)
		return 0;
	if (conflict)
		return session_refuse(
			FAILURE_INVALID,
			"remove it from the env file, or create the branch again with only "
			"--env-file",
			"cannot use variable %s of the branch's env file: --env sets it too",
			conflict);
	record_fixed(own, values->uses);
	for (size_t i = 0; i < values->manifest->n_services; i++)
		add_passed(own, values, &values->manifest->services[i]);
	find_texts(&a);
	return make_secrets(&a) ?: own_check_files(own, values);
}
