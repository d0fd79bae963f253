/* The deploy task of a rollback, and the values of the revision to which it returns. */
#ifndef PLOYZ_PLOYZCTL_ROLLBACK_VALUES_H
#define PLOYZ_PLOYZCTL_ROLLBACK_VALUES_H

#include "ployzctl/client/deploy/deploy.h"
#include "ployzctl/client/values/stored.h"

struct rollback_values {
	enum earlier_values earlier; /* the caller sets it */
	struct secret_reader reader;
	struct own_values own;
	struct values values;
	struct revisions current; /* the last revision with services */
	struct head *head;
	struct stored_variables *stored, *next; /* before and after the rollback; or NULL */
	char **kept;	       /* the variables and secrets that keep their newest values */
	struct pairs versions; /* of the secrets that have these values */
	bool is_changed; /* the manifest has newer values of the branch, so it is no stored revision
			  */
};
void rollback_values_clear(struct rollback_values *r);
/* Gives the first of the revisions the values that have been replaced since then, and stores
 * nothing. Returns 0, or an exit code after printing an error. */
int rollback_values_apply(struct rollback_values *r, struct ployzctl *ctl,
			  const struct revisions *revisions);

/* --- rollback-task.c */

/* Makes `task` the rollback to the first of the revisions. */
int rollback_prepare(struct deploy_task *task, const char *ns, const struct revisions *revisions,
		     struct rollback_values *values);
/* Has the task store the values. If the manifest is no stored revision, the task deploys it. */
int rollback_take_values(struct deploy_task *task, struct rollback_values *values);
/* Stores them; `values` is a struct rollback_values. */
int rollback_store_values(void *values);
/* Runs `task` as a rollback without data and without questions, and returns the exit code. The
 * caller sets its `ctl`, `approved` and `plan_seq`. */
int rollback_unattended(struct deploy_task *task, const char *ns, int64_t to);

#endif
