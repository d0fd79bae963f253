/* Tests that the tables behind the JSON Schemas are complete. */
#include "ployzctl/meta/schema/schema.h"

#include "tests/tap.h"

static void test_custom_fields(void)
{
	size_t n = 0, customs = 0;
	_cleanup_free_ const struct codec_schema **schemas = schema_list(&n);

	for (size_t i = 0; i < n; i++)
		for (const struct codec_field *field = schemas[i]->fields; field->key; field++) {
			_cleanup_json_ json_t *json = NULL;

			if (field->type != CODEC_CUSTOM)
				continue;
			json = json_loads(field->custom->json_schema ?: "", 0, NULL);
			ok(json_is_object(json), "%s.%s has a JSON Schema", schemas[i]->name,
			   field->key);
			customs++;
		}
	ok(customs >= 11, "the check finds the custom fields");
}

static void test_verbs(void)
{
	_cleanup_(strbuf_clear) struct strbuf missing = STRBUF_INIT, unknown = STRBUF_INIT;

	for (size_t i = 0; i < n_verbs; i++)
		if (!output_find(verbs[i].name))
			strbuf_printf(&missing, "%s; ", verbs[i].name);
	for (const struct output *output = outputs; output->verb; output++)
		if (!verb_find(output->verb))
			strbuf_printf(&unknown, "%s; ", output->verb);
	is(missing.text, NULL, "every verb has a row in output-verbs.c");
	is(unknown.text, NULL, "every row there is of a verb");
}

static void find_undescribed(const char *name, const json_t *object, struct strbuf *list)
{
	const char *key = NULL;
	json_t *value = NULL;

	json_object_foreach (json_object_get(object, "properties"), key, value)
		if (!json_object_get(value, "description"))
			strbuf_printf(list, "%s.%s; ", name, key);
}

static void test_descriptions(void)
{
	_cleanup_(strbuf_clear) struct strbuf missing = STRBUF_INIT;
	_cleanup_json_ json_t *schema = input_manifest();
	const char *name = NULL;
	json_t *object = NULL;

	find_undescribed("manifest", schema, &missing);
	json_object_foreach (json_object_get(schema, "definitions"), name, object)
		find_undescribed(name, object, &missing);
	is(missing.text, NULL, "every key of a manifest has a description");
}

int main(void)
{
	test_custom_fields();
	test_verbs();
	test_descriptions();
	return tap_done();
}
