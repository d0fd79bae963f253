/* What an operator gets of a stored release: all of it, or an outline without values and files. */
#ifndef PLOYZ_MODEL_OUTLINE_H
#define PLOYZ_MODEL_OUTLINE_H

#include "lib/codec/codec.h"

/* meshd.store.manifest */
struct manifest_query {
	int64_t sequence;
	char *ns;    /* the first entry of this namespace from `sequence` on; NULL: the one at it */
	bool mirror; /* from the machine's local mirror, instead of the store */
};
struct manifest_entry {
	char *subject; /* NULL: there is no such entry */
	int64_t sequence;
	char *text; /* a struct release */
};
DEFINE_MODEL(manifest_query);
DEFINE_MODEL(manifest_entry);

/* Returns the outline of a release's text, which the caller owns. It is a release with
 * `is_outline`, and has only the keys that reports need and that cannot hold a password. */
char *outline_of(const char *text, size_t size);
/* Whether an outline has the key that a struct difference names. `field` may be NULL. */
bool outline_has(const char *part, const char *field);

#endif
