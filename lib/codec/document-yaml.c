/* Writes a JSON value as YAML, with libyaml. */
#include "lib/codec/document.h"

#include <ctype.h>
#include <yaml.h>

#include "lib/base/str.h"

/* With valid UTF-8, libyaml fails only for lack of memory. */
static int must(int result)
{
	if (!result)
		mem_exhausted();
	return result;
}

/* libyaml quotes what the syntax demands, but not a string that would be read as another type. */
static yaml_scalar_style_t style_of(const char *text)
{
	static const char *const words[] = { "true", "false", "null", "yes", "no",
					     "on",   "off",   "y",    "n" };

	if (strchr(text, '\n'))
		return YAML_LITERAL_SCALAR_STYLE;
	for (size_t i = 0; i < ARRAY_SIZE(words); i++)
		if (strcasecmp(text, words[i]) == 0)
			return YAML_DOUBLE_QUOTED_SCALAR_STYLE;
	return isalpha((unsigned char)*text) || *text == '/' ? YAML_PLAIN_SCALAR_STYLE
							     : YAML_DOUBLE_QUOTED_SCALAR_STYLE;
}

static int add_scalar(yaml_document_t *document, const char *text, yaml_scalar_style_t style)
{
	return must(yaml_document_add_scalar(document, NULL, (const yaml_char_t *)text, -1, style));
}

/* Returns the id of the node. */
static int add(yaml_document_t *document, json_t *json)
{
	_cleanup_free_ char *text = NULL;
	const char *key;
	json_t *value;
	int node;

	if (json_is_string(json))
		return add_scalar(document, json_string_value(json),
				  style_of(json_string_value(json)));
	if (json_is_array(json)) {
		node = must(yaml_document_add_sequence(document, NULL, YAML_BLOCK_SEQUENCE_STYLE));
		for (size_t i = 0; i < json_array_size(json); i++)
			must(yaml_document_append_sequence_item(
				document, node, add(document, json_array_get(json, i))));
		return node;
	}
	if (json_is_object(json)) {
		node = must(yaml_document_add_mapping(document, NULL, YAML_BLOCK_MAPPING_STYLE));
		json_object_foreach (json, key, value)
			must(yaml_document_append_mapping_pair(
				document, node, add_scalar(document, key, style_of(key)),
				add(document, value)));
		return node;
	}
	text = json_text(json);
	return add_scalar(document, text, YAML_PLAIN_SCALAR_STYLE);
}

static int on_output(void *userdata, unsigned char *data, size_t size)
{
	strbuf_add(userdata, data, size);
	return 1;
}

char *document_yaml(json_t *json)
{
	struct strbuf text = STRBUF_INIT;
	yaml_document_t document;
	yaml_emitter_t emitter;

	must(yaml_document_initialize(&document, NULL, NULL, NULL, true, true));
	add(&document, json);
	must(yaml_emitter_initialize(&emitter));
	yaml_emitter_set_output(&emitter, on_output, &text);
	yaml_emitter_set_width(&emitter, -1);
	must(yaml_emitter_dump(&emitter, &document) && yaml_emitter_close(&emitter));
	yaml_emitter_delete(&emitter);
	return strbuf_steal(&text);
}
