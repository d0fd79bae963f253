/* Keeps the slots that a plan cannot place or replace. */
#ifndef PLOYZ_PLACERD_STUCK_H
#define PLOYZ_PLACERD_STUCK_H

#include "placerd/planner/planner.h"

/* Keeps a slot as it is, whatever its state. `stays` and `hint` may be NULL. */
void stuck_keep(struct placing *placing, const struct slot *slot, const char *stays,
		const char *hint);
/* For a relocation: keeps a slot unless it is in the plan, and marks it if it does not run. */
void stuck_keep_one(struct placing *placing, const struct slot *slot);
/* Calls stuck_keep_one() for every committed slot. */
void stuck_keep_rest(struct planning *planning);
/* Whether a deploy keeps the slot because held_why() has a reason, and nothing of it changes. */
bool stuck_is_held(const struct placing *placing, const struct slot *slot);
/* Whether a deploy keeps the slot because held_written() has a reason, and neither `placement` nor
 * a volume requires another machine. */
bool stuck_has_written(const struct placing *placing, const struct slot *slot);
/* For a deploy: keeps a slot that no machine is eligible for, or replaces it on its machine. If
 * neither is possible, adds a refusal and returns false. */
bool stuck_plan(struct placing *placing, const struct slot *slot);
/* Warns about services that start while a service that they depend on does not run. */
void stuck_warn(struct planning *planning);

#endif
