/* The notes and warnings about a project's files. */
#ifndef PLOYZ_PLOYZCTL_REMARK_H
#define PLOYZ_PLOYZCTL_REMARK_H

#include "ployzctl/client/compose/compose.h"

/* A terminal only counts the minor ones. compose_note() and compose_warn() have the first and the
 * last level. */
enum remark_level {
	REMARK_MINOR_NOTE,    /* it explains the translation, or applies to most projects */
	REMARK_MINOR_WARNING, /* the difference cannot affect this project */
	REMARK_NOTE,
	REMARK_WARNING,
};

/* A value of the map `remarks`. Its strings belong to the document. */
struct remark {
	enum remark_level level;
	const char *file; /* of its first place, or NULL */
	int line;
	size_t position_bytes; /* the length of that place in the two texts */
	const char *first;     /* the text for one place */
	const char *key;       /* the same with the number of the others */
	size_t others;
};

static inline bool remark_warns(enum remark_level level)
{
	return level == REMARK_WARNING || level == REMARK_MINOR_WARNING;
}

void remark_add(struct compose *c, const struct node *at, enum remark_level level,
		const char *format, ...) _printf_(4, 5);
/* Returns the lines of the warnings, which the caller owns. */
char **remark_warnings(const struct compose *c);

#endif
