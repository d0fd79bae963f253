/* Finds the texts that a manifest gives to its containers. */
#include "ployzctl/client/values/values.h"

void values_clear(struct values *values)
{
	for (size_t i = 0; i < values->n_sets; i++)
		codec_clear(&secret_set_schema, &values->sets[i]);
	free(values->sets);
	strv_free(values->supplied);
	json_decref(values->uses);
	map_clear(&values->made, plaintext_free);
}

void values_make(struct values *values, const char *name, const char *text, size_t size)
{
	plaintext_free(map_put(&values->made, name, plaintext_new(text, size)));
}

const struct plaintext *values_secret(const struct values *values, const struct setting *setting)
{
	const struct plaintext *made =
		setting->secret ? map_get(&values->made, setting->secret) : NULL;

	return made || !setting->secret
		       ? made
		       : reader_open(values->reader, setting->secret, setting->version);
}

const char *values_text(const struct values *values, const struct setting *setting)
{
	const struct plaintext *secret = values_secret(values, setting);

	if (!secret)
		return setting->text;
	return setting->field ? json_string_value(json_object_get(secret->fields, setting->field))
			      : secret->text;
}

bool values_are_used(const struct manifest *manifest, const char *secret)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		for (const struct setting *at = NULL;
		     (at = service_any_secret(&manifest->services[i], at));)
			if (streq(at->secret, secret))
				return true;
	return false;
}

/* --- places */

static void add_settings(struct places *places, struct service *service, const char *kind,
			 const struct settings *settings)
{
	for (size_t i = 0; i < settings->count; i++)
		*array_add(places->items, places->count) = (struct place){
			.service = service,
			.kind = kind,
			.setting = &settings->items[i],
			.name = xasprintf("%s %s %s", service->name, kind, settings->items[i].key),
		};
}

static void add_words(struct places *places, struct service *service)
{
	char **const commands[ARRAY_SIZE(uses_commands)] = {
		service->entrypoint,
		service->command,
		service->ready ? service->ready->exec : NULL,
		service->pre_deploy ? service->pre_deploy->command : NULL,
	};

	for (size_t i = 0; i < ARRAY_SIZE(commands); i++)
		for (size_t j = 0; commands[i] && commands[i][j]; j++)
			*array_add(places->items, places->count) = (struct place){
				.service = service,
				.kind = uses_commands[i],
				.word = &commands[i][j],
				.name = xasprintf("%s %s %zu", service->name, uses_commands[i], j),
			};
}

struct places places_list(const struct values *values)
{
	struct places places = { NULL, 0 };

	for (size_t i = 0; i < values->manifest->n_services; i++) {
		struct service *service = &values->manifest->services[i];

		add_settings(&places, service, "env", &service->env);
		add_settings(&places, service, "files", &service->files);
		add_words(&places, service);
	}
	for (size_t i = 0; i < places.count; i++)
		places.items[i].uses = json_object_get(json_object_get(values->uses, "places"),
						       places.items[i].name);
	return places;
}

void places_clear(struct places *places)
{
	for (size_t i = 0; i < places->count; i++)
		free(places->items[i].name);
	free(places->items);
}

const char *place_text(const struct values *values, const struct place *place)
{
	return place->setting ? values_text(values, place->setting) : *place->word;
}

const struct setting *place_in(const struct place *place, const struct manifest *manifest)
{
	const struct service *service = manifest && place->setting
						? manifest_service(manifest, place->service->name)
						: NULL;

	if (!service)
		return NULL;
	return settings_get(streq(place->kind, "env") ? &service->env : &service->files,
			    place->setting->key);
}
