/* Plans, describes and follows the changes of the quorum.
 *
 * It may use core/, diagnosis/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_QUORUM_H
#define PLOYZ_PLOYZCTL_QUORUM_H

#include "lib/model/cluster/quorum.h"
#include "ployzctl/core/core.h"

/* --- quorum-text.c (pure): each text is owned by the caller */

size_t quorum_plan_stores(const struct quorum_plan *plan); /* how many stores answer */
/* Like quorum_observed_summary, but takes the number of answering stores from the plan, excluding
 * `except` (may be NULL). */
char *quorum_plan_summary(const struct quorum_plan *plan, const char *except);
void quorum_machines_table(FILE *to, const struct quorum_plan *plan);
void quorum_streams_table(FILE *to, const struct quorum_plan *plan);
/* Describes the requested change, plan->order, in one line. */
char *quorum_order_text(const struct quorum_plan *plan);
/* Returns the first problem of the quorum, or NULL if there is none. */
char *quorum_problem(const struct quorum_plan *plan);
/* Prints a table of the mirrors available for a recovery and the entries that each lacks. */
void recover_table(FILE *to, const struct quorum_plan *plan, uint64_t now_usec);
/* Both functions list the machines in rolling-upgrade order: the first as a NULL-terminated array,
 * the second as a table. */
const struct probed_machine **upgrade_order(const struct quorum_plan *plan);
void upgrade_table(FILE *to, const struct quorum_plan *plan);

/* --- quorum-task.c: plans, submits and follows a change of the quorum */

/* Asks the session's machine what `request` would do. The caller owns *ret. Returns like
 * await_answer(). */
int quorum_task_plan(struct ployzctl *ctl, const struct quorum_request *request,
		     struct quorum_plan **ret, struct failure *failure);
struct quorum_task {
	struct ployzctl *ctl;
	struct quorum_request request;
	/* Is asked about each plan, unless it is NULL. Returns 0 to continue, or the exit code. */
	int (*confirm)(const struct ployzctl *ctl, const struct quorum_plan *plan);
	bool quiet; /* do not print the result */
};
/* Makes the change in an open session, after any that another command has begun. Returns the exit
 * code. */
int quorum_task_run(const struct quorum_task *task);
/* The `confirm` of a recovery: prints what the mirrors lack, and asks. */
int quorum_confirm_recovery(const struct ployzctl *ctl, const struct quorum_plan *plan);
/* Runs `recover`, with its question, in an open session. Returns the exit code. */
int quorum_recover(struct ployzctl *ctl);

#endif
