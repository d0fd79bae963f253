/* Which images need a spare: a copy on a second machine (pure). */
#ifndef PLOYZ_MODEL_SPARE_H
#define PLOYZ_MODEL_SPARE_H

#include "lib/model/cluster/schedule.h"
#include "lib/model/manifest/manifest.h"

#define SPARE_HOLDERS 2 /* the number of machines that should have such an image */

/* Whether the schedule, which may be NULL, makes the cluster a protected one. */
bool spare_is_protected_by(const struct schedule_record *schedule);
/* Whether a machine can get the service's image only from another machine, or the service runs in a
 * protected cluster. `reference` is that of the head, and may be NULL. */
bool spare_is_needed(const struct service *service, const char *reference, bool is_protected);

#endif
