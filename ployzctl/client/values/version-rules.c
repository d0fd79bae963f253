/* Decides which version of a project's secret gets a value, and whether that value is only a copy
 * of the source's (pure decision). */
#include "ployzctl/client/values/values.h"

static bool has_variables(const char *name)
{
	return str_starts(name, SECRET_OF_PROJECT "env-");
}

int64_t version_next(const struct secret *secret, int64_t running, unsigned flags)
{
	const int64_t last = secret ? secret->last : 0;

	return MAX2(running, last) + (flags & VERSIONS_LOST ? SECRET_VERSIONS_SKIPPED : 1);
}

/* An older version has left the variables that `--env` replaces in the secrets of a branch. */
bool version_may_have_more(const char *name, int64_t running, unsigned flags)
{
	return (flags & VERSIONS_BRANCH) && running && has_variables(name);
}

bool version_has_fields(const struct plaintext *stored, const struct plaintext *value)
{
	const char *key = NULL;
	const json_t *field = NULL;

	if (!stored)
		return false;
	json_object_foreach (value->fields, key, field)
		if (!json_equal(field, json_object_get(stored->fields, key)))
			return false;
	return true;
}

/* A secret with variables lacks those that `--env` replaces. */
bool version_is_copy(const char *name, const struct plaintext *value,
		     const struct plaintext *original)
{
	if (value->fields && has_variables(name))
		return version_has_fields(original, value);
	return value->size == original->size &&
	       memcmp(value->text, original->text, value->size) == 0;
}
