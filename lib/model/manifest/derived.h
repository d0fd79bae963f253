/* Derived keys: the keys of a service that Ployz has set by itself, and the user has not written.
 *
 * A released ployzctl refuses a stored manifest with a key that it does not know. A release
 * therefore stores these keys beside its manifest, where such a client ignores them. In memory and
 * in requests they are ordinary keys, which manifest->derived names.
 *
 * The `values` below have the form {"web": {"routes.0.http.sticky": true}}. The name of that key is
 * `web.routes.http.sticky`, which stands for every item of the list. */
#ifndef PLOYZ_MODEL_DERIVED_H
#define PLOYZ_MODEL_DERIVED_H

#include "lib/model/manifest/manifest.h"

struct derivable_key {
	const char *path; /* within a service */
	enum feature feature;
	const char *basis; /* the key of the service that it completes */
};
extern const struct derivable_key derivable_keys[]; /* ends with an all-zero row */

/* Types for a row `derived` that follows the row of a `struct manifest *`, and has the same member.
 * The first encodes the names, and the second the values. Both decode only the names. */
extern const struct codec_custom derived_names_custom, derived_values_custom;
#define DERIVED_NAMES_FIELD(type)                                                              \
	FIELD_KEY(type, manifest, "derived", CODEC_CUSTOM, .custom = &derived_names_custom,    \
		  .note = "SERVICE.KEY of the manifest's keys that the user has not written; " \
			  "absent: unchanged services keep theirs")

/* Returns the service (borrowed) with this name in an encoded manifest, or NULL. */
json_t *derived_service_of(const json_t *encoded, const char *name);
/* Removes the named keys from an encoded manifest. Returns their values, or NULL if it has none. */
json_t *derived_split(char *const *names, json_t *encoded);
/* Adds the values to an encoded manifest. */
void derived_merge(json_t *encoded, const json_t *values);
/* Returns the values of the manifest's derived keys, or NULL. */
json_t *derived_values(const struct manifest *manifest);
/* Whether both have the same derived keys, with the same values. */
bool derived_equal(const struct manifest *a, const struct manifest *b);
/* Makes `values`, which may be NULL, the derived keys of the manifest. Other keys stay, as ordinary
 * ones. Pointers into the manifest become invalid. */
void derived_apply(struct manifest *manifest, const json_t *values);
/* Removes the derived keys that need the feature, and returns whether there were any. Pointers into
 * the manifest become invalid. */
bool derived_drop(struct manifest *manifest, enum feature feature);
/* Returns the values that a deploy of `requested` stores beside the manifest, or NULL. `committed`
 * may be NULL. */
json_t *derived_choose(const struct manifest *requested, const struct manifest *committed);
/* Returns the names of the inherited keys that a client of 0.3.0 may have omitted on purpose, or
 * NULL. The caller owns the list. */
char **derived_omitted(const struct manifest *requested, const struct manifest *completed);

#endif
