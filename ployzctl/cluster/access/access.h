/* The verbs `context`, `operator`, `secret` and `registry`: who may act on the cluster, and who can
 * decrypt its secrets.
 *
 * It may use syntax/, core/, compose/, secrets/, values/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_ACCESS_H
#define PLOYZ_PLOYZCTL_ACCESS_H

#include "lib/model/cluster/invite.h"
#include "lib/model/problem/problem.h"
#include "ployzctl/client/secrets/secrets.h"
#include "ployzctl/core/core.h"

/* --- reseal.c: the int functions run the session's loop, and return like await_answer() */

/* Whether `machine` is the only member that can decrypt a version of the secret. */
bool reseal_is_sole_holder(const struct keyring *keyring, const struct secret *secret,
			   const char *machine);
/* Returns the id (borrowed) of the member with this id or name, or NULL. */
const char *reseal_member(const struct keyring *keyring, const char *machine);
/* Seals every version of the secret that a member can decrypt to all members. */
[[nodiscard]] int reseal_secret(struct ployzctl *ctl, const struct keyring *keyring,
				const struct secret *secret, struct failure *failure);
/* Seals the secrets that match `ns` and `name` (NULL matches all) and lack a member, and prints a
 * line for each. Continues after a failure. Returns the exit code. */
[[nodiscard]] int reseal_all(struct ployzctl *ctl, const struct keyring *keyring, const char *ns,
			     const char *name);

/* --- machine-keys.c */

/* Prepares the removal of a machine: seals the secrets that only it can decrypt to the other
 * members. Returns 0, or an exit code after printing an error; with `force`, a secret that will be
 * lost is only reported. *ret_note, which the caller owns, describes what the removal does to the
 * machine's operator, or is NULL. */
int machine_keys_release(struct ployzctl *ctl, const char *machine, bool force, char **ret_note);

/* --- secret.c */

/* Reads the value from `file`, or from standard input if `file` is NULL. Returns 0, or an exit code
 * after printing an error. */
int secret_input_read(struct secret_input *set, const char *file, const char *prompt);
/* Each of these functions runs a session and returns its exit code. */
[[nodiscard]] int secret_input_store(const struct secret_input *set);
int secret_delete(struct ployzctl *ctl, const char *ns, const char *name);
int secret_list(struct ployzctl *ctl, const char *ns, bool registries);
extern const struct verb_options options_secret_set, options_secret_rm;
int verb_secret_set(struct ployzctl *ctl, const struct command *command);
int verb_secret_ls(struct ployzctl *ctl, const struct command *command);
int verb_secret_seal(struct ployzctl *ctl, const struct command *command);
int verb_secret_rm(struct ployzctl *ctl, const struct command *command);

/* --- registry.c */

/* Returns `USER:PASSWORD` for the registry secret `name` from Docker's config.json, or NULL if the
 * file has no such credentials. The caller frees the result with secret_text_free(). */
char *registry_import(const json_t *config, const char *name);
extern const struct verb_options options_registry_login;
int verb_registry_login(struct ployzctl *ctl, const struct command *command);
int verb_registry_logout(struct ployzctl *ctl, const struct command *command);
int verb_registry_ls(struct ployzctl *ctl, const struct command *command);

/* --- contexts.c */

/* Checks that a context can store these options. Returns 0, or a negative errno with `failure`
 * set. */
int contexts_check_ssh_options(char *const *options, struct failure *failure);
/* Warns if the environment selects another context than the chosen one. */
void contexts_warn_overridden(void);

extern const struct verb_options options_context_add;
int verb_context_add(struct ployzctl *ctl, const struct command *command);
int verb_context_ls(struct ployzctl *ctl, const struct command *command);
int verb_context_use(struct ployzctl *ctl, const struct command *command);
int verb_context_rm(struct ployzctl *ctl, const struct command *command);

/* --- operator.c */

/* Validates the name of an operator. Returns 0, or an exit code after printing an error. */
int operator_argument(const char *name);
extern const struct verb_options options_operator_add, options_operator_rm;
/* Adds or changes an operator, who gets a narrow key if the arguments or a pattern require one.
 * Returns like await_answer(). */
int operator_submit(struct ployzctl *ctl, const struct operator_record *wanted, bool read_only,
		    char *const *branch_from, struct operator_record **ret,
		    struct failure *failure);
int verb_operator_add(struct ployzctl *ctl, const struct command *command);
int verb_operator_ls(struct ployzctl *ctl, const struct command *command);
int verb_operator_rm(struct ployzctl *ctl, const struct command *command);

/* --- operator-machines.c */

int verb_operator_grant(struct ployzctl *ctl, const struct command *command);
int verb_operator_prune(struct ployzctl *ctl, const struct command *command);

/* --- logins.c: the operators' access to the buses */

/* Waits until the buses have the operator's record, and warns of those that do not.
 */
void logins_await_operator(struct ployzctl *ctl, const struct keyring *keyring, const char *name);
/* Like logins_await_operator(), for all operators and only the session's bus, which may restart for
 * them and would then refuse the next command. The warning calls the operators `what`. */
void logins_await_own_bus(struct ployzctl *ctl, const char *what);
extern const struct verb_options options_operator_rotate;
int verb_operator_rotate(struct ployzctl *ctl, const struct command *command);

/* --- tokens.c */

/* Fills a map from id to struct invite. Returns like await_answer(). */
int tokens_read(struct ployzctl *ctl, struct map *ret, struct failure *failure);
void tokens_clear(struct map *invites);
int verb_token_ls(struct ployzctl *ctl, const struct command *command);
int verb_token_rm(struct ployzctl *ctl, const struct command *command);

/* --- additions.c */

/* Prints what a removed operator has added, and the access that it may still have. `keyring` is
 * from before the removal. */
void additions_report(struct ployzctl *ctl, const struct keyring *keyring, const char *name);

/* --- context-hosts.c; both functions warn if they cannot change the file */
/* Adds the host unless it is listed, and a comment that names its machine. */
void context_add_machine(const char *path, const char *host, const char *machine);
/* Removes the hosts of a machine from the session's context, unless none would be left. */
void context_remove_machine(const struct ployzctl *ctl, const struct member *machine);

#endif
