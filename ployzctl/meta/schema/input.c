/* Makes the JSON Schemas of a manifest and of `x-ployz` (pure). They accept every form that
 * lib/model/manifest/manifest-forms.c does, as a reader of YAML 1.2 presents it. */
#include <ctype.h>

#include "ployzctl/meta/schema/schema.h"

#define TRUE_WORDS "[Tt][Rr][Uu][Ee]|[Yy]([Ee][Ss])?|[Oo][Nn]"
#define FALSE_WORDS "[Ff][Aa][Ll][Ss][Ee]|[Nn][Oo]?|[Oo][Ff][Ff]"
#define BOOLEAN "{'type':['boolean','string'],'pattern':'^(" TRUE_WORDS "|" FALSE_WORDS ")$'}"
#define UNIT(suffix) "(" INPUT_DECIMAL suffix ")?"
#define UNITS UNIT("w") UNIT("d") UNIT("h") UNIT("m") UNIT("s") UNIT("ms")
#define DURATION                                                              \
	"{'type':['string','integer'],'minimum':0,'maximum':0,'minLength':1," \
	"'pattern':'^(0|" UNITS ")$'}"

/* --- values */

static json_t *either(json_t *first, json_t *second)
{
	if (json_object_size(first) != 1 || !json_object_get(first, "anyOf"))
		first = json_pack("{s:[o]}", "anyOf", first);
	json_array_append_new(json_object_get(first, "anyOf"), second);
	return first;
}

static json_t *or_null(json_t *value)
{
	json_t *type = json_object_get(value, "type");

	if (!type)
		return either(value, generator_literal("{'type':'null'}"));
	if (json_is_string(type))
		json_object_set_new(value, "type", json_pack("[O]", type));
	json_array_append_new(json_object_get(value, "type"), json_string("null"));
	return value;
}

/* A number or a boolean may have quotes, and a string needs none. */
static void allow_scalars(json_t *value)
{
	static const struct {
		const char *type, *forms;
	} scalars[] = {
		{ "string", "{'type':['string','number','boolean']}" },
		{ "boolean", BOOLEAN },
		{ "integer", "{'type':['integer','string'],'pattern':'^-?[0-9]+([.]0)?$'}" },
		{ "number", "{'type':['number','string'],'pattern':'^-?[0-9]*[.]?[0-9]*$'}" },
	};
	const json_t *choices = json_object_get(value, "anyOf");

	if (!value || json_object_get(value, "pattern"))
		return;
	for (size_t i = 0; i < ARRAY_SIZE(scalars); i++)
		if (streq(json_string_value(json_object_get(value, "type")), scalars[i].type))
			json_object_update_new(value, generator_literal(scalars[i].forms));
	for (size_t i = 0; i < json_array_size(choices); i++)
		allow_scalars(json_array_get(choices, i));
	allow_scalars(json_object_get(value, "items"));
	allow_scalars(json_object_get(value, "additionalProperties"));
}

/* A list of one word may be that word, unless it is a command. */
static void allow_one_word(json_t *list, const char *key)
{
	static char *const commands[] = { "command", "entrypoint", "exec", NULL };
	json_t *pattern = json_object_get(json_object_get(list, "items"), "pattern");

	if (strv_contains(commands, key))
		return;
	json_object_update_new(list, generator_literal("{'type':['array','string','number',"
						       "'boolean'],'pattern':'^[^ ,]+$'}"));
	if (pattern)
		json_object_set_new(list, "pattern", json_copy(pattern));
}

static json_t *in_any_case(const char *const *names)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;

	for (; *names; names++) {
		strbuf_puts(&text, text.size ? "|" : "");
		for (const unsigned char *c = (const unsigned char *)*names; *c; c++)
			if (islower(*c))
				strbuf_printf(&text, "[%c%c]", toupper(*c), *c);
			else
				strbuf_add(&text, c, 1);
	}
	return json_pack("{s:s, s:s++}", "type", "string", "pattern", "^(", text.text, ")$");
}

static void add_limits(json_t *value, const struct codec_field *field)
{
	const bool required = field->flags & CODEC_REQUIRED;

	if (field->type == CODEC_INT || field->type == CODEC_REAL || field->type == CODEC_SIZE) {
		json_object_set_new(value, "minimum", json_integer(field->min));
		if (field->max && field->max != INT64_MAX)
			json_object_set_new(value, "maximum", json_integer(field->max));
	}
	if (field->type == CODEC_STRING && field->max)
		json_object_set_new(value, "maxLength", json_integer(field->max));
	if (field->type == CODEC_STRING && required)
		json_object_set_new(value, "minLength", json_integer(1));
	if ((field->type == CODEC_STRV || field->type == CODEC_LIST) && required)
		json_object_set_new(value, "minItems", json_integer(1));
}

static json_t *name_of(struct generator *generator)
{
	static const struct codec_custom name = { .json_schema = "{'$ref':'#/definitions/name'}" };

	return generator_value(generator,
			       &(struct codec_field){ .type = CODEC_CUSTOM, .custom = &name });
}

static json_t *type_of(struct generator *generator, const struct codec_field *field)
{
	switch (field->type) {
	case CODEC_NAME:
		return name_of(generator);
	case CODEC_DURATION:
		return generator_literal(DURATION);
	case CODEC_SIZE:
		return generator_literal(INPUT_SIZE);
	default:
		return generator_value(generator, field);
	}
}

static json_t *value_of(struct generator *generator, const struct codec_field *field,
			const char *rule)
{
	json_t *value = type_of(generator, field);
	_cleanup_json_ json_t *keywords = generator_literal(rule ?: "{}");

	allow_scalars(value);
	add_limits(value, field);
	json_object_update_recursive(value, keywords);
	if (field->type == CODEC_STRV)
		allow_one_word(value, field->key);
	if (field->type == CODEC_MAP)
		json_object_set_new(value, "propertyNames", name_of(generator));
	/* A key without a value stands for an empty object, which only a volume may be. */
	if (field->schema == &volume_schema)
		json_object_set_new(value, "additionalProperties",
				    or_null(generator_refer(generator, field->schema)));
	if (field->schema == &job_schedule_schema)
		return either(value, generator_literal("{'type':'string'}"));
	return field->type == CODEC_ENUM ? either(value, in_any_case(field->names)) : value;
}

/* Returns NULL if the default is nothing, or a zero that means "not set". */
json_t *input_default(const struct codec_field *field)
{
	_cleanup_free_ void *memory = NULL;

	switch (field->type) {
	case CODEC_BOOL:
		return json_boolean(field->initial);
	case CODEC_ENUM:
		return json_string(field->names[field->initial]);
	case CODEC_INT:
	case CODEC_REAL:
		return field->initial ? json_integer(field->initial) : NULL;
	case CODEC_DURATION:
	case CODEC_SIZE:
		memory = (field->type == CODEC_SIZE ? size_format
						    : duration_format)((uint64_t)field->initial);
		return field->initial ? json_string(memory) : NULL;
	case CODEC_CUSTOM:
		if (!field->custom->set_default)
			return NULL;
		memory = xcalloc(1, field->custom->size);
		field->custom->set_default(memory);
		return field->custom->encode(memory);
	default:
		return field->text ? json_string(field->text) : NULL;
	}
}

/* --- objects */

const char *input_description(const struct codec_schema *schema, const struct codec_field *field)
{
	const struct input_key *entry = input_key_find(schema->name, field->key);

	return entry && entry->description ? entry->description : field->note;
}

static json_t *annotated(json_t *value, const struct codec_schema *schema,
			 const struct codec_field *field)
{
	/* In draft-07, a reference hides the keywords beside it. */
	if (json_object_get(value, "$ref"))
		value = json_pack("{s:[o]}", "allOf", value);
	json_object_update_new(value, json_pack("{s:s*, s:o*}", "description",
						input_description(schema, field), "default",
						input_default(field)));
	return value;
}

/* Returns a JSON Schema that an object matches if the key has a value other than its default. */
static json_t *is_set(const char *key)
{
	const char *value = "{'not':{'type':'null'}}";

	if (streq(key, "directory") || streq(key, "image"))
		value = "{'type':['boolean','string'],'not':{'const':false},"
			"'pattern':'^(" TRUE_WORDS ")$'}";
	else if (streq(key, "exec"))
		value = "{'type':'array','minItems':1}";
	else if (streq(key, "running") || streq(key, "every"))
		value = "{'type':'string','pattern':'[1-9]'}";
	return json_pack("{s:[s], s:{s:o}}", "required", key, "properties", key,
			 generator_literal(value));
}

/* Adds the rule for keys that exclude each other. */
static void add_choice(json_t *object, const char *name)
{
	static const struct {
		const char *object, *keys[6];
		bool optional;
	} choices[] = {
		{ "file_value", { "text", "secret", "base64", "directory", "from" }, false },
		{ "job_schedule", { "cron", "every" }, false },
		{ "mount", { "volume", "tmpfs", "bind" }, false },
		{ "ready", { "http", "tcp", "exec", "running", "image" }, true },
		{ "route_spec", { "http", "tcp" }, false },
	};

	for (size_t i = 0; i < ARRAY_SIZE(choices); i++) {
		json_t *each = NULL;

		if (!streq(choices[i].object, name))
			continue;
		each = json_array();
		for (const char *const *key = choices[i].keys; *key; key++)
			json_array_append_new(each, is_set(*key));
		if (choices[i].optional)
			json_array_append_new(
				each, json_pack("{s:{s:o}}", "not", "anyOf", json_copy(each)));
		json_object_set_new(object, "oneOf", each);
	}
}

/* Compose files are merged into the objects of a manifest, so each may give only a part of one, and
 * null removes a key. The items of lists are not merged. */
static bool is_merged(const struct codec_schema *schema)
{
	static char *const in_lists[] = { "publish",   "route_spec", "http_route",
					  "tcp_route", "mount",	     NULL };

	return !strv_contains(in_lists, schema->name);
}

static json_t *describe(struct generator *generator, const struct codec_schema *schema,
			bool compose)
{
	const bool partial = compose && is_merged(schema);
	json_t *properties = json_object(), *required = json_array();
	json_t *object = json_pack("{s:s, s:o, s:o, s:{s:{}}, s:b}", "type", "object", "properties",
				   properties, "required", required, "patternProperties",
				   "^x-(?!ployz$)", "additionalProperties", false);

	for (const struct codec_field *field = schema->fields; field->key; field++) {
		const struct input_key *entry = input_key_find(schema->name, field->key);
		json_t *value = value_of(generator, field, entry ? entry->rule : NULL);

		/* `x-ployz` may have the number of a port, and Compose's name of a volume. */
		if (compose && field->type == CODEC_NAME && streq(field->key, "port"))
			value = either(value, generator_literal("{'type':['integer','string'],"
								"'minimum':1,'maximum':65535,"
								"'pattern':'^[0-9]+$'}"));
		if (compose && field->type == CODEC_NAME && streq(field->key, "volume"))
			value = either(value, generator_literal("{'type':['string','number']}"));
		if (partial || !(field->flags & (CODEC_REQUIRED | CODEC_NOT_NULL)))
			value = or_null(value);
		else if (field->flags & CODEC_REQUIRED)
			json_array_append_new(required, json_string(field->key));
		value = annotated(value, schema, field);
		json_object_set_new(properties, field->key, value);
		if (field->alias) {
			json_object_set_new(properties, field->alias, json_deep_copy(value));
			json_object_set_new(
				object, "not",
				json_pack("{s:[s, s]}", "required", field->key, field->alias));
		}
	}
	if (schema == &file_value_schema)
		json_object_set_new(
			properties, "from",
			generator_literal("{'type':['string','number','boolean'],'description':'a "
					  "file or directory, relative to this file'}"));
	if (!partial)
		add_choice(object, schema->name);
	return object;
}

/* --- a manifest */

static json_t *describe_manifest(struct generator *generator, const struct codec_schema *schema)
{
	return describe(generator, schema, false);
}

json_t *input_manifest(void)
{
	struct generator generator = { json_object(), describe_manifest };
	json_t *root = describe_manifest(&generator, &manifest_schema);

	json_object_set_new(json_object_get(root, "properties"), "$schema",
			    generator_literal("{'description':'this schema, for an editor'}"));
	return generator_finish(&generator, "A manifest of Ployz; see ployz-manifest(5)", root);
}

/* --- a Compose file */

static json_t *describe_compose(struct generator *generator, const struct codec_schema *schema)
{
	return describe(generator, schema, true);
}

/* Any scalar may contain a variable, and null removes an item of a map. */
static void allow_compose(json_t *json)
{
	const char *pattern = json_string_value(json_object_get(json, "pattern")), *key = NULL;
	json_t *items = json_object_get(json, "additionalProperties"), *member = NULL;
	json_t *choices = json_object_get(json, "anyOf");

	json_object_foreach (json, key, member)
		allow_compose(member);
	for (size_t i = 0; i < json_array_size(json); i++)
		allow_compose(json_array_get(json, i));
	if (pattern)
		json_object_set_new(json, "pattern", json_sprintf("[$]|%s", pattern));
	if (json_is_object(items))
		json_object_set_new(json, "additionalProperties", or_null(json_incref(items)));
	if (json_object_get(json_array_get(choices, 0), "enum") ||
	    json_object_get(json_array_get(choices, 0), "const"))
		json_array_append_new(choices,
				      generator_literal("{'type':'string','pattern':'[$]'}"));
}

static json_t *section(json_t *own)
{
	return json_pack("{s:{s:{s:o}}}", "additionalProperties", "properties", "x-ployz",
			 or_null(own));
}

json_t *input_compose(void)
{
	struct generator generator = { json_object(), describe_compose };
	json_t *top = describe_compose(&generator, &manifest_schema);
	json_t *network = generator_literal("{'type':'object','properties':{'internal':" BOOLEAN
					    "},'patternProperties':{'^x-':{}},"
					    "'additionalProperties':false}");

	json_object_del(json_object_get(top, "properties"), "namespace");
	json_object_del(json_object_get(top, "properties"), "services");
	json_object_set_new(generator.definitions, "project", top);
	json_object_set_new(generator.definitions, "network", network);
	allow_compose(generator.definitions);
	return generator_finish(
		&generator, "The sections x-ployz of a Compose file; see ployz-manifest(5)",
		json_pack("{s:{s:o, s:o, s:o, s:o}}", "properties", "x-ployz",
			  or_null(generator_literal("{'$ref':'#/definitions/project'}")),
			  "services", section(generator_refer(&generator, &service_schema)),
			  "volumes", section(generator_refer(&generator, &volume_schema)),
			  "networks",
			  section(generator_literal("{'$ref':'#/definitions/network'}"))));
}
