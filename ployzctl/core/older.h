/* Compatibility with older releases: the JSON fields of format 1, which ployzctl still prints
 * beside their successors, and the texts of programs that send no fields. */
#ifndef PLOYZ_PLOYZCTL_OLDER_H
#define PLOYZ_PLOYZCTL_OLDER_H

#include "ployzctl/core/core.h"

/* --- older.c (pure) */

/* Adds the older spellings to the JSON of a lease, a route list, a DNS answer, an event or
 * `status`, and returns `json`. */
json_t *older_fields(json_t *json);
/* Returns the record of a machine as in format 1, as a new reference. `facts` may be NULL. */
json_t *older_machine(const struct member *member, const struct machine_facts *facts);
/* Adds the field `manifest` to the JSON of a head, from the JSON of its release. */
void older_manifest(json_t *head, const json_t *release);

/* --- older-text.c (pure): the only code that reads the wording of another version */

/* Returns a copy of `text` that refers to the log files in `logs` instead of the journal, and omits
 * systemctl commands. If `logs` is NULL, the copy is unchanged. The caller owns the result. */
char *older_text_units(const char *logs, const char *text);
/* Sets the fields of a problem that has no kind. */
void older_text_complete(struct problem *problem);
/* Adds the problem that the text `WHAT; NEXT STEP` describes. */
void older_text_problem(struct problem_list *list, const char *text);
/* Returns what PROBLEM_VARIABLE would be beside this STATUS= (borrowed), which may be NULL. */
const char *older_text_status(const char *status);
/* Adds the fields of the warnings, if the plan has only their texts. */
void older_text_warnings(struct plan *plan);
/* Whether a refusal without the field `complete` names the operation. */
bool older_text_is_complete(const struct plan_refusal *refusal);
/* Whether a note without the field `heading` introduces lines of output. */
bool older_text_is_heading(const struct progress *progress);
/* Returns the value for a note without the field `absent`, or NULL. The caller frees it. */
char *older_text_absent(const struct progress *progress);
/* Sets the cause and the machine of a daemon's refusal that lacks them. */
void older_text_failure(struct failure *failure);
/* Whether a ployzctl that has ended in this way does not know the verb. */
bool older_text_lacks_verb(int exit_code, const char *errors);

/* --- older-manifests.c */

/* Adds the manifest to each head in the array `heads`; `mirror` selects the local mirror. A
 * manifest that cannot be read is noted on stderr and left out. Returns 0 or -EINTR. */
int older_add_manifests(struct ployzctl *ctl, const json_t *heads, bool mirror);

#endif
