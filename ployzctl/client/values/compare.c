/* Compares the values of two manifests, variable by variable, for a plan. */
#include "ployzctl/client/values/values.h"

/* --- with the committed revision */

/* `diff` has a row for each key of the reference, and a plan one for all. */
static bool is_of_place(const struct difference *d, const struct place *place)
{
	static char *const endings[] = { "", ".secret", ".version", ".field", NULL };
	_cleanup_free_ char *field = xasprintf("%s.%s", place->kind, place->setting->key);

	return d->field && difference_is_of_service(d, place->service->name) &&
	       str_starts(d->field, field) && strv_contains(endings, d->field + strlen(field));
}

static bool is_unchanged(const struct values *values, const struct place *place)
{
	const struct values committed = { .reader = values->reader };
	const struct setting *before = place_in(place, values->committed), *now = place->setting;

	return before && before->field && now->field && !setting_equal(before, now) &&
	       streq(before->mode, now->mode) && values_text(&committed, before) &&
	       streq(values_text(&committed, before), values_text(values, now));
}

static size_t count_of(const struct differences *differences, const char *service)
{
	size_t count = 0;

	for (size_t i = 0; i < differences->count; i++)
		count += difference_is_of_service(&differences->items[i], service);
	return count;
}

/* The last difference of a service stays, because it is the reason for new containers. */
void compare_drop_unchanged(const struct values *values, struct differences *differences)
{
	_cleanup_(places_clear) struct places places = places_list(values);

	for (size_t i = 0; i < places.count; i++) {
		const struct place *place = &places.items[i];

		for (size_t j = is_unchanged(values, place) ? differences->count : 0; j-- > 0;) {
			struct difference *d = &differences->items[j];

			if (!is_of_place(d, place) ||
			    count_of(differences, place->service->name) == 1)
				continue;
			codec_clear(&difference_schema, d);
			memmove(d, d + 1, (--differences->count - j) * sizeof(*d));
		}
	}
}

/* --- with the source of a branch */

struct sharing {
	const struct own_values *own;
	const struct values *values, *source;
	char **names;
	bool is_unsure; /* a value could not be compared */
};

static bool has_own_secret(const struct sharing *s, const struct setting *setting)
{
	const struct secret *secret =
		setting->secret ? reader_secret(s->own->reader, setting->secret) : NULL;

	if (setting->secret && secret_is_generated(setting->secret))
		return !setting->field && (str_starts(setting->secret, SECRET_OF_BRANCH) ||
					   strv_contains(s->own->secrets, setting->secret));
	return secret && secret->n_versions && (!s->source || secret->origin == SECRET_OWN);
}

/* `theirs` is NULL if the value is not compared. Returns whether the text has an own variable. */
static bool add_variables(struct sharing *s, const struct place *place, const char *theirs)
{
	_cleanup_(pairs_free) struct pairs variables = { NULL, 0 };
	const char *text = place->uses ? place_text(s->values, place) : NULL;
	struct use use;

	place_variables(place->uses, text, &variables);
	for (size_t i = 0; i < variables.count; i++)
		if (!own_get(s->own, place->service->name, variables.items[i].key) &&
		    (!theirs || strstr(theirs, variables.items[i].value)))
			strv_push_unique(&s->names, xstrdup(variables.items[i].key));
	for (size_t i = 0; place_use(place->uses, i, text, &use); i++)
		if (own_get(s->own, place->service->name, use.name))
			return true;
	return false;
}

static void add_place(struct sharing *s, const struct place *place)
{
	const struct setting *setting = place->setting;
	const struct setting *other = s->source ? place_in(place, s->source->manifest) : NULL;
	const char *theirs = NULL;

	if (!setting || (s->source && !other) ||
	    own_get(s->own, place->service->name, setting->key) || has_own_secret(s, setting))
		return;
	theirs = other ? values_text(s->source, other) : NULL;
	s->is_unsure |= other && !theirs && secret_is_generated(other->secret ?: "");
	if (add_variables(s, place, theirs) ||
	    (theirs && !streq(theirs, values_text(s->values, setting))))
		return;
	if (streq(place->kind, "env") && !strv_contains(place->service->expand, setting->key))
		strv_push_unique(&s->names, xstrdup(setting->key));
	else if (setting->secret && !setting->field)
		strv_push_unique(&s->names, xasprintf("secret %s", setting->secret));
}

void compare_print_shared(const struct own_values *own, const struct values *values, const char *ns,
			  const struct values *source)
{
	_cleanup_(places_clear) struct places places = places_list(values);
	struct sharing s = { .own = own, .values = values, .source = source };
	_cleanup_free_ char *names = NULL;

	for (size_t i = 0; i < places.count; i++)
		add_place(&s, &places.items[i]);
	strv_sort(s.names);
	names = strv_join(s.names, ", ");
	if (s.names)
		terminal_line(stderr, "%sshared with %s: %s",
			      s.is_unsure ? "not compared, and possibly " : "", ns, names);
	strv_free(s.names);
}

char **compare_shared_secrets(const struct own_values *own, const struct values *values)
{
	_cleanup_(places_clear) struct places places = places_list(values);
	struct sharing s = { .own = own, .values = values };

	for (size_t i = 0; i < places.count; i++)
		if (places.items[i].setting && places.items[i].setting->secret)
			add_place(&s, &places.items[i]);
	strv_sort(s.names);
	return s.names;
}
