/* Describes the runs of schedules, and finds their problems for `status` and `doctor` (pure). */
#include <time.h>

#include "ployzctl/diagnosis/diagnosis.h"

#define START_S 60 /* covers an election in the store, and the turns of all machines */
#define TURNS_S 10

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

static void run_problem(const struct timetable_row *row, struct problem_list *problems)
{
	const struct schedule_run *run = status_ended_run(timetable_state(row));
	_cleanup_free_ char *due = NULL, *result = NULL;

	if (!run || run->outcome == RUN_SUCCEEDED)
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

/* If no timerd can run a schedule, none records that its runs are missed. */
static void overdue_problem(const struct timetable_row *row, uint64_t now_usec,
			    struct problem_list *problems)
{
	const struct schedule_run *last = schedule_last_run(timetable_state(row));
	const bool running = last && last->outcome == RUN_RUNNING;
	const int64_t now_s = (int64_t)(now_usec / 1000000), due_s = status_next_due(row);
	const char *why = "no machine has started it";
	int64_t limit_s = START_S;
	_cleanup_free_ char *due = NULL;

	if (due_s > now_s)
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

	if (creator && !(operator_key(creator) && scope_covers(creator, scopes)))
		problem_add(
			problems, PROBLEM_SCHEDULE_ORPHANED, OBJECT_OF(row->name),
			next_step_new("take it over with `ployzctl schedule resume %s`", row->name),
			"schedule %s cannot run: its operator %s %s", row->name, creator->name,
			operator_key(creator) ? "has lost a scope that it needs" : "was removed");
}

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
}
