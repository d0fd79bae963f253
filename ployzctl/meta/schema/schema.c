/* `ployzctl schema`: prints the subjects, the wire objects and the JSON Schemas, using the same
 * tables as the daemons. */
#include "ployzctl/meta/schema/schema.h"

#define LIST_JSON_SCHEMAS "`ployzctl schema --json-schema` for a list"

struct schema_options {
	bool all, json_schema, reference;
};
static const struct config_row schema_rows[] = {
	{ "all", CONFIG_BOOL, offsetof(struct schema_options, all), NULL, NULL, "show every schema",
	  0, 0 },
	{ "json-schema", CONFIG_BOOL, offsetof(struct schema_options, json_schema), NULL, NULL,
	  "print the JSON Schema NAME, or list the names\n"
	  "`manifest` checks a manifest, and `x-ployz` those sections of a Compose file. The name "
	  "of a verb gives the schema of each line that it prints with --json; a later version "
	  "may add fields. `verbs` has all of those. The three named schemas (draft-07) are "
	  "installed in /usr/share/ployz/schemas.",
	  0, 0 },
	{ "reference", CONFIG_BOOL, offsetof(struct schema_options, reference), nullptr, nullptr,
	  "print the texts of all keys, problems and warnings as JSON", 0, 0 },
	CONFIG_END,
};
const struct verb_options options_schema = { schema_rows, sizeof(struct schema_options), NULL };

static json_t *field_json(const struct codec_field *field)
{
	_cleanup_free_ char *type = schema_type(field);
	json_t *json = json_pack("{s:s, s:s}", "key", field->key, "type", type);

	if (field->flags & CODEC_REQUIRED)
		json_object_set_new(json, "required", json_true());
	if (field->note)
		json_object_set_new(json, "note", json_string(field->note));
	return json;
}

/* In a map, an object's name is the map key. Elsewhere, the name is a field of the object. */
static const struct codec_field name_field = {
	.key = "name",
	.type = CODEC_NAME,
	.note = "omitted inside a map, where the key is the name",
};

static void print_json(const struct codec_schema *schema)
{
	json_t *fields = json_array();

	if (schema->keyed)
		json_array_append_new(fields, field_json(&name_field));
	for (const struct codec_field *field = schema->fields; field->key; field++)
		json_array_append_new(fields, field_json(field));
	session_json_value(json_pack("{s:s, s:o}", "schema", schema->name, "fields", fields));
}

static void add_field(struct table *table, const struct codec_field *field)
{
	_cleanup_free_ char *type = schema_type(field);

	table_row(table, field->key, type, field->flags & CODEC_REQUIRED ? "yes" : "no",
		  field->note);
}

static void print_table(const struct codec_schema *schema)
{
	static const char *const heading[] = { "FIELD", "TYPE", "REQUIRED", "NOTE", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	terminal_line(stdout, "%s", schema->name);
	table_init(&table, heading);
	if (schema->keyed)
		add_field(&table, &name_field);
	for (const struct codec_field *field = schema->fields; field->key; field++)
		add_field(&table, field);
	table_print(&table);
}

static const char *const kinds[] = {
	[SUBJECT_REQUEST] = "request",	  [SUBJECT_INTENT] = "intent",	[SUBJECT_FACTS] = "facts",
	[SUBJECT_MANIFESTS] = "manifest", [SUBJECT_SECRETS] = "secret", [SUBJECT_STATUS] = "status",
	[SUBJECT_EVENT] = "event",
};

static void print_subjects_json(void)
{
	for (int i = 0; i < SUBJECT_COUNT; i++) {
		const struct subject *subject = &subjects[i];

		session_json_value(json_pack(
			"{s:s, s:s, s:s, s:s*, s:s*, s:s*, s:s}", "subject", subject->pattern,
			"kind", kinds[subject->kind], "object", subject->request->name, "answer",
			subject->kind == SUBJECT_REQUEST ? subject->reply->name : NULL, "owner",
			subject->owner, "askers", subject->askers, "note", subject->note));
	}
}

static void print_subjects(void)
{
	static const char *const heading[] = { "SUBJECT", "KIND",    "OBJECT", "ANSWER",
					       "OWNER",	  "SENT BY", "NOTE",   NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "NOTE,SENT BY,OWNER,KIND,ANSWER";
	for (int i = 0; i < SUBJECT_COUNT; i++) {
		const struct subject *subject = &subjects[i];

		table_row(&table, subject->pattern, kinds[subject->kind], subject->request->name,
			  subject->kind == SUBJECT_REQUEST ? subject->reply->name : NULL,
			  subject->owner, subject->askers, subject->note);
	}
	table_print(&table);
}

static const char *nearest(const struct codec_schema *const *schemas, size_t n, const char *word)
{
	_cleanup_free_ const char **names = xcalloc(n + 1, sizeof(*names));

	for (size_t i = 0; i < n; i++)
		names[i] = schemas[i]->name;
	return str_nearest(word, names);
}

static int unknown(const char *nearest_name, const char *name)
{
	_cleanup_free_ char *hint =
		nearest_name
			? xasprintf("did you mean '%s'? Run `ployzctl schema --all` for a list",
				    nearest_name)
			: xstrdup("run `ployzctl schema --all`");

	return session_refuse(FAILURE_NOT_FOUND, hint, "cannot show schema '%s': it does not exist",
			      name);
}

/* Prints the schema named `word`, or all schemas if `word` is NULL. Returns false if none
 * matches. */
static bool print_schemas(const struct ployzctl *ctl, const struct codec_schema *const *schemas,
			  size_t n, const char *word)
{
	bool found = false;

	for (size_t i = 0; i < n; i++) {
		if (word && !streq(word, schemas[i]->name))
			continue;
		if (ctl->options.json)
			print_json(schemas[i]);
		else {
			if (found)
				terminal_newline(stdout);
			print_table(schemas[i]);
		}
		found = true;
	}
	return found;
}

/* --- JSON Schemas */

static const struct {
	const char *name;
	json_t *(*make)(void);
} documents[] = {
	{ "manifest", input_manifest },
	{ "x-ployz", input_compose },
	{ "verbs", output_all },
};

static char **json_schema_names(void)
{
	char **names = NULL;

	for (size_t i = 0; i < ARRAY_SIZE(documents); i++)
		strv_push(&names, xstrdup(documents[i].name));
	for (const struct output *output = outputs; output->verb; output++)
		if (output->lines[0])
			strv_push(&names, xstrdup(output->verb));
	return names;
}

static int list_json_schemas(const struct ployzctl *ctl)
{
	_cleanup_(strv_freep) char **names = json_schema_names();

	for (char **name = names; *name; name++)
		if (ctl->options.json)
			session_json_value(json_pack("{s:s}", "name", *name));
		else
			terminal_line(stdout, "%s", *name);
	return EXIT_DONE;
}

static int unknown_json_schema(const char *name)
{
	_cleanup_(strv_freep) char **names = json_schema_names();
	const char *similar = output_find(name) ? NULL : str_nearest(name, (const char **)names);
	_cleanup_free_ char *hint =
		similar ? xasprintf("did you mean '%s'? Run " LIST_JSON_SCHEMAS, similar)
			: xstrdup("run " LIST_JSON_SCHEMAS);

	return session_refuse(FAILURE_NOT_FOUND, hint, "cannot show JSON Schema '%s': %s", name,
			      output_find(name) ? "the verb prints no JSON" : "it does not exist");
}

/* Each definition has one line, so a change of an object changes one line of the installed
 * files. */
static void print_members(json_t *object, const char *indent)
{
	size_t left = json_object_size(object);
	const char *key = NULL;
	json_t *value = NULL;

	json_object_foreach (object, key, value) {
		_cleanup_free_ char *text = json_text(value);
		const char *comma = --left ? "," : "";

		if (streq(key, "definitions")) {
			terminal_verbatim(stdout, "%s\"%s\": {", indent, key);
			print_members(value, "    ");
			terminal_verbatim(stdout, "%s}%s", indent, comma);
		} else {
			terminal_verbatim(stdout, "%s\"%s\": %s%s", indent, key, text, comma);
		}
	}
}

static int print_json_schema(const struct ployzctl *ctl, const char *name)
{
	const struct output *output = output_find(name);
	_cleanup_json_ json_t *json = output && output->lines[0] ? output_schema(output) : NULL;

	for (size_t i = 0; !json && i < ARRAY_SIZE(documents); i++)
		if (streq(documents[i].name, name))
			json = documents[i].make();
	if (!json)
		return unknown_json_schema(name);
	if (ctl->options.json) {
		session_json_value(steal(json));
		return EXIT_DONE;
	}
	terminal_line(stdout, "{");
	print_members(json, "  ");
	terminal_line(stdout, "}");
	return EXIT_DONE;
}

int verb_schema(struct ployzctl *ctl, const struct command *command)
{
	const struct schema_options *options = command->options;
	_cleanup_free_ char *name = command->words[0] ? strv_join(command->words, " ") : NULL;
	_cleanup_free_ const struct codec_schema **schemas = NULL;
	size_t n;

	if (options->reference) {
		_cleanup_json_ json_t *entries = reference_entries();

		for (size_t i = 0; i < json_array_size(entries); i++)
			session_json_value(json_incref(json_array_get(entries, i)));
		return EXIT_DONE;
	}
	if (options->json_schema && options->all)
		return session_refuse(FAILURE_INVALID, "run `ployzctl schema --json-schema verbs`",
				      "cannot use --all with --json-schema");
	if (options->json_schema)
		return name ? print_json_schema(ctl, name) : list_json_schemas(ctl);
	if (strv_count(command->words) > 1)
		return session_refuse(
			FAILURE_INVALID, "for the output of a verb, add --json-schema",
			"cannot show schema '%s': an object's name is one word", name);
	schemas = schema_list(&n);
	if (options->all || name) {
		const char *word = options->all ? NULL : name;

		return print_schemas(ctl, schemas, n, word)
			       ? EXIT_DONE
			       : unknown(nearest(schemas, n, word), word);
	}
	if (ctl->options.json)
		print_subjects_json();
	else
		print_subjects();
	return EXIT_DONE;
}
