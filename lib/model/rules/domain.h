/* Failure domains, over which replicas, standbys, spare images and stores are spread (pure). */
#ifndef PLOYZ_MODEL_DOMAIN_H
#define PLOYZ_MODEL_DOMAIN_H

#include "lib/model/cluster/machine.h"

/* A zone of a region. The machines of a region that have no zone form one domain too. */
struct domain {
	const char *region, *zone; /* borrowed; each may be NULL */
};
struct domain domain_of(const struct member *member);
bool domain_equal(struct domain a, struct domain b);
/* Whether the machines are in different regions. Each may be NULL, and is then near all others. */
bool domain_is_far(const struct member *a, const struct member *b);
/* Whether the region gets nothing new. It may be NULL, for one without a record. */
bool domain_is_closed(const struct region *region);

#endif
