/* The schema and the hash of a release. */
#include "lib/model/namespace/release.h"

#include "lib/base/str.h"
#include "lib/model/manifest/derived.h"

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
	FIELD_KEY(struct release, manifest, "derived", CODEC_CUSTOM,
		  .custom = &derived_values_custom,
		  .note = "further keys of the manifest, which the user has not written"),
	FIELD(struct release, digests, CODEC_PAIRS, .note = "image id of each service"),
	FIELD(struct release, references, CODEC_PAIRS,
	      .note = "NAME@DIGEST of those that a registry has"),
	FIELD_LIST(struct release, earlier, n_earlier, CODEC_LIST, &head_revision_schema,
		   .note = "10 revisions before it, for a rollback"),
	FIELD(struct release, at, CODEC_STRING),
	FIELD(struct release, nonce, CODEC_STRING, .note = "identifies this write"),
	FIELD_END,
};

static json_t *merge_derived(const json_t *json)
{
	const json_t *values = json_object_get(json, "derived");
	json_t *merged = values ? json_deep_copy(json) : json_incref((json_t *)json);

	derived_merge(json_object_get(merged, "manifest"), values);
	return merged;
}

static void split_derived(const void *object, json_t *json)
{
	const struct release *release = object;

	if (release->manifest)
		json_decref(derived_split(release->manifest->derived,
					  json_object_get(json, "manifest")));
}

const struct codec_schema release_schema = {
	.name = "release",
	.size = sizeof(struct release),
	.fields = release_fields,
	.before_decode = merge_derived,
	.after_encode = split_derived,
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

bool release_is_of(const struct release *release, const char *ns, int64_t revision)
{
	return release && streq(release->ns, ns) && release->revision <= revision;
}
