/* Decides which requests an operator may send (pure). */
#ifndef PLOYZ_SCOPE_H
#define PLOYZ_SCOPE_H

#include "lib/bus/subjects.h"
#include "lib/model/cluster/operator.h"

/* Whether the operator has namespace `ns`, or every namespace if `ns` is NULL. A read-only operator
 * has the namespaces that it may see. */
bool scope_has_namespace(const struct operator_record *record, const char *ns);
/* Whether the operator has the namespace, or may branch it. */
bool scope_may_copy(const struct operator_record *record, const char *ns);
/* Returns what the operator gets of the entry of PLOYZ_MANIFESTS on `subject`: its text if
 * scope_may_copy() holds, and otherwise its outline. `record` may be NULL. The caller owns it. */
char *scope_release_text(const struct operator_record *record, const char *subject,
			 const char *text, size_t size);
/* Checks that the operator may send this request (decoded with the subject's schema). Returns 0, or
 * a negative errno with `failure` set. */
int scope_check(const struct operator_record *record, enum subject_id subject, const void *request,
		struct failure *failure);
/* Whether `by` has every scope of `record`; operators can grant only the scopes that they have. */
bool scope_covers(const struct operator_record *by, const struct operator_record *record);
/* The same, even if `by` may only read. */
bool scope_sees(const struct operator_record *by, const struct operator_record *record);
/* Checks that operator `by` may change the record `old` (NULL for a new operator) to `wanted`. `by`
 * must already be authorised to manage operators. Returns 0, or a negative errno with `failure`
 * set. */
int scope_check_change(const struct operator_record *by, const struct operator_record *old,
		       const struct operator_record *wanted, bool removal, struct failure *failure);
/* Lists the record's scopes, such as `every namespace, system, cluster`. The caller owns the
 * result. */
char *scope_text(const struct operator_record *record);

/* Sets the `operator` field of the request, and of the objects in it, to the authenticated
 * operator, replacing the client's value. */
void scope_sign_request(enum subject_id subject, void *request, const char *operator_);

#endif
