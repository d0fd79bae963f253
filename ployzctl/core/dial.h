/* Connections from ployzctl to the stream of an agentd. */
#ifndef PLOYZ_PLOYZCTL_DIAL_H
#define PLOYZ_PLOYZCTL_DIAL_H

#include "lib/model/namespace/volume.h"
#include "ployzctl/core/core.h"

/* Connects to the ticket's address and sends its token; blocks for at most ten seconds. Returns a
 * blocking socket that the caller owns, or a negative errno and sets `failure`.
 *
 * Through ssh the socket is a TCP socket too, and passes half-close and reset in both directions.
 * The call then does not wait: if the machine cannot connect, the reason is printed and the socket
 * is reset. */
int dial_ticket(struct ployzctl *ctl, const struct ticket *ticket, struct failure *failure);

#endif
