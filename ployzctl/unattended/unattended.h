/* The verbs `schedule` and `alert`: what the cluster does while no operator watches.
 *
 * It may use ployzctl/, access/, daily/, inspect/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_UNATTENDED_H
#define PLOYZ_PLOYZCTL_UNATTENDED_H

#include "ployzctl/inspect/inspect.h"

/* --- schedulable.c: which commands may be scheduled */

/* Checks the verb of a command that timerd has started. Returns 0, or an exit
 * code after printing an error. */
int schedulable_admit(const struct ployzctl *ctl);
/* Checks schedule->command by itself, and sets the scopes that it needs. Returns like
 * schedulable_admit(). */
int schedulable_parse(struct schedule_record *schedule, char ***ret_targets);
/* Checks that the cluster has what those targets name, and completes the scopes. */
int schedulable_resolve(struct ployzctl *ctl, struct schedule_record *schedule,
			char *const *targets);

/* --- schedule-show.c */

/* Prints what a run has printed. Returns like await_answer(). */
int schedule_print_output(struct ployzctl *ctl, const char *name, const struct schedule_run *run,
			  struct failure *failure);
/* Returns the run with its output, or without it after setting `failure`, as a new reference. */
json_t *schedule_run_json(struct ployzctl *ctl, const char *name, const struct schedule_run *run,
			  struct failure *failure);
extern const struct verb_options options_schedule_show;
int verb_schedule_ls(struct ployzctl *ctl, const struct command *command);
int verb_schedule_show(struct ployzctl *ctl, const struct command *command);

/* --- schedule.c */

int schedule_argument(const char *word);
extern const struct verb_options options_schedule_add;
int verb_schedule_add(struct ployzctl *ctl, const struct command *command);
int verb_schedule_run(struct ployzctl *ctl, const struct command *command);
int verb_schedule_pause(struct ployzctl *ctl, const struct command *command);
int verb_schedule_resume(struct ployzctl *ctl, const struct command *command);
int verb_schedule_rm(struct ployzctl *ctl, const struct command *command);

#endif
