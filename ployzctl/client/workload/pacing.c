/* Decides how often `protect` refreshes a standby, and reports the pauses that copies cause (pure
 * decision). */
#include "ployzctl/client/workload/pacing.h"

#include "lib/model/rules/pauses.h"

#define SECOND_USEC 1000000ULL
/* A refusal has frozen nothing, so the next attempt need only keep the disk mostly idle. It comes
 * after this time, or after this multiple of the estimate. */
#define REFUSAL_USEC (3600 * SECOND_USEC)
#define REFUSAL_FACTOR 30

static uint64_t every_of(const struct timetable_row *row)
{
	return timetable_schedule(row)->times->every;
}

uint64_t pacing_delay_usec(const struct timetable_row *row, const struct head *head,
			   const struct head_volume *volume)
{
	const struct volume_pause *pause = volume->standby_pause;
	uint64_t usec = 0;

	if (!pause || !streq(row->name, PROTECT_STANDBY))
		return 0;
	usec = pauses_interval_usec(head, pause->took, every_of(row));
	if (pause->refused && !pause->overran)
		usec = MIN2(usec, MAX2(REFUSAL_USEC, REFUSAL_FACTOR * pause->took));
	return usec - MIN2(usec, every_of(row));
}

/* A run does not wait if the interval ends nearer to it than to the next run. A refresh that seems
 * to lie in the future was dated by a wrong clock. */
bool pacing_waits(const struct timetable_row *row, const struct head *head,
		  const struct head_volume *volume, uint64_t now_usec)
{
	const uint64_t delay_usec = pacing_delay_usec(row, head, volume);
	uint64_t last_usec = 0;

	if (!delay_usec || time_parse(volume->standby_pause->at ?: "", &last_usec) < 0)
		return false;
	return last_usec <= now_usec && now_usec - last_usec < delay_usec + every_of(row) / 2;
}

char *pacing_text(const struct timetable_row *row, const struct head *head,
		  const struct head_volume *volume)
{
	const struct volume_pause *pause = volume->standby_pause;
	const uint64_t delay_usec = pacing_delay_usec(row, head, volume);
	_cleanup_free_ char *times = times_text(timetable_schedule(row)->times);
	_cleanup_free_ char *interval = duration_format(every_of(row) + delay_usec), *took = NULL;

	if (!pause || pause->refused || !pause->took)
		return steal(times);
	took = duration_human(pause->took);
	if (delay_usec)
		return xasprintf("every %s instead of %s, with a pause of %s", interval, times,
				 took);
	return xasprintf("%s, with a pause of %s", times, took);
}

/* --- the way of copying */

const char *pacing_way(const struct head_volume *volume)
{
	const struct volume_pause *pause = volume->standby_pause ?: volume->backup_pause;

	return pause ? pauses_tracking_text(pause->tracking) : NULL;
}

void pacing_way_notes(const struct snapshot *snapshot, struct problem_list *notes)
{
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_volumes; j++) {
			const struct head_volume *volume = &head->volumes[j];
			const struct volume_pause *pause =
				volume->standby_pause ?: volume->backup_pause;

			if (pause && pause->tracking && pause->tracking != TRACKING_ON)
				problem_add(notes, PROBLEM_VOLUME_UNTRACKED,
					    OBJECT_OF(head->ns, volume->name),
					    next_step_new("run `ployzctl protect --dry-run` to see "
							  "its pause"),
					    "the pause of volume %s/%s grows with its size: %s",
					    head->ns, volume->name, pacing_way(volume));
		}
	}
}

/* --- refusals */

bool pacing_refusal(const struct head *head, const struct head_volume *volume,
		    struct failure *failure)
{
	const bool standby = volume->standby_pause && volume->standby_pause->refused;
	const struct volume_pause *pause = standby ? volume->standby_pause : volume->backup_pause;
	_cleanup_free_ char *took = NULL, *command = NULL, *hint = NULL;

	if (!pause)
		return false;
	took = duration_human(pause->took);
	command = xasprintf("`ployzctl %s %s`", standby ? "volume standby" : "offsite backup",
			    head->ns);
	hint = pauses_refusal_step(pause->took, command);
	failure_set(
		failure, FAILURE_REFUSED, hint,
		"volume %s/%s gets no new %s: its writers would be frozen for about %s, which is "
		"longer than permitted",
		head->ns, volume->name, standby ? "standby" : "backup", took);
	return true;
}

void pacing_problems(const struct snapshot *snapshot, struct problem_list *problems)
{
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_volumes; j++) {
			_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

			if (pacing_refusal(head, &head->volumes[j], &failure))
				problem_add_failure(problems, PROBLEM_PAUSE_REFUSED,
						    OBJECT_OF(head->ns, head->volumes[j].name),
						    &failure);
		}
	}
}

/* --- long pauses */

static const struct timetable_row *schedule_of(const struct timetable *timetable,
					       const struct head *head,
					       const struct head_volume *volume)
{
	const struct timetable_row *row = coverage_schedule(timetable, head->ns, volume->name);

	if (!row && !head->lineage)
		row = coverage_schedule(timetable, NULL, NULL);
	return row && !timetable_is_paused(row) ? row : NULL;
}

/* A single pause that exceeds the budget is notable also if the refreshes are rare. */
static bool is_notable(const struct timetable_row *row, const struct head *head,
		       const struct head_volume *volume)
{
	const struct volume_pause *pause = volume->standby_pause;

	if (!row || !pause || pause->refused)
		return false;
	return pacing_delay_usec(row, head, volume) ||
	       pauses_interval_usec(head, pause->took, PAUSE_PERIOD_USEC) > PAUSE_PERIOD_USEC;
}

/* The volumes of a namespace are frozen together, so one note stands for all. */
static void add_note(const struct timetable *timetable, const struct head *head,
		     struct problem_list *notes)
{
	const struct head_volume *longest = NULL;
	const struct timetable_row *row = NULL;
	_cleanup_free_ char *text = NULL, *budget = NULL;
	uint64_t needed_usec = 0;

	for (size_t i = 0; i < head->n_volumes; i++) {
		const struct head_volume *volume = &head->volumes[i];

		if (is_notable(schedule_of(timetable, head, volume), head, volume) &&
		    (!longest || volume->standby_pause->took > longest->standby_pause->took))
			longest = volume;
	}
	if (!longest)
		return;
	row = schedule_of(timetable, head, longest);
	text = pacing_text(row, head, longest);
	needed_usec = longest->standby_pause->took;
	if (every_of(row) >= SECOND_USEC && every_of(row) < PAUSE_PERIOD_USEC)
		needed_usec = needed_usec * (PAUSE_PERIOD_USEC / SECOND_USEC) /
			      (every_of(row) / SECOND_USEC);
	budget = duration_format(
		MIN2((needed_usec / SECOND_USEC + 1) * SECOND_USEC, PAUSE_PERIOD_USEC));
	problem_add(
		notes, PROBLEM_PAUSE_LONG, OBJECT_OF(head->ns),
		next_step_new("for a shorter pause, deploy the largest volume with `driver: "
			      "btrfs`, or with `standby: false` and a job that writes a dump to "
			      "another volume; to accept this pause at each run, deploy it with "
			      "`pause_budget: %s`",
			      budget),
		"schedule %s refreshes the standbys of namespace %s %s", row->name, head->ns, text);
}

void pacing_notes(const struct snapshot *snapshot, const struct timetable *timetable,
		  struct problem_list *notes)
{
	for (size_t i = 0; i < snapshot->n_heads; i++)
		add_note(timetable, snapshot->heads[i].head, notes);
}
