/* Explains the failure of a service in an internal copy. */
#ifndef PLOYZ_PLOYZCTL_ISOLATION_H
#define PLOYZ_PLOYZCTL_ISOLATION_H

#include "ployzctl/client/deploy/deploy.h"

/* Returns the outside hosts that the namespace has looked up since the start of a deploy that has
 * ended `ago_usec` ago, sorted, as far as the resolvers answer. The caller owns the list, which may
 * be NULL. */
char **isolation_lookups(struct ployzctl *ctl, const struct deploy *record, uint64_t ago_usec);
/* If a container of the deploy has failed in an internal namespace, prints those hosts and the way
 * to reach them. `record` may be NULL, and so may `requested`, the lineage of the request. */
void isolation_explain(struct ployzctl *ctl, const struct deploy *record,
		       const struct lineage *requested);

#endif
