/* Finds a key of an object that is new since the last release (pure). */
#include "lib/codec/codec.h"

#include "lib/base/str.h"

static char *find_in_object(const struct codec_schema *schema, json_t *json);

/* A custom field that has a schema is a map, whose values may be objects of that schema. */
static char *find_in_field(const struct codec_field *field, json_t *json)
{
	const char *key = nullptr;
	json_t *item = nullptr;
	size_t index = 0;

	if (field->type == CODEC_STRUCT || field->type == CODEC_POINTER)
		return find_in_object(field->schema, json);
	json_array_foreach (json, index, item) {
		_cleanup_free_ char *path = find_in_object(field->schema, item);

		if (path)
			return xasprintf("[%zu]%s", index, path);
	}
	json_object_foreach (json, key, item) {
		_cleanup_free_ char *path = find_in_object(field->schema, item);

		if (path)
			return xasprintf(".%s%s", key, path);
	}
	return nullptr;
}

/* The path begins with a dot. */
static char *find_in_object(const struct codec_schema *schema, json_t *json)
{
	for (const struct codec_field *field = schema->fields; field->key; field++) {
		json_t *value = json_object_get(json, field->key);
		_cleanup_free_ char *path =
			value && field->schema ? find_in_field(field, value) : nullptr;

		if (value && field->flags & CODEC_NEW)
			return xasprintf(".%s", field->key);
		if (path)
			return xasprintf(".%s%s", field->key, path);
	}
	return nullptr;
}

char *codec_new_key(const struct codec_schema *schema, const void *object)
{
	_cleanup_json_ json_t *json = codec_encode(schema, object);
	_cleanup_free_ char *path = find_in_object(schema, json);

	return path ? xstrdup(path + 1) : nullptr;
}
