/* The verbs `context`, `operator`, `secret` and `registry`: who may act on the cluster, and who can
 * decrypt its secrets.
 *
 * It may use syntax/, ployzctl/, compose/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_ACCESS_H
#define PLOYZ_PLOYZCTL_ACCESS_H

#include "lib/model/cluster/invite.h"
#include "lib/model/problem/problem.h"
#include "ployzctl/core/core.h"

/* --- reseal.c: the int functions run the session's loop, and return like await_answer() */

/* Whether `machine` is the only member that can decrypt a version of the secret. */
bool reseal_is_sole_holder(const struct keyring *keyring, const struct secret *secret,
			   const char *machine);
/* Returns the id (borrowed) of the member with this id or name, or NULL. */
const char *reseal_member(const struct keyring *keyring, const char *machine);
/* Seals every version of the secret that a member can decrypt to all members. */
int reseal_secret(struct ployzctl *ctl, const struct keyring *keyring, const struct secret *secret,
		  struct failure *failure);
/* Seals the secrets that match `ns` and `name` (NULL matches all) and lack a member, and prints a
 * line for each. Continues after a failure. Returns the exit code. */
int reseal_all(struct ployzctl *ctl, const struct keyring *keyring, const char *ns,
	       const char *name);

/* --- sealing.c: encryption of secrets, which only ployzctl and agentd can decrypt */

struct secrets {
	struct secret **items;
	size_t count;
};
/* Appends the secrets that match `ns` and `name` to `list`; NULL matches all. Like the other int
 * functions of this file, it returns like await_answer(). */
int secrets_read(struct ployzctl *ctl, const char *ns, const char *name, struct secrets *list,
		 struct failure *failure);
/* Returns the secret (borrowed), or NULL. */
const struct secret *secrets_find(const struct secrets *list, const char *ns, const char *name);
void secrets_clear(struct secrets *list);
/* Returns 1 if the version has the value of `candidate`, 0 if not, or an error like await_answer().
 */
int secrets_compare(struct ployzctl *ctl, const struct secret_version *version,
		    struct secret_set *candidate, struct failure *failure);
/* Returns the machines and operators that cannot decrypt `version`, or all machines and operators
 * if `version` is NULL. The `key` field of each entry is not set. The caller owns the list. */
struct recipient *recipients_missing(const struct snapshot *snapshot,
				     const struct secret_version *version, size_t *ret_count);
/* Unseals the encryption key of a secret version. Returns false if `private_key` is NULL or does
 * not belong to a recipient. */
bool version_open(const struct secret_version *version, const char *private_key,
		  struct secret_value_key *ret);
/* Returns the references to one version in a manifest, which may be NULL. The caller frees the
 * list. */
struct setting **secrets_references(const struct manifest *manifest, const char *name,
				    int64_t version, size_t *ret_count);
/* Selects a version of each secret that the manifest refers to. If `share` is set, also seals those
 * versions to the machines that cannot decrypt them yet. The caller has done both for the secrets
 * in `supplied`, which need not be stored yet. */
int secrets_prepare(struct ployzctl *ctl, struct manifest *manifest, char *const *supplied,
		    bool share, struct failure *failure);
/* Seals the registry credentials that the plan needs to the machines that cannot decrypt them. */
int secrets_share_logins(struct ployzctl *ctl, const struct manifest *manifest,
			 const struct plan *plan, struct failure *failure);

/* --- secret-copies.c: the int functions run the loop, and return 0 or an exit code after printing
 * an error */

struct secret_copies;
struct secret_copying {
	const char *source;
	bool replace_own; /* copy a secret also in place of a removed one that had its own value */
	char *const *left_out; /* the caller provides these, or the manifest no longer needs them */
	char *const *by_hand;  /* these are the own values of a source that is a branch too */
};
/* Seals the source's secrets in `list`, which need not be in the store, for the manifest's
 * namespace, and makes the manifest refer to those versions. `own` has the secrets of that
 * namespace. Nothing is stored yet. The caller frees *ret in every case. */
int secret_copies_new(struct ployzctl *ctl, const struct secrets *list, const struct secrets *own,
		      const struct secret_copying *how, struct manifest *manifest,
		      struct secret_copies **ret);
/* Adds a version to those that are stored. With `is_new`, secret_copies_undo() removes its secret.
 */
void secret_copies_add(struct secret_copies *copies, const struct secret_set *set, bool is_new);
int secret_copies_store(struct secret_copies *copies);
/* Removes the secrets that it has stored. */
void secret_copies_undo(struct secret_copies *copies);
void secret_copies_free(struct secret_copies *copies);
/* Removes all secrets of a namespace. */
int secret_copies_remove(struct ployzctl *ctl, const char *ns);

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
int secret_input_store(const struct secret_input *set);
int secret_delete(struct ployzctl *ctl, const char *ns, const char *name);
int secret_list(struct ployzctl *ctl, const char *ns, bool registries);
extern const struct verb_options options_secret_set;
int verb_secret_set(struct ployzctl *ctl, const struct command *command);
int verb_secret_ls(struct ployzctl *ctl, const struct command *command);
int verb_secret_seal(struct ployzctl *ctl, const struct command *command);
int verb_secret_rm(struct ployzctl *ctl, const struct command *command);

/* --- secret-input.c */

/* More versions of one secret than a recovery can plausibly lose. */
#define SECRET_VERSIONS_SKIPPED 1000

/* A value that is being stored as the next version of a secret. */
struct secret_input {
	struct ployzctl *ctl;
	const char *ns, *name;
	char *value; /* wiped and freed by secret_input_clear() */
	size_t size;
	bool raw;	       /* keep every byte of the file */
	char *const *known_to; /* as in struct secret_version; borrowed */
};
/* Reads the release whose versions of secrets are running. The caller owns *ret, which is NULL if
 * the store has lost that release. */
int secrets_running_release(struct ployzctl *ctl, const struct head *head, struct release **ret,
			    struct failure *failure);
/* Warns if a secret of a branch has no effect on its manifest. */
void secret_warn_unused(const struct manifest *manifest, const char *name);
void secret_input_clear(struct secret_input *set);
/* Sends secret.set or secret.rm. The caller owns *ret. Returns 0, or an exit code after printing an
 * error. */
int secret_send_change(struct ployzctl *ctl, enum subject_id subject, const void *request,
		       struct secret_stored **ret);
/* Stores the value in the open session. The caller owns *ret. Returns like secret_send_change(). */
int secret_input_send(const struct secret_input *set, struct secret_stored **ret);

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
extern const struct verb_options options_operator_add;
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

/* Returns the members that lack FEATURE_REVOCATION, or NULL. The caller owns the list. */
char **logins_older(const struct keyring *keyring);
/* Waits until the buses have the operator's record, and warns of those that do not.
 */
void logins_await_operator(struct ployzctl *ctl, const struct keyring *keyring, const char *name);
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

/* --- disclosure.c: the values that removed machines know */

/* Adds a note with the secrets in use that the machine can decrypt, if there are any (pure).
 * `releases` maps each namespace to its committed struct release. */
void disclosure_note(const struct keyring *keyring, const struct map *releases, const char *machine,
		     struct problem_list *notes);
/* Return the removed machines that know the version, and the parts of it that one of them knows,
 * which is NULL if it knows all. The caller owns the lists. */
char **disclosure_machines(const struct ployzctl *ctl, const struct secret_version *version);
char **disclosure_parts(const struct secret_version *version, const char *machine);
/* Adds the removed machines that know `original` to the list of a new version with its value. */
void disclosure_inherit(struct ployzctl *ctl, const struct secret_version *original,
			char ***known_to);
/* Does so for each version of `secret`, which may be NULL, that has the value of `set`. */
void disclosure_compare(struct ployzctl *ctl, const struct secret *secret, struct secret_set *set);

/* --- creators.c */

/* Both pause the schedules, and name them on stderr. With `inherit`, they pass to the session's
 * operator instead. */
void creators_removed(struct ployzctl *ctl, const char *operator_, bool inherit);
void creators_namespace_removed(struct ployzctl *ctl, const char *ns);

#endif
