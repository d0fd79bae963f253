/* Decides which schedules `protect` adds, replaces and runs (pure decision). */
#include "ployzctl/automation/protect/protect.h"

enum rank { RANK_NO_HEALER, RANK_PAUSED, RANK_PERIODIC, RANK_ON_OUTAGE };

static enum rank rank_of(const struct timetable_row *row)
{
	const struct schedule_record *schedule = timetable_schedule(row);

	if (!schedule || !streq(schedule->command[0], "heal") ||
	    strv_contains(schedule->command, "--dry-run"))
		return RANK_NO_HEALER;
	if (timetable_is_paused(row))
		return RANK_PAUSED;
	return schedule->on_outage ? RANK_ON_OUTAGE : RANK_PERIODIC;
}

const struct timetable_row *schedule_choice_healer(const struct timetable *timetable)
{
	const struct timetable_row *best = NULL;

	for (struct map_item *i = NULL; (i = map_next(&timetable->rows, i));)
		if (rank_of(i->value) > rank_of(best))
			best = i->value;
	return best;
}

static bool needs_refresh(const struct protect_state *state)
{
	const struct schedule_run *last = schedule_last_run(timetable_state(state->standby));

	if (state->standby &&
	    (timetable_is_paused(state->standby) || (last && last->outcome == RUN_RUNNING)))
		return false;
	for (size_t i = 0; i < state->sites.count; i++)
		if (state->sites.items[i].machine &&
		    !(state->standby && state->sites.items[i].taken))
			return true;
	return false;
}

struct schedule_choice schedule_choice_make(const struct protect_state *state, uint64_t every_usec)
{
	const struct timetable_row *standby = state->standby;
	struct schedule_choice choice = { .adds_heal = !state->heal };

	if (!standby) {
		choice.standby_usec = every_usec ?: PROTECT_EVERY_USEC;
	} else if (every_usec && timetable_schedule(standby)->times->every != every_usec) {
		if (!streq(standby->name, PROTECT_STANDBY))
			return (struct schedule_choice){ .conflict = standby->name };
		choice.removes_standby = true;
		choice.standby_usec = every_usec;
	}
	if (needs_refresh(state))
		choice.refresh = standby ? standby->name : PROTECT_STANDBY;
	return choice;
}
