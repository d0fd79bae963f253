/* Finds the features that the fields of an object need (pure). */
#include "lib/codec/codec.h"

#include "lib/base/str.h"

static void find_in_object(const struct codec_schema *schema, const json_t *json, const char *path,
			   struct pairs *needs);

/* A custom field that has a schema is a map, whose values may be objects of that schema. */
static void find_in_field(const struct codec_field *field, const json_t *json, const char *path,
			  struct pairs *needs)
{
	if (field->type == CODEC_STRUCT || field->type == CODEC_POINTER) {
		find_in_object(field->schema, json, path, needs);
		return;
	}
	for (size_t i = 0; i < json_array_size(json); i++) {
		_cleanup_free_ char *item = xasprintf("%s[%zu]", path, i);

		find_in_object(field->schema, json_array_get(json, i), item, needs);
	}
	for (void *i = json_object_iter((json_t *)json); i;
	     i = json_object_iter_next((json_t *)json, i)) {
		_cleanup_free_ char *item = xasprintf("%s.%s", path, json_object_iter_key(i));

		find_in_object(field->schema, json_object_iter_value(i), item, needs);
	}
}

static void find_in_object(const struct codec_schema *schema, const json_t *json, const char *path,
			   struct pairs *needs)
{
	for (const struct codec_field *field = schema->fields; field->key; field++) {
		const json_t *value = json_object_get(json, field->key);
		_cleanup_free_ char *member = NULL;

		if (!value)
			continue;
		member = xasprintf("%s%s%s", path, *path ? "." : "", field->key);
		if (field->feature && !pairs_get(needs, feature_name(field->feature)))
			pairs_add(needs, feature_name(field->feature), member);
		if (field->schema)
			find_in_field(field, value, member, needs);
	}
}

void codec_features(const struct codec_schema *schema, const void *object, struct pairs *needs)
{
	_cleanup_json_ json_t *json = codec_encode(schema, object);

	find_in_object(schema, json, "", needs);
}
