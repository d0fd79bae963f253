/* Prints how the reader understands the Compose project in the current directory, as JSON with the
 * keys `name`, `project`, `manifest`, `secrets` and `errors`. Unlike `ployzctl convert`, it shows
 * the values of secrets. */
#include "ployzctl/client/compose/compose.h"

static json_t *as_text(const struct node *node)
{
	json_t *json = NULL;

	if (!node || node->type == NODE_SCALAR)
		return json_utf8(node_text(node));
	json = node->type == NODE_MAP ? json_object() : json_array();
	NODE_EACH (item, node)
		if (node->type == NODE_MAP)
			json_object_set_new(json, item->key, as_text(item));
		else
			json_array_append_new(json, as_text(item));
	return json;
}

int main(void)
{
	const struct compose_options options = { 0 };
	_cleanup_(compose_clear) struct compose c = { 0 };
	_cleanup_(manifest_freep) struct manifest *manifest = NULL;
	_cleanup_json_ json_t *json = json_pack("{s:{}, s:[]}", "secrets", "errors");

	compose_init(&c, &options);
	load_project(&c, environ);
	json_object_set_new(json, "name", json_utf8(c.name));
	json_object_set_new(json, "project", as_text(c.project));
	if (c.project)
		translate_project(&c);
	manifest = translate_finish(&c);
	if (manifest)
		json_object_set_new(json, "manifest", codec_encode(&manifest_schema, manifest));
	for (size_t i = 0; i < c.n_secrets; i++)
		json_object_set_new(json_object_get(json, "secrets"), c.secrets[i].name,
				    json_utf8(c.secrets[i].value));
	for (const struct map_item *error = NULL; (error = map_next(&c.errors, error));)
		json_array_append_new(json_object_get(json, "errors"), json_utf8(error->key));
	return json_dumpf(json, stdout, JSON_INDENT(1)) < 0;
}
