/* The decisions about the values of a branch in a rollback. */
#ifndef PLOYZ_PLOYZCTL_ROLLBACK_RULES_H
#define PLOYZ_PLOYZCTL_ROLLBACK_RULES_H

#include "ployzctl/client/values/values.h"

/* Makes the manifest refer to the version of a secret that the operator has stored since the
 * branch was created, in place of one from before that. */
void rollback_replace_copies(struct manifest *manifest, const struct secrets *stored,
			     const char *branched_at);
/* Returns a key of `branch_env` (borrowed), or NULL. The old revision may have built other settings
 * from the source's value of that key, and has no record of which. */
const char *rollback_unsafe_variable(const struct values *values);

#endif
