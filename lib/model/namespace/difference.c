/* Compares the services, volumes, grants and image digests of two releases (pure). */
#include "lib/model/namespace/difference.h"

#include <fnmatch.h>

#include "lib/base/str.h"

#define SERVICE_PREFIX "services."
#define HIDDEN "(hidden)"

static const struct codec_field difference_fields[] = {
	FIELD(struct difference, part, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "services.NAME, volumes.NAME, grants or namespace"),
	FIELD(struct difference, field, CODEC_STRING,
	      .note = "absent: the whole part is added or removed"),
	FIELD(struct difference, from, CODEC_STRING, .note = "absent: not set, or the default"),
	FIELD(struct difference, to, CODEC_STRING, .note = "absent: not set, or the default"),
	FIELD_END,
};
const struct codec_schema difference_schema = SCHEMA(difference);

void differences_clear(struct differences *differences)
{
	for (size_t i = 0; i < differences->count; i++)
		codec_clear(&difference_schema, &differences->items[i]);
	free(differences->items);
	*differences = (struct differences){ NULL, 0 };
}

bool difference_is_of_service(const struct difference *difference, const char *service)
{
	return str_starts(difference->part, SERVICE_PREFIX) &&
	       streq(difference->part + strlen(SERVICE_PREFIX), service);
}

/* --- values */

/* The comparison of one part. */
struct comparison {
	struct differences *found;
	const char *part;
	enum diff_form form;
};

/* Whether the field may name a secret, or has free text in which people write passwords. */
static bool is_confidential(const struct comparison *c, const char *field, const json_t *value)
{
	static const char *const patterns[] = {
		"env.*",
		"files.*",
		"labels.*",
		"command",
		"entrypoint",
		"pre_deploy.command",
		"ready.exec",
		"ready.http.path",
		"routes*.redirect",
		"routes*.auth",
		"rehearsal_test.command",
	};

	if (c->form == DIFF_PLAN && str_starts(field, "branch_env"))
		return true;
	if (c->form != DIFF_PLAN || !str_starts(c->part, SERVICE_PREFIX))
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(patterns); i++)
		if (fnmatch(patterns[i], field, 0) == 0)
			return true;
	return json_is_object(value) && fnmatch("routes*.tls", field, 0) == 0;
}

/* Describes a value without its content. */
static char *confidential_text(const char *field, const json_t *value)
{
	const char *secret = json_string_value(json_object_get(value, "secret"));
	const char *member = json_string_value(json_object_get(value, "field"));
	const char *mode = json_string_value(json_object_get(value, "mode"));
	const long long version = json_integer_value(json_object_get(value, "version"));
	const char *dot = strchr(field, '.');
	struct strbuf text = STRBUF_INIT;

	if (version)
		strbuf_printf(&text, "version %lld of ", version);
	if (secret)
		strbuf_printf(&text, "secret %s", secret);
	else
		strbuf_puts(&text, json_object_get(value, "directory") ? "a directory" : HIDDEN);
	if (member && !(dot && streq(dot + 1, member)))
		strbuf_printf(&text, " (field %s)", member);
	if (mode)
		strbuf_printf(&text, " (mode %s)", mode);
	return strbuf_steal(&text);
}

/* Returns a string unquoted, any other value as JSON, and NULL for NULL. The caller frees it. */
static char *value_text(const struct comparison *c, const char *field, const json_t *value)
{
	if (!value)
		return NULL;
	if (field && is_confidential(c, field, value))
		return confidential_text(field, value);
	return json_is_string(value) ? xstrdup(json_string_value(value)) : json_text(value);
}

static void add(const struct comparison *c, const char *field, const json_t *from, const json_t *to)
{
	*array_add(c->found->items, c->found->count) = (struct difference){
		.part = xstrdup(c->part),
		.field = xstrdup(field),
		.from = value_text(c, field, from),
		.to = value_text(c, field, to),
	};
}

/* --- the comparison; a missing object or list counts as empty */

static char *field_name(const char *prefix, const char *key)
{
	return prefix ? xasprintf("%s.%s", prefix, key) : xstrdup(key);
}

static void compare_values(const struct comparison *c, const char *field, json_t *from, json_t *to);

static void compare_objects(const struct comparison *c, const char *prefix, json_t *from,
			    json_t *to)
{
	const char *key;
	json_t *value;

	json_object_foreach (to, key, value) {
		_cleanup_free_ char *field = field_name(prefix, key);

		compare_values(c, field, json_object_get(from, key), value);
	}
	json_object_foreach (from, key, value) {
		_cleanup_free_ char *field = field_name(prefix, key);

		if (!json_object_get(to, key))
			compare_values(c, field, value, NULL);
	}
}

/* The equal items at the end are skipped, so that an insertion does not change those after it. */
static void compare_lists(const struct comparison *c, const char *prefix, const json_t *from,
			  const json_t *to)
{
	size_t n_from = json_array_size(from), n_to = json_array_size(to);

	while (n_from && n_to &&
	       json_equal(json_array_get(from, n_from - 1), json_array_get(to, n_to - 1))) {
		n_from--;
		n_to--;
	}
	for (size_t i = 0; i < n_from || i < n_to; i++) {
		_cleanup_free_ char *field = xasprintf("%s[%zu]", prefix, i);

		compare_objects(c, field, i < n_from ? json_array_get(from, i) : NULL,
				i < n_to ? json_array_get(to, i) : NULL);
	}
}

static void compare_values(const struct comparison *c, const char *field, json_t *from, json_t *to)
{
	const json_t *either = from ? from : to;

	if (json_equal(from, to))
		return;
	if ((!from || json_is_object(from)) && (!to || json_is_object(to)) &&
	    !is_confidential(c, field, either))
		compare_objects(c, field, from, to);
	else if (c->form == DIFF_PLAN && json_is_object(json_array_get(either, 0)))
		compare_lists(c, field, from, to);
	else
		add(c, field, from, to);
}

/* Adds the keys of a new part that do not have their defaults. */
static void add_settings(const struct comparison *c, const struct codec_schema *schema,
			 json_t *part, const char *summary_key)
{
	void *object = codec_new(schema);
	_cleanup_json_ json_t *defaults = codec_encode(schema, object);
	const char *key;
	json_t *value;

	codec_destroy(schema, object);
	json_object_foreach (part, key, value)
		if (!streq(key, "name") && !streq(key, summary_key) &&
		    !json_equal(value, json_object_get(defaults, key)))
			compare_values(c, key, NULL, value);
}

/* An added or removed part is summarised by the field that `summary_key` names. */
static void compare_parts(const struct comparison *c, const struct codec_schema *schema,
			  json_t *from, json_t *to, const char *summary_key)
{
	_cleanup_json_ json_t *empty = json_string("");
	const json_t *summary = json_object_get(from ? from : to, summary_key) ?: empty;

	if (from && to) {
		compare_objects(c, NULL, from, to);
	} else if (from) {
		add(c, NULL, summary, NULL);
	} else {
		add(c, NULL, NULL, summary);
		if (c->form == DIFF_PLAN)
			add_settings(c, schema, to, summary_key);
	}
}

/* --- the parts of a release */

/* Replaces the content of a binary file with its size and the start of its SHA-256 hash. */
static void summarise_binary(const struct setting *file, json_t *files)
{
	size_t size = 0;
	_cleanup_free_ char *content = setting_content(file, &size);
	_cleanup_free_ char *hash = hash_hex(content, size);

	json_object_set_new(
		json_object_get(files, file->key), "base64",
		json_sprintf("(%zu bytes, sha256:%.*s)", size, DIFFERENCE_DIGEST_SHOWN, hash));
}

static json_t *service_json(const struct release *release, const char *name)
{
	const struct service *service = release ? manifest_service(release->manifest, name) : NULL;
	const char *digest = service ? pairs_get(&release->digests, name) : NULL;
	json_t *json = service ? codec_encode(&service_schema, service) : NULL;

	for (size_t i = 0; service && i < service->files.count; i++)
		if (service->files.items[i].base64)
			summarise_binary(&service->files.items[i], json_object_get(json, "files"));
	if (digest)
		json_object_set_new(json, "digest", json_string(digest));
	return json;
}

static json_t *volume_json(const struct release *release, const char *name)
{
	const struct volume *volume = release ? manifest_volume(release->manifest, name) : NULL;

	return volume ? codec_encode(&volume_schema, volume) : NULL;
}

static void compare_namespaces(const struct release *from, const struct release *to,
			       enum diff_form form, struct differences *ret)
{
	static const char *const other_parts[] = { "namespace", "services", "volumes", "grants" };
	_cleanup_json_ json_t *a = from ? codec_encode(&manifest_schema, from->manifest) : NULL;
	_cleanup_json_ json_t *b = to ? codec_encode(&manifest_schema, to->manifest) : NULL;

	compare_objects(&(struct comparison){ ret, "grants", form }, NULL,
			json_object_get(a, "grants"), json_object_get(b, "grants"));
	for (size_t i = 0; i < ARRAY_SIZE(other_parts); i++) {
		json_object_del(a, other_parts[i]);
		json_object_del(b, other_parts[i]);
	}
	compare_objects(&(struct comparison){ ret, "namespace", form }, NULL, a, b);
}

void release_diff(const struct release *from, const struct release *to, enum diff_form form,
		  struct differences *ret)
{
	_cleanup_(strv_freep) char **services = NULL, **volumes = NULL;
	const struct release *both[] = { to, from };

	for (size_t i = 0; i < ARRAY_SIZE(both); i++) {
		for (size_t j = 0; both[i] && j < both[i]->manifest->n_services; j++)
			strv_push_unique(&services, xstrdup(both[i]->manifest->services[j].name));
		for (size_t j = 0; both[i] && j < both[i]->manifest->n_volumes; j++)
			strv_push_unique(&volumes, xstrdup(both[i]->manifest->volumes[j].name));
	}
	for (char **name = services; name && *name; name++) {
		_cleanup_free_ char *part = xasprintf(SERVICE_PREFIX "%s", *name);
		_cleanup_json_ json_t *a = service_json(from, *name), *b = service_json(to, *name);

		compare_parts(&(struct comparison){ ret, part, form }, &service_schema, a, b,
			      "image");
	}
	for (char **name = volumes; name && *name; name++) {
		_cleanup_free_ char *part = xasprintf("volumes.%s", *name);
		_cleanup_json_ json_t *a = volume_json(from, *name), *b = volume_json(to, *name);

		compare_parts(&(struct comparison){ ret, part, form }, &volume_schema, a, b,
			      "mode");
	}
	compare_namespaces(from, to, form, ret);
}
