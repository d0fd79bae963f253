/* Finds and replaces the parts of a text that variables have given (pure decision). */
#include "ployzctl/client/values/values.h"

bool place_use(const json_t *uses, size_t index, const char *text, struct use *ret)
{
	json_int_t begin = 0, end = 0;

	if (!text || json_unpack(json_array_get(uses, index), "[s,I,I,i]", &ret->name, &begin, &end,
				 &ret->depth) < 0)
		return false;
	ret->begin = (size_t)begin;
	ret->end = (size_t)end;
	return ret->begin <= ret->end && ret->end <= strlen(text);
}

bool place_has_variable(const struct place *place, const char *name)
{
	for (size_t i = 0; i < json_array_size(place->uses); i++)
		if (streq(json_string_value(json_array_get(json_array_get(place->uses, i), 0)),
			  name))
			return true;
	return false;
}

static bool contains(const struct use *outer, const struct use *later)
{
	return outer->depth < later->depth && later->end <= outer->end;
}

static void move_use(const json_t *use, size_t begin, size_t end)
{
	json_integer_set(json_array_get(use, 1), (json_int_t)begin);
	json_integer_set(json_array_get(use, 2), (json_int_t)end);
}

char *place_replace(json_t *uses, size_t index, const char *text, const char *value)
{
	struct use use, other;
	size_t end = 0;

	if (!place_use(uses, index, text, &use))
		return xstrdup(text);
	end = use.begin + strlen(value);
	while (place_use(uses, index + 1, text, &other) && contains(&use, &other))
		json_array_remove(uses, index + 1);
	for (size_t i = index + 1; place_use(uses, i, text, &other); i++)
		move_use(json_array_get(uses, i), other.begin - use.end + end,
			 other.end - use.end + end);
	for (size_t i = index; i-- > 0;)
		if (place_use(uses, i, text, &other) && contains(&other, &use)) {
			move_use(json_array_get(uses, i), other.begin, other.end - use.end + end);
			use.depth = other.depth;
		}
	move_use(json_array_get(uses, index), use.begin, end);
	return xasprintf("%.*s%s%s", (int)use.begin, text, value, text + use.end);
}

void place_variables(const json_t *uses, const char *text, struct pairs *variables)
{
	struct use use, next;

	for (size_t i = 0; place_use(uses, i, text, &use); i++) {
		_cleanup_(secret_text_freep) char *value =
			xstrndup(text + use.begin, use.end - use.begin);

		if (*value && !(place_use(uses, i + 1, text, &next) && contains(&use, &next)))
			pairs_add(variables, use.name, value);
	}
}
