/* The differences between two releases (pure). */
#ifndef PLOYZ_MODEL_DIFFERENCE_H
#define PLOYZ_MODEL_DIFFERENCE_H

#include "lib/model/namespace/release.h"

#define DIFFERENCE_DIGEST_SHOWN 12 /* hex digits */

struct difference {
	char *part;  /* such as services.web, volumes.data, grants or namespace */
	char *field; /* such as env.COLOUR; NULL: the whole part was added or removed */
	char *from;  /* old value, as JSON or text; NULL: added */
	char *to;    /* new value; NULL: removed */
};
DEFINE_MODEL(difference);
struct differences {
	struct difference *items;
	size_t count;
};

enum diff_form {
	DIFF_VALUES, /* has all values; a list is one value */
	/* Hides the values that may contain a password. It has the keys of a list's items, and the
	 * keys of a new part that differ from their defaults. */
	DIFF_PLAN,
};
/* Either release may be NULL. */
void release_diff(const struct release *from, const struct release *to, enum diff_form form,
		  struct differences *ret);
void differences_clear(struct differences *differences);
bool difference_is_of_service(const struct difference *difference, const char *service);

#endif
