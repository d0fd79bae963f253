/* Lists the texts that stand beside the rows of the manifest's keys, the Compose keys, the problems
 * and the warnings. `help NAME` prints one, and man/generate puts all into the manual pages. */
#include "ployzctl/client/compose/compose.h"
#include "ployzctl/meta/schema/schema.h"

static const struct {
	const char *table, *group, *name, *form, *text;
} kinds[] = {
#define PROBLEM_KIND(id, source, harm, name, object, text) { "problem", "", name, object, text },
#include "lib/model/problem/problems.def"
#undef PROBLEM_KIND
#define WARNING_KIND(id, name, topic, object, text) { "warning", topic, name, object, text },
#include "lib/model/problem/warnings.def"
#undef WARNING_KIND
};

/* Returns nullptr for a key without a default, and for a flag that is off. */
static char *default_text(const struct codec_field *field)
{
	_cleanup_json_ json_t *value = input_default(field);

	if (!value || json_is_false(value))
		return nullptr;
	return json_is_string(value) ? xstrdup(json_string_value(value)) : json_text(value);
}

static void add_object(json_t *entries, const struct codec_schema *schema)
{
	for (const struct codec_field *field = schema->fields; field->key; field++) {
		_cleanup_free_ char *type = schema_type(field), *initial = default_text(field);
		const char *required = field->flags & CODEC_REQUIRED ? ", required" : "";

		json_array_append_new(entries, json_pack("{s:s, s:s, s:s, s:s+, s:s*, s:s}",
							 "table", "manifest key", "group",
							 schema->name, "name", field->key, "form",
							 type, required, "default", initial, "text",
							 input_description(schema, field) ?: ""));
	}
}

static void add_manifest(json_t *entries)
{
	_cleanup_json_ json_t *document = input_manifest();
	size_t count = 0;
	_cleanup_free_ const struct codec_schema **schemas = schema_list(&count);

	for (size_t i = 0; i < count; i++)
		if (schemas[i] == &manifest_schema ||
		    json_object_get(json_object_get(document, "definitions"), schemas[i]->name))
			add_object(entries, schemas[i]);
}

json_t *reference_entries(void)
{
	json_t *entries = json_array();

	add_manifest(entries);
	keys_add_reference(entries);
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		json_array_append_new(entries, json_pack("{s:s, s:s, s:s, s:s, s:s}", "table",
							 kinds[i].table, "group", kinds[i].group,
							 "name", kinds[i].name, "form",
							 kinds[i].form, "text", kinds[i].text));
	return entries;
}

static const char *member(const json_t *entry, const char *key)
{
	return json_string_value(json_object_get(entry, key)) ?: "";
}

static void print_entry(const json_t *entry)
{
	const char *group = member(entry, "group"), *form = member(entry, "form");
	const char *initial = member(entry, "default");
	_cleanup_(strv_freep) char **paragraphs = strv_split(member(entry, "text"), "\n");

	terminal_line(stdout, "%s %s%s%s%s%s", member(entry, "table"), member(entry, "name"),
		      *group ? " of " : "", group, *form ? ": " : "", form);
	for (char **paragraph = paragraphs; paragraph && *paragraph; paragraph++)
		terminal_line(stdout, "  %s", *paragraph);
	if (*initial)
		terminal_line(stdout, "  Default: %s", initial);
}

bool reference_explain(const char *name)
{
	_cleanup_json_ json_t *entries = reference_entries();
	bool found = false;

	for (size_t i = 0; i < json_array_size(entries); i++) {
		const json_t *entry = json_array_get(entries, i);

		if (!streq(member(entry, "name"), name))
			continue;
		if (found)
			terminal_newline(stdout);
		print_entry(entry);
		found = true;
	}
	return found;
}
