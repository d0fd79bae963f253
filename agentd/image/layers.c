/* Layers (pure): parses image configurations, which list an image's layers by digest. The digest of
 * the configuration is the image id, except in containerd's store. An engine can reuse a layer only
 * together with all layers below it. */
#include "agentd/image/image.h"

bool layers_digest_valid(const char *digest)
{
	static const char prefix[] = "sha256:";

	return str_starts(digest, prefix) && strlen(digest) == strlen(prefix) + 64 &&
	       strspn(digest + strlen(prefix), "0123456789abcdef") == 64;
}

static const char *read_into(const char *id, const char *config, size_t size, char ***layers)
{
	_cleanup_free_ char *hash = hash_hex(config, size), *digest = xasprintf("sha256:%s", hash);
	_cleanup_json_ json_t *json = NULL;
	const json_t *all, *item;
	size_t i;

	if (!streq(digest, id))
		return "the image's configuration does not match its id";
	json = json_bounded(config, size, 0, NULL);
	all = json_object_get(json_object_get(json, "rootfs"), "diff_ids");
	if (!json_array_size(all))
		return "the image's configuration lists no layers";
	if (json_array_size(all) > COPY_LAYERS_MAX)
		return "the image has too many layers";
	json_array_foreach (all, i, item) {
		const char *layer = json_string_value(item);

		if (!layer || !layers_digest_valid(layer))
			return "the image's configuration has an invalid layer digest";
		strv_push(layers, xstrdup(layer));
	}
	return NULL;
}

char **layers_read(const char *id, const char *config, size_t size, const char **ret_why)
{
	_cleanup_(strv_freep) char **layers = NULL;

	*ret_why = read_into(id, config, size, &layers);
	return *ret_why ? NULL : steal(layers);
}

size_t layers_common(char *const *a, char *const *b)
{
	size_t n = 0;

	while (a && b && a[n] && b[n] && streq(a[n], b[n]))
		n++;
	return n;
}

char *layers_manifest(const char *id, char *const *layers)
{
	json_t *names = json_array();
	_cleanup_json_ json_t *manifest = NULL;

	for (; layers && *layers; layers++)
		json_array_append_new(names, json_string(strchr(*layers, ':') + 1));
	manifest = json_pack("[{s:s, s:n, s:o}]", "Config", strchr(id, ':') + 1, "RepoTags",
			     "Layers", names);
	return json_text(manifest);
}

int layers_request_parse(const char *line, char **ret_digest, int64_t *ret_offset)
{
	const char *blank = strchr(line, ' ');
	_cleanup_free_ char *digest = blank ? xstrndup(line, (size_t)(blank - line)) : NULL;

	if (!digest || !layers_digest_valid(digest) ||
	    int_parse(blank + 1, 0, INT64_MAX, ret_offset) < 0)
		return -EINVAL;
	*ret_digest = steal(digest);
	return 0;
}
