/* The conditions for which `store repair` waits (part of store.h). */
#ifndef PLOYZ_PLOYZCTL_CLUSTER_REPAIR_PROGRESS_H
#define PLOYZ_PLOYZCTL_CLUSTER_REPAIR_PROGRESS_H

#include "lib/model/cluster/quorum.h"

/* Whether every machine that answers can use the store. */
bool repair_is_usable(const struct quorum_plan *plan, const char *machine);
bool repair_is_complete(const struct quorum_plan *plan, const char *machine);

#endif
