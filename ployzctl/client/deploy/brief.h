/* The short form of a deploy's output, which a terminal gets without -v. */
#ifndef PLOYZ_PLOYZCTL_BRIEF_H
#define PLOYZ_PLOYZCTL_BRIEF_H

#include "ployzctl/client/deploy/deploy.h"
#include "ployzctl/core/screen.h"

/* A dry run exists to show the whole plan. */
static inline bool brief_is_wanted(const struct ployzctl *ctl)
{
	return screen_is_brief(ctl) && !ctl->options.dry_run;
}

/* --- tree.c (pure) */

/* Like tree_plan(), with only the changes and the warnings. */
char **tree_brief(const struct plan *plan);
/* Returns the warnings of the short form; for a failover, only those that its question lacks. The
 * caller owns the list. */
char **tree_warnings(const struct plan *plan, bool of_failover);

/* --- moves.c */

/* Like moves_print(), without the sizes. */
void moves_warn(const struct moves *moves, FILE *to);

/* --- written-keys.c (pure) */

/* Returns the plan with its differences in the terms of a Compose project: without the keys that
 * follow from others, and with one item for a new part. The result borrows from `plan`, and from
 * *ret, which the caller clears. `project` is NULL for a copy of a namespace. */
struct plan plan_as_written(const struct plan *plan, const struct node *project,
			    struct differences *ret);

/* --- live.c */

/* Makes an animated display leave out the phases, and keep containers' output in its block.
 * `absent` is that of struct follow_options. For a step of another command, the notes stay in the
 * block too, unless they are warnings. With `is_asked`, any other display omits the same lines. */
void live_abridge(struct live *live, char *const *absent, bool is_step, bool is_asked);
/* Erases the block of such a display, which must be the last output. After a failure that does not
 * quote a container, the last lines of output stay. */
void live_collapse(struct live *live, const struct deploy *record);

/* --- outcome.c */

/* A terminal calls a snapshot or a standby a copy. Scripts get the id after the word `deploy`. */
const char *outcome_noun(FILE *to, const char *verb);
/* Whether the deploy has committed, and lacks only the clean-up on machines in `absent`. */
bool outcome_awaits(const struct deploy *record, char *const *absent);
/* Like outcome_report(), but it does not report such a clean-up. If `to` is NULL, it does not
 * report a success either. */
int outcome_report_brief(FILE *to, const struct deploy *record, char *const *absent);

/* --- ending.c */

/* Prints the last lines of a committed deploy on a terminal: the clean-up that awaits `absent`,
 * whether a failover has brought the site back, and the URLs. */
void ending_print(const struct deploy_task *task, const struct deploy *record, char *const *absent);
/* Waits some seconds for the namespace of a committed failover. Returns the reasons why it may
 * still be down, which the caller owns. With task->failover, the DNS records are not checked. */
char **ending_await_recovery(const struct deploy_task *task);

#endif
