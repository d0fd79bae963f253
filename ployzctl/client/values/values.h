/* The values of a manifest's variables and secret files: their versions, their comparison, and the
 * values that a branch has in place of its source's. stored.h has the variables by name. The int
 * functions return 0, or an exit code after printing an error.
 *
 * It may use core/, compose/, secrets/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_VALUES_H
#define PLOYZ_PLOYZCTL_VALUES_H

#include "ployzctl/client/compose/compose.h"
#include "ployzctl/client/secrets/reader.h"

/* A shorter value is often a part of another one by chance. */
#define VALUE_DISTINCT_BYTES 8

/* --- places.c */

/* A manifest with its values. The first three members are borrowed. */
struct values {
	struct manifest *manifest;
	struct secret_reader *reader;	  /* has the versions that the manifest names */
	const struct manifest *committed; /* or NULL */
	struct map made; /* name → struct plaintext, which precedes those versions */
	json_t *uses; /* as from uses_record(), or NULL; `own` has the branch's values in the fixed
			 keys */
	struct secret_set *sets; /* from versions_choose(): the new versions */
	size_t n_sets;
	char **supplied; /* their names */
};
void values_clear(struct values *values);
void values_make(struct values *values, const char *name, const char *text, size_t size);
/* Return the secret of a setting, and the text that the container gets; borrowed, or NULL. */
const struct plaintext *values_secret(const struct values *values, const struct setting *setting);
const char *values_text(const struct values *values, const struct setting *setting);
bool values_are_used(const struct manifest *manifest, const char *secret);

/* A variable, a file, or a word of a command. */
struct place {
	struct service *service;
	const char *kind;	 /* `env`, `files`, or one of uses_commands */
	struct setting *setting; /* NULL for a word */
	char **word;
	char *name;   /* as in uses_record() */
	json_t *uses; /* borrowed; or NULL */
};
struct places {
	struct place *items;
	size_t count;
};
/* The result is valid until a service gets another variable. */
struct places places_list(const struct values *values);
void places_clear(struct places *places);
const char *place_text(const struct values *values, const struct place *place);
/* Returns the same setting in another manifest, which may be NULL; or NULL. */
const struct setting *place_in(const struct place *place, const struct manifest *manifest);

/* --- place-uses.c */

/* Reads an item of the uses of `text`. Returns false at their end, and for one outside the text. */
bool place_use(const json_t *uses, size_t index, const char *text, struct use *ret);
bool place_has_variable(const struct place *place, const char *name);
/* Gives that use another value, and adapts the uses. The caller frees the new text. */
char *place_replace(json_t *uses, size_t index, const char *text, const char *value);
/* Appends the variables in the text that are not empty, and contain no other. */
void place_variables(const json_t *uses, const char *text, struct pairs *variables);

/* --- record.c: keeps `uses` in the secret SECRET_USES */

/* Sets `uses` if a stored version describes the manifest. */
void record_read(struct values *values);
/* Binds `uses` to the present values, before their secrets get other versions. */
void record_prepare(const struct values *values);
/* Stores `uses` for a committed manifest. A failure is only a warning. */
void record_store(const struct values *values);
/* The caller owns the result. */
struct secret_set *record_seal_version(const struct secret_about *about, const char *text,
				       size_t size, const struct keyring *keyring);

/* --- versions.c */

enum versions_flag {
	VERSIONS_LOST = 1 << 0,	  /* the store has lost the committed manifest */
	VERSIONS_BRANCH = 1 << 1, /* a stored version may have further fields */
};
/* Pins the secrets in `made` to the versions of `target` with the same values, or else to new
 * versions, which versions_store() writes. */
int versions_choose(struct values *values, struct secret_reader *target, unsigned flags);
/* Finds out whether the version of a secret that the setting names has this value. */
int versions_compare(struct secret_reader *reader, const struct setting *setting,
		     const struct plaintext *value, bool *ret_is_equal);
/* Marks the new versions of a branch that have only values of its source as copies, so that a
 * later branch of that name need not ask for them. `own` names the secrets that stay its own. */
void versions_mark_copies(struct values *values, const char *source, char *const *own);
[[nodiscard]] int versions_store(const struct values *values);
/* Returns the digest that operators see: `digest`, extended to the values that the deploy will
 * store. The caller frees it. */
char *versions_bind(const struct values *values, const char *digest);

/* --- version-rules.c */

/* Returns the number of a new version. `secret` may be NULL, and `running` 0. */
int64_t version_next(const struct secret *secret, int64_t running, unsigned flags);
/* Whether this secret is of a kind whose running version may keep variables that are unused. */
bool version_may_have_more(const char *name, int64_t running, unsigned flags);
/* Whether `stored`, which may be NULL, has all variables of `value`, with the same values. */
bool version_has_fields(const struct plaintext *stored, const struct plaintext *value);
/* Whether the value has nothing that `original`, the source's secret of that name, lacks. */
bool version_is_copy(const char *name, const struct plaintext *value,
		     const struct plaintext *original);

/* --- known.c */

/* Sets `known_to` for a secret in `made`, from the versions of the reader. */
void known_find(const struct values *values, struct secret_reader *reader, struct secret_set *set);

/* --- own.c: the own values of a branch, or of any other namespace that has some */

/* A JSON object with the `--env` of a branch that has failed. */
#define SECRET_BRANCH_READABLE SECRET_OF_BRANCH "readable"

struct own_values {
	struct secret_reader *reader; /* of the branch; borrowed */
	const char *branched_at;      /* borrowed; NULL: the branch is being created */
	bool is_unbranched;	      /* the namespace is not a branch */
	struct pairs readable;	      /* of --env; see lib/model/namespace/branch-env.h */
	struct pairs sealed;	      /* of SECRET_BRANCH_ENV */
	struct pairs fields;	      /* SERVICE/KEY, from the secrets `compose-env-SERVICE` */
	char **secrets;		      /* the project's secrets that have an own version */
	bool is_unread;		      /* a read-only key cannot read the sealed ones */
};
void own_clear(struct own_values *own);
/* Reads what follows `readable`, and with `is_unbranched` that too. */
int own_read(struct own_values *own);
/* Warns of the variables and secrets without effect. Call it before branch_env_apply(). */
void own_warn_unused(const struct own_values *own, const struct values *values);

/* --- own-rules.c; the results that are const are borrowed */

/* Whether the namespace is a branch, or has any own value. */
bool own_applies(const struct own_values *own);
/* Returns the version that precedes the project's files, or NULL. */
const struct secret_version *own_version(const struct own_values *own, const struct secret *secret);
/* Returns the value of a variable, or NULL. With a NULL service, only one for all. */
const char *own_get(const struct own_values *own, const char *service, const char *name);
/* Whether the secret has such a version, or is an env file of the branch that was not removed. */
bool own_is_stored(const struct own_values *own, const struct secret *secret);
/* Whether own_text() uses the old text, for which a secret may have to be opened. */
bool own_needs_old(const struct own_values *own, const struct place *place);
/* Returns the new text of the place if that must be sealed, or NULL; the caller frees it. Sets
 * *ret_is_whole if an own value, which may be a readable one, replaces the whole text. Otherwise
 * only the variables within `old` are replaced, and the uses of the place are adapted. */
char *own_text(const struct own_values *own, const struct place *place, const char *old,
	       bool *ret_is_whole);
/* Whether an own value is known to replace the text of the place, or a part of it. */
bool own_changes(const struct own_values *own, const struct place *place, const char *text);
/* Returns a variable that both `--env` and the env file set, or NULL. */
const char *own_conflict(const struct own_values *own);
/* Returns a key of the project in which the variable's value cannot take effect, or NULL. */
const char *own_fixed_place(const struct own_values *own, const json_t *uses,
			    const struct pair *variable);
/* Whether the variable may be a part of other values, of which there is no record. `stands_alone`:
 * its old value is known, and stays in no other text. */
bool own_needs_record(const struct values *values, const char *name, bool stands_alone);
/* Whether the setting is a file of the project, of which the branch has no own version. */
bool own_shares_file(const struct own_values *own, const struct setting *setting);
/* Returns a variable of an env file for which the branch has another value, or NULL. */
const char *own_stale_field(const struct own_values *own, const char *service, json_t *fields);

/* --- own-check.c */

/* Reads the record of a stored manifest, and refuses a variable that cannot take effect in it.
 * Call it before branch_env_apply(). */
int own_check_stored(const struct own_values *own, struct values *values);
/* Refuses a deploy to the name of a removed branch whose own values are still stored, but
 * would not apply. */
int own_check_removed(struct secret_reader *reader, const struct lineage *former);
/* Refuses a variable that a container would also read from an env file of the source. */
int own_check_files(const struct own_values *own, const struct values *values);

/* --- own-apply.c */

/* Puts the values into a manifest that has the readable ones in its `env`. */
int own_apply(const struct own_values *own, struct values *values);

/* --- compare.c */

/* Removes the differences from `committed` in which only the secret of a variable has changed. */
void compare_drop_unchanged(const struct values *values, struct differences *differences);
/* Prints the variables and secrets that a branch shares with namespace `ns`. `source` has its
 * committed manifest, or is NULL if the branch has just been copied from it. */
void compare_print_shared(const struct own_values *own, const struct values *values, const char *ns,
			  const struct values *source);
/* Returns the secrets and secret variables that a new branch shares. The caller owns the list. */
char **compare_shared_secrets(const struct own_values *own, const struct values *values);

#endif
