/* Decides whether a process keeps crashing (pure decision). */
#include "lib/model/rules/crash-loop.h"

#define SUSPECTED_EXITS 2

bool exits_are_crash_loop(int64_t exits, enum crash_certainty certainty)
{
	return exits >= (certainty == CRASH_LOOP_SUSPECTED ? SUSPECTED_EXITS : INSTANCE_LOOP_EXITS);
}

/* isRestarting() in ployzctl/report/ui/page/model.js repeats this rule for the browser. */
bool instance_keeps_crashing(const struct instance *instance)
{
	return !instance->finished && instance->state != INSTANCE_GONE &&
	       instance->state != INSTANCE_FAILED &&
	       exits_are_crash_loop(instance->recent_exits, CRASH_LOOP_CONFIRMED);
}
