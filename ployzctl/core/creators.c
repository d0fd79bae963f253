/* Deals with the schedules of an operator or a namespace that has been removed. */
#include "lib/model/rules/protection.h"
#include "lib/store/timetable.h"
#include "ployzctl/core/creators.h"
#include "ployzctl/core/screen.h"

static bool change(struct ployzctl *ctl, const char *name, enum schedule_action action)
{
	const struct schedule_ref ref = { .name = (char *)name, .action = action };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (await_answer(ctl, SUBJECT_SCHEDULE_CHANGE, &ref, CHANGE_USEC, NULL, &failure) < 0) {
		await_report(ctl, &failure);
		return false;
	}
	return true;
}

/* Returns the names of all schedules, which the caller owns. */
static char **read_names(struct ployzctl *ctl, struct timetable *timetable)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (schedules_read_commands(ctl, timetable, &failure) < 0 && !ctl->ended)
		terminal_line(stderr, "cannot check the schedules: %s; run `ployzctl schedule ls`",
			      failure.message);
	return schedules_names(timetable);
}

/* Without the pause, the schedule would run again for the next operator or namespace with that
 * name. */
static void retire(struct ployzctl *ctl, const char *name, const char *kind, const char *owner)
{
	const bool paused = change(ctl, name, SCHEDULE_PAUSE);

	terminal_line(stderr,
		      "warning: schedule %s of %s %s can no longer run%s; remove it with `ployzctl "
		      "schedule rm %s`, or keep it with `ployzctl schedule resume %s`",
		      name, kind, owner, paused ? ", and is paused" : "", name, name);
}

/* The schedule needs no creator. It gets one for the daemons of the last release. */
static void keep_protection(struct ployzctl *ctl, const struct timetable_row *row)
{
	change(ctl, row->name, SCHEDULE_ADD);
	if (!timetable_is_paused(row))
		terminal_line(stderr, "schedule %s continues, because it belongs to the cluster",
			      row->name);
}

void creators_removed(struct ployzctl *ctl, const char *operator_, bool inherit)
{
	_cleanup_(timetable_clear) struct timetable timetable = { .rows = MAP_INIT };
	_cleanup_(strv_freep) char **names = read_names(ctl, &timetable);

	for (char **name = names; name && *name && !ctl->ended; name++) {
		const struct timetable_row *row = map_get(&timetable.rows, *name);

		if (!streq(timetable_schedule(row)->creator, operator_))
			continue;
		if (protection_includes(timetable_schedule(row)))
			keep_protection(ctl, row);
		else if (inherit && change(ctl, *name, SCHEDULE_ADD))
			screen_result(ctl, stderr,
				      "schedule %s now runs with the scopes of operator %s", *name,
				      ctl->context.operator_);
		else
			retire(ctl, *name, "operator", operator_);
	}
}

void creators_namespace_removed(struct ployzctl *ctl, const char *ns)
{
	_cleanup_(timetable_clear) struct timetable timetable = { .rows = MAP_INIT };
	_cleanup_(strv_freep) char **names = read_names(ctl, &timetable);

	for (char **name = names; name && *name && !ctl->ended; name++) {
		const struct schedule_record *schedule =
			timetable_schedule(map_get(&timetable.rows, *name));

		if (strv_count(schedule->namespaces) == 1 && streq(schedule->namespaces[0], ns))
			retire(ctl, *name, "namespace", ns);
	}
}
