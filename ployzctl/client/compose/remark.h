/* The notes and warnings about a project's files. */
#ifndef PLOYZ_PLOYZCTL_REMARK_H
#define PLOYZ_PLOYZCTL_REMARK_H

#include "ployzctl/client/compose/compose.h"

/* A terminal only counts the minor ones. compose_note() adds a minor note, and compose_warn() a
 * warning. */
enum remark_level {
	REMARK_MINOR_NOTE,    /* it explains the translation, or applies to most projects */
	REMARK_MINOR_WARNING, /* the difference cannot affect this project */
	REMARK_NOTE,
	REMARK_WARNING,
};

/* A value of the map `remarks`. Its strings belong to the document. */
struct remark {
	enum remark_level level;
	struct remark_place {
		const char *file; /* empty if it has none */
		int line;
	} *places;
	size_t n_places;
	const char *first;     /* `FILE:LINE:COLUMN: TEXT` for the first place */
	const char *key;       /* the same with the number of the other places */
	size_t position_bytes; /* the length of `FILE:LINE:COLUMN: ` */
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
