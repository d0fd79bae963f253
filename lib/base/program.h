/* Runs another program to read its version. */
#ifndef PLOYZ_PROGRAM_H
#define PLOYZ_PROGRAM_H

#include <stddef.h>

/* Runs `program option` for at most 5 s, and stores the beginning of its output in the zeroed
 * `text`. Returns the wait status or a negative errno. */
int program_output(const char *program, const char *option, char *text, size_t size);

#endif
