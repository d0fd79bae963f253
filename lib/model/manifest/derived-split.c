/* Takes the derived keys out of an encoded manifest (pure). */
#include "lib/model/manifest/derived.h"

#include "lib/base/str.h"

/* Moves what `keys` lead to from `json`, whose path is `prefix`, to `taken`. */
static void take(json_t *json, const char *prefix, char *const *keys, json_t *taken)
{
	json_t *member = json_object_get(json, keys[0]);
	_cleanup_free_ char *path = xasprintf("%s%s%s", prefix, keys[0], keys[1] ? "." : "");

	for (size_t i = 0; i < json_array_size(json); i++) {
		_cleanup_free_ char *item = xasprintf("%s%zu.", prefix, i);

		take(json_array_get(json, i), item, keys, taken);
	}
	if (member && keys[1]) {
		take(member, path, keys + 1, taken);
	} else if (member) {
		json_object_set(taken, path, member);
		json_object_del(json, keys[0]);
	}
}

json_t *derived_service_of(const json_t *encoded, const char *name)
{
	return json_object_get(json_object_get(encoded, "services"), name);
}

json_t *derived_split(char *const *names, json_t *encoded)
{
	_cleanup_json_ json_t *values = json_object();

	for (; names && *names; names++) {
		_cleanup_(strv_freep) char **keys = strv_split(*names, ".");
		_cleanup_json_ json_t *taken = NULL;

		if (strv_count(keys) < 2)
			continue;
		taken = json_incref(json_object_get(values, keys[0])) ?: json_object();
		take(derived_service_of(encoded, keys[0]), "", keys + 1, taken);
		if (json_object_size(taken))
			json_object_set(values, keys[0], taken);
	}
	return json_object_size(values) ? steal(values) : NULL;
}
