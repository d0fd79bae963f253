/* Makes the parts of a JSON Schema from the rows of the codec (pure). */
#include <assert.h>
#include <inttypes.h>

#include "ployzctl/meta/schema/schema.h"

#define DEFINITIONS "#/definitions/"
#define NAME_SCHEMA "{'type':'string','pattern':'^[a-z]([a-z0-9-]{0,61}[a-z0-9])?$'}"

static bool known(const struct codec_schema *const *schemas, size_t n,
		  const struct codec_schema *schema)
{
	for (size_t i = 0; i < n; i++)
		if (schemas[i] == schema)
			return true;
	return false;
}

/* Adds a schema and, recursively, the schemas that its fields refer to. */
static void gather(const struct codec_schema ***schemas, size_t *n,
		   const struct codec_schema *schema)
{
	if (known(*schemas, *n, schema))
		return;
	*array_add(*schemas, *n) = schema;
	for (const struct codec_field *field = schema->fields; field->key; field++)
		if (field->schema)
			gather(schemas, n, field->schema);
}

const struct codec_schema **schema_list(size_t *ret_count)
{
	const struct codec_schema **schemas = NULL;

	*ret_count = 0;
	for (int i = 0; i < SUBJECT_COUNT; i++) {
		gather(&schemas, ret_count, subjects[i].request);
		gather(&schemas, ret_count, subjects[i].reply);
	}
	return schemas;
}

json_t *generator_literal(const char *text)
{
	_cleanup_free_ char *quoted = xstrdup(text);
	json_t *json = NULL;

	for (char *quote = quoted; (quote = strchr(quote, '\''));)
		*quote = '"';
	json = json_loads(quoted, JSON_REJECT_DUPLICATES, NULL);
	assert(json);
	return json;
}

json_t *generator_refer(struct generator *generator, const struct codec_schema *schema)
{
	if (!json_object_get(generator->definitions, schema->name)) {
		/* The placeholder ends the recursion of an object that contains itself. */
		json_object_set_new(generator->definitions, schema->name, json_true());
		json_object_set_new(generator->definitions, schema->name,
				    generator->describe(generator, schema));
	}
	return json_pack("{s:s+}", "$ref", DEFINITIONS, schema->name);
}

/* Adds the definitions to which a part of a JSON Schema refers: `name`, or a wire object. */
static void define_references(struct generator *generator, json_t *json)
{
	const char *reference = json_string_value(json_object_get(json, "$ref")), *key = NULL;
	_cleanup_free_ const struct codec_schema **schemas = NULL;
	json_t *member = NULL;
	size_t n = 0;

	if (streq(reference, DEFINITIONS "name"))
		json_object_set_new(generator->definitions, "name", generator_literal(NAME_SCHEMA));
	else if (reference)
		schemas = schema_list(&n);
	for (size_t i = 0; i < n; i++)
		if (streq(schemas[i]->name, reference + strlen(DEFINITIONS)))
			json_decref(generator_refer(generator, schemas[i]));
	json_object_foreach (json, key, member)
		define_references(generator, member);
	for (size_t i = 0; i < json_array_size(json); i++)
		define_references(generator, json_array_get(json, i));
}

json_t *generator_value(struct generator *generator, const struct codec_field *field)
{
	json_t *json = NULL;

	switch (field->type) {
	case CODEC_STRING:
	case CODEC_NAME:
	case CODEC_DURATION:
		return generator_literal("{'type':'string'}");
	case CODEC_BOOL:
		return generator_literal("{'type':'boolean'}");
	case CODEC_INT:
	case CODEC_SIZE:
		return generator_literal("{'type':'integer'}");
	case CODEC_REAL:
		return generator_literal("{'type':'number'}");
	case CODEC_ENUM:
		json = json_array();
		for (const char *const *name = field->names; *name; name++)
			json_array_append_new(json, json_string(*name));
		return json_pack("{s:o}", "enum", json);
	case CODEC_STRV:
		return generator_literal("{'type':'array','items':{'type':'string'}}");
	case CODEC_PAIRS:
		return generator_literal(
			"{'type':'object','additionalProperties':{'type':'string'}}");
	case CODEC_STRUCT:
	case CODEC_POINTER:
		return generator_refer(generator, field->schema);
	case CODEC_LIST:
		return json_pack("{s:s, s:o}", "type", "array", "items",
				 generator_refer(generator, field->schema));
	case CODEC_MAP:
		return json_pack("{s:s, s:o}", "type", "object", "additionalProperties",
				 generator_refer(generator, field->schema));
	case CODEC_CUSTOM:
		json = generator_literal(field->custom->json_schema);
		define_references(generator, json);
		break;
	}
	return json;
}

json_t *generator_finish(struct generator *generator, const char *title, json_t *root)
{
	json_t *json = json_pack("{s:s, s:s}", "$schema", "http://json-schema.org/draft-07/schema#",
				 "title", title);

	json_object_update_new(json, root);
	json_object_set_new(json, "definitions", steal(generator->definitions));
	return json;
}

static void add_range(struct strbuf *text, const struct codec_field *field)
{
	if (!field->min && !field->max)
		return;
	if (field->max == INT64_MAX)
		strbuf_printf(text, " from %" PRId64, field->min);
	else
		strbuf_printf(text, " %" PRId64 " to %" PRId64, field->min, field->max);
}

static void add_names(struct strbuf *text, const struct codec_field *field)
{
	for (const char *const *name = field->names; *name; name++)
		strbuf_printf(text, "%s%s", name == field->names ? "" : " | ", *name);
}

char *schema_type(const struct codec_field *field)
{
	static const char *const names[] = {
		[CODEC_STRING] = "string",
		[CODEC_NAME] = "name",
		[CODEC_BOOL] = "boolean",
		[CODEC_INT] = "integer",
		[CODEC_REAL] = "number",
		[CODEC_ENUM] = "",
		[CODEC_DURATION] = "duration",
		[CODEC_SIZE] = "bytes",
		[CODEC_STRV] = "list of string",
		[CODEC_PAIRS] = "map of string",
		[CODEC_STRUCT] = "object ",
		[CODEC_POINTER] = "object ",
		[CODEC_LIST] = "list of ",
		[CODEC_MAP] = "map of ",
		[CODEC_CUSTOM] = "",
	};
	struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, names[field->type]);
	if (field->type == CODEC_INT)
		add_range(&text, field);
	else if (field->type == CODEC_STRING && field->max)
		strbuf_printf(&text, " of at most %" PRId64 " bytes", field->max);
	else if (field->type == CODEC_ENUM)
		add_names(&text, field);
	else if (field->type == CODEC_CUSTOM)
		strbuf_puts(&text, field->custom->type);
	else if (field->schema)
		strbuf_puts(&text, field->schema->name);
	return strbuf_steal(&text);
}
