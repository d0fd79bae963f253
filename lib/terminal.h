/* Terminal: output without the characters that control a terminal. Text from containers, the engine
 * and the bus may contain them: they move the cursor, hide lines, or make the terminal type. */
#ifndef PLOYZ_TERMINAL_H
#define PLOYZ_TERMINAL_H

#include <stdio.h>

#include "lib/map.h"

/* A copy for one line: each control character but the tab, each character that reorders or hides
 * others, and each invalid byte is written out (`\u001b`, `\u202e`, `\xff`). A JSON text stays the
 * same value. NULL gives "". The caller owns it. */
char *terminal_text(const char *text);
/* Words that terminal_text, terminal_print and terminal_line replace: machine ids by
 * names. A word is not replaced as a part of a path or a subject. Borrowed; the values are strings;
 * NULL: none. */
void terminal_words(const struct map *words);

/* Converts everything that is printed on stdout and stderr afterwards in the same way, except
 * that line ends stay. Called once, before there are threads. */
void terminal_guard(void);
/* Breaks a line, which has no line end, into lines of `columns`; owned by the caller. */
typedef char *(*terminal_wrap_fn)(const char *line, size_t columns);
/* Passes each further line of the guarded stdout or stderr through `fn`, except raw output.
 * `columns` 0: lines stay as they are. */
void terminal_wrap(FILE *file, terminal_wrap_fn fn, size_t columns);
/* Prints text of one line, without and with the line's end: also line ends inside the arguments are
 * written out. */
void terminal_print(FILE *to, const char *format, ...) _printf_(2, 3);
void terminal_line(FILE *to, const char *format, ...) _printf_(2, 3);
/* One line of another program's output, in which no word is replaced, after a name, which may be
 * padded. `colour` of the name is an SGR number; 0: none. */
void terminal_coloured(FILE *to, int colour, const char *name, const char *text);
/* Writes a control sequence of the program's own. */
void terminal_control(FILE *to, const char *format, ...) _printf_(2, 3);
/* Writes bytes as they are. */
void terminal_raw(FILE *to, const void *data, size_t size);
/* The number of the descriptor behind stdout or stderr: fileno() fails after terminal_guard(). */
int terminal_descriptor(const FILE *file);

#endif
