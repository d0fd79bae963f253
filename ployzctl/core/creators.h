/* What happens to schedules when their operator or their namespace is removed. */
#ifndef PLOYZ_PLOYZCTL_CREATORS_H
#define PLOYZ_PLOYZCTL_CREATORS_H

#include "ployzctl/core/core.h"

/* Both pause the schedules, and name them on stderr. With `inherit`, they pass to the session's
 * operator instead. */
void creators_removed(struct ployzctl *ctl, const char *operator_, bool inherit);
void creators_namespace_removed(struct ployzctl *ctl, const char *ns);

#endif
