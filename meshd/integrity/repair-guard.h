/* The condition for the repair of a store (part of integrity.h). */
#ifndef PLOYZ_MESHD_INTEGRITY_REPAIR_GUARD_H
#define PLOYZ_MESHD_INTEGRITY_REPAIR_GUARD_H

#include "meshd/store/store.h"

/* Returns 0 if the store on machine `own` may be emptied, or a negative errno with `failure`. */
int repair_guard(const struct quorum *quorum, const char *own, const struct poll *poll,
		 struct failure *failure);

#endif
