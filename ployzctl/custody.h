/* Declarations of the files that check and end a cluster's dependence on one machine's keys. */
#ifndef PLOYZ_PLOYZCTL_CUSTODY_H
#define PLOYZ_PLOYZCTL_CUSTODY_H

#include "lib/daemon/check.h"
#include "ployzctl/ployzctl.h"

/* --- custody-problems.c (pure) */

/* Adds a problem for the operator keys, and one for the secrets, that would be lost with `losses`
 * machines. Adds nothing in a cluster that has no further machine. */
void custody_dependence(const struct keyring *keyring, size_t losses, struct problem_list *list);
/* Adds the problems that `doctor` reports: the dependence on one machine, secrets that no member
 * can decrypt, and operators of removed machines. */
void custody_problems(const struct keyring *keyring, struct problem_list *list);
/* Whether `machine` is the only member that can decrypt a version of the secret. */
bool custody_is_sole_holder(const struct keyring *keyring, const struct secret *secret,
			    const char *machine);
/* Returns the id (borrowed) of the member with this id or name, or NULL. */
const char *custody_member(const struct keyring *keyring, const char *machine);

/* --- custody.c: these functions run the session's loop, and return like await_answer() */

int custody_read(struct ployzctl *ctl, enum keyring_part part, struct keyring *ret,
		 struct failure *failure);
/* Seals every version of the secret that a member can decrypt to all members. */
int custody_seal(struct ployzctl *ctl, const struct keyring *keyring, const struct secret *secret,
		 struct failure *failure);
/* Seals the secrets that match `ns` and `name` (NULL matches all) and lack a member, and prints a
 * line for each. Continues after a failure. Returns the exit code. */
int custody_seal_all(struct ployzctl *ctl, const struct keyring *keyring, const char *ns,
		     const char *name);
/* Prints `summary`, the description of `quorum`, to `to`. If the loss of a machine would lock the
 * operators out or make a secret unreadable, prints that instead of the store's tolerance. */
void custody_print_summary(struct ployzctl *ctl, FILE *to, const struct quorum *quorum,
			   const char *summary);

/* --- machine-keys.c */

/* Prepares the removal of a machine: seals the secrets that only it can decrypt to the other
 * members. Returns 0, or an exit code after printing an error; with `force`, a secret that will be
 * lost is only reported. *ret_note, which the caller owns, describes what the removal does to the
 * machine's operator, or is NULL. */
int machine_keys_release(struct ployzctl *ctl, const char *machine, bool force, char **ret_note);

#endif
