/* The schedules of `protect`, which belong to the cluster. */
#ifndef PLOYZ_MODEL_PROTECTION_H
#define PLOYZ_MODEL_PROTECTION_H

#include "lib/model/cluster/schedule.h"

/* Stored schedules are recognised by these commands. */
#define PROTECT_HEAL_COMMAND "heal --unreachable-for 5s"
#define PROTECT_STANDBY_COMMAND "volume standby --all"

/* Whether the schedule runs with the scopes that it has declared, whatever its creator has now. */
bool protection_includes(const struct schedule_record *schedule);
/* Whether its due runs only submit the refreshes, which leave few traces. `schedule` may be NULL.
 */
bool protection_is_routine(const struct schedule_record *schedule);

#endif
