/* Decides whether a process keeps crashing. */
#ifndef PLOYZ_MODEL_CRASH_LOOP_H
#define PLOYZ_MODEL_CRASH_LOOP_H

#include "lib/model/namespace/instance.h"

enum crash_certainty {
	/* Two exits in a row. That is enough where the wait for a third would cost requests, or
	 * would let a bad revision or a failed repair pass. */
	CRASH_LOOP_SUSPECTED,
	/* INSTANCE_LOOP_EXITS exits in a row. */
	CRASH_LOOP_CONFIRMED,
};

/* Whether so many exits in a row are a crash loop. The caller decides which exits count. */
bool exits_are_crash_loop(int64_t exits, enum crash_certainty certainty);
/* Whether the instance is in a confirmed crash loop, and will be started again. It may be ready
 * between two exits. False for the facts of an agentd that does not report `recent_exits`. */
bool instance_keeps_crashing(const struct instance *instance);

#endif
