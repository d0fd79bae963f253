/* The writing of an off-site backup (part of offsite.h). */
#ifndef PLOYZ_PLOYZCTL_OFFSITE_SAVE_H
#define PLOYZ_PLOYZCTL_OFFSITE_SAVE_H

#include "ployzctl/offsite/offsite.h"

/* --- save.c: the parts of one namespace */

struct saving {
	struct ployzctl *ctl;
	struct repository repository;
	struct turn turn;
	struct snapshot *snapshot;
	struct catalogue *catalogue;
	char **tags;	 /* of each part */
	char **uploaded; /* the snapshots of all parts so far, also of a namespace that has failed
			  */
};
/* Adds the namespace to the catalogue, unless it is empty. Returns 0, or an exit code after
 * printing an error. */
int save_namespace(struct saving *saving, const char *ns);

#endif
