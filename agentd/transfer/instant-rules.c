/* Decides the next step of a pass that captures an instant (pure decision). The volumes show one
 * instant because no writer is thawed before all have been frozen, on every machine. */
#include "agentd/transfer/transfer.h"

static bool have_all_reached(const struct instant_view *view, enum pass_stage stage)
{
	int64_t count = 0;

	for (; stage < STAGE_LAPSED; stage++)
		count += view->counts[stage];
	return count >= view->instant->volumes;
}

enum instant_action instant_decide(const struct instant_view *view)
{
	const enum pass_stage reached = view->instant->reached;

	if (view->stage == STAGE_THAWED || view->stage == STAGE_LAPSED)
		return INSTANT_WAIT;
	if (reached == STAGE_LAPSED || view->counts[STAGE_LAPSED])
		return INSTANT_LAPSE;
	if (!view->has_freeze)
		return !view->is_listing && reached >= STAGE_READY &&
				       have_all_reached(view, STAGE_READY)
			       ? INSTANT_FREEZE
			       : INSTANT_WAIT;
	switch (view->freeze) {
	case FREEZE_PAUSING:
	case FREEZE_RESUMING:
		return INSTANT_WAIT;
	case FREEZE_HELD:
		if (view->stage == STAGE_READY)
			return INSTANT_CAPTURE;
		return reached >= STAGE_FROZEN && have_all_reached(view, STAGE_CAPTURED)
			       ? INSTANT_THAW
			       : INSTANT_WAIT;
	case FREEZE_RESUMED:
		return INSTANT_SUCCEED;
	case FREEZE_FAILED:
	case FREEZE_LAPSED:
		break;
	}
	return INSTANT_LAPSE;
}
