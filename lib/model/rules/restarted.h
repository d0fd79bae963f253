/* Recognises an instance that is coming back after a restart of its machine or its engine. */
#ifndef PLOYZ_MODEL_RESTARTED_H
#define PLOYZ_MODEL_RESTARTED_H

#include "lib/base/str.h"
#include "lib/model/namespace/instance.h"

/* False again when its process keeps exiting, or its time to become ready is over. */
static inline bool instance_is_restarting(const struct instance *instance)
{
	return instance->state == INSTANCE_UNREADY && streq(instance->cause, INSTANCE_RESTARTED);
}

#endif
