/* Decides from the answers of both machines whether volumes can be moved. */
#ifndef PLOYZ_MODEL_MOVE_CHECK_H
#define PLOYZ_MODEL_MOVE_CHECK_H

#include "lib/model/volume.h"

/* One move of a plan, with the answers to agentd.volume.list; all fields are borrowed. */
struct move_survey {
	const struct plan_volume *volume;
	const struct volume_listed *source; /* includes the sizes */
	const struct volume_listed *target;
};

/* Returns the copy that is moved (borrowed), or NULL if its machine does not have it. */
const struct volume_copy *move_source(const char *ns, const struct move_survey *survey);
/* Checks the copies, the helpers of the machines, and the free space of each target for all moves
 * to it. Returns 0, or a negative errno with `failure`. */
int move_check(const char *ns, const struct move_survey *surveys, size_t count,
	       struct failure *failure);

#endif
