/* Declares agentd.reseal, which seals secrets to machines that joined after they were stored,
 * agentd.rebind, which seals them for a branch, and agentd.lend, which seals them for certd. */
#ifndef PLOYZ_AGENTD_RESEAL_H
#define PLOYZ_AGENTD_RESEAL_H

#include "lib/ployz.h"

/* Serves agentd.reseal; `userdata` is the struct agentd. */
void reseal_serve(struct bus_call *call, void *request, void *userdata);
/* Serves agentd.rebind in the same way. */
void reseal_rebind(struct bus_call *call, void *request, void *userdata);
/* Serves agentd.open. */
void reseal_open(struct bus_call *call, void *request, void *userdata);
/* Serves agentd.compare. */
void reseal_compare(struct bus_call *call, void *request, void *userdata);
/* Serves agentd.lend and agentd.lend.gateway in the same way. */
void reseal_lend(struct bus_call *call, void *request, void *userdata);
/* Drops the requests that have not been answered. */
void reseal_free_all(void);

#endif
