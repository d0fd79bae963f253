/* Compares failure domains (pure). */
#include "lib/model/rules/domain.h"

#include "lib/base/str.h"

struct domain domain_of(const struct member *member)
{
	return (struct domain){ member->region, member->zone };
}

bool domain_equal(struct domain a, struct domain b)
{
	return streq(a.region, b.region) && streq(a.zone, b.zone);
}

bool domain_is_closed(const struct region *region)
{
	return region && !region->removed &&
	       (region->role == REGION_DRAINING || region->role == REGION_DISABLED);
}

bool domain_is_far(const struct member *a, const struct member *b)
{
	return a && b && !streq(a->region, b->region);
}
