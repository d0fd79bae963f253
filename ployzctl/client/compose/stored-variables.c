/* The schemas of the stored variables, and their lists. */
#include "ployzctl/client/compose/stored-variables.h"

#include "lib/base/str.h"

/* A hash is sealed beside the values, so it need only avoid collisions by chance. */
constexpr size_t HASH_DIGITS = 12;

#define FLAG(type, member) FIELD(type, member, CODEC_BOOL, .flags = CODEC_OMIT)
#define NAME(type) FIELD(type, name, CODEC_STRING, .flags = CODEC_REQUIRED)
#define CHANGED(type)                                    \
	FIELD_KEY(type, changed_at, "at", CODEC_STRING), \
		FIELD_KEY(type, changed_by, "by", CODEC_STRING)

static const char *const kind_names[] = { "substituted", "passed", "file", nullptr };
static const struct codec_field variable_fields[] = {
	NAME(struct variable),
	FIELD(struct variable, kind, CODEC_ENUM, .flags = CODEC_OMIT, .names = kind_names),
	FIELD(struct variable, file, CODEC_STRING),
	FIELD(struct variable, service, CODEC_STRING),
	FIELD(struct variable, value, CODEC_STRING),
	FIELD(struct variable, written, CODEC_STRING),
	FIELD(struct variable, digest, CODEC_STRING),
	FIELD(struct variable, services, CODEC_STRV),
	FLAG(struct variable, is_readable),
	FLAG(struct variable, is_in_image),
	FLAG(struct variable, by_hand),
	FLAG(struct variable, is_dropped),
	CHANGED(struct variable),
	FIELD_END,
};
const struct codec_schema variable_schema = SCHEMA(variable);

static const struct codec_field selection_fields[] = {
	FIELD(struct selection, files, CODEC_STRV, .flags = CODEC_REQUIRED),
	FIELD(struct selection, directory, CODEC_STRING),
	FLAG(struct selection, is_searched),
	FIELD(struct selection, profiles, CODEC_STRV),
	FIELD_END,
};
const struct codec_schema selection_schema = SCHEMA(selection);

static const struct codec_field replaced_value_fields[] = {
	NAME(struct replaced_value),
	FIELD(struct replaced_value, digest, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct replaced_value, revision, CODEC_INT),
	FIELD_END,
};
const struct codec_schema replaced_value_schema = SCHEMA(replaced_value);

static const struct codec_field variable_edit_fields[] = {
	NAME(struct variable_edit),
	FIELD(struct variable_edit, file, CODEC_STRING),
	FIELD(struct variable_edit, value, CODEC_STRING),
	FIELD(struct variable_edit, number, CODEC_INT),
	CHANGED(struct variable_edit),
	FIELD_END,
};
const struct codec_schema variable_edit_schema = SCHEMA(variable_edit);

static const struct codec_field stored_variables_fields[] = {
	{ .key = "variables",
	  .type = CODEC_LIST,
	  .offset = offsetof(struct stored_variables, variables.items),
	  .count_offset = offsetof(struct stored_variables, variables.count),
	  .schema = &variable_schema },
	FIELD(struct stored_variables, env_files, CODEC_STRV),
	FIELD(struct stored_variables, selection, CODEC_POINTER, .schema = &selection_schema),
	FIELD_LIST(struct stored_variables, replaced, n_replaced, CODEC_LIST,
		   &replaced_value_schema),
	FIELD_LIST(struct stored_variables, edits, n_edits, CODEC_LIST, &variable_edit_schema),
	FIELD(struct stored_variables, applied, CODEC_INT),
	FIELD(struct stored_variables, marks, CODEC_STRV),
	FIELD(struct stored_variables, revision, CODEC_INT),
	FIELD(struct stored_variables, hash, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema stored_variables_schema = SCHEMA(stored_variables);

struct variable *variable_add(struct variable_list *list, const struct variable *variable)
{
	struct variable *added = array_add(list->items, list->count);

	codec_copy_into(&variable_schema, added, variable);
	return added;
}

void variable_remove(struct variable_list *list, size_t index)
{
	codec_clear(&variable_schema, &list->items[index]);
	memmove(list->items + index, list->items + index + 1,
		(--list->count - index) * sizeof(*list->items));
}

void variable_list_clear(struct variable_list *list)
{
	while (list->count)
		variable_remove(list, list->count - 1);
	free(steal(list->items));
}

struct variable *variable_named(const struct variable_list *list, const char *name)
{
	for (size_t i = 0; i < list->count; i++)
		if (streq(list->items[i].name, name))
			return &list->items[i];
	return nullptr;
}

struct variable *variable_find(const struct variable_list *list, const struct variable *like)
{
	for (size_t i = 0; i < list->count; i++) {
		struct variable *variable = &list->items[i];

		if (streq(variable->name, like->name) && variable->kind == like->kind &&
		    streq(variable->file, like->file) && streq(variable->service, like->service))
			return variable;
	}
	return nullptr;
}

/* A key is the same with another line end. */
char *variable_hash(const char *bytes, size_t size)
{
	_cleanup_free_ char *hash = nullptr;

	while (size && (bytes[size - 1] == '\n' || bytes[size - 1] == '\r'))
		size--;
	hash = hash_hex(bytes, size);
	return xstrndup(hash, HASH_DIGITS);
}
