/* The variables that a branch has in place of those in its file.
 *
 * A key is NAME for all services, or SERVICE/NAME for one, which takes precedence. They are in the
 * manifest, because an older daemon refuses an unknown key there, and drops one of a head. */
#ifndef PLOYZ_MODEL_BRANCH_ENV_H
#define PLOYZ_MODEL_BRANCH_ENV_H

#include "lib/model/manifest/manifest.h"

/* Returns the NAME of a key (borrowed). */
const char *branch_env_name(const char *key);
/* Appends the variables of `earlier` that `env` does not replace. */
void branch_env_inherit(struct pairs *env, const struct pairs *earlier);
/* Returns the value (borrowed) that a service gets for a variable, or NULL. */
const char *branch_env_get(const struct pairs *env, const char *service, const char *name);
/* Whether `before` refers to a secret with the branch's own values, and `after` has services, but
 * does not refer to it. */
bool branch_env_loses_secrets(const struct manifest *before, const struct manifest *after);
/* Sets manifest->branch_env in the services. */
void branch_env_apply(struct manifest *manifest);
/* Returns a key of `env` (borrowed) whose value the manifest or one of its services lacks, or NULL.
 */
const char *branch_env_missing(const struct pairs *env, const struct manifest *manifest);

#endif
