/* Manifest hints: what to write in place of a key or a shape of a Compose file. */
#ifndef PLOYZ_MODEL_MANIFEST_HINT_H
#define PLOYZ_MODEL_MANIFEST_HINT_H

#include "lib/codec.h"

/* Adds a hint to a failure of decoding the manifest `root`, if its path has one. */
void manifest_hint(const json_t *root, struct failure *failure);

#endif
