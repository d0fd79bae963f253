/* The digest with which a person approves exactly one plan (pure). */
#ifndef PLOYZ_MODEL_APPROVAL_H
#define PLOYZ_MODEL_APPROVAL_H

#include "lib/model/namespace/plan.h"

/* In hex digits. It fits a narrow terminal, and still resists collisions. */
#define APPROVAL_LENGTH 48

/* Returns a SHA-256 prefix of the manifest, the commit that the plan is based on, the images, and
 * what happens to each slot, volume and route. Reasons, warnings and the sources of images are not
 * part of it. The caller owns the result. */
char *approval_digest(const struct plan *plan);
/* Returns 0 if `approved` is NULL or the digest of the plan, and otherwise a negative errno with
 * FAILURE_STALE. */
int approval_check(const struct plan *plan, const char *approved, struct failure *failure);

#endif
