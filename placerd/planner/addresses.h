/* Which replacements take over the address of the old instance. */
#ifndef PLOYZ_PLACERD_ADDRESSES_H
#define PLOYZ_PLACERD_ADDRESSES_H

#include "placerd/planner/planner.h"

/* Whether any instance of the plan gets other data; none may then keep its address. */
bool addresses_data_changes(const struct planning *planning);
/* Sets `keeps_address` in the rows of the service. */
void addresses_keep(const struct placing *placing);

#endif
