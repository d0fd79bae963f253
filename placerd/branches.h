/* Keeps a branch apart from its sources. */
#ifndef PLOYZ_PLACERD_BRANCHES_H
#define PLOYZ_PLACERD_BRANCHES_H

#include "placerd/placerd.h"

/* Refuses a plan after which a branch would write to a host path of one of its sources, whichever
 * of the two namespaces the plan is for. */
void branches_check(struct planning *planning);

#endif
