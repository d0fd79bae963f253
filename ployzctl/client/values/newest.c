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
			version =
				newest_version(newest, values->manifest, values->committed, secret);
		if (version && replaces)
			secret_pin(values->manifest, secret, version);
	}
	strv_sort(newest->names);
}
