/* Internals shared by the source files of the codec. */
#ifndef PLOYZ_CODEC_PRIVATE_H
#define PLOYZ_CODEC_PRIVATE_H

#include "lib/codec/codec.h"

/* The JSON key for the name of a keyed struct that is not an item of a map. */
#define CODEC_NAME_KEY "name"

/* Sets a zeroed field of `object` to its default. */
void codec_field_init(const struct codec_field *field, void *object);

/* Returns the address of the field in `object`. */
static inline void *codec_member(const struct codec_field *field, const void *object)
{
	return (char *)object + field->offset;
}

/* Returns the address of the item count of a list or map field. */
static inline size_t *codec_count(const struct codec_field *field, const void *object)
{
	return (size_t *)((char *)object + field->count_offset);
}

/* Returns the address of the unknown keys of an object whose schema has `unknown`. They are a list,
 * or NULL. Each item has the keys that lead from the object to a value, and then the value. */
static inline json_t **codec_unknown(const struct codec_schema *schema, const void *object)
{
	return (json_t **)((char *)object + schema->unknown);
}

#endif
