/* Decides which schedules `protect` adds, replaces and runs (pure decision). */
#include "ployzctl/automation/protect/protect.h"

/* From this interval on, a run waits for its refreshes, and a single failure is a problem. */
static constexpr uint64_t ROUTINE_USEC = 5 * 60'000'000ULL;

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

/* Returns the interval that an existing schedule must get, or 0 if it keeps its own. */
static uint64_t new_interval_usec(const struct timetable_row *row, uint64_t every_usec,
				  uint64_t default_usec)
{
	const struct schedule_record *schedule = timetable_schedule(row);
	const bool has_old_default = streq(row->name, PROTECT_STANDBY) && !schedule->chosen &&
				     schedule->times->every == PROTECT_EVERY_USEC;

	if (has_old_default && default_usec != PROTECT_EVERY_USEC && !timetable_is_paused(row))
		return every_usec ?: default_usec;
	return every_usec == schedule->times->every ? 0 : every_usec;
}

struct schedule_choice schedule_choice_make(const struct protect_state *state, uint64_t every_usec)
{
	const struct timetable_row *standby = state->standby;
	_cleanup_(strv_freep) char **older = keyring_older_members(&state->status.keyring);
	const uint64_t default_usec = older ? PROTECT_EVERY_USEC : PROTECT_STANDBY_USEC;
	struct schedule_choice choice = { .adds_heal = !state->heal, .is_chosen = every_usec != 0 };

	choice.standby_usec = standby ? new_interval_usec(standby, every_usec, default_usec)
				      : every_usec ?: default_usec;
	if (standby && choice.standby_usec && !streq(standby->name, PROTECT_STANDBY))
		return (struct schedule_choice){ .conflict = standby->name };
	choice.removes_standby = standby && choice.standby_usec;
	choice.is_routine = !older && choice.standby_usec && choice.standby_usec < ROUTINE_USEC;
	if (needs_refresh(state))
		choice.refresh = standby ? standby->name : PROTECT_STANDBY;
	return choice;
}
