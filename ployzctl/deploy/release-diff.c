/* Compares the services, volumes, grants and image digests of two releases (pure). */
#include "ployzctl/deploy/deploy.h"

#define SHOWN_MAX 60	/* for longer values, only the size is shown */
#define DIGEST_SHOWN 12 /* hex digits of a digest that are shown */

static void add(struct differences *to, const char *part, const char *field, char *before,
		char *after)
{
	struct difference *d = array_add(to->items, to->count);

	d->part = xstrdup(part);
	d->field = xstrdup(field);
	d->from = before;
	d->to = after;
}

void differences_clear(struct differences *differences)
{
	for (size_t i = 0; i < differences->count; i++) {
		free(differences->items[i].part);
		free(differences->items[i].field);
		free(differences->items[i].from);
		free(differences->items[i].to);
	}
	free(differences->items);
	*differences = (struct differences){ NULL, 0 };
}

/* Returns a string value unquoted and any other value as JSON. The caller owns the result. */
static char *value_text(const json_t *value)
{
	return json_is_string(value) ? xstrdup(json_string_value(value)) : json_text(value);
}

static char *field_name(const char *prefix, const char *key)
{
	return prefix ? xasprintf("%s.%s", prefix, key) : xstrdup(key);
}

static void compare_objects(struct differences *to, const char *part, const char *prefix,
			    json_t *from, json_t *after);

/* A missing object is treated as empty, so that each key of the other object is reported. */
static void compare_values(struct differences *to, const char *part, const char *field,
			   json_t *from, json_t *after)
{
	_cleanup_json_ json_t *nothing = json_object();

	if ((!from || json_is_object(from)) && (!after || json_is_object(after)))
		compare_objects(to, part, field, from ? from : nothing, after ? after : nothing);
	else if (!json_equal(from, after))
		add(to, part, field, from ? value_text(from) : NULL,
		    after ? value_text(after) : NULL);
}

static void compare_objects(struct differences *to, const char *part, const char *prefix,
			    json_t *from, json_t *after)
{
	const char *key;
	json_t *value;

	json_object_foreach (after, key, value) {
		_cleanup_free_ char *field = field_name(prefix, key);

		compare_values(to, part, field, json_object_get(from, key), value);
	}
	json_object_foreach (from, key, value) {
		_cleanup_free_ char *field = field_name(prefix, key);

		if (!json_object_get(after, key))
			compare_values(to, part, field, value, NULL);
	}
}

/* An added or removed part is reported as a single difference, summarised by the field that
 * `summary_key` names. */
static void compare_parts(struct differences *to, const char *part, json_t *from, json_t *after,
			  const char *summary_key)
{
	const json_t *value = json_object_get(from ? from : after, summary_key);
	_cleanup_free_ char *summary = value ? value_text(value) : xstrdup("");

	if (from && after)
		compare_objects(to, part, NULL, from, after);
	else if (from)
		add(to, part, NULL, steal(summary), NULL);
	else
		add(to, part, NULL, NULL, steal(summary));
}

/* Replaces the content of a binary file with its size and the start of its SHA-256 hash. */
static void summarise_binary(const struct setting *file, json_t *files)
{
	size_t size = 0;
	_cleanup_free_ char *content = setting_content(file, &size);
	_cleanup_free_ char *hash = hash_hex(content, size);

	json_object_set_new(json_object_get(files, file->key), "base64",
			    json_sprintf("(%zu bytes, sha256:%.*s)", size, DIGEST_SHOWN, hash));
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

static json_t *grants_json(const struct release *release)
{
	json_t *json = json_object();

	for (size_t i = 0; release && i < release->manifest->grants.count; i++) {
		const struct grant *grant = &release->manifest->grants.items[i];
		json_t *list = json_array();

		for (char **ns = grant->namespaces; ns && *ns; ns++)
			json_array_append_new(list, json_string(*ns));
		json_object_set_new(json, grant->host, list);
	}
	return json;
}

/* Returns the manifest's `reachable_from` wrapped in an object, as compare_objects expects. */
static json_t *reach_json(const struct release *release)
{
	json_t *json = json_object(),
	       *reach = release ? reach_custom.encode(&release->manifest->reachable_from) : NULL;

	if (reach)
		json_object_set_new(json, "reachable_from", reach);
	return json;
}

void release_diff(const struct release *from, const struct release *to, struct differences *ret)
{
	_cleanup_(strv_freep) char **services = NULL, **volumes = NULL;
	const struct release *both[] = { to, from };
	_cleanup_json_ json_t *granted = grants_json(from), *grants = grants_json(to);
	_cleanup_json_ json_t *reached = reach_json(from), *reach = reach_json(to);

	for (size_t i = 0; i < ARRAY_SIZE(both); i++) {
		for (size_t j = 0; both[i] && j < both[i]->manifest->n_services; j++)
			strv_push_unique(&services, xstrdup(both[i]->manifest->services[j].name));
		for (size_t j = 0; both[i] && j < both[i]->manifest->n_volumes; j++)
			strv_push_unique(&volumes, xstrdup(both[i]->manifest->volumes[j].name));
	}
	for (char **name = services; name && *name; name++) {
		_cleanup_free_ char *part = xasprintf("services.%s", *name);
		_cleanup_json_ json_t *a = service_json(from, *name), *b = service_json(to, *name);

		compare_parts(ret, part, a, b, "image");
	}
	for (char **name = volumes; name && *name; name++) {
		_cleanup_free_ char *part = xasprintf("volumes.%s", *name);
		_cleanup_json_ json_t *a = volume_json(from, *name), *b = volume_json(to, *name);

		compare_parts(ret, part, a, b, "mode");
	}
	compare_objects(ret, "grants", NULL, granted, grants);
	compare_objects(ret, "namespace", NULL, reached, reach);
}

/* --- as text */

/* Formats a value for one line. A digest is shortened; a long or multi-line value is replaced by
 * its size. */
static char *shown(const char *field, const char *value)
{
	const char *colon = strchr(value, ':');

	if (streq(field, "digest") && colon && strlen(colon + 1) > DIGEST_SHOWN)
		return xasprintf("%.*s", (int)(colon - value) + 1 + DIGEST_SHOWN, value);
	if (strchr(value, '\n') || text_width(value) > SHOWN_MAX)
		return xasprintf("(%zu bytes)", strlen(value));
	return xstrdup(*value ? value : "(empty)");
}

void differences_print(FILE *to, const struct differences *differences)
{
	const char *part = NULL;

	for (size_t i = 0; i < differences->count; i++) {
		const struct difference *d = &differences->items[i];
		_cleanup_free_ char *before = d->from ? shown(d->field, d->from) : NULL;
		_cleanup_free_ char *after = d->to ? shown(d->field, d->to) : NULL;

		if (!d->field) {
			terminal_line(to, "%s %s (%s)", before ? "-" : "+", d->part,
				      before ? before : after);
			continue;
		}
		if (!streq(part, d->part))
			terminal_line(to, "~ %s", d->part);
		part = d->part;
		if (before && after)
			terminal_line(to, "    ~ %s: %s to %s", d->field, before, after);
		else
			terminal_line(to, "    %s %s: %s", before ? "-" : "+", d->field,
				      before ? before : after);
	}
	if (!differences->count)
		terminal_line(to, "  no difference");
}
