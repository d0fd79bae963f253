/* Connections from ployzctl to the stream of an agentd. */
#ifndef PLOYZ_PLOYZCTL_DIAL_H
#define PLOYZ_PLOYZCTL_DIAL_H

#include "lib/model/volume.h"
#include "ployzctl/ployzctl.h"

/* Connects to the ticket's address and sends its token; blocks for at most ten seconds. Returns a
 * blocking socket that the caller owns, or a negative errno and sets `failure`. */
int dial_ticket(struct ployzctl *ctl, const struct ticket *ticket, struct failure *failure);

#endif
