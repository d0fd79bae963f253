/* What happens to migrations and finished services when a failover or a restore gives a volume
 * earlier data. */
#ifndef PLOYZ_PLACERD_RERUNS_H
#define PLOYZ_PLACERD_RERUNS_H

#include "placerd/planner/planner.h"

/* Fills the plan's `migrations`. Call it after renewal_plan(), and before any slot is placed. */
void reruns_find(struct planning *planning);
/* Whether the service runs once, and gets new instances so that it runs again. */
bool reruns_replace(const struct placing *placing);
/* Marks the new instances that must not run, and warns. Call it after placing all slots. */
void reruns_plan(const struct placing *placing);

#endif
