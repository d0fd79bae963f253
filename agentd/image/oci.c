/* Writes the JSON files of an OCI archive (pure). */
#include "agentd/image/oci.h"

#define OCI_INDEX "application/vnd.oci.image.index.v1+json"

/* Takes ownership of `json`, and returns its descriptor. Without a name, the file is a blob. */
static json_t *add_json(struct strbuf *archive, const char *name, json_t *json)
{
	static const char zeros[TAR_BLOCK];
	_cleanup_json_ json_t *owned = json;
	_cleanup_free_ char *text = json_text(owned);
	const size_t size = strlen(text);
	_cleanup_free_ char *hex = hash_hex(text, size), *blob = xasprintf("blobs/sha256/%s", hex);
	unsigned char header[TAR_BLOCK];

	tar_header(name ?: blob, size, header);
	strbuf_add(archive, header, sizeof(header));
	strbuf_add(archive, text, size);
	strbuf_add(archive, zeros, tar_padded(size) - size);
	return json_pack("{s:O*, s:s+, s:I}", "mediaType", json_object_get(owned, "mediaType"),
			 "digest", "sha256:", hex, "size", (json_int_t)size);
}

json_t *oci_index(json_t *descriptors)
{
	return json_pack("{s:i, s:s, s:o}", "schemaVersion", 2, "mediaType", OCI_INDEX, "manifests",
			 descriptors);
}

json_t *oci_add_blob(struct strbuf *archive, json_t *json)
{
	return add_json(archive, NULL, json);
}

char *oci_add_root(struct strbuf *archive, json_t *json)
{
	_cleanup_json_ json_t *root = oci_add_blob(archive, json);

	json_decref(add_json(archive, "index.json", oci_index(json_pack("[O]", root))));
	json_decref(
		add_json(archive, "oci-layout", json_pack("{s:s}", "imageLayoutVersion", "1.0.0")));
	return xstrdup(json_string_value(json_object_get(root, "digest")));
}
