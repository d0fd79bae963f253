/* The variables of a namespace, which the secret SECRET_VARIABLES has by name.
 *
 * A deploy or a rollback first stores a version with the marks of its manifest. Of those whose
 * deploy has not failed, the newest with the marks of the committed manifest is in force. So the
 * values change with the commit, also if the client has gone, and a failed deploy changes none. If
 * no version has these marks, as after a deploy of an older ployzctl, the values are recovered from
 * the revision.
 *
 * The int functions return 0, or an exit code after printing an error. */
#ifndef PLOYZ_PLOYZCTL_STORED_H
#define PLOYZ_PLOYZCTL_STORED_H

#include "ployzctl/client/values/values.h"

/* --- stored-rules.c. `revision` is the committed one; the caller owns the results. */

/* Whether both values are known, and a deploy has to treat them as different. */
bool variable_differs(const struct variable *a, const struct variable *b);
/* Whether the name or the value, which may be NULL, looks like that of a password or a key. */
bool variable_is_credential(const char *name, const char *value);
/* Whether the variable is part of a release, so that its earlier values return freely. */
bool stored_is_release(const struct stored_variables *stored, const char *name, bool is_readable,
		       int64_t revision);
bool stored_has_replaced(const struct stored_variables *stored, const char *name,
			 const char *digest);
void stored_add_replaced(struct stored_variables *stored, const char *name, const char *digest,
			 int64_t revision);

enum variable_change { VARIABLE_SAME, VARIABLE_ADDED, VARIABLE_CHANGED, VARIABLE_RETURNS };
enum variable_change stored_judge(const struct stored_variables *stored,
				  const struct variable *given, int64_t revision);
/* Returns what a deploy stores. Only `variables`, `env_files` and `selection` of `given` count.
 * `lacks_file`: an unused variable is not in `given`, because no `.env` was read. */
struct stored_variables *stored_next(const struct stored_variables *stored,
				     const struct stored_variables *given, bool lacks_file,
				     int64_t revision);
/* Makes the changes of `secret set` and `secret rm`, which stay in `edits`. */
void stored_apply_edits(struct stored_variables *stored, int64_t revision);

/* What a rollback does with the values that were replaced since its revision. */
enum earlier_values {
	EARLIER_STAY_AWAY,
	EARLIER_ACCEPTED,  /* they return, and the newer ones count as replaced */
	EARLIER_WITH_DATA, /* they return, and a deploy may give the newer ones again */
	EARLIER_UNDONE,	   /* likewise, and the edits that the deploy has applied wait again */
};
/* Returns what a rollback stores. `target` has the variables of its revision. */
struct stored_variables *stored_rolled_back(const struct stored_variables *stored,
					    const struct stored_variables *target,
					    enum earlier_values earlier, int64_t revision);

/* --- stored-marks.c */

/* Each mark covers more of a manifest than those before it. */
enum stored_mark { MARK_SERVICES, MARK_SECRETS, MARK_SETTINGS, MARK_IMAGES, MARKS };
char **stored_marks(const struct manifest *manifest);
/* Returns the first mark that differs, or MARKS. */
enum stored_mark stored_marks_compare(char *const *a, char *const *b);
/* Whether the head shows that the version's deploy has not committed, or not yet. `committed` is
 * the hash of the head's manifest; both may be NULL. */
bool stored_has_failed(const struct stored_variables *stored, const struct head *head,
		       const char *committed);
/* Drops what a manifest that differs in this mark may have changed. */
void stored_forget(struct stored_variables *stored, enum stored_mark differing);

/* --- stored-branch.c: `values` has a manifest with the own values in it */

/* Removes the values that the own ones replace, so that a branch does not store its source's. */
void stored_conceal(struct variable_list *variables, const struct own_values *own,
		    const struct values *values);
/* Makes the variables of a source those of its new branch. */
void stored_for_branch(struct stored_variables *stored, const struct own_values *own,
		       const struct values *values);

/* --- stored-recovery.c */

/* Returns the variables in the texts of a stored manifest; with `with_earlier`, also those that the
 * older versions of its secrets show as replaced. */
struct stored_variables *stored_recover(const struct values *values, const struct own_values *own,
					bool with_earlier);

/* --- stored.c */

/* Returns the variables of a stored manifest, without applying their edits. If a request fails,
 * `own->reader` has the failure, and the result has `is_unread`. `manifest` may be NULL, and so may
 * `head` if there is none or `manifest` has services. */
struct stored_variables *stored_read(const struct own_values *own, const struct head *head,
				     const struct manifest *manifest);
/* Returns the next version of the reader's namespace, which is in force for `manifest`, or NULL
 * after setting `failure`. */
struct secret_set *stored_seal(struct secret_reader *reader, struct stored_variables *stored,
			       const struct manifest *manifest, struct failure *failure);
/* Stores that version; `before` is the one in force. Unless `head` is NULL or has that manifest,
 * the version counts only if the next revision has it. Returns like await_answer(). */
[[nodiscard]] int stored_write(struct secret_reader *reader, const struct stored_variables *before,
			       struct stored_variables *stored, const struct manifest *manifest,
			       const struct head *head, struct failure *failure);

/* A namespace with its variables. The caller sets `ctl` and `ns` of the reader. */
struct namespace_variables {
	struct secret_reader reader;
	struct own_values own;
	struct head *head;	 /* or NULL */
	struct release *release; /* likewise */
	struct stored_variables *stored;
};
int namespace_variables_read(struct namespace_variables *variables);
void namespace_variables_clear(struct namespace_variables *variables);

/* --- newest-rules.c */

struct newest {
	const struct stored_variables *stored; /* of the committed revision */
	int64_t revision;
	const struct own_values *own;
	char **names;	       /* of what the functions have found */
	bool changes_settings; /* more than the versions of secrets has changed */
};
/* Returns the text of an earlier revision with the newest values, or NULL if it has them. The uses
 * of the place are adapted. `committed` is its text today if the revision has no record of its
 * uses, and otherwise NULL. */
char *newest_text(struct newest *newest, const struct place *place, const char *text,
		  const char *committed);
/* Whether a rollback keeps `now`, the version of a whole secret with its newest value, or 0. */
bool newest_replaces(struct newest *newest, const struct manifest *earlier, const char *secret,
		     int64_t now);

/* --- newest.c */

/* Finds the replaced values in the manifest of an earlier revision. With `replaces`, the newest
 * ones take their places, and versions_choose() must follow. */
void newest_find(struct newest *newest, struct values *values, bool replaces);

#endif
