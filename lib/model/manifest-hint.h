/* Manifest hints: what to write in place of a key or a shape of a Compose file. */
#ifndef PLOYZ_MODEL_MANIFEST_HINT_H
#define PLOYZ_MODEL_MANIFEST_HINT_H

#include "lib/codec.h"

/* Adds the hint for its path, if any, to a decoding error. `value` is NULL if it is absent. */
void manifest_hint(const json_t *value, struct failure *failure);

#endif
