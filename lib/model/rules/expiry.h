/* The end of a branch that was made with `--expire`, and of a rehearsal. */
#ifndef PLOYZ_MODEL_EXPIRY_H
#define PLOYZ_MODEL_EXPIRY_H

#include "lib/model/namespace/namespace.h"

/* A branch is removed only when its log has had no entry for this long, or for its whole lifetime.
 * So a rehearsal is not removed between two of its deploys, however long each takes. */
#define EXPIRY_QUIET_USEC (120 * 1000000ULL)

/* Sets or removes the date of a lineage that a deploy with this verb commits at `now`, by a clock
 * that is `lag_usec` behind the store's. */
void expiry_commit(struct lineage *lineage, const char *verb, const char *now, uint64_t lag_usec);
void expiry_cancel(struct lineage *lineage);
/* Returns when the namespace is to be removed, by the wall clock, or 0 if never. */
uint64_t expiry_usec(const struct head *head);

#endif
