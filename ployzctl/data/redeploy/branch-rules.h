/* The decisions of `branch` and `promote`. `given` has the variables of `--env-file`. */
#ifndef PLOYZ_PLOYZCTL_BRANCH_RULES_H
#define PLOYZ_PLOYZCTL_BRANCH_RULES_H

#include "ployzctl/client/copies/copies.h"
#include "ployzctl/data/redeploy/branch-values.h"

/* Adds the newer variables, which replace those with the same names. */
void branch_override(struct pairs *variables, const struct pairs *newer);
/* Sets the readable and the sealed values of the branch. A value that this command gives replaces
 * an earlier one of either kind. The other arguments are those of branch_values_read(). */
void branch_combine(struct branch_values *b, struct manifest *manifest, size_t n_given);
/* Whether a removed branch of the same name had an own env file, and the new one gets none.
 * `stored` is that secret, or NULL. */
bool branch_loses_env_file(const struct secret *stored, const struct pairs *given);
/* Returns the secrets of the source that are not copied. The caller owns the list. */
char **branch_replaced_secrets(const struct branch_values *b);
/* Whether a secret that the branch stores counts as a copy, which a later branch of the same name
 * replaces without asking. `is_new`: the secret has no version yet. */
bool branch_secret_is_copy(const char *name, bool is_new, const struct pairs *given);
bool branch_needs_consent(const struct lineage *lineage, bool yes);
/* Makes a new branch internal, unless it has `allow_outside`. `parent` is the lineage of its
 * source, or NULL. Returns 0, or a negative errno with `failure`. */
int branch_isolate(struct lineage *lineage, const struct lineage *parent, bool internal,
		   bool allow_outside, struct failure *failure);

/* Whether the exit code shows that the branch neither exists nor can still commit. */
bool branch_has_failed(int code);
/* Whether another command than the failed deploy uses the namespace. */
bool branch_name_is_taken(const struct head *head, const char *deploy);
/* Whether the failed deploy has made this volume. */
bool branch_has_made(const struct inventory_item *item, const char *deploy);

/* Whether the namespace is a branch of `source` itself, or was one until its removal. */
bool branch_is_of(const struct head *head, const char *source);
/* Gives the services of the source the images that they have in the branch, and nothing else. */
void branch_promote_images(struct release *source, const struct release *branch);

#endif
