/* Describes the runs of schedules, and finds their problems for `status` and `doctor` (pure). */
#include <time.h>

#include "lib/model/rules/copy-ranking.h"
#include "lib/model/rules/protection.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/client/workload/pacing.h"

#define START_S 60 /* covers an election in the store, and the turns of all machines */
#define TURNS_S 10
#define ROUTINE_FAILURES 5

char *status_due_text(int64_t time_s)
{
	const time_t time = (time_t)time_s;
	char text[sizeof("2000-01-01 00:00:00 UTC") + 16] = "-";
	struct tm parts;

	if (gmtime_r(&time, &parts))
		strftime(text, sizeof(text), "%Y-%m-%d %H:%M:%S UTC", &parts);
	return xstrdup(text);
}

char *status_run_text(const struct schedule_run *run)
{
	struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, run->outcome == RUN_UNKNOWN ? "outcome unknown"
						       : run_outcome_names[run->outcome]);
	if (run->exit_code > 0)
		strbuf_printf(&text, " with exit code %lld", (long long)run->exit_code);
	if (run->last_due_s) {
		_cleanup_free_ char *last = status_due_text(run->last_due_s);

		strbuf_printf(&text, ", as were those until %s", last);
	}
	if (run->reason)
		strbuf_printf(&text, " (%s)", run->reason);
	return strbuf_steal(&text);
}

const struct schedule_run *status_ended_run(const struct schedule_state *state)
{
	const struct schedule_run *last = schedule_last_run(state);

	if (last && last->outcome == RUN_RUNNING)
		return state->n_runs > 1 ? last - 1 : NULL;
	return last;
}

int64_t status_next_due(const struct timetable_row *row)
{
	const struct schedule_state *state = timetable_state(row);
	_cleanup_free_ char *basis = timetable_basis(row);
	int64_t through_s = state ? state->through_s : 0;

	if (timetable_is_paused(row))
		return TIMES_NEVER;
	if (!state || !streq(state->basis, basis))
		through_s = MAX2(through_s, timetable_changed_s(row));
	return times_next(timetable_schedule(row)->times, through_s);
}

json_t *status_schedule_json(const struct timetable_row *row)
{
	const struct schedule_state *state = timetable_state(row);
	const int64_t next_s = status_next_due(row);
	json_t *json = codec_encode(&schedule_record_schema, timetable_schedule(row));
	json_t *runs = json_array();

	for (size_t i = 0; state && i < state->n_runs; i++)
		json_array_append_new(runs, codec_encode(&schedule_run_schema, &state->runs[i]));
	json_object_del(json, "action");
	json_object_del(json, "nonce");
	json_object_set_new(json, "paused", json_boolean(timetable_is_paused(row)));
	if (next_s != TIMES_NEVER)
		json_object_set_new(json, "next_s", json_integer(next_s));
	json_object_set_new(json, "runs", runs);
	return json;
}

/* --- problems */

static void date(struct problem *problem, int64_t since_s)
{
	_cleanup_free_ char *since = time_format((uint64_t)since_s * 1000000);

	problem_date(problem, since);
}

/* A frequent run that fails is soon repeated, and its standbys have a problem of their own. */
static bool is_excused(const struct timetable_row *row)
{
	const struct schedule_state *state = timetable_state(row);

	if (!protection_is_routine(timetable_schedule(row)))
		return false;
	for (size_t i = 0; i < ROUTINE_FAILURES; i++)
		if (i >= state->n_runs ||
		    state->runs[state->n_runs - 1 - i].outcome == RUN_SUCCEEDED)
			return true;
	return false;
}

static void run_problem(const struct timetable_row *row, struct problem_list *problems)
{
	const struct schedule_run *run = status_ended_run(timetable_state(row));
	_cleanup_free_ char *due = NULL, *result = NULL;

	if (!run || run->outcome == RUN_SUCCEEDED || is_excused(row))
		return;
	due = status_due_text(run->due_s);
	result = status_run_text(run);
	date(problem_add(problems, PROBLEM_SCHEDULE_FAILED, OBJECT_OF(row->name),
			 next_step_new("run `ployzctl schedule show %s`, and repeat it with "
				       "`ployzctl schedule run %s`",
				       row->name, row->name),
			 "schedule %s: run of %s: %s", row->name, due, result),
	     run->due_s);
}

/* Reports a run that is overdue by the clock, because no missed run is recorded if no timerd can
 * run the schedule. */
static void overdue_problem(const struct timetable_row *row, uint64_t now_usec,
			    struct problem_list *problems)
{
	const struct schedule_run *last = schedule_last_run(timetable_state(row));
	const bool running = last && last->outcome == RUN_RUNNING;
	const int64_t now_s = (int64_t)(now_usec / 1000000), due_s = status_next_due(row);
	const char *why = "no machine has started it";
	int64_t limit_s = START_S;
	_cleanup_free_ char *due = NULL;

	/* `protect` runs its schedule once for all first copies. */
	if (due_s > now_s ||
	    (running && last->operator_ && protection_is_routine(timetable_schedule(row))))
		return;
	if (running) {
		const int64_t after_s = times_next(timetable_schedule(row)->times, due_s) - due_s;

		limit_s = MIN2(after_s, SCHEDULE_LATE_S) + TURNS_S;
		why = "the previous run has not ended";
	}
	if (now_s <= due_s + limit_s)
		return;
	due = status_due_text(due_s);
	date(problem_add(problems, PROBLEM_SCHEDULE_OVERDUE, OBJECT_OF(row->name),
			 running ? next_step_new("run `ployzctl schedule show %s`", row->name)
				 : next_step_new("run `ployzctl schedule run %s`", row->name),
			 "schedule %s was due at %s, but %s", row->name, due, why),
	     due_s);
}

static void creator_problem(const struct status *status, const struct timetable_row *row,
			    struct problem_list *problems)
{
	const struct schedule_record *schedule = timetable_schedule(row);
	const struct operator_record *creator =
		schedule->creator ? map_get(&status->keyring.operators, schedule->creator) : NULL;
	_cleanup_(operator_record_freep) struct operator_record *scopes =
		schedule_scopes(schedule->namespaces, schedule->cluster);

	/* An older ployzctl pauses the protection when it removes the creator. */
	if (protection_includes(schedule) && !timetable_is_paused(row))
		return;
	if (creator && !(operator_key(creator) && scope_covers(creator, scopes)))
		problem_add(
			problems, PROBLEM_SCHEDULE_ORPHANED, OBJECT_OF(row->name),
			next_step_new("take it over with `ployzctl schedule resume %s`", row->name),
			"schedule %s cannot run: its operator %s %s", row->name, creator->name,
			operator_key(creator) ? "has lost a scope that it needs" : "was removed");
}

/* --- standbys that a schedule should refresh */

/* A schedule of `volume standby`. All pointers are borrowed. */
struct refresh {
	const struct timetable_row *row;
	const struct head *head;
	const char *volume;  /* NULL: all of the namespace */
	const char *machine; /* NULL: any */
};

static bool parse_refresh(const struct status *status, const struct timetable_row *row,
			  struct refresh *ret)
{
	const struct schedule_record *schedule = timetable_schedule(row);
	char *const *words = schedule->command;
	const struct snapshot_head *at = NULL;
	const struct member *member = NULL;
	_cleanup_free_ char *prefix = NULL;

	if (streq(words[0], "volume") && streq(words[1], "standby") &&
	    strv_count(schedule->namespaces))
		at = snapshot_head(status->snapshot, schedule->namespaces[0]);
	if (!at)
		return false;
	*ret = (struct refresh){ .row = row, .head = at->head };
	prefix = xasprintf("%s/", at->head->ns);
	for (char *const *word = words + 2; *word; word++)
		if (streq(word[-1], "--on"))
			member = snapshot_member(status->snapshot, *word);
		else if (str_starts(*word, "--on="))
			member = snapshot_member(status->snapshot, *word + strlen("--on="));
		else if (str_starts(*word, prefix))
			ret->volume = *word + strlen(prefix);
	ret->machine = member ? member->id : NULL;
	return true;
}

static bool includes(const struct refresh *refresh, const struct head_volume *volume)
{
	return !refresh->volume || streq(refresh->volume, volume->name);
}

/* Whether a failover of the scheduled volume would also use the standby of this one. */
static bool fails_over_with(const struct status *status, const struct refresh *refresh,
			    const struct head_volume *volume)
{
	const struct release *release = map_get(&status->workload.releases, refresh->head->ns);
	_cleanup_(strv_freep) char **group = NULL;

	for (size_t i = 0; release && !group && i < release->manifest->n_services; i++)
		if (service_mounts(&release->manifest->services[i], refresh->volume))
			group = copy_ranking_group(release->manifest,
						   &release->manifest->services[i]);
	return strv_contains(group, volume->name);
}

/* Returns the time of the newest standby that the schedule could have made, or 0. */
static int64_t refreshed_s(const struct workload *workload, const struct refresh *refresh,
			   const struct head_volume *volume)
{
	uint64_t newest_usec = 0;

	for (size_t i = 0; i < workload->n_standbys; i++) {
		const struct standby *standby = &workload->standbys[i];

		if (streq(standby->copy->ns, refresh->head->ns) &&
		    ancestry_is_standby(volume, standby->copy) &&
		    !streq(standby->machine, volume->machine) &&
		    (!refresh->machine || streq(standby->machine, refresh->machine)))
			newest_usec =
				MAX2(newest_usec, time_or_zero(standby->copy->capture->taken));
	}
	return (int64_t)(newest_usec / 1000000);
}

/* Whether the machines of the volume and of its standbys answer. Other problems report a machine
 * that does not. */
static bool is_observed(const struct workload *workload, const struct head_volume *volume)
{
	for (size_t i = 0; i < workload->n_responses; i++) {
		const struct response *response = &workload->responses[i];

		if (response->contact < CONTACT_FACTS &&
		    (streq(response->machine, volume->machine) ||
		     strv_contains(volume->standbys, response->machine)))
			return false;
	}
	return workload_response(workload, volume->machine);
}

/* Whether the first run after `since_s` is past its grace period, and is not running. */
static bool is_late(const struct status *status, const struct timetable_row *row, int64_t since_s)
{
	const struct times *times = timetable_schedule(row)->times;
	const struct schedule_run *last = schedule_last_run(timetable_state(row));
	const int64_t now_s = (int64_t)(status->now_usec / 1000000);
	const int64_t due_s = times_next(times, MAX2(since_s, timetable_changed_s(row)));
	int64_t interval_s = 0;

	if (due_s > now_s || (last && last->outcome == RUN_RUNNING && last->due_s <= due_s))
		return false;
	interval_s = times_next(times, due_s) - due_s;
	return now_s > due_s + MIN2(interval_s, SCHEDULE_LATE_S) + START_S;
}

/* Adds the problem and returns true if the schedule does not keep the volume's standby fresh. */
static bool check_refresh(const struct status *status, const struct refresh *refresh,
			  const struct head_volume *volume, struct problem_list *problems)
{
	const char *name = refresh->row->name, *ns = refresh->head->ns, *why = NULL;
	const int64_t taken_s = refreshed_s(&status->workload, refresh, volume);
	const int64_t delay_s =
		(int64_t)(pacing_delay_usec(refresh->row, refresh->head, volume) / 1000000);
	const char *full_site = status_full_site(status, refresh->head, volume);
	_cleanup_free_ char *taken = status_due_text(taken_s), *lack = NULL;
	struct next_step step = { .text = NULL };
	uint64_t commit_usec = 0;
	bool is_overdue = false;

	/* Measures the delay of a missing standby from the last commit, because that commit may
	 * have created the volume. */
	time_parse(refresh->head->at ?: "", &commit_usec);
	if (volume->mode == VOLUME_SHARED || !includes(refresh, volume)) {
		if (!taken_s)
			return false;
		why = "leaves it out";
		if (volume->mode == VOLUME_SHARED)
			step = next_step_new("a shared volume has no failover, so run `ployzctl "
					     "volume rm %s/%s standby`",
					     ns, volume->name);
		else
			step = next_step_new("a failover of volume %s needs it too, so replace "
					     "that schedule with one for `volume standby %s`",
					     refresh->volume, ns);
	} else if (!(taken_s && timetable_is_paused(refresh->row)) &&
		   !is_late(status, refresh->row,
			    taken_s ? taken_s + delay_s : (int64_t)(commit_usec / 1000000))) {
		return false;
	} else if (timetable_is_paused(refresh->row)) {
		why = "is paused";
		step = next_step_new("run `ployzctl schedule resume %s`, or to do without it "
				     "`ployzctl schedule rm %s`",
				     name, name);
	} else if (full_site) {
		lack = xasprintf("skips it, because the disk of machine %s lacks room", full_site);
		why = lack;
		step = next_step_new(
			"free up space there, or choose another machine with `ployzctl "
			"volume standby %s/%s --on MACHINE`",
			ns, volume->name);
	} else if (volume->standby_failure) {
		lack = xasprintf("fails to refresh it: %s", volume->standby_failure);
		why = lack;
		step = next_step_new("correct that, and run `ployzctl volume standby %s`", ns);
	} else {
		why = "should have refreshed it";
		is_overdue = true;
		step = next_step_new("run `ployzctl schedule run %s`; `ployzctl schedule show %s` "
				     "has the earlier runs",
				     name, name);
	}
	problem_add(problems, PROBLEM_STANDBY_STALE, OBJECT_OF(ns, volume->name), step,
		    "the standby of volume %s/%s is %s%s, and schedule %s %s", ns, volume->name,
		    taken_s ? "of " : "missing", taken_s ? taken : "", name, why)
		->mergeable = is_overdue;
	return true;
}

/* Checks the volume's standby against the active schedules that include the volume. If there is
 * none, checks against a schedule that is paused or leaves the volume out. */
static void stale_problem(const struct status *status, const struct refresh *refreshes,
			  size_t count, const struct head *head, const struct head_volume *volume,
			  struct problem_list *problems)
{
	const struct refresh *inactive = NULL;
	bool active = false;

	for (size_t i = 0; i < count; i++) {
		const struct refresh *refresh = &refreshes[i];

		if (refresh->head != head || !is_observed(&status->workload, volume))
			continue;
		if (includes(refresh, volume) && !timetable_is_paused(refresh->row)) {
			if (check_refresh(status, refresh, volume, problems))
				return;
			active = true;
		} else if (includes(refresh, volume) ||
			   (!inactive && fails_over_with(status, refresh, volume))) {
			inactive = refresh;
		}
	}
	if (inactive && !active)
		check_refresh(status, inactive, volume, problems);
}

/* Reports the stale standbys. Skips a namespace without services, because nothing writes to its
 * volumes. */
static void stale_problems(const struct status *status, char *const *names,
			   struct problem_list *problems)
{
	_cleanup_free_ struct refresh *refreshes =
		xcalloc(strv_count(names) + 1, sizeof(*refreshes));
	size_t count = 0;

	for (; names && *names; names++)
		count += parse_refresh(status, map_get(&status->timetable.rows, *names),
				       &refreshes[count]);
	for (size_t i = 0; count && i < status->snapshot->n_heads; i++) {
		const struct head *head = status->snapshot->heads[i].head;

		for (size_t j = 0; head->n_services && j < head->n_volumes; j++)
			if (&head->volumes[j] == head_volume(head, head->volumes[j].name, NULL))
				stale_problem(status, refreshes, count, head, &head->volumes[j],
					      problems);
	}
}

static void declined_problem(const char *ns, const char *volume, struct problem_list *problems)
{
	problem_add(
		problems, PROBLEM_STANDBY_STALE, OBJECT_OF(ns, volume),
		next_step_new("to delete it, run `ployzctl volume rm %s/%s standby`", ns, volume),
		"the standby of volume %s/%s is not refreshed, because the manifest declines one",
		ns, volume);
}

/* Reports the stale standbys of the schedule for `volume standby --all`. Ignores a missing standby,
 * because that command may skip a volume. */
static void covered_problems(const struct status *status, struct problem_list *problems)
{
	const struct timetable_row *row = coverage_schedule(&status->timetable, NULL, NULL);

	for (size_t i = 0; row && i < status->snapshot->n_heads; i++) {
		const struct head *head = status->snapshot->heads[i].head;
		const struct release *release = map_get(&status->workload.releases, head->ns);

		for (size_t j = 0; j < head->n_volumes; j++) {
			const struct head_volume *volume = &head->volumes[j];
			struct refresh refresh = { .row = row, .head = head };
			const enum coverage coverage =
				coverage_of(&status->timetable, head, release, volume);

			if (!is_observed(&status->workload, volume) ||
			    !refreshed_s(&status->workload, &refresh, volume))
				continue;
			if (coverage == COVERAGE_WANTED)
				check_refresh(status, &refresh, volume, problems);
			else if (coverage == COVERAGE_DECLINED)
				declined_problem(head->ns, volume->name, problems);
		}
	}
}

/* --- all problems */

void status_schedule_problems(const struct status *status, struct problem_list *problems)
{
	_cleanup_(strv_freep) char **names = schedules_names(&status->timetable);

	if (status->timetable_error) {
		problem_add(problems, PROBLEM_CHECK_FAILED, OBJECT_OF("schedules"),
			    next_step_new("run `ployzctl schedule ls`"),
			    "cannot check the schedules: %s", status->timetable_error);
		return;
	}
	for (struct map_item *i = NULL; (i = map_next(&status->timetable.errors, i));)
		problem_add(problems, PROBLEM_ENTRY_UNDECODABLE, OBJECT_OF(i->key),
			    next_step_new("run `ployzctl upgrade plan`"),
			    "cannot decode the entry on %s: %s", i->key, (const char *)i->value);
	for (char **name = names; name && *name; name++) {
		const struct timetable_row *row = map_get(&status->timetable.rows, *name);

		creator_problem(status, row, problems);
		run_problem(row, problems);
		overdue_problem(row, status->now_usec, problems);
	}
	stale_problems(status, names, problems);
	covered_problems(status, problems);
}
