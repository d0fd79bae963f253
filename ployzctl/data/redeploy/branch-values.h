/* The own values and the secrets of a new branch. The int functions return 0, or an exit code after
 * printing an error, and are called in this order. */
#ifndef PLOYZ_PLOYZCTL_BRANCH_VALUES_H
#define PLOYZ_PLOYZCTL_BRANCH_VALUES_H

#include "ployzctl/client/values/stored.h"

struct branch_values {
	struct secret_reader source, target;
	struct own_values own, parent; /* `parent` is of a source that is a branch too */
	struct pairs given;	       /* by --env-file */
	struct values values;
	struct stored_variables *stored; /* of the source, and then of the branch */
	char **used;			 /* the secrets in the source's manifest */
	char **shared;			 /* from compare_shared_secrets() */
	struct secret_copies *copies;
};
void branch_values_init(struct branch_values *b, struct ployzctl *ctl, const char *source,
			const char *ns);
void branch_values_clear(struct branch_values *b);
/* Of two files, the later one wins. */
int branch_values_add_file(struct branch_values *b, const char *path);
/* `manifest` is still that of the source, but has the new `branch_env`, of which the command has
 * set the first `n_given`. Without `may_reset`, it refuses to lose the env file of a removed
 * branch. */
int branch_values_read(struct branch_values *b, struct manifest *manifest,
		       const struct lineage *parent, size_t n_given, bool may_reset);
/* Sets `copies`, after branch_adapt(). `replace_own` is as in struct secret_copying. */
int branch_values_apply(struct branch_values *b, bool replace_own);
/* Prints what the branch can reach. If that is the outside, it names the shared secrets, and asks
 * on a terminal. Returns like session_confirm(). */
bool branch_values_confirm(const struct branch_values *b, const struct lineage *lineage,
			   const char *what, int *ret_code);
/* Removes the copied secrets of a branch that has failed. Its own values stay, because a deploy to
 * its name must not get those of the files. `has_readable`: the command has `--env`. */
void branch_values_undo(struct branch_values *b, bool has_readable);

#endif
