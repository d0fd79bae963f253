/* Recognises an instance that is coming back after a restart of its machine or its engine. */
#ifndef PLOYZ_MODEL_RESTARTED_H
#define PLOYZ_MODEL_RESTARTED_H

#include "lib/base/str.h"
#include "lib/model/namespace/instance.h"
#include "lib/model/rules/older-reasons.h"

/* The text must not change, because routed up to 0.3.0 reads it. */
#define REASON_RESTARTED "its process was restarted"

/* False again when its process keeps exiting, or its time to become ready is over. */
static inline bool instance_is_restarting(const struct instance *instance)
{
	return instance->state == INSTANCE_UNREADY &&
	       instance_has_cause(instance, INSTANCE_RESTARTED);
}

#endif
