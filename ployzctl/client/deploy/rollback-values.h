/* The deploy task of a rollback, and the values of the revision to which it returns. */
#ifndef PLOYZ_PLOYZCTL_ROLLBACK_VALUES_H
#define PLOYZ_PLOYZCTL_ROLLBACK_VALUES_H

#include "ployzctl/client/deploy/deploy.h"

struct rollback_values {
	struct secret_reader reader;
	struct own_values own;
	struct values values;
	struct revisions current;
	bool is_changed; /* the manifest has newer values of the branch, so it is no stored revision
			  */
};
void rollback_values_clear(struct rollback_values *r);
/* Gives the first of the revisions the values that its branch has got since then, and stores
 * nothing. Returns 0, or an exit code after printing an error. */
int rollback_values_apply(struct rollback_values *r, struct ployzctl *ctl,
			  const struct revisions *revisions);

/* --- rollback-task.c */

/* Makes `task` the rollback to the first of the revisions. */
int rollback_prepare(struct deploy_task *task, const char *ns, const struct revisions *revisions,
		     struct rollback_values *values);
/* Makes the task a deploy of the changed manifest. */
int rollback_prepare_changed(struct deploy_task *task, const struct values *values);
/* Runs `task` as a rollback without data and without questions, and returns the exit code. The
 * caller sets its `ctl`, `approved` and `plan_seq`. */
int rollback_unattended(struct deploy_task *task, const char *ns, int64_t to);

#endif
