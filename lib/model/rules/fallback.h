/* Recognises the instances that a gateway uses while no instance of their service is ready. */
#ifndef PLOYZ_MODEL_FALLBACK_H
#define PLOYZ_MODEL_FALLBACK_H

#include "lib/model/namespace/instance.h"
#include "lib/model/namespace/namespace.h"

#define REASON_NO_ANSWER "no answer within"

/* `instance` is that of a committed slot of the service, or NULL. */
static inline bool fallback_admits(const struct head_service *service,
				   const struct instance *instance)
{
	return instance && instance->state == INSTANCE_UNREADY && instance->unhealthy &&
	       !instance->finished && !(service->checks && service->checks->strict);
}

#endif
