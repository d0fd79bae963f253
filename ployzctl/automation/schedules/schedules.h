/* The verbs `schedule`: the commands that timerd runs at given times.
 *
 * It may use syntax/, core/, compose/, diagnosis/, copies/, attach/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_SCHEDULES_H
#define PLOYZ_PLOYZCTL_SCHEDULES_H

#include "lib/model/cluster/alert.h"
#include "lib/model/cluster/schedule.h"
#include "ployzctl/core/core.h"

/* --- schedulable.c: which commands may be scheduled */

/* Checks the verb of a command that timerd has started. Returns 0, or an exit
 * code after printing an error. */
int schedulable_admit(const struct ployzctl *ctl);
/* What a command names in the cluster. */
struct schedulable_names {
	char **targets;
	char *machine; /* of --on, or NULL */
};
void schedulable_names_clear(struct schedulable_names *names);
/* Checks schedule->command by itself, gives each value its stored spelling, and sets the
 * scopes that it needs. Returns like schedulable_admit(). */
int schedulable_parse(struct ployzctl *ctl, struct schedule_record *schedule,
		      struct schedulable_names *ret);
/* Checks that the cluster has what the command names, and completes the scopes. */
int schedulable_resolve(struct ployzctl *ctl, struct schedule_record *schedule,
			const struct schedulable_names *names);

/* --- schedule-show.c */

/* Returns when the schedule runs. The caller owns the text. */
char *schedule_times_text(const struct schedule_record *schedule);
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
/* `schedule run`; with `quiet`, it prints nothing about a run that succeeds. */
int schedule_run_now(struct ployzctl *ctl, char *name, bool quiet);
extern const struct verb_options options_schedule_add;
int verb_schedule_add(struct ployzctl *ctl, const struct command *command);
int verb_schedule_run(struct ployzctl *ctl, const struct command *command);
int verb_schedule_pause(struct ployzctl *ctl, const struct command *command);
int verb_schedule_resume(struct ployzctl *ctl, const struct command *command);
int verb_schedule_rm(struct ployzctl *ctl, const struct command *command);

#endif
