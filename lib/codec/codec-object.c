/* Initialises, copies and frees structs according to the rows of their schemas. */
#include "lib/codec/codec.h"

#include <assert.h>

#include "lib/base/str.h"
#include "lib/codec/codec-private.h"

const char *pairs_get(const struct pairs *pairs, const char *key)
{
	for (size_t i = 0; i < pairs->count; i++)
		if (streq(pairs->items[i].key, key))
			return pairs->items[i].value;
	return NULL;
}

void pairs_add(struct pairs *pairs, const char *key, const char *value)
{
	struct pair *pair = array_add(pairs->items, pairs->count);

	pair->key = xstrdup(key);
	pair->value = xstrdup(value);
}

void pairs_free(struct pairs *pairs)
{
	for (size_t i = 0; i < pairs->count; i++) {
		free(pairs->items[i].key);
		free(pairs->items[i].value);
	}
	free(pairs->items);
	*pairs = (struct pairs){ NULL, 0 };
}

static void field_clear(const struct codec_field *field, void *object)
{
	void *at = codec_member(field, object);

	switch (field->type) {
	case CODEC_STRING:
	case CODEC_NAME:
		free(steal(*(char **)at));
		break;
	case CODEC_STRV:
		strv_free(steal(*(char ***)at));
		break;
	case CODEC_PAIRS:
		pairs_free(at);
		break;
	case CODEC_STRUCT:
		codec_clear(field->schema, at);
		break;
	case CODEC_POINTER:
		codec_destroy(field->schema, steal(*(void **)at));
		break;
	case CODEC_LIST:
	case CODEC_MAP: {
		size_t *count = codec_count(field, object);
		char *items = steal(*(char **)at);

		for (size_t i = 0; i < *count; i++)
			codec_clear(field->schema, items + i * field->schema->size);
		free(items);
		*count = 0;
		break;
	}
	case CODEC_CUSTOM:
		if (field->custom->free)
			field->custom->free(at);
		break;
	case CODEC_BOOL:
	case CODEC_INT:
	case CODEC_REAL:
	case CODEC_ENUM:
	case CODEC_DURATION:
	case CODEC_SIZE:
		break;
	}
}

void codec_field_init(const struct codec_field *field, void *object)
{
	void *at = codec_member(field, object);

	switch (field->type) {
	case CODEC_STRING:
	case CODEC_NAME:
		*(char **)at = xstrdup(field->text);
		break;
	case CODEC_BOOL:
		*(bool *)at = field->initial != 0;
		break;
	case CODEC_INT:
		*(int64_t *)at = field->initial;
		break;
	case CODEC_REAL:
		*(double *)at = (double)field->initial;
		break;
	case CODEC_ENUM:
		*(int *)at = (int)field->initial;
		break;
	case CODEC_DURATION:
	case CODEC_SIZE:
		*(uint64_t *)at = (uint64_t)field->initial;
		break;
	case CODEC_STRUCT:
		codec_init(field->schema, at);
		break;
	case CODEC_CUSTOM:
		if (field->custom->set_default)
			field->custom->set_default(at);
		break;
	case CODEC_STRV:
	case CODEC_PAIRS:
	case CODEC_POINTER:
	case CODEC_LIST:
	case CODEC_MAP:
		break; /* the zeroed member is the empty value */
	}
}

void codec_init(const struct codec_schema *schema, void *object)
{
	memset(object, 0, schema->size);
	for (const struct codec_field *field = schema->fields; field->key; field++)
		codec_field_init(field, object);
}

void *codec_new(const struct codec_schema *schema)
{
	void *object = xmalloc(schema->size);

	codec_init(schema, object);
	return object;
}

void codec_clear(const struct codec_schema *schema, void *object)
{
	for (const struct codec_field *field = schema->fields; field->key; field++)
		field_clear(field, object);
	for (const struct codec_field *field = schema->local_fields; field && field->key; field++)
		field_clear(field, object);
	if (schema->unknown)
		json_decref(*codec_unknown(schema, object));
	if (schema->keyed)
		free(*(char **)object);
	memset(object, 0, schema->size);
}

void codec_destroy(const struct codec_schema *schema, void *object)
{
	if (!object)
		return;
	codec_clear(schema, object);
	free(object);
}

static char **copy_strv(char *const *from)
{
	size_t count = strv_count(from);
	char **to = from ? xcalloc(count + 1, sizeof(*to)) : NULL;

	for (size_t i = 0; from && i < count; i++)
		to[i] = xstrdup(from[i]);
	return to;
}

static void copy_items(const struct codec_field *field, void *to, const void *from)
{
	const char *items = *(char **)codec_member(field, from);
	size_t count = *codec_count(field, from), size = field->schema->size;
	char *copies = count ? array_new(count, size) : NULL;

	for (size_t i = 0; i < count; i++)
		codec_copy_into(field->schema, copies + i * size, items + i * size);
	*(char **)codec_member(field, to) = copies;
	*codec_count(field, to) = count;
}

static void field_copy(const struct codec_field *field, void *copy, const void *object)
{
	void *to = codec_member(field, copy), *from = codec_member(field, object);
	const struct pairs *pairs = from;

	switch (field->type) {
	case CODEC_STRING:
	case CODEC_NAME:
		*(char **)to = xstrdup(*(char **)from);
		break;
	case CODEC_BOOL:
		*(bool *)to = *(bool *)from;
		break;
	case CODEC_ENUM:
		*(int *)to = *(int *)from;
		break;
	case CODEC_INT:
	case CODEC_DURATION:
	case CODEC_SIZE:
		*(uint64_t *)to = *(uint64_t *)from;
		break;
	case CODEC_REAL:
		*(double *)to = *(double *)from;
		break;
	case CODEC_STRV:
		*(char ***)to = copy_strv(*(char ***)from);
		break;
	case CODEC_PAIRS:
		for (size_t i = 0; i < pairs->count; i++)
			pairs_add(to, pairs->items[i].key, pairs->items[i].value);
		break;
	case CODEC_STRUCT:
		codec_copy_into(field->schema, to, from);
		break;
	case CODEC_POINTER:
		*(void **)to = codec_copy(field->schema, *(void **)from);
		break;
	case CODEC_LIST:
	case CODEC_MAP:
		copy_items(field, copy, object);
		break;
	case CODEC_CUSTOM:
		assert(!field->custom->copy == !field->custom->free);
		if (field->custom->copy)
			field->custom->copy(to, from);
		else
			memcpy(to, from, field->custom->size);
		break;
	}
}

void codec_copy_into(const struct codec_schema *schema, void *to, const void *from)
{
	assert(to != from);
	memset(to, 0, schema->size);
	if (schema->keyed)
		*(char **)to = xstrdup(*(char *const *)from);
	for (const struct codec_field *field = schema->fields; field->key; field++)
		field_copy(field, to, from);
	for (const struct codec_field *field = schema->local_fields; field && field->key; field++)
		field_copy(field, to, from);
	if (schema->unknown)
		*codec_unknown(schema, to) = json_incref(*codec_unknown(schema, from));
}

void *codec_copy(const struct codec_schema *schema, const void *object)
{
	void *copy = object ? xmalloc(schema->size) : NULL;

	if (copy)
		codec_copy_into(schema, copy, object);
	return copy;
}
