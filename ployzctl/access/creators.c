/* Deals with the schedules of an operator who has been removed. */
#include "ployzctl/access/access.h"

static bool take_over(struct ployzctl *ctl, const char *name)
{
	const struct schedule_ref ref = { .name = (char *)name, .action = SCHEDULE_ADD };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (await_answer(ctl, SUBJECT_SCHEDULE_CHANGE, &ref, CHANGE_USEC, NULL, &failure) < 0) {
		await_report(ctl, &failure);
		return false;
	}
	terminal_line(stderr, "schedule %s now runs with the scopes of operator %s", name,
		      ctl->context.operator_);
	return true;
}

void creators_removed(struct ployzctl *ctl, const char *operator_, bool inherit)
{
	_cleanup_(timetable_clear) struct timetable timetable = { .rows = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(strv_freep) char **names = NULL;

	if (schedules_read(ctl, NULL, &timetable, &failure) < 0 && !ctl->ended)
		terminal_line(stderr,
			      "cannot list the schedules of operator %s: %s; run `ployzctl status`",
			      operator_, failure.message);
	names = schedules_names(&timetable);
	for (char **name = names; name && *name && !ctl->ended; name++) {
		if (!streq(timetable_schedule(map_get(&timetable.rows, *name))->creator, operator_))
			continue;
		if (!inherit || !take_over(ctl, *name))
			terminal_line(stderr,
				      "warning: schedule %s of operator %s can no longer run; "
				      "take it over with `ployzctl schedule resume %s`, or run "
				      "`ployzctl schedule rm %s`",
				      *name, operator_, *name, *name);
	}
}
