/* Keeps old instances from writing to restored data (part of planner.h). */
#ifndef PLOYZ_PLACERD_OLD_WRITERS_H
#define PLOYZ_PLACERD_OLD_WRITERS_H

#include "placerd/planner/planner.h"

/* If the plan restores a volume, has every old instance stop first, and warns. Call it after
 * hazards_plan(). */
void old_writers_plan(struct planning *planning);

#endif
