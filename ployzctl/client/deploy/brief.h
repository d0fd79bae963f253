/* The short form of a deploy's output, which a terminal gets without -v. */
#ifndef PLOYZ_PLOYZCTL_BRIEF_H
#define PLOYZ_PLOYZCTL_BRIEF_H

#include "ployzctl/client/deploy/deploy.h"

static inline bool brief_is_for_people(const struct ployzctl *ctl)
{
	return fit_is_screen(stdout) && fit_is_screen(stderr) && !ctl->options.verbose;
}

/* A dry run exists to show the whole plan. */
static inline bool brief_is_wanted(const struct ployzctl *ctl)
{
	return brief_is_for_people(ctl) && !ctl->options.dry_run;
}

/* --- tree.c (pure) */

/* Like tree_plan(), with only the changes and the warnings. */
char **tree_brief(const struct plan *plan);

/* --- written-keys.c (pure) */

/* Returns the plan with its differences in the terms of a Compose project: without the keys that
 * follow from others, and with one item for a new part. The result borrows from `plan`, and from
 * *ret, which the caller clears. `project` is NULL for a copy of a namespace. */
struct plan plan_as_written(const struct plan *plan, const struct node *project,
			    struct differences *ret);

/* --- live.c */

/* Makes an animated display leave out the phases, and keep containers' output in its block.
 * `absent` is that of struct follow_options. */
void live_abridge(struct live *live, char *const *absent);
/* Erases the block of such a display, which must be the last output. After a failure that does not
 * quote a container, the last lines of output stay. */
void live_collapse(struct live *live, const struct deploy *record);

/* --- outcome.c */

/* A terminal calls a snapshot or a standby a copy. Scripts get the id after the word `deploy`. */
const char *outcome_noun(FILE *to, const char *verb);
/* Whether the deploy has committed, and lacks only the clean-up on machines in `absent`. */
bool outcome_awaits(const struct deploy *record, char *const *absent);
/* Like outcome_report(), but it does not report such a clean-up. */
int outcome_report_brief(FILE *to, const struct deploy *record, char *const *absent);

/* --- ending.c */

/* Prints the last lines of a committed deploy on a terminal: the clean-up that awaits `absent`,
 * whether a failover has brought the site back, and the URLs. */
void ending_print(const struct deploy_task *task, const struct deploy *record, char *const *absent);

#endif
