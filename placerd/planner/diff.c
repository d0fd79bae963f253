/* Diff (pure): describes the changes between two versions of a service, without showing values,
 * which may be secret. */
#include "placerd/planner/planner.h"

static void add(struct strbuf *text, const char *what)
{
	strbuf_printf(text, "%s%s", text->size ? ", " : "", what);
}

/* Shortens an image id to 12 digits, as the container engine does. */
static char *short_digest(const char *digest)
{
	return xstrndup(str_starts(digest, "sha256:") ? digest + strlen("sha256:") : digest, 12);
}

static void image_changes(struct strbuf *text, const struct service *before,
			  const struct service *after, const char *digest_before,
			  const char *digest_after)
{
	_cleanup_free_ char *from = NULL, *to = NULL, *change = NULL;

	if (digest_before && digest_after && streq(digest_before, digest_after))
		return;
	if (!streq(before->image, after->image)) {
		change = xasprintf("image %s → %s", before->image, after->image);
	} else if (digest_before && digest_after) {
		from = short_digest(digest_before);
		to = short_digest(digest_after);
		change = xasprintf("image %s has a different id (%s → %s)", after->image, from, to);
	} else {
		return;
	}
	add(text, change);
}

static void pair_changes(struct strbuf *text, const char *what, const struct pairs *before,
			 const struct pairs *after)
{
	_cleanup_(strbuf_clear) struct strbuf names = STRBUF_INIT;
	_cleanup_free_ char *change = NULL;

	for (size_t i = 0; i < after->count; i++) {
		const char *was = pairs_get(before, after->items[i].key);

		if (!streq(was, after->items[i].value))
			strbuf_printf(&names, "%s%s%s", names.size ? " " : "", was ? "" : "+",
				      after->items[i].key);
	}
	for (size_t i = 0; i < before->count; i++)
		if (!pairs_get(after, before->items[i].key))
			strbuf_printf(&names, "%s-%s", names.size ? " " : "", before->items[i].key);
	if (names.size) {
		change = xasprintf("%s (%s)", what, names.text);
		add(text, change);
	}
}

static void add_name(struct strbuf *names, const char *sign, const char *name)
{
	strbuf_printf(names, "%s%s%s", names->size ? " " : "", sign, name);
}

static void setting_changes(struct strbuf *text, const char *what, const struct settings *before,
			    const struct settings *after)
{
	_cleanup_(strbuf_clear) struct strbuf names = STRBUF_INIT;
	_cleanup_free_ char *change = NULL;

	for (size_t i = 0; i < after->count; i++) {
		const struct setting *is = &after->items[i], *was = settings_get(before, is->key);

		if (was && setting_equal(was, is))
			continue;
		add_name(&names, was ? "" : "+", is->key);
		if (is->secret)
			strbuf_printf(&names, ": version %lld of secret %s", (long long)is->version,
				      is->secret);
		if (is->field && !streq(is->field, is->key))
			strbuf_printf(&names, " (field %s)", is->field);
	}
	for (size_t i = 0; i < before->count; i++)
		if (!settings_get(after, before->items[i].key))
			add_name(&names, "-", before->items[i].key);
	if (names.size) {
		change = xasprintf("%s (%s)", what, names.text);
		add(text, change);
	}
}

static bool is_pairs(const char *key)
{
	return streq(key, "env") || streq(key, "files") || streq(key, "labels") ||
	       streq(key, "sysctls");
}

static bool shown_otherwise(const char *key)
{
	return streq(key, "image") || service_key_is_outside(key) || is_pairs(key);
}

char *diff_service(const struct service *before, const struct service *after,
		   const char *digest_before, const char *digest_after)
{
	_cleanup_json_ json_t *old = codec_encode(&service_schema, before);
	_cleanup_json_ json_t *new = codec_encode(&service_schema, after);
	struct strbuf text = STRBUF_INIT;
	const char *key;
	json_t *value;

	image_changes(&text, before, after, digest_before, digest_after);
	setting_changes(&text, "env", &before->env, &after->env);
	setting_changes(&text, "files", &before->files, &after->files);
	pair_changes(&text, "labels", &before->labels, &after->labels);
	pair_changes(&text, "sysctls", &before->sysctls, &after->sysctls);
	json_object_foreach (new, key, value)
		if (!shown_otherwise(key) && !json_equal(value, json_object_get(old, key)))
			add(&text, key);
	json_object_foreach (old, key, value)
		if (!shown_otherwise(key) && !json_object_get(new, key))
			add(&text, key);
	return text.size ? strbuf_steal(&text) : NULL;
}
