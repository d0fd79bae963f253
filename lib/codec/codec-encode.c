/* Encodes structs as JSON values and as JSON text. */
#include "lib/codec/codec.h"

#include "lib/base/str.h"
#include "lib/codec/codec-private.h"

json_t *json_utf8(const char *s)
{
	_cleanup_free_ char *valid = NULL;
	json_t *json;

	if (!s)
		return json_null();
	json = json_string(s);
	if (json)
		return json;
	valid = str_valid(s, strlen(s));
	return json_string(valid);
}

/* Takes ownership of `value`, and discards it if `key` is NULL. */
static void set(json_t *object, const char *key, json_t *value)
{
	_cleanup_json_ json_t *valid = key ? json_utf8(key) : NULL;

	json_object_set_new_nocheck(object, json_string_value(valid), value);
}

json_t *json_strv(char *const *v)
{
	json_t *list = json_array();

	for (; v && *v; v++)
		json_array_append_new(list, json_utf8(*v));
	return list;
}

static json_t *encode_pairs(const struct pairs *pairs)
{
	json_t *object = json_object();

	for (size_t i = 0; i < pairs->count; i++)
		set(object, pairs->items[i].key, json_utf8(pairs->items[i].value));
	return object;
}

static json_t *encode_fields(const struct codec_schema *schema, const void *object);

static json_t *encode_items(const struct codec_field *field, const void *object)
{
	json_t *all = field->type == CODEC_LIST ? json_array() : json_object();
	const char *items = *(char **)codec_member(field, object);

	for (size_t i = 0; i < *codec_count(field, object); i++) {
		const char *item = items + i * field->schema->size;

		if (field->type == CODEC_LIST)
			json_array_append_new(all, codec_encode(field->schema, item));
		else
			set(all, *(char *const *)item, encode_fields(field->schema, item));
	}
	return all;
}

static json_t *unless_default(const struct codec_field *field, bool is_default, json_t *json)
{
	if (!(field->flags & CODEC_OMIT) || !is_default)
		return json;
	json_decref(json);
	return NULL;
}

/* Returns NULL if the field is omitted. */
static json_t *field_encode(const struct codec_field *field, const void *object)
{
	const void *at = codec_member(field, object);
	_cleanup_free_ char *text = NULL;

	switch (field->type) {
	case CODEC_STRING:
	case CODEC_NAME:
		return *(char *const *)at ? json_utf8(*(char *const *)at) : NULL;
	case CODEC_BOOL:
		return unless_default(field, *(const bool *)at == (field->initial != 0),
				      json_boolean(*(const bool *)at));
	case CODEC_INT:
		return unless_default(field, *(const int64_t *)at == field->initial,
				      json_integer(*(const int64_t *)at));
	case CODEC_REAL:
		return unless_default(field, *(const double *)at == (double)field->initial,
				      json_real(*(const double *)at));
	case CODEC_ENUM:
		return unless_default(field, *(const int *)at == (int)field->initial,
				      json_string(field->names[*(const int *)at]));
	case CODEC_DURATION:
		text = duration_format(*(const uint64_t *)at);
		return unless_default(field, *(const uint64_t *)at == (uint64_t)field->initial,
				      json_string(text));
	case CODEC_SIZE:
		return unless_default(field, *(const uint64_t *)at == (uint64_t)field->initial,
				      json_integer((json_int_t) * (const uint64_t *)at));
	case CODEC_STRV:
		return *(char **const *)at ? json_strv(*(char **const *)at) : NULL;
	case CODEC_PAIRS:
		return ((const struct pairs *)at)->count ? encode_pairs(at) : NULL;
	case CODEC_STRUCT: {
		json_t *json = codec_encode(field->schema, at);

		return unless_default(field, json_object_size(json) == 0, json);
	}
	case CODEC_POINTER:
		return *(void *const *)at ? codec_encode(field->schema, *(void *const *)at) : NULL;
	case CODEC_LIST:
	case CODEC_MAP:
		if (*codec_count(field, object) == 0 && !(field->flags & CODEC_REQUIRED))
			return NULL;
		return encode_items(field, object);
	case CODEC_CUSTOM:
		return field->custom->encode(at);
	}
	return NULL;
}

/* Returns the row of `key`, or NULL. */
static const struct codec_field *find_field(const struct codec_schema *schema, const char *key)
{
	for (const struct codec_field *field = schema->fields; field->key; field++)
		if (streq(field->key, key))
			return field;
	return NULL;
}

/* Drops the key if its object has been removed. An embedded struct cannot be removed; it is omitted
 * if all its known keys have their defaults. */
static void add_unknown(const struct codec_schema *schema, json_t *json, const json_t *item)
{
	const size_t last = json_array_size(item) - 2;
	const char *first = json_string_value(json_array_get(item, 0));
	const struct codec_field *field = find_field(schema, first);

	if (field && field->type == CODEC_STRUCT && !json_object_get(json, first))
		json_object_set_new(json, first, json_object());
	for (size_t i = 0; i < last; i++)
		json = json_object_get(json, json_string_value(json_array_get(item, i)));
	json_object_set_new(json, json_string_value(json_array_get(item, last)),
			    json_deep_copy(json_array_get(item, last + 1)));
}

static json_t *encode_fields(const struct codec_schema *schema, const void *object)
{
	const json_t *unknown = schema->unknown ? *codec_unknown(schema, object) : NULL;
	json_t *json = json_object();

	if (!json)
		mem_exhausted();
	for (const struct codec_field *field = schema->fields; field->key; field++) {
		json_t *value = field_encode(field, object);

		if (value)
			json_object_set_new_nocheck(json, field->key, value);
	}
	for (size_t i = 0; unknown && i < json_array_size(unknown); i++)
		add_unknown(schema, json, json_array_get(unknown, i));
	if (schema->after_encode)
		schema->after_encode(object, json);
	return json;
}

json_t *codec_encode(const struct codec_schema *schema, const void *object)
{
	json_t *json = encode_fields(schema, object);

	if (schema->keyed && *(char *const *)object)
		json_object_set_new_nocheck(json, CODEC_NAME_KEY,
					    json_utf8(*(char *const *)object));
	return json;
}

char *codec_print(const struct codec_schema *schema, const void *object)
{
	_cleanup_json_ json_t *json = codec_encode(schema, object);

	return json_text(json);
}

static char *dump(const json_t *json, size_t flags)
{
	char *text = json_dumps(json, flags | JSON_COMPACT | JSON_ENCODE_ANY);

	if (!text)
		mem_exhausted();
	return text;
}

char *json_text(const json_t *json)
{
	return dump(json, 0);
}

char *json_sorted(const json_t *json)
{
	return dump(json, JSON_SORT_KEYS);
}
