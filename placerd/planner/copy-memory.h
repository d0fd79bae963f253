/* Places a new copy by the memory that its source uses. */
#ifndef PLOYZ_PLACERD_COPY_MEMORY_H
#define PLOYZ_PLACERD_COPY_MEMORY_H

#include "placerd/planner/planner.h"

/* Sets the needs of the placings, charges the machines of the copied volumes with their services,
 * and fills the plan's `lack_memory`. Call it before placing any slot. */
void copy_memory_plan(struct planning *planning);
/* Charges the machine with a new instance. */
void copy_memory_take(const struct placing *placing, struct host *host);
/* Returns why the machine cannot take a new instance, or NULL. The caller owns this and the next.
 */
char *copy_memory_filter(const struct placing *placing, const struct host *host);
char *copy_memory_hint(const struct placing *placing, const struct host *host);

#endif
