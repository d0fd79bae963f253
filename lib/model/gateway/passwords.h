/* The passwords of a route's `auth`. */
#ifndef PLOYZ_MODEL_PASSWORDS_H
#define PLOYZ_MODEL_PASSWORDS_H

#include <stddef.h>

#include "lib/base/failure.h"

/* Reads lines USER:PASSWORD, and sets *ret to their digests (see struct supply_item), which the
 * caller owns. Returns 0, or a negative errno and sets `failure`. */
int passwords_read(const char *text, size_t size, const char *salt, char ***ret,
		   struct failure *failure);

struct manifest;
/* Removes the version from each `auth` if the operation must use the newest passwords, so that
 * secret_choose() selects those. Leaves the secrets in `supplied`, which may not be stored yet. */
void passwords_unpin(struct manifest *manifest, const char *verb, char *const *supplied);

#endif
