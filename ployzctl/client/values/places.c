/* Finds the texts that a manifest gives to its containers, and the variables within them. */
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

/* --- the variables in a text */

bool place_use(const json_t *uses, size_t index, const char *text, struct use *ret)
{
	json_int_t begin = 0, end = 0;

	if (!text || json_unpack(json_array_get(uses, index), "[s,I,I,i]", &ret->name, &begin, &end,
				 &ret->depth) < 0)
		return false;
	ret->begin = (size_t)begin;
	ret->end = (size_t)end;
	return ret->begin <= ret->end && ret->end <= strlen(text);
}

static bool contains(const struct use *outer, const struct use *later)
{
	return outer->depth < later->depth && later->end <= outer->end;
}

static void move_use(const json_t *use, size_t begin, size_t end)
{
	json_integer_set(json_array_get(use, 1), (json_int_t)begin);
	json_integer_set(json_array_get(use, 2), (json_int_t)end);
}

char *place_replace(json_t *uses, size_t index, const char *text, const char *value)
{
	struct use use, other;
	size_t end = 0;

	if (!place_use(uses, index, text, &use))
		return xstrdup(text);
	end = use.begin + strlen(value);
	while (place_use(uses, index + 1, text, &other) && contains(&use, &other))
		json_array_remove(uses, index + 1);
	for (size_t i = index + 1; place_use(uses, i, text, &other); i++)
		move_use(json_array_get(uses, i), other.begin - use.end + end,
			 other.end - use.end + end);
	for (size_t i = index; i-- > 0;)
		if (place_use(uses, i, text, &other) && contains(&other, &use)) {
			move_use(json_array_get(uses, i), other.begin, other.end - use.end + end);
			use.depth = other.depth;
		}
	move_use(json_array_get(uses, index), use.begin, end);
	return xasprintf("%.*s%s%s", (int)use.begin, text, value, text + use.end);
}

void place_variables(const json_t *uses, const char *text, struct pairs *variables)
{
	struct use use, next;

	for (size_t i = 0; place_use(uses, i, text, &use); i++) {
		_cleanup_(secret_text_freep) char *value =
			xstrndup(text + use.begin, use.end - use.begin);

		if (*value && !(place_use(uses, i + 1, text, &next) && contains(&use, &next)))
			pairs_add(variables, use.name, value);
	}
}
