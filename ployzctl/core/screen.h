/* Decides which lines a terminal keeps. A pipe without --brief, and -v, get every line, in its
 * place. */
#ifndef PLOYZ_PLOYZCTL_SCREEN_H
#define PLOYZ_PLOYZCTL_SCREEN_H

#include "ployzctl/core/core.h"

/* Whether the output is the short form: both streams are a terminal or there is --brief, and
 * there is no -v. */
bool screen_is_brief(const struct ployzctl *ctl);
/* Whether the output is the short form, and the verb has the option -v, which shows all lines. */
bool screen_omits(const struct ployzctl *ctl);
/* Whether lines are omitted, and the verb runs other commands as its steps (ctl->in_steps). */
bool screen_is_step(const struct ployzctl *ctl);

/* Each of these three prints a line. In the short form, a detail only replaces the text of the
 * status line, and so does the result of a step. A next step is kept for screen_finish(). */
void screen_detail(const struct ployzctl *ctl, FILE *to, const char *format, ...) _printf_(3, 4);
void screen_result(const struct ployzctl *ctl, FILE *to, const char *format, ...) _printf_(3, 4);
void screen_next(struct ployzctl *ctl, FILE *to, const char *format, ...) _printf_(3, 4);
/* Ends the output of a command with its next steps. */
void screen_finish(struct ployzctl *ctl);

/* Returns the clauses of a next step, which are numbered if there are several. `next` may be NULL.
 * The caller owns the list. */
char **screen_steps(const char *next);
/* Prints them after `label`, and aligned with its end. */
void screen_print_steps(FILE *to, const char *label, const char *next);
/* Joins the first five names, and counts the others. The caller owns the result. */
char *screen_names(char *const *names);
/* Returns `NOUN A`, or `PLURAL A, B`. The caller owns the result. */
char *screen_phrase(const char *noun, const char *plural, char *const *names);

#endif
