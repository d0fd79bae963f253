/* Gives the problems that a schedule repairs the step of that schedule (pure). */
#include "ployzctl/client/diagnosis/diagnosis.h"

#include "lib/model/rules/protection.h"
#include "ployzctl/client/workload/coverage.h"

static constexpr int64_t SOON_S = 3600; /* a chat gets a problem whose repair is due later */
/* The first copies of frequent refreshes take turns, so one run does not try every namespace. */
static constexpr int64_t TURNS_S = 300;

/* Whether the schedule has had its chance: a run has ended that began after the last change of the
 * namespace and of the members. */
static bool has_tried(const struct snapshot *snapshot, const struct head *head,
		      const struct timetable_row *row)
{
	const struct schedule_run *run = status_ended_run(timetable_state(row));
	uint64_t changed_usec = time_or_zero(head->at);

	for (size_t i = 0; i < snapshot->n_members; i++)
		changed_usec = MAX2(changed_usec, time_or_zero(snapshot->members[i]->since));
	return run &&
	       run->due_s > (int64_t)(changed_usec / 1'000'000) +
				    (protection_is_routine(timetable_schedule(row)) ? TURNS_S : 0);
}

/* `command` does the work of the schedule at once. */
static void leave_to(const struct status *status, const struct head *head,
		     const struct timetable_row *row, const char *command, struct problem *problem)
{
	const int64_t due_s = status_next_due(row);
	const int64_t left_s = due_s - (int64_t)(status->now_usec / 1'000'000);
	_cleanup_free_ char *left = nullptr;

	if (due_s == TIMES_NEVER || left_s < 0 || has_tried(status->snapshot, head, row)) {
		problem_set_next(problem, next_step_new("run `%s`", command));
		return;
	}
	problem->scheduled = left_s <= SOON_S;
	left = duration_human((uint64_t)left_s * 1'000'000);
	problem_set_next(problem, next_step_new("wait %s for schedule %s, or run `%s`", left,
						row->name, command));
}

static void advise_standby(const struct status *status, const struct head *head,
			   struct problem *problem)
{
	const struct timetable *timetable = &status->timetable;
	_cleanup_free_ char *name = problem_part(problem, "VOLUME"), *command = nullptr;
	const struct head_volume *volume = head_volume(head, name, nullptr);
	const struct release *release = map_get(&status->workload.releases, head->ns);
	const struct timetable_row *all = coverage_schedule(timetable, nullptr, nullptr);
	const struct timetable_row *own = coverage_schedule(timetable, head->ns, name);
	const enum coverage coverage =
		volume ? coverage_of(timetable, head, release, volume) : COVERAGE_UNUSED;

	if (coverage == COVERAGE_WANTED && all) {
		leave_to(status, head, all, "ployzctl volume standby --all", problem);
	} else if (coverage == COVERAGE_SCHEDULED && own) {
		command = xasprintf("ployzctl schedule run %s", own->name);
		leave_to(status, head, own, command, problem);
	}
}

static void advise_healing(const struct status *status, const struct head *head,
			   struct problem *problem)
{
	for (struct map_item *i = nullptr; (i = map_next(&status->timetable.rows, i));) {
		const struct schedule_record *schedule = timetable_schedule(i->value);

		if (schedule && schedule->command && streq(schedule->command[0], "heal") &&
		    strv_contains(schedule->namespaces, EVERY_NAMESPACE) &&
		    !timetable_is_paused(i->value)) {
			leave_to(status, head, i->value, "ployzctl heal", problem);
			return;
		}
	}
}

void repairs_advise(const struct status *status, const struct head *head, struct problem *problem)
{
	const enum problem_kind kind = problem_kind_of(problem);

	if (kind == PROBLEM_STANDBY_MISSING)
		advise_standby(status, head, problem);
	else if (!problem->cause &&
		 (kind == PROBLEM_IMAGE_SINGLE_COPY || kind == PROBLEM_DEPLOY_LEFTOVERS))
		advise_healing(status, head, problem);
}
