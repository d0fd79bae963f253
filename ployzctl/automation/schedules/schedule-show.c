/* `ployzctl schedule ls` and `show`: the schedules and jobs, their runs, and what a run has
 * printed. */
#include "ployzctl/automation/schedules/schedules.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

/* Returns the command as it is typed in a shell. The caller owns the text. */
static char *command_text(const struct timetable_row *row)
{
	_cleanup_(strv_freep) char **command = nullptr;
	struct strbuf text = STRBUF_INIT;

	if (row->job)
		return xstrdup("(job)");
	command = schedule_command(row->stored);
	for (char **word = command; *word; word++) {
		_cleanup_free_ char *quoted = str_quote(*word);

		strbuf_printf(&text, "%s%s", text.size ? " " : "", quoted);
	}
	return strbuf_steal(&text);
}

static char *next_text(const struct timetable_row *row)
{
	const int64_t next_s = status_next_due(row);

	if (timetable_is_paused(row))
		return xstrdup("paused");
	return next_s == TIMES_NEVER ? xstrdup("unknown") : status_due_text(next_s);
}

char *schedule_times_text(const struct schedule_record *schedule)
{
	_cleanup_free_ char *times = times_text(schedule->times);
	_cleanup_free_ char *delay = duration_format(schedule->on_outage);

	return schedule->on_outage ? xasprintf("%s, and %s into an outage", times, delay)
				   : steal(times);
}

/* --- ls */

static void add_schedule(struct table *table, const struct timetable_row *row)
{
	const struct schedule_run *last = schedule_last_run(timetable_state(row));
	_cleanup_free_ char *times = schedule_times_text(timetable_schedule(row));
	_cleanup_free_ char *next = next_text(row), *command = command_text(row);
	_cleanup_free_ char *due = last ? time_format((uint64_t)last->due_s * 1000000) : NULL;
	_cleanup_free_ char *age = age_of(due, time_now_usec());

	table_row(table, row->name, times, next, last ? run_outcome_names[last->outcome] : NULL,
		  age, command);
}

int verb_schedule_ls(struct ployzctl *ctl, _unused_ const struct command *command)
{
	static const char *const heading[] = { "NAME", "TIMES",	  "NEXT", "LAST",
					       "AGE",  "COMMAND", NULL };
	_cleanup_(timetable_clear) struct timetable timetable = { .rows = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(table_clear) struct table table = { 0 };
	_cleanup_(strv_freep) char **names = NULL;
	const int code = session_open(ctl);

	if (code)
		return code;
	if (schedules_read(ctl, NULL, &timetable, &failure) < 0)
		return await_report(ctl, &failure);
	for (struct map_item *i = NULL; (i = map_next(&timetable.errors, i));)
		terminal_line(stderr, "cannot decode the entry on %s: %s", i->key,
			      (const char *)i->value);
	names = schedules_names(&timetable);
	table_init(&table, heading);
	table.optional = "AGE,NEXT";
	for (char **name = names; name && *name; name++)
		if (ctl->options.json)
			session_json_value(status_schedule_json(map_get(&timetable.rows, *name)));
		else
			add_schedule(&table, map_get(&timetable.rows, *name));
	if (!table_is_empty(&table))
		table_print(&table);
	else if (!ctl->options.json)
		terminal_line(stdout, "no schedules; see `ployzctl schedule add --help`");
	return EXIT_DONE;
}

/* --- the output of a run */

static int read_output(struct ployzctl *ctl, const char *name, const struct schedule_run *run,
		       struct schedule_output **ret, struct failure *failure)
{
	const struct schedule_ref ref = { .name = (char *)name, .number = run->number };
	int r = await_answer(ctl, SUBJECT_SCHEDULE_READ, &ref, CHANGE_USEC, ret, failure);

	/* The output is sealed only to the machines that were members at the time. */
	if ((failure->code == FAILURE_NOT_READY || failure_is_no_answer(failure)) && run->machine &&
	    !streq(run->machine, ctl->machine) &&
	    await_machine(ctl, SUBJECT_SCHEDULE_READ, run->machine, &ref, CHANGE_USEC, ret, NULL) ==
		    0) {
		failure_clear(failure);
		r = 0;
	}
	return r;
}

int schedule_print_output(struct ployzctl *ctl, const char *name, const struct schedule_run *run,
			  struct failure *failure)
{
	_cleanup_(schedule_output_freep) struct schedule_output *output = NULL;
	const int r = run->has_output ? read_output(ctl, name, run, &output, failure) : 0;

	if (output && !output->text)
		terminal_line(stdout, "the output of run %lld is no longer kept",
			      (long long)run->number);
	/* The bar keeps a container's text from passing for a line of this report. */
	for (char *rest = output ? output->text : NULL; rest && *rest;)
		terminal_verbatim(stdout, "| %s", strsep(&rest, "\n"));
	return r;
}

json_t *schedule_run_json(struct ployzctl *ctl, const char *name, const struct schedule_run *run,
			  struct failure *failure)
{
	_cleanup_(schedule_output_freep) struct schedule_output *output = NULL;
	json_t *json = codec_encode(&schedule_run_schema, run);

	if (run->has_output && !failure_is_set(failure) &&
	    read_output(ctl, name, run, &output, failure) == 0 && output->text)
		json_object_set_new(json, "output", json_utf8(output->text));
	return json;
}

/* --- show */

static const struct config_row show_rows[] = {
	{ "run", CONFIG_INT, 0, NULL, "NUMBER",
	  "show the output of this run; by default, of the last one that has ended", 1, EPOCH_MAX },
	CONFIG_END,
};
const struct verb_options options_schedule_show = { show_rows, sizeof(int64_t), NULL };

static void print_runs(const struct schedule_state *state)
{
	static const char *const heading[] = { "RUN", "DUE", "MACHINE", "TOOK", "RESULT", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	for (size_t i = 0; i < state->n_runs; i++) {
		const struct schedule_run *run = &state->runs[i];
		_cleanup_free_ char *due = status_due_text(run->due_s),
				    *text = status_run_text(run);
		_cleanup_free_ char *took = run->took ? duration_human(run->took) : NULL;
		_cleanup_free_ char *result =
			run->operator_ ? xasprintf("%s, started by %s", text, run->operator_)
				       : NULL;

		table_row(&table, NUMBER_TEXT(run->number), due, run->machine, took,
			  result ?: text);
	}
	terminal_newline(stdout);
	table_print(&table);
}

static void print_schedule(const struct timetable_row *row)
{
	const struct schedule_record *schedule = timetable_schedule(row);
	const struct schedule_state *state = timetable_state(row);
	_cleanup_free_ char *times = schedule_times_text(schedule), *next = next_text(row);
	_cleanup_free_ char *command = command_text(row),
			    *limit = duration_human(schedule->timeout);

	terminal_line(stdout, "name      %s", row->name);
	terminal_line(stdout, "command   %s", command);
	terminal_line(stdout, "times     %s", times);
	terminal_line(stdout, "limit     %s", limit);
	if (schedule->creator)
		terminal_line(stdout, "operator  %s", schedule->creator);
	if (timetable_is_paused(row))
		terminal_line(stdout, "next      paused; run `ployzctl schedule resume %s`",
			      row->name);
	else
		terminal_line(stdout, "next      %s", next);
	if (schedule_last_run(state))
		print_runs(state);
	else
		terminal_line(stdout, "runs      none yet");
}

static void print_json(struct ployzctl *ctl, const struct timetable_row *row,
		       struct failure *failure)
{
	const struct schedule_state *state = timetable_state(row);
	json_t *json = status_schedule_json(row);

	for (size_t i = 0; state && i < state->n_runs; i++)
		json_array_set_new(json_object_get(json, "runs"), i,
				   schedule_run_json(ctl, row->name, &state->runs[i], failure));
	session_json_value(json);
}

int verb_schedule_show(struct ployzctl *ctl, const struct command *command)
{
	const char *name = command->words[0];
	const int64_t number = *(const int64_t *)command->options;
	_cleanup_(timetable_clear) struct timetable timetable = { .rows = MAP_INIT };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct timetable_row *row = NULL;
	const struct schedule_run *run = NULL;
	const int code = session_open(ctl);

	if (code)
		return code;
	if (schedules_read(ctl, NULL, &timetable, &failure) < 0)
		return await_report(ctl, &failure);
	row = map_get(&timetable.rows, name);
	if (!timetable_schedule(row))
		return session_refuse(FAILURE_NOT_FOUND, "run `ployzctl schedule ls`",
				      "cannot show schedule %s: it does not exist", name);
	run = number ? schedule_find_run(timetable_state(row), number)
		     : status_ended_run(timetable_state(row));
	if (number && !run)
		return session_refuse(FAILURE_NOT_FOUND, "leave out --run to list the runs",
				      "cannot show run %lld of schedule %s: it is not among the "
				      "last %d",
				      (long long)number, name, SCHEDULE_RUNS_MAX);
	if (ctl->options.json) {
		print_json(ctl, row, &failure);
	} else {
		print_schedule(row);
		if (run && run->has_output) {
			terminal_newline(stdout);
			terminal_line(stdout, "output of run %lld:", (long long)run->number);
			schedule_print_output(ctl, name, run, &failure);
		}
	}
	return failure_is_set(&failure) || ctl->ended ? await_report(ctl, &failure) : EXIT_DONE;
}
