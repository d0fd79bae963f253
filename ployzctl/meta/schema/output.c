/* Makes the JSON Schemas of the verbs' output (pure). They allow further fields, which a later
 * version may add. */
#include "ployzctl/meta/schema/schema.h"

#include "lib/base/previous-release.h"

const struct output *output_find(const char *verb)
{
	for (const struct output *output = outputs; output->verb; output++)
		if (streq(output->verb, verb))
			return output;
	return NULL;
}

static bool is_always_present(const struct codec_field *field)
{
	switch (field->type) {
	case CODEC_BOOL:
	case CODEC_INT:
	case CODEC_REAL:
	case CODEC_ENUM:
	case CODEC_DURATION:
	case CODEC_SIZE:
	case CODEC_STRUCT:
		return !(field->flags & CODEC_OMIT);
	default:
		return field->flags & CODEC_REQUIRED;
	}
}

/* Adds the rows to `properties`, and the keys that are always present to the set `required`, unless
 * that is NULL. */
static void add_fields(struct generator *generator, const struct codec_schema *schema,
		       json_t *properties, json_t *required)
{
	previous_describe(schema->name, properties);
	if (schema->keyed)
		json_object_set_new(properties, "name", generator_literal("{'type':'string'}"));
	for (const struct codec_field *field = schema->fields; field->key; field++) {
		json_t *value = NULL;

		if (!*field->key) {
			add_fields(generator, field->schema, properties,
				   is_always_present(field) ? required : NULL);
			continue;
		}
		json_object_del(required, field->key);
		if (field->type == CODEC_CUSTOM && !field->custom) {
			json_object_del(properties, field->key);
			continue;
		}
		value = generator_value(generator, field);
		if (field->note)
			json_object_set_new(value, "description", json_string(field->note));
		json_object_set_new(properties, field->key, value);
		if (required && is_always_present(field))
			json_object_set_new(required, field->key, json_true());
	}
}

static json_t *describe(struct generator *generator, const struct codec_schema *schema)
{
	_cleanup_json_ json_t *required = json_object();
	json_t *properties = json_object(), *keys = json_array();

	add_fields(generator, schema, properties, required);
	for (void *at = json_object_iter(required); at; at = json_object_iter_next(required, at))
		json_array_append_new(keys, json_string(json_object_iter_key(at)));
	return json_pack("{s:s, s:o, s:o}", "type", "object", "properties", properties, "required",
			 keys);
}

static json_t *line_of(struct generator *generator, const struct output *output)
{
	json_t *objects = json_array();

	for (const struct codec_schema *const *line = output->lines; *line; line++)
		json_array_append_new(objects, generator_refer(generator, *line));
	return json_pack("{s:o}", "anyOf", objects);
}

json_t *output_schema(const struct output *output)
{
	struct generator generator = { json_object(), describe };
	_cleanup_free_ char *title = xasprintf("One line of ployzctl --json %s", output->verb);

	return generator_finish(&generator, title, line_of(&generator, output));
}

json_t *output_all(void)
{
	struct generator generator = { json_object(), describe };

	for (const struct output *output = outputs; output->verb; output++) {
		_cleanup_free_ char *name = xasprintf("ployzctl %s", output->verb);

		for (char *space = name; (space = strchr(space, ' '));)
			*space = '-';
		if (output->lines[0])
			json_object_set_new(generator.definitions, name,
					    line_of(&generator, output));
	}
	return generator_finish(
		&generator, "The lines of ployzctl --json",
		generator_literal("{'description':'Refer to the definition of one verb, such as "
				  "#/definitions/ployzctl-ns-show.'}"));
}
