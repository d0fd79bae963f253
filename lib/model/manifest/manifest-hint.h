/* Manifest hints: suggested replacements for the keys and values of a Compose file. */
#ifndef PLOYZ_MODEL_MANIFEST_HINT_H
#define PLOYZ_MODEL_MANIFEST_HINT_H

#include "lib/codec/codec.h"

/* Adds a hint to a decoding error if there is a hint for the error's path. `value` is the invalid
 * value, or NULL if the value is missing. */
void manifest_hint(const json_t *value, struct failure *failure);

#endif
