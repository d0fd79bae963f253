/* Next steps for an operator, and the wording of those that name a unit or its log (pure). */
#ifndef PLOYZ_MODEL_NEXT_H
#define PLOYZ_MODEL_NEXT_H

#include "lib/base/failure.h"

/* The functions that take a step also take its text. */
struct next_step {
	char *text;   /* NULL: there is none */
	bool local;   /* it is a command or a log on the machine that has the problem */
	bool generic; /* it only refers to `ployzctl status` */
};
#define NEXT_NONE ((struct next_step){ .text = NULL })

struct next_step next_step_new(const char *format, ...) _printf_(1, 2);
/* Like next_step_new(), for a command that must run on the machine that has the problem. */
struct next_step next_local(const char *format, ...) _printf_(1, 2);
/* Returns a hint of this process, which may be NULL, as a step. */
struct next_step next_of_hint(const char *hint);
struct next_step next_of_failure(const struct failure *failure);
void next_step_clear(struct next_step *step);
/* Returns `REASON; STEP`, or the reason if `step` is NULL. The caller frees it. */
char *next_append(const char *reason, const char *step);
/* Returns the reason to which next_append() has added `step`. The caller frees it. */
char *next_strip(const char *text, const char *step);

/* Makes this process name the log files in `directory` (copied), because `ployzctl dev` has no
 * units. NULL restores the units. */
void next_use_logs(const char *directory);
/* Returns that directory (borrowed), or NULL. */
const char *next_logs(void);
/* In the functions below, `unit` omits the prefix `ployz-`. This one returns the command that shows
 * the unit's log, or the path of the log; the caller frees it. */
char *next_journal(const char *unit);
/* Returns the path of the unit's log in `directory`; the caller frees it. */
char *next_log_path(const char *directory, const char *unit);
/* Advises to read the unit's log. */
struct next_step next_log(const char *unit);
/* Advises to restart the unit, or to read its log. */
struct next_step next_restart(const char *unit);
/* Advises to restart `units` (whole names) if there are units, or else to take the other step. */
struct next_step next_restart_or(const char *units, struct next_step other);

#endif
