/* Scope (pure): what an operator may request. */
#ifndef PLOYZ_SCOPE_H
#define PLOYZ_SCOPE_H

#include "lib/model/operator.h"
#include "lib/subjects.h"

#define SYSTEM_NAMESPACE "system"

enum scope {
	SCOPE_NOBODY,	 /* not for operators: daemons only */
	SCOPE_ANY,	 /* every operator */
	SCOPE_NAMESPACE, /* operators of each namespace that the request names */
	SCOPE_CLUSTER,	 /* operators with `cluster` */
	SCOPE_EVERY,	 /* operators with `cluster`, `system` and every namespace */
};
struct scope_row {
	enum scope scope;
	/* It changes nothing, and only its reply subject gets the answer: not signed where that is
	 * a daemon's inbox, which operators cannot read. */
	bool reads;
};
/* The row of a request. */
const struct scope_row *scope_of(enum subject_id subject);

/* Whether the operator may use the namespace; NULL: all of them. */
bool scope_has_namespace(const struct operator_record *record, const char *ns);
/* Whether the operator may send this request (decoded with the subject's schema). 0, or -EREMOTEIO
 * with `failure`. */
int scope_check(const struct operator_record *record, enum subject_id subject, const void *request,
		struct failure *failure);
/* Whether `by` has every scope of `record`: nobody can give away more than that. */
bool scope_covers(const struct operator_record *by, const struct operator_record *record);
/* Whether `by`, who may change operators, may turn the record `old` (NULL: there is none) into
 * `wanted`. 0, or -EREMOTEIO with `failure`. */
int scope_check_change(const struct operator_record *by, const struct operator_record *old,
		       const struct operator_record *wanted, bool removal, struct failure *failure);
/* `every namespace, system, cluster`; owned by the caller. */
char *scope_text(const struct operator_record *record);

/* The field `operator` of a request says who sent it: the credential does, not the client. */
void scope_sign_request(enum subject_id subject, void *request, const char *operator_);

#endif
