/* Decides which values of an earlier revision have been replaced since, and what a rollback keeps
 * in their places (pure decision). */
#include "ployzctl/client/values/stored.h"

static bool is_release(const struct newest *newest, const char *name)
{
	const struct variable *variable = variable_named(&newest->stored->variables, name);

	return stored_is_release(newest->stored, name, variable && variable->is_readable,
				 newest->revision);
}

/* A service's own line precedes a variable of the project only where it is that line. */
static const struct variable *find(const struct newest *newest, const struct place *place,
				   const char *name, enum variable_kind kind)
{
	for (size_t i = 0; i < newest->stored->variables.count; i++) {
		const struct variable *variable = &newest->stored->variables.items[i];

		if (streq(variable->name, name) && variable->kind == kind &&
		    ((kind == VARIABLE_SUBSTITUTED && !variable->file) ||
		     strv_contains(variable->services, place->service->name)))
			return variable;
	}
	return nullptr;
}

/* Returns the value that takes the place of `old`, or NULL. `now` may be NULL. */
static const char *choose(struct newest *newest, const char *name, const struct variable *now,
			  const char *old)
{
	_cleanup_free_ char *digest = variable_hash(old, strlen(old));
	const bool was_replaced = stored_has_replaced(newest->stored, name, digest);
	const struct variable *any = variable_named(&newest->stored->variables, name);
	const char *value = now ? now->value : nullptr;

	/* The service may have had the line from a file that it does not read any more. */
	if (was_replaced && !now)
		value = any ? any->value : "";
	if (!value || streq(value, old) || is_release(newest, name) || (!*old && !was_replaced))
		return nullptr;
	/* Only the variables within this one have changed, and each is judged by itself. */
	if (now && now->written && !stored_has_replaced(newest->stored, name, nullptr))
		return nullptr;
	strv_push_unique(&newest->names,
			 xasprintf("%s%s", name, any ? "" : " (removed, so empty)"));
	return value;
}

static char *replace_uses(struct newest *newest, const struct place *place, const char *old)
{
	_cleanup_(secret_text_freep) char *text = xstrdup(old);
	struct use use;

	for (size_t i = 0; place_use(place->uses, i, text, &use); i++) {
		_cleanup_(secret_text_freep) char *part =
			xstrndup(text + use.begin, use.end - use.begin);
		_cleanup_(secret_text_freep) char *before = nullptr;
		const struct variable *now =
			find(newest, place, use.name, VARIABLE_SUBSTITUTED)
				?: find(newest, place, use.name, VARIABLE_PASSED);
		const char *value = choose(newest, use.name, now, part);

		if (!value)
			continue;
		before = text;
		text = place_replace(place->uses, i, before, value);
	}
	return streq(text, old) ? nullptr : steal(text);
}

char *newest_text(struct newest *newest, const struct place *place, const char *text,
		  const char *committed)
{
	const char *key = place->setting->key, *value = nullptr;
	const bool is_env =
		streq(place->kind, "env") && !strv_contains(place->service->expand, key);
	const struct variable *line = is_env ? find(newest, place, key, VARIABLE_PASSED) : nullptr;

	/* A recovered line with variables is more often an entry of the Compose file. */
	if (is_env && (!place->uses || (line && !(line->service && line->written))))
		value = choose(newest, key, line ?: find(newest, place, key, VARIABLE_SUBSTITUTED),
			       text);
	if (!value && committed && !streq(committed, text) && !is_release(newest, key)) {
		strv_push_unique(&newest->names, xstrdup(key));
		value = committed;
	}
	if (!value)
		return replace_uses(newest, place, text);
	json_array_clear(place->uses);
	return xstrdup(value);
}

/* A manifest that names several versions of a secret has chosen them on purpose. */
bool newest_replaces(struct newest *newest, const struct manifest *earlier, const char *secret,
		     int64_t now)
{
	const int64_t old = secret_pinned(earlier, secret);

	/* The version of a file was chosen by its content, and may be an older one. */
	if (!now || now == old || (now < old && !secret_is_generated(secret)))
		return false;
	for (size_t i = 0; i < earlier->n_services; i++)
		for (const struct setting *at = nullptr;
		     (at = service_secret(&earlier->services[i], at));)
			if (streq(at->secret, secret) && at->version != old)
				return false;
	strv_push_unique(&newest->names, xasprintf("secret %s", secret));
	return true;
}
