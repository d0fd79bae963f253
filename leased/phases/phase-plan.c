/* The `plan` phase: requests the final plan, which is based on the deploy's opening entry. */
#include "leased/phases/phases.h"

enum phase_result phase_plan_start(struct rollout *r)
{
	if (r->request->capture)
		return captures_plan(r);
	if (r->nothing || !r->manifest)
		return PHASE_DONE;
	planning_restart(r);
	return PHASE_WAIT;
}

enum phase_result phase_plan_poll(struct rollout *r)
{
	enum phase_result result;

	if (!r->plan) {
		result = planning_poll(r);
		if (result != PHASE_DONE)
			return result;
	}
	return planning_check(r);
}
