/* Reads the reasons and hints whose wording the releases up to 0.3.0 have fixed (pure). */
#ifndef PLOYZ_MODEL_OLDER_REASONS_H
#define PLOYZ_MODEL_OLDER_REASONS_H

#include "lib/model/namespace/instance.h"

/* Tests the instance's `cause`, or the text of its reason if its agentd sends no cause. */
bool instance_has_cause(const struct instance *instance, const char *cause);
/* Returns the next step (borrowed) at the end of a reason that came without a hint, or NULL. */
const char *older_reason_hint(const char *reason);

#endif
