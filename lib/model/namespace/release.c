/* The schema and the hash of a release. */
#include "lib/model/namespace/release.h"

#include "lib/base/str.h"

static const struct codec_field release_fields[] = {
	FIELD_KEY(struct release, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct release, revision, CODEC_INT,
	      .note = "revision that the deploy intended to commit"),
	FIELD(struct release, number, CODEC_INT,
	      .note = "release number within the namespace, starting at 1"),
	FIELD(struct release, deploy, CODEC_STRING),
	FIELD(struct release, hash, CODEC_STRING, .note = "hash of the manifest and the image ids"),
	FIELD(struct release, manifest, CODEC_POINTER, .flags = CODEC_REQUIRED | CODEC_KEEP_UNKNOWN,
	      .schema = &manifest_schema),
	FIELD(struct release, split_hash, CODEC_STRING,
	      .note = "of the manifest without the keys that were stored beside it"),
	FIELD(struct release, digests, CODEC_PAIRS, .note = "image id of each service"),
	FIELD(struct release, references, CODEC_PAIRS,
	      .note = "NAME@DIGEST of those that a registry has"),
	FIELD_LIST(struct release, earlier, n_earlier, CODEC_LIST, &head_revision_schema,
		   .note = "10 revisions before it, for a rollback"),
	FIELD(struct release, at, CODEC_STRING),
	FIELD(struct release, nonce, CODEC_STRING, .note = "identifies this write"),
	FIELD(struct release, is_outline, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "only in an answer: the manifest lacks its values and files"),
	FIELD_END,
};

/* `path` has the form `routes.0.http.sticky`. */
static void put(json_t *json, const char *path, const json_t *value)
{
	_cleanup_(strv_freep) char **keys = strv_split(path, ".");
	int64_t index = 0;

	for (char **key = keys; key && *key; key++) {
		if (!key[1])
			json_object_set_new(json, *key, json_deep_copy(value));
		else if (int_parse(*key, 0, INT32_MAX, &index) == 0)
			json = json_array_get(json, (size_t)index);
		else
			json = json_object_get(json, *key);
	}
}

/* Versions 0.4.0 and 0.5.0 have stored some keys beside the manifest, as "derived": {SERVICE:
 * {PATH: VALUE}}. Their heads have the hash of the manifest without these keys. */
static json_t *merge_derived(const json_t *json)
{
	json_t *derived = json_object_get(json, "derived");
	json_t *merged = derived ? json_deep_copy(json) : json_incref((json_t *)json);
	json_t *manifest = json_object_get(merged, "manifest"), *keys = nullptr, *value = nullptr;
	const char *service = nullptr, *path = nullptr;
	_cleanup_free_ char *text = nullptr, *hash = nullptr;

	if (!derived || !json_is_object(manifest))
		return merged;
	text = json_sorted(manifest);
	hash = hash_hex(text, strlen(text));
	json_object_set_new(merged, "split_hash", json_string(hash));
	json_object_del(merged, "derived");
	json_object_foreach (derived, service, keys)
		json_object_foreach (keys, path, value)
			put(json_object_get(json_object_get(manifest, "services"), service), path,
			    value);
	return merged;
}

const struct codec_schema release_schema = {
	.name = "release",
	.size = sizeof(struct release),
	.fields = release_fields,
	.before_decode = merge_derived,
};

char *release_hash(const struct manifest *manifest, const struct pairs *digests)
{
	_cleanup_json_ json_t *json = json_object();
	_cleanup_free_ char *text = NULL;
	json_t *images = json_object();

	for (size_t i = 0; i < digests->count; i++)
		json_object_set_new(images, digests->items[i].key,
				    json_string(digests->items[i].value));
	json_object_set_new(json, "manifest", codec_encode(&manifest_schema, manifest));
	json_object_set_new(json, "digests", images);
	text = json_sorted(json);
	return hash_hex(text, strlen(text));
}

char *release_manifest_hash(const struct release *release)
{
	return xstrdup(release->split_hash) ?: manifest_hash(release->manifest);
}

bool release_is_of(const struct release *release, const char *ns, int64_t revision)
{
	return release && streq(release->ns, ns) && release->revision <= revision;
}
