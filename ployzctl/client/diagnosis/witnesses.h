/* The reports by which a machine is alive, lost or unknown, for `heal`, `machine rm` and `status`.
 */
#ifndef PLOYZ_PLOYZCTL_WITNESSES_H
#define PLOYZ_PLOYZCTL_WITNESSES_H

#include "lib/model/rules/liveness.h"
#include "ployzctl/core/core.h"

#define WITNESS_USEC (2 * 1000000ull) /* for a machine that was reachable a moment ago */

/* Makes the snapshot's members the witnesses. `self` is borrowed. */
void witnesses_begin(struct witnesses *witnesses, const char *self,
		     const struct snapshot *snapshot);
/* Asks the witnesses that have not been asked. Returns 0 or -EINTR. */
int witnesses_ask(struct ployzctl *ctl, struct witnesses *witnesses);

#endif
