/* The record of a restore from an off-site backup that has begun, and has not reported its end. */
#ifndef PLOYZ_MODEL_UNFINISHED_H
#define PLOYZ_MODEL_UNFINISHED_H

#include "lib/model/recovery/offsite.h"

struct unfinished_restore {
	char *ns;
	char *volume; /* NULL: the whole namespace */
	/* The arguments of `ployzctl offsite restore` that continue it, quoted for a shell. In a
	 * request, NULL removes the record. */
	char *arguments;
	char *backup; /* its id */
	int64_t began_s;
	int64_t revision;   /* of the namespace at that time */
	int64_t generation; /* of the volume at that time; 0: it had no record */
	/* The first revision that a later restore of one volume can have made; 0: there is none. */
	int64_t overtaken;
};
DEFINE_MODEL(unfinished_restore);

/* Returns the record (borrowed), or NULL. `state` and `volume` may be NULL. */
const struct unfinished_restore *unfinished_find(const struct offsite_state *state, const char *ns,
						 const char *volume);
/* Returns NS or NS/VOLUME. The caller owns it. */
char *unfinished_target(const struct unfinished_restore *restore);
/* Adds, replaces or removes a record. A change for a namespace also removes those of its volumes.
 */
void unfinished_apply(struct offsite_state *state, const struct unfinished_restore *change);
/* Whether the head, which may be NULL, shows that nothing is left to do: the cluster finishes a
 * deploy whose command has gone. */
bool unfinished_is_obsolete(const struct unfinished_restore *restore, const struct head *head);

#endif
