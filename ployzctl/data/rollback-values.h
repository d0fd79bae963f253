/* The values of the revision to which a rollback returns. */
#ifndef PLOYZ_PLOYZCTL_ROLLBACK_VALUES_H
#define PLOYZ_PLOYZCTL_ROLLBACK_VALUES_H

#include "ployzctl/deploy/deploy.h"

struct rollback_values {
	struct secret_reader reader;
	struct own_values own;
	struct values values;
	struct revisions current;
	bool is_changed; /* the manifest has newer values of the branch, so it is no stored revision
			  */
};
void rollback_values_clear(struct rollback_values *r);
/* Gives the first of the revisions the values that its branch has got since then, and stores
 * nothing. Returns 0, or an exit code after printing an error. */
int rollback_values_apply(struct rollback_values *r, struct ployzctl *ctl,
			  const struct revisions *revisions);

#endif
