/* Escapes terminal control characters in output.
 *
 * Text from containers, the engine and the bus may contain characters that move the cursor, hide
 * lines or inject input, and line ends that make it look like a line of the program's own. */
#ifndef PLOYZ_TERMINAL_H
#define PLOYZ_TERMINAL_H

#include <stdio.h>

#include "lib/base/map.h"

/* Returns a single-line copy in which control characters other than tab, characters that reorder or
 * hide text, and invalid bytes are escaped (`\u001b`, `\u202e`, `\xff`). JSON text still decodes to
 * the same value. NULL yields "". The caller owns the result. */
char *terminal_text(const char *text);
/* Like terminal_text(), without replacing words. */
char *terminal_escape(const char *text);
/* Sets the word substitutions that terminal_text(), terminal_print() and terminal_line() apply, to
 * show machine ids as names. Words inside a path or subject are not replaced. The map is borrowed
 * and its values are strings; NULL disables the replacement. */
void terminal_words(const struct map *words);
/* Sets a function that rewrites the texts of the same functions before that, or NULL. It returns a
 * new string, or NULL to keep the text. `is_literal` is set for the text of terminal_literal(). */
typedef char *(*terminal_rewrite_fn)(const char *text, bool is_literal, void *userdata);
void terminal_rewrite(terminal_rewrite_fn fn, void *userdata);
/* Returns the result of that function, or NULL if there is none. */
char *terminal_rewritten(const char *text);
/* Returns a user's text, which may be NULL, and keeps that function from changing it in a line. */
const char *terminal_literal(const char *text);

/* Escapes all further output on stdout and stderr like terminal_text(), except for newlines. Call
 * it once, before starting threads. */
void terminal_guard(void);
/* Wraps one line (without its newline) to `columns`; the caller owns the result. */
typedef char *(*terminal_wrap_fn)(const char *line, size_t columns);
/* Passes each subsequent line written to `file` (stdout or stderr) through `fn`, except raw output.
 * If `columns` is 0, lines are not wrapped. */
void terminal_wrap(FILE *file, terminal_wrap_fn fn, size_t columns);
bool terminal_wraps(const FILE *file);
/* These functions print one line of text; terminal_print() does not end it. Newlines in the format
 * and in the arguments are escaped. */
void terminal_print(FILE *to, const char *format, ...) _printf_(2, 3);
void terminal_line(FILE *to, const char *format, ...) _printf_(2, 3);
/* Like terminal_line(), without replacing words: for data, and for the result of terminal_text().
 */
void terminal_verbatim(FILE *to, const char *format, ...) _printf_(2, 3);
/* Prints an empty line, or ends the line that terminal_print() has begun. */
void terminal_newline(FILE *to);
/* Prints `QUESTION CHOICES ` on stderr and flushes it, without replacing words. */
void terminal_prompt(const char *question, const char *choices);
/* Prints the content of a file, such as YAML or PEM, whose format defines its lines. Newlines are
 * kept, other control characters are escaped, and no line is wrapped. */
void terminal_document(FILE *to, const char *text);
/* Prints a name (which may be padded) followed by one line of another program's output, without
 * replacing words. `colour` is the SGR code for the name, or 0 for none. */
void terminal_coloured(FILE *to, int colour, const char *name, const char *text);
/* Writes a control sequence unescaped; the arguments must be trusted. */
void terminal_control(FILE *to, const char *format, ...) _printf_(2, 3);
/* Writes bytes without escaping them. */
void terminal_raw(FILE *to, const void *data, size_t size);
/* Returns the descriptor of stdout or stderr; fileno() fails after terminal_guard(). */
int terminal_descriptor(const FILE *file);
/* Returns the negative errno of the first write to stdout or stderr that failed, or 0. */
int terminal_error(const FILE *file);

/* Whether stderr is a terminal on which lines may be redrawn. */
bool terminal_animates(void);

/* The status line shows that a program without recent output is still waiting. It exists only
 * during a wait, so it never mixes with other output. These functions are for the main thread. */

/* Whether the line would disturb a program that reads stdout. */
bool terminal_status_disturbs(void);
/* Enables the line; NULL disables it. `activity` is copied. */
void terminal_status_enable(const char *activity);
/* After this call, an enabled line that cannot be erased appears once a minute. */
void terminal_status_repeat_rarely(void);
/* Replaces the activity of an enabled line. In a file or pipe, the line appears only after this
 * call or after other output on stderr, so that a script still gets an empty stderr, or an error of
 * one line. */
void terminal_status_set(const char *format, ...) _printf_(1, 2);
/* Call it before a wait of `usec`. Returns how long to wait instead, which may be shorter. */
uint64_t terminal_status_show(uint64_t usec);
/* Call it after the wait. It preserves errno. */
void terminal_status_hide(void);
/* poll() with the status line, so it may return 0 before the timeout. */
struct pollfd;
int terminal_poll(struct pollfd *fds, size_t count, int timeout_ms);

#endif
