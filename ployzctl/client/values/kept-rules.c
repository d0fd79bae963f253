/* Decides which committed value a variable keeps, where it may keep it, and whether it returns to
 * an earlier one (pure decision). */
#include "ployzctl/client/values/values.h"

char *kept_part(const json_t *uses, const char *text, const char *name)
{
	struct use use;

	for (size_t i = 0; place_use(uses, i, text, &use); i++)
		if (streq(use.name, name) && use.begin < use.end)
			return xstrndup(text + use.begin, use.end - use.begin);
	return NULL;
}

bool kept_is_same_place(const struct place *place, const struct place *old)
{
	if (!old->setting || !streq(place->service->name, old->service->name))
		return false;
	return streq(place->name, old->name) ||
	       (strv_contains(place->service->expand, place->setting->key) &&
		strv_contains(old->service->expand, old->setting->key));
}

bool kept_is_unchanged(const struct own_values *own, const struct place *place, const char *text,
		       const char *committed)
{
	_cleanup_json_ json_t *uses = json_deep_copy(place->uses);
	_cleanup_(secret_text_freep) char *replaced = NULL;
	struct place trial = *place;
	bool is_whole = false;

	trial.uses = uses;
	replaced = own_text(own, &trial, text, &is_whole);
	return is_whole || (committed && streq(replaced ?: text, committed));
}

char **kept_returning(const struct place *place, const char *text, const char *committed,
		      const char *earlier)
{
	_cleanup_(pairs_free) struct pairs variables = { NULL, 0 };
	const bool is_whole = streq(text, earlier);
	char **names = NULL;

	if (!text || !committed || !earlier || streq(text, committed))
		return NULL;
	place_variables(place->uses, text, &variables);
	for (size_t i = 0; i < variables.count; i++) {
		const char *value = variables.items[i].value;

		if (!strstr(committed, value) &&
		    (is_whole || (strlen(value) >= VALUE_DISTINCT_BYTES && strstr(earlier, value))))
			strv_push_unique(&names, xstrdup(variables.items[i].key));
	}
	if (is_whole && !names)
		strv_push(&names, xstrdup(variables.count == 1 ? variables.items[0].key
							       : place->setting->key));
	return names;
}
