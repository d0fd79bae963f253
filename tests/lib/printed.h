/* Captures what a function prints. */
#ifndef PLOYZ_TESTS_PRINTED_H
#define PLOYZ_TESTS_PRINTED_H

#include <stdio.h>

/* Returns what `function(FILE *, …)` prints. The caller owns the result. */
#define PRINTED(function, ...)                                                     \
	({                                                                         \
		char *printed_text = NULL;                                         \
		size_t printed_size = 0;                                           \
		FILE *printed_file = open_memstream(&printed_text, &printed_size); \
                                                                                   \
		(function)(printed_file, __VA_ARGS__);                             \
		fclose(printed_file);                                              \
		printed_text;                                                      \
	})

#endif
