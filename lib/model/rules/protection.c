/* Decides which schedules outlast their creator (pure decision). */
#include "lib/model/rules/protection.h"

#include "lib/base/str.h"

/* The name is not enough, because any operator could use it before version 0.5.0. timerd has
 * checked that the creator had the scopes that the schedule declares. */
bool protection_includes(const struct schedule_record *schedule)
{
	_cleanup_free_ char *command = strv_join(schedule->command, " ");

	if (!strv_contains(schedule->namespaces, EVERY_NAMESPACE))
		return false;
	if (streq(schedule->name, PROTECT_HEAL))
		return streq(command, PROTECT_HEAL_COMMAND);
	return streq(schedule->name, PROTECT_STANDBY) && streq(command, PROTECT_STANDBY_COMMAND);
}

bool protection_is_routine(const struct schedule_record *schedule)
{
	return schedule && streq(schedule->name, PROTECT_STANDBY) &&
	       protection_includes(schedule) && schedule->routine;
}
