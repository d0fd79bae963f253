/* Reads, seals, stores and copies secrets.
 *
 * It may use core/, compose/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_SECRETS_H
#define PLOYZ_PLOYZCTL_SECRETS_H

#include "lib/model/cluster/backup.h"
#include "ployzctl/core/core.h"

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
[[nodiscard]] int secret_copies_store(struct secret_copies *copies);
/* Removes the secrets that it has stored. */
void secret_copies_undo(struct secret_copies *copies);
void secret_copies_free(struct secret_copies *copies);
/* Removes all secrets of a namespace. */
int secret_copies_remove(struct ployzctl *ctl, const char *ns);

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
[[nodiscard]] int secret_input_send(const struct secret_input *set, struct secret_stored **ret);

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

/* --- backup-records.c (pure) */

/* Decodes a record; the caller owns the result. Returns NULL if the record has a different subject
 * or cannot be decoded. */
void *record_decode(const struct backup_record *record, enum subject_id subject);
/* Seals the secrets in `list` to the backup's key. If `private_key` (may be NULL) cannot decrypt
 * every version of a secret, the secret's name is added to *unopened. */
void record_list_seal(struct record_list *list, const char *private_key, const char *backup_key,
		      char ***unopened);
/* For each member in `saved`, appends a record that marks the member as removed, and
 * one that removes the operator that is named after it. */
void record_list_remove_members(struct record_list *list, const struct record_list *saved,
				const char *operator_);
/* For each secret in `saved` that this machine cannot decrypt yet, seals the secret to the machine
 * and its operators and appends it to `list`. `private_key` is the backup's key; the names of
 * secrets that this key cannot decrypt are added to *unopened. */
void record_list_share_secrets(struct record_list *list, const struct record_list *saved,
			       const char *private_key, const struct machine_facts *facts,
			       char ***unopened);

#endif
