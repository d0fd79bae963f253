/* Puts the newest values into the manifest of an earlier revision. */
#include "ployzctl/client/values/stored.h"

static void set_text(struct values *values, const struct setting *setting, const char *text)
{
	_cleanup_json_ json_t *fields = nullptr;
	_cleanup_(secret_text_freep) char *all = nullptr;

	if (setting->field) {
		fields = json_deep_copy(values_secret(values, setting)->fields);
		json_object_set_new(fields, setting->field, json_utf8(text));
		text = all = json_sorted(fields);
	}
	values_make(values, setting->secret, text, strlen(text));
}

/* A password may have been text in the Compose file, or a default, before it became a variable. */
static void find_literal(struct newest *newest, struct values *values, const struct place *place,
			 bool replaces)
{
	const struct values committed = { .reader = values->reader };
	const struct setting *now = place_in(place, values->committed);
	struct setting *old = place->setting;
	const char *text = now && now->field && secret_is_generated(now->secret)
				   ? values_text(&committed, now)
				   : nullptr;
	const struct plaintext *bundle = nullptr;

	if (!text || streq(text, old->text) || !variable_is_credential(old->key, text))
		return;
	strv_push_unique(&newest->names, xstrdup(old->key));
	if (!replaces)
		return;
	free(steal(old->text));
	old->secret = xstrdup(now->secret);
	old->field = xstrdup(now->field);
	old->version = secret_pinned(values->manifest, old->secret);
	bundle = old->version ? values_secret(values, old) : map_get(&values->made, old->secret);
	if (!bundle)
		values_make(values, old->secret, "{}", strlen("{}"));
	set_text(values, old, text);
	json_array_clear(place->uses);
	newest->changes_settings = true;
}

static void find_text(struct newest *newest, struct values *values, struct place place,
		      bool replaces)
{
	const struct values committed = { .reader = values->reader };
	const struct setting *now = !values->uses && values->manifest->variables
					    ? place_in(&place, values->committed)
					    : nullptr;
	const char *old = place_text(values, &place);
	_cleanup_json_ json_t *trial = replaces ? nullptr : json_deep_copy(place.uses);
	_cleanup_(secret_text_freep) char *text = nullptr;

	if (!replaces)
		place.uses = trial;
	if (old)
		text = newest_text(newest, &place, old,
				   now && now->field ? values_text(&committed, now) : nullptr);
	if (text && replaces)
		set_text(values, place.setting, text);
}

static bool has_digest(struct secret_reader *reader, const struct variable *file, int64_t version)
{
	const struct plaintext *text = reader_open(reader, file->name, version);
	_cleanup_free_ char *digest = text ? variable_hash(text->text, text->size) : nullptr;

	return digest && streq(digest, file->digest);
}

/* Returns the version with the newest value, also if no service uses the secret today; or 0. */
static int64_t find_version(const struct newest *newest, const struct values *values,
			    const struct setting *setting)
{
	const struct secret *secret = reader_secret(values->reader, setting->secret);
	const struct variable *file = variable_named(&newest->stored->variables, setting->secret);
	const int64_t committed = secret_pinned(values->committed, setting->secret);

	if (!secret || !secret->n_versions)
		return 0;
	if (!secret_is_generated(secret->name))
		return committed ?: secret->last;
	if (!file || has_digest(values->reader, file, setting->version))
		return 0;
	for (size_t i = secret->n_versions; !committed && i-- > 0;)
		if (has_digest(values->reader, file, secret->versions[i].version))
			return secret->versions[i].version;
	return committed;
}

void newest_find(struct newest *newest, struct values *values, bool replaces)
{
	_cleanup_(places_clear) struct places places = places_list(values);

	for (size_t i = 0; i < places.count; i++) {
		const struct place *place = &places.items[i];
		const char *secret = place->setting ? place->setting->secret : nullptr;
		int64_t version = 0;

		if (secret && secret_is_generated(secret) && (place->setting->field || place->uses))
			find_text(newest, values, *place, replaces);
		else if (secret)
			version = find_version(newest, values, place->setting);
		else if (place->setting && streq(place->kind, "env") &&
			 !own_get(newest->own, place->service->name, place->setting->key))
			find_literal(newest, values, place, replaces);
		if (version && newest_replaces(newest, values->manifest, secret, version) &&
		    replaces)
			secret_pin(values->manifest, secret, version);
	}
	strv_sort(newest->names);
}
