/* Compares a project's variables with the committed and the earlier ones, for `--keep-variables`
 * and for the warning about an old `.env`. */
#include "ployzctl/client/values/values.h"

/* --- the committed values */

static bool is_unread(const struct values *values)
{
	return reader_only_plans(values->reader->ctl, &values->reader->failure);
}

char *kept_value(const struct own_values *own, const struct values *committed, const char *name)
{
	_cleanup_(places_clear) struct places places = places_list(committed);
	char *value = NULL;

	for (size_t i = 0; !value && i < places.count; i++) {
		const struct place *place = &places.items[i];

		if (place_has_variable(place, name) && !own_get(own, place->service->name, name))
			value = kept_part(place->uses, place_text(committed, place), name);
	}
	return value;
}

/* Returns the committed place from which this one has not changed, or NULL. A key that cannot read
 * the values takes each for unchanged. */
static const struct place *find_unchanged(const struct keeping *k, const struct place *place,
					  const struct places *olds)
{
	for (size_t i = 0; i < olds->count; i++) {
		const struct place *old = &olds->items[i];

		if (kept_is_same_place(place, old) &&
		    (is_unread(k->committed) ||
		     kept_is_unchanged(k->own, place, place_text(k->values, place),
				       place_text(k->committed, old))))
			return old;
	}
	return NULL;
}

/* Returns a variable of the place that is kept, or that is not set and was not in it before. */
static const char *find_needed(const struct keeping *k, const struct place *place,
			       const struct places *olds)
{
	NODE_EACH (name, k->usage->kept)
		if (place_has_variable(place, name->key))
			return name->key;
	NODE_EACH (name, k->usage->empty) {
		bool is_new = place_has_variable(place, name->key);

		for (size_t i = 0; is_new && i < olds->count; i++)
			is_new = !kept_is_same_place(place, &olds->items[i]) ||
				 !place_has_variable(&olds->items[i], name->key);
		if (is_new)
			return name->key;
	}
	return NULL;
}

static int refuse(const char *name, const char *place, const char *reason)
{
	return session_refuse(FAILURE_INVALID, "set it in .env or in the environment",
			      "cannot keep variable %s: `%s` %s", name, place, reason);
}

static int refuse_place(const struct keeping *k, const struct place *place, const char *name)
{
	if (failure_is_set(&k->committed->reader->failure) && !is_unread(k->committed))
		return reader_report(k->committed->reader, SECRET_USES);
	if (!place_in(place, k->committed->manifest))
		return refuse(name, place->name, "is new");
	if (!k->committed->uses && node_get(k->usage->kept, name))
		return refuse(
			name, place->name,
			"needs it, and the committed revision has no record of its variables");
	return refuse(name, place->name, "has changed, and needs its value");
}

/* The committed record also knows the variables within a kept one, which a branch may replace. */
static void take_uses(const struct keeping *k, const struct place *place, const struct place *old)
{
	struct values *values = k->values;

	if (!old->uses || !streq(place_text(values, place), place_text(k->committed, old)))
		return;
	if (!values->uses)
		values->uses = json_pack("{s:{}, s:{}, s:{}}", "places", "fixed", "passed");
	json_object_set_new(json_object_get(values->uses, "places"), place->name,
			    json_deep_copy(old->uses));
}

static int check_place(const struct keeping *k, const struct place *place,
		       const struct places *olds)
{
	const char *name = find_needed(k, place, olds);
	const bool is_of_file = node_get(k->usage->kept_entries, place->setting->key);
	const struct place *old = name || is_of_file ? find_unchanged(k, place, olds) : NULL;

	if (old)
		take_uses(k, place, old);
	else if (name && !kept_is_unchanged(k->own, place, place_text(k->values, place), NULL))
		return refuse_place(k, place, name);
	return 0;
}

static void print_kept(const struct keeping *k)
{
	_cleanup_(strv_freep) char **names = NULL;
	_cleanup_free_ char *list = NULL;

	NODE_EACH (name, k->usage->kept)
		strv_push_unique(&names, xstrdup(name->key));
	NODE_EACH (name, k->usage->kept_entries)
		strv_push_unique(&names, xstrdup(name->key));
	strv_sort(names);
	list = strv_join(names, ", ");
	if (names)
		terminal_line(stderr, "kept from the committed revision: %s", list);
}

int kept_check(const struct keeping *k)
{
	_cleanup_(places_clear) struct places places = places_list(k->values), olds = { NULL, 0 };
	int code = 0;

	if (k->committed->manifest)
		olds = places_list(k->committed);
	NODE_EACH (name, k->usage->kept) {
		const json_t *fixed =
			json_object_get(json_object_get(k->values->uses, "fixed"), name->key);

		if (fixed)
			return refuse(name->key, json_string_value(fixed), "uses it too");
	}
	for (size_t i = 0; !code && i < places.count; i++)
		if (places.items[i].setting)
			code = check_place(k, &places.items[i], &olds);
	if (!code)
		print_kept(k);
	return code;
}

/* --- the earlier values */

static void add_returning(const struct values *values, const struct place *place,
			  const struct setting *before, char ***found)
{
	const struct values stored = { .reader = values->reader };
	const struct secret *secret = reader_secret(values->reader, before->secret);
	struct setting earlier = *before;

	for (size_t i = 0; secret && i < secret->n_versions; i++) {
		_cleanup_(strv_freep) char **names = NULL;

		earlier.version = secret->versions[i].version;
		if (earlier.version < before->version)
			names = kept_returning(place, place_text(values, place),
					       values_text(&stored, before),
					       values_text(&stored, &earlier));
		for (char **name = names; name && *name; name++)
			strv_push_unique(found, xstrdup(*name));
	}
}

/* A read-only key neither gets another version nor decrypts one, so it learns nothing. */
void kept_warn_of_earlier(const struct values *values)
{
	_cleanup_(places_clear) struct places places = places_list(values);
	_cleanup_(strv_freep) char **found = NULL;
	const struct failure *failure = &values->reader->failure;

	for (size_t i = 0; i < places.count; i++) {
		const struct place *place = &places.items[i];
		const struct setting *before = place_in(place, values->committed);

		if (before && before->secret && place->setting->secret &&
		    secret_is_generated(before->secret) && !setting_equal(before, place->setting))
			add_returning(values, place, before, &found);
	}
	strv_sort(found);
	for (char **name = found; name && *name; name++)
		terminal_line(stderr,
			      "warning: %s %s returns to an earlier value; if your copy is old, "
			      "leave it out, and add --keep-variables",
			      **name == '/' ? "file" : "variable", *name);
	if (failure_is_set(failure) && !is_unread(values))
		terminal_line(stderr,
			      "note: the variables are not compared with earlier values: %s",
			      failure->message);
}
