/* Moves the derived keys into and out of a manifest (pure). */
#include "lib/model/manifest/derived.h"

#include "lib/base/str.h"

/* None of them may count in service_hash(), because a deploy by an older client can lack them. */
const struct derivable_key derivable_keys[] = {
	{ "ready.fail_fast", FEATURE_HEALTH, "ready" },
	{ "ready.check_interval", FEATURE_HEALTH, "ready" },
	{ "ready.check_retries", FEATURE_HEALTH, "ready" },
	{ "ready.check_from_image", FEATURE_HEALTH, "ready" },
	{ "ready.restart_hung", FEATURE_CONTINUITY, "ready" },
	{ "routes.http.sticky", FEATURE_EDGE, "routes" },
	{ "routes.http.compress", FEATURE_EDGE, "routes" },
	{ "compose_project", FEATURE_ALIKE, "aliases" },
	{ "compose_networks", FEATURE_ALIKE, "aliases" },
	{ "follow_addresses", FEATURE_CONTINUITY, "depends_on" },
	{ "check_ports", FEATURE_CONTINUITY, "ports" },
	{ "ready.any_port", FEATURE_ALIKE, "ready" },
	{ "routes.http.timeout", FEATURE_ALIKE, "routes" },
	{ "overlap", FEATURE_ALIKE, "routes" },
	{ "file_owners", FEATURE_ALIKE, "files" },
	{ "remembered", FEATURE_ALIKE, "mounts" },
	{ NULL, FEATURE_NONE, NULL },
};

/* Returns the last row if this version derives no key of that name. */
static const struct derivable_key *row_of(const char *name)
{
	const char *dot = strchr(name, '.');
	const struct derivable_key *key = derivable_keys;

	while (key->path && !(dot && streq(key->path, dot + 1)))
		key++;
	return key;
}

static bool is_index(const char *key, int64_t *ret)
{
	return int_parse(key, 0, INT32_MAX, ret) == 0;
}

static void put(json_t *json, const char *path, const json_t *value)
{
	_cleanup_(strv_freep) char **keys = strv_split(path, ".");
	int64_t index = 0;

	for (char **key = keys; key && *key; key++) {
		if (!key[1])
			json_object_set_new(json, *key, json_deep_copy(value));
		else if (is_index(*key, &index))
			json = json_array_get(json, (size_t)index);
		else
			json = json_object_get(json, *key);
	}
}

void derived_merge(json_t *encoded, const json_t *values)
{
	const char *service = NULL, *path = NULL;
	json_t *keys = NULL;
	const json_t *value = NULL;

	json_object_foreach ((json_t *)values, service, keys)
		json_object_foreach (keys, path, value)
			put(derived_service_of(encoded, service), path, value);
}

json_t *derived_values(const struct manifest *manifest)
{
	_cleanup_json_ json_t *json = NULL;

	if (!strv_count(manifest->derived))
		return NULL;
	json = codec_encode(&manifest_schema, manifest);
	return derived_split(manifest->derived, json);
}

bool derived_equal(const struct manifest *a, const struct manifest *b)
{
	_cleanup_json_ json_t *of_a = derived_values(a), *of_b = derived_values(b);

	return of_a == of_b || json_equal(of_a, of_b);
}

static char *name_of(const char *service, const char *path)
{
	_cleanup_(strv_freep) char **keys = strv_split(path, ".");
	struct strbuf name = STRBUF_INIT;
	int64_t index = 0;

	strbuf_puts(&name, service);
	for (char **key = keys; key && *key; key++)
		if (!is_index(*key, &index))
			strbuf_printf(&name, ".%s", *key);
	return strbuf_steal(&name);
}

static void set_names(struct manifest *manifest, const json_t *values)
{
	const char *service = NULL, *path = NULL;
	json_t *keys = NULL;
	const json_t *value = NULL;
	size_t count = 0;

	strv_free(steal(manifest->derived));
	json_object_foreach ((json_t *)values, service, keys)
		json_object_foreach (keys, path, value)
			strv_add(&manifest->derived, &count, name_of(service, path));
	if (!count)
		manifest->derived = xcalloc(1, sizeof(*manifest->derived));
}

/* Keeps the manifest if this version cannot decode the changed one. */
static void replace(struct manifest *manifest, const json_t *encoded)
{
	struct manifest changed;

	if (codec_decode(&manifest_schema, encoded, CODEC_PARTIAL, &changed, NULL) < 0)
		return;
	changed.derived = steal(manifest->derived);
	codec_clear(&manifest_schema, manifest);
	*manifest = changed;
}

void derived_apply(struct manifest *manifest, const json_t *values)
{
	_cleanup_json_ json_t *json = values ? codec_encode(&manifest_schema, manifest) : NULL;

	set_names(manifest, values);
	if (!values)
		return;
	derived_merge(json, values);
	replace(manifest, json);
}

/* Returns the names whose features are in this range. The caller owns the list. */
static char **select_names(char *const *names, enum feature first, enum feature last)
{
	char **selected = NULL;
	size_t count = 0;

	for (; names && *names; names++)
		if (row_of(*names)->feature >= first && row_of(*names)->feature <= last)
			strv_add(&selected, &count, xstrdup(*names));
	return selected;
}

bool derived_drop(struct manifest *manifest, enum feature feature)
{
	_cleanup_(strv_freep) char **names = select_names(manifest->derived, feature, feature);
	_cleanup_json_ json_t *json = codec_encode(&manifest_schema, manifest);
	_cleanup_json_ json_t *dropped = derived_split(names, json);
	_cleanup_json_ json_t *left = NULL;

	if (!dropped)
		return false;
	replace(manifest, json);
	left = derived_split(manifest->derived, json);
	set_names(manifest, left);
	return true;
}

static bool has_same_basis(const json_t *was, const json_t *is, const char *basis)
{
	const json_t *old = json_object_get(was, basis), *new = json_object_get(is, basis);

	return is && (old == new || json_equal(old, new));
}

/* Adds to `values` the committed keys of the features from `first` on, where their basis is
 * unchanged and the request lacks them. */
static void inherit(json_t *requested, const struct manifest *committed, enum feature first,
		    json_t *values)
{
	_cleanup_json_ json_t *stored = codec_encode(&manifest_schema, committed);
	_cleanup_json_ json_t *before = derived_split(committed->derived, stored);
	const char *service = NULL, *path = NULL;
	json_t *keys = NULL, *value = NULL;

	json_object_foreach (before, service, keys)
		json_object_foreach (keys, path, value) {
			_cleanup_free_ char *name = name_of(service, path);
			const struct derivable_key *key = row_of(name);
			const json_t *is = derived_service_of(requested, service);

			if (key->feature < first || json_object_get(is, path) ||
			    !has_same_basis(derived_service_of(stored, service), is, key->basis))
				continue;
			if (!json_object_get(values, service))
				json_object_set_new(values, service, json_object());
			json_object_set(json_object_get(values, service), path, value);
		}
}

/* Returns the first feature whose keys the client does not know, or FEATURE_END. A client that has
 * translated a Compose file sends every derived key that it knows and that the file causes. If it
 * knows FEATURE_ALIKE, at least one key is of that feature. */
static enum feature first_unknown(const struct manifest *requested, bool has_sent_key)
{
	_cleanup_(strv_freep) char **alike =
		select_names(requested->derived, FEATURE_ALIKE, FEATURE_ALIKE);

	if (!requested->derived)
		return has_sent_key ? FEATURE_DERIVED : FEATURE_NONE + 1;
	return has_sent_key && !alike ? FEATURE_ALIKE : FEATURE_END;
}

char **derived_omitted(const struct manifest *requested, const struct manifest *completed)
{
	_cleanup_json_ json_t *json = codec_encode(&manifest_schema, requested);
	_cleanup_json_ json_t *sent = derived_split(completed->derived, json);

	return sent ? NULL : select_names(completed->derived, FEATURE_NONE + 1, FEATURE_DERIVED);
}

json_t *derived_choose(const struct manifest *requested, const struct manifest *committed)
{
	_cleanup_(strv_freep) char **names =
		select_names(requested->derived, FEATURE_NONE + 1, FEATURE_END);
	const bool may_inherit = committed && strv_count(committed->derived);
	_cleanup_json_ json_t *json = NULL, *values = NULL;

	if (!names && (requested->derived || !may_inherit))
		return NULL;
	json = codec_encode(&manifest_schema, requested);
	values = derived_split(names ?: committed->derived, json) ?: json_object();
	if (may_inherit)
		inherit(json, committed, first_unknown(requested, json_object_size(values)),
			values);
	return json_object_size(values) ? steal(values) : NULL;
}

/* --- the rows; `at` is the address of a `struct manifest *`, which may be NULL */

static int names_decode(const struct codec_value *value, void *at)
{
	struct manifest *manifest = *(struct manifest **)at;
	const size_t count = json_array_size(value->json);
	_cleanup_(strv_freep) char **names = xcalloc(count + 1, sizeof(*names));
	bool valid = json_is_array(value->json);

	for (size_t i = 0; valid && i < count; i++) {
		names[i] = xstrdup(json_string_value(json_array_get(value->json, i)));
		valid = names[i];
	}
	if (!valid)
		return codec_refuse(value, NULL, "must be a list of strings");
	if (manifest)
		manifest->derived = steal(names);
	return 0;
}

static json_t *names_encode(const void *at)
{
	const struct manifest *manifest = *(struct manifest *const *)at;

	return manifest && manifest->derived ? json_strv(manifest->derived) : NULL;
}

const struct codec_custom derived_names_custom = {
	.type = "list of strings",
	.json_schema = "{\"type\":\"array\",\"items\":{\"type\":\"string\"}}",
	.decode = names_decode,
	.encode = names_encode,
};

static int values_decode(const struct codec_value *value, void *at)
{
	struct manifest *manifest = *(struct manifest **)at;

	if (!json_is_object(value->json))
		return codec_refuse(value, NULL, "must be an object");
	if (manifest)
		set_names(manifest, value->json);
	return 0;
}

static void values_default(void *at)
{
	struct manifest *manifest = *(struct manifest **)at;

	if (manifest)
		set_names(manifest, NULL);
}

static json_t *values_encode(const void *at)
{
	const struct manifest *manifest = *(struct manifest *const *)at;

	return manifest ? derived_values(manifest) : NULL;
}

const struct codec_custom derived_values_custom = {
	.type = "map of service to map of path to value",
	.json_schema = "{\"type\":\"object\"}",
	.decode = values_decode,
	.encode = values_encode,
	.set_default = values_default,
};
