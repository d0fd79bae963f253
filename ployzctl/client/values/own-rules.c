/* Decides which values are a branch's own, which texts they replace, and which of them cannot take
 * effect (pure decision). */
#include "ployzctl/client/values/values.h"

#include "lib/model/namespace/branch-env.h"

/* --- the values */

bool own_applies(const struct own_values *own)
{
	return own->reader && (!own->is_unbranched || own->readable.count || own->sealed.count ||
			       own->secrets || own->is_unread);
}

/* An older ployzctl does not mark what it stores, but no deploy precedes the branch itself. Outside
 * a branch, a value that the deploy of an older ployzctl has replaced does not return. */
const struct secret_version *own_version(const struct own_values *own, const struct secret *secret)
{
	const struct secret_version *last = secret ? secret_version(secret, 0) : NULL;

	if (!last || !str_starts(secret->name, SECRET_OF_PROJECT))
		return NULL;
	if (own->is_unbranched)
		return last->by_hand ? last : NULL;
	for (size_t i = secret->n_versions; i-- > 0;)
		if (secret->versions[i].by_hand)
			return &secret->versions[i];
	return secret->origin == SECRET_OWN && (!own->branched_at ||
						strcmp(last->since ?: "", own->branched_at) < 0)
		       ? last
		       : NULL;
}

bool own_is_stored(const struct own_values *own, const struct secret *secret)
{
	return own_version(own, secret) ||
	       (secret->n_versions && streq(secret->name, SECRET_BRANCH_ENV));
}

const char *own_get(const struct own_values *own, const char *service, const char *name)
{
	const char *value = branch_env_get(&own->readable, service ?: "", name);

	if (!value)
		value = pairs_get(&own->sealed, name);
	return value ?: branch_env_get(&own->fields, service ?: "", name);
}

/* --- the new texts */

/* Returns the text with the own variables in it, or NULL if it has none. */
static char *interpolate(const struct own_values *own, const struct place *place, const char *old)
{
	_cleanup_(secret_text_freep) char *text = xstrdup(old);
	bool found = false;
	struct use use;

	for (size_t i = 0; place_use(place->uses, i, text, &use); i++) {
		const char *value = own_get(own, place->service->name, use.name);
		_cleanup_(secret_text_freep) char *before = NULL;

		if (!value)
			continue;
		found = true;
		before = text;
		text = place_replace(place->uses, i, before, value);
	}
	return found ? steal(text) : NULL;
}

static const char *key_of(const struct place *place)
{
	return place->setting ? place->setting->key : "";
}

bool own_needs_old(const struct own_values *own, const struct place *place)
{
	const char *service = place->service->name, *key = key_of(place);

	if (!own_get(own, service, key))
		return place->uses;
	return !branch_env_get(&own->readable, service, key) && pairs_get(&own->sealed, key) &&
	       place_has_variable(place, key);
}

char *own_text(const struct own_values *own, const struct place *place, const char *old,
	       bool *ret_is_whole)
{
	const char *whole = own_get(own, place->service->name, key_of(place));
	char *text = own_needs_old(own, place) ? interpolate(own, place, old) : NULL;

	*ret_is_whole = whole && !text;
	if (*ret_is_whole && !branch_env_get(&own->readable, place->service->name, key_of(place)))
		return xstrdup(whole);
	return text;
}

bool own_changes(const struct own_values *own, const struct place *place, const char *text)
{
	const struct setting *setting = place->setting;
	struct use use;

	if (setting && (own_get(own, place->service->name, setting->key) ||
			strv_contains(own->secrets, setting->secret ?: "")))
		return true;
	for (size_t i = 0; place_use(place->uses, i, text, &use); i++)
		if (own_get(own, place->service->name, use.name))
			return true;
	return false;
}

/* --- the reasons for a refusal */

const char *own_conflict(const struct own_values *own)
{
	for (size_t i = 0; i < own->sealed.count; i++)
		if (pairs_get(&own->readable, own->sealed.items[i].key))
			return own->sealed.items[i].key;
	return NULL;
}

static const char *recorded(const json_t *uses, const char *part, const char *key)
{
	return json_string_value(json_object_get(json_object_get(uses, part), key));
}

const char *own_fixed_place(const struct own_values *own, const json_t *uses,
			    const struct pair *variable)
{
	_cleanup_free_ char *tested = xasprintf(USES_TESTED "%s", variable->key);
	const char *applied = recorded(uses, "own", variable->key);
	const char *fixed = recorded(uses, "fixed", variable->key);

	/* A rollback may return to an image or a path from an earlier value of the branch. */
	if (streq(applied, variable->value) || (applied && own->branched_at))
		return NULL;
	return fixed || *variable->value ? fixed : recorded(uses, "fixed", tested);
}

bool own_needs_record(const struct values *values, const char *name, bool stands_alone)
{
	return !values->uses && !stands_alone && strv_contains(values->manifest->variables, name);
}

bool own_shares_file(const struct own_values *own, const struct setting *setting)
{
	return setting->secret && !setting->field &&
	       str_starts(setting->secret, SECRET_OF_PROJECT) &&
	       !strv_contains(own->secrets, setting->secret);
}

const char *own_stale_field(const struct own_values *own, const char *service, json_t *fields)
{
	const char *name = NULL;
	const json_t *value = NULL;

	json_object_foreach (fields, name, value) {
		const char *wanted = own_get(own, service, name);

		if (wanted && !streq(wanted, json_string_value(value)))
			return name;
	}
	return NULL;
}
