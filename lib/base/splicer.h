/* Passes bytes in both directions between two stream sockets, inside the kernel. */
#ifndef PLOYZ_SPLICER_H
#define PLOYZ_SPLICER_H

#include "lib/base/loop.h"

struct splicer;
/* Takes ownership of both sockets, also on failure. The end of one direction is passed on. `done`
 * is called from the loop when both have ended or a socket has failed, and must free the splicer.
 * Returns 0 or a negative errno. */
int splicer_new(sd_event *loop, int a, int b, loop_fn done, void *userdata, struct splicer **ret);
/* Resets a connection whose data is incomplete. Accepts NULL. */
void splicer_free(struct splicer *splicer);
/* Sets a socket up as a splicer does: it sends at once, and fails if its peer has died. */
void splicer_tune(int socket);

#endif
