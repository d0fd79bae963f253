/* Reduces a stored release to the keys that every operator may read (pure). A key that is not
 * listed here is left out, so a new one is confidential by default. */
#include "lib/model/namespace/outline.h"

#include "lib/base/str.h"

static const struct codec_field manifest_query_fields[] = {
	FIELD(struct manifest_query, sequence, CODEC_INT, .min = 0, .max = INT64_MAX,
	      .note = "in PLOYZ_MANIFESTS"),
	FIELD_KEY(struct manifest_query, ns, "namespace", CODEC_NAME,
		  .note = "read its first entry from that sequence on"),
	FIELD(struct manifest_query, mirror, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "read the local mirror"),
	FIELD_END,
};
const struct codec_schema manifest_query_schema = SCHEMA(manifest_query);

static const struct codec_field manifest_entry_fields[] = {
	FIELD(struct manifest_entry, subject, CODEC_STRING, .note = "absent: there is no entry"),
	FIELD(struct manifest_entry, sequence, CODEC_INT),
	FIELD(struct manifest_entry, text, CODEC_STRING, .note = "the release, as JSON"),
	FIELD_END,
};
const struct codec_schema manifest_entry_schema = SCHEMA(manifest_entry);

static char *const of_release[] = {
	"namespace",  "revision", "number", "deploy",	"hash",	 "digests",
	"references", "earlier",  "at",	    "manifest", nullptr,
};
static char *const of_manifest[] = {
	"namespace", "services", "volumes", "grants", "reachable_from", nullptr,
};
static char *const of_service[] = {
	"image",	  "replicas",	  "ports",	"publish",   "routes",	  "update",
	"restart",	  "pull",	  "mounts",	"resources", "placement", "place",
	"depends_on",	  "once",	  "may_finish", "schedule",  "network",	  "host_network",
	"privileged",	  "cap_add",	  "devices",	"movable",   "traffic",	  "reachable_from",
	"backup_exclude", "create_paths", "env",	"files",     nullptr,
};

static void keep_keys(json_t *object, char *const *keys)
{
	const char *key = nullptr;
	json_t *value = nullptr;
	void *next = nullptr;

	json_object_foreach_safe(object, next, key, value) if (!strv_contains(keys, key))
		json_object_del(object, key);
}

/* The names of the secrets are in the log anyway, and `doctor` finds those that are in use. */
static void keep_secrets(json_t *settings)
{
	static char *const of_secret[] = { "secret", "version", "field", nullptr };
	const char *key = nullptr;
	json_t *value = nullptr;
	void *next = nullptr;

	json_object_foreach_safe(settings, next, key, value)
	{
		if (json_object_get(value, "secret"))
			keep_keys(value, of_secret);
		else
			json_object_del(settings, key);
	}
}

char *outline_of(const char *text, size_t size)
{
	_cleanup_json_ json_t *release = json_bounded(text, size, 0, nullptr);
	json_t *manifest = json_object_get(release, "manifest"), *service = nullptr;
	const char *name = nullptr;

	if (!json_is_object(manifest))
		return xstrdup("{}");
	keep_keys(release, of_release);
	keep_keys(manifest, of_manifest);
	json_object_foreach (json_object_get(manifest, "services"), name, service) {
		keep_keys(service, of_service);
		keep_secrets(json_object_get(service, "env"));
		keep_secrets(json_object_get(service, "files"));
	}
	json_object_set_new(release, "is_outline", json_true());
	return json_text(release);
}

bool outline_has(const char *part, const char *field)
{
	_cleanup_free_ char *key = field ? xstrndup(field, strcspn(field, ".[")) : nullptr;

	if (key && streq(part, "namespace"))
		return strv_contains(of_manifest, key);
	if (key && str_starts(part, "services."))
		return strv_contains(of_service, key) || streq(key, "digest");
	return true;
}
