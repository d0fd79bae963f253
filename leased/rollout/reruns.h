/* The migrations that a failover repeats, and what a head records of them (part of rollout.h). */
#ifndef PLOYZ_LEASED_ROLLOUT_RERUNS_H
#define PLOYZ_LEASED_ROLLOUT_RERUNS_H

#include "leased/rollout/state.h"

/* Whether the plan repeats the service's migration, whose failure then does not fail the deploy. */
bool reruns_has(const struct rollout *r, const struct service *service);
/* Whether the repeated migrations wait for this candidate, although they may not depend on it. */
bool reruns_need(const struct rollout *r, const struct candidate *c);
/* Whether the candidate's service has such a migration, and one of those candidates is not ready.
 */
bool reruns_wait(const struct rollout *r, const struct candidate *c);
/* Returns `migrated` for the entry that commits or closes the rollout. */
int64_t reruns_last_epoch(const struct rollout *r);
/* Sets `ran_epoch` and `unmigrated` for the commit. `before` may be NULL. */
void reruns_record(const struct rollout *r, const struct service *service,
		   const struct head_service *before, struct head_service *next);

#endif
