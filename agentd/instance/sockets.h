/* Finds out what the processes of instances listen for, and keeps it in `sockets` of each control.
 */
#ifndef PLOYZ_AGENTD_SOCKETS_H
#define PLOYZ_AGENTD_SOCKETS_H

#include "agentd/instance/instance.h"

/* Examines the running instances of these services, and then calls `fn`. Returns false, and does
 * not call it, if there is nothing to examine. */
bool sockets_examine(struct agentd *agentd, const char *ns, char *const *services, loop_fn fn,
		     void *userdata);
/* Examines a starting instance from time to time, until it listens. It sends no request. */
void sockets_follow(struct control *control);
/* Returns the last result for the instance's present process. */
enum instance_sockets sockets_of(const struct control *control);

#endif
