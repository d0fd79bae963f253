/* `ployzctl schedule add`, `run`, `pause`, `resume` and `rm`. */
#include "ployzctl/automation/schedules/schedules.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

#define POLL_FIRST_USEC 20000ull
#define POLL_MAX_USEC 1000000ull

int schedule_argument(const char *word)
{
	if (schedule_name_valid(word))
		return 0;
	return session_refuse(FAILURE_INVALID, "use lower-case letters, digits and hyphens",
			      "cannot use schedule '%s': not a valid name", word);
}

/* --- add */

struct add_options {
	struct times times;
	uint64_t timeout, on_outage;
};
static const struct config_row add_rows[] = {
	{ "cron", CONFIG_STRING, offsetof(struct add_options, times.cron), NULL, "EXPR",
	  "run at the times of this cron expression, such as '0 3 * * *' or @hourly", 0, 0 },
	{ "every", CONFIG_DURATION, offsetof(struct add_options, times.every), NULL, "DURATION",
	  "run at this interval, which is at least 10s", 0, 0 },
	{ "zone", CONFIG_STRING, offsetof(struct add_options, times.zone), NULL, "TZ",
	  "time zone of the expression, such as Europe/Berlin; by default, UTC", 0, 0 },
	{ "on-outage", CONFIG_DURATION, offsetof(struct add_options, on_outage), NULL, "DURATION",
	  "also run this long after a machine has become unreachable or has returned\n"
	  "The range is 1s to 1h. A schedule of `heal` also runs as soon as a machine "
	  "announces a shutdown.",
	  0, 0 },
	{ "timeout", CONFIG_DURATION, offsetof(struct add_options, timeout), "6h", "DURATION",
	  "stop a run after this time", 0, 0 },
	CONFIG_END,
};
const struct verb_options options_schedule_add = { add_rows, sizeof(struct add_options), NULL };

static int check_schedule(const struct schedule_record *schedule)
{
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	if (schedule_is_job(schedule->name))
		failure_set(&why, FAILURE_INVALID, "choose a name without a slash",
			    "such names belong to the jobs of a manifest");
	else if (streq(schedule->name, PROTECT_HEAL) || streq(schedule->name, PROTECT_STANDBY))
		failure_set(&why, FAILURE_INVALID, "choose another name, or run `ployzctl protect`",
			    "this name is for a schedule of `protect`");
	else if (!schedule->timeout)
		failure_set(&why, FAILURE_INVALID, "write a duration such as 30m",
			    "the time limit is 0");
	else if (schedule->on_outage && (schedule->on_outage < SCHEDULE_OUTAGE_MIN_USEC ||
					 schedule->on_outage > SCHEDULE_OUTAGE_MAX_USEC))
		failure_set(&why, FAILURE_INVALID, "write a duration from 1s to 1h",
			    "--on-outage is out of range");
	else
		times_check(schedule->times, (int64_t)(time_now_usec() / 1000000), &why);
	if (!failure_is_set(&why))
		return 0;
	return session_refuse(FAILURE_INVALID, why.hint, "cannot add schedule %s: %s",
			      schedule->name, why.message);
}

static void print_added(const struct ployzctl *ctl, struct schedule_record *added)
{
	const struct timetable_row row = { .name = added->name, .stored = added };
	const int64_t now_s = (int64_t)(time_now_usec() / 1000000);
	_cleanup_free_ char *next = status_due_text(times_next(added->times, now_s));

	if (ctl->options.json)
		session_json_value(status_schedule_json(&row));
	else if (added->paused)
		terminal_line(
			stdout,
			"schedule %s exists, and is paused; run `ployzctl schedule resume %s`",
			added->name, added->name);
	else
		terminal_line(stdout,
			      "schedule %s runs next at %s; try it now with `ployzctl schedule run "
			      "%s`",
			      added->name, next, added->name);
}

int verb_schedule_add(struct ployzctl *ctl, const struct command *command)
{
	const struct add_options *options = command->options;
	_cleanup_(schedule_record_freep) struct schedule_record *added = NULL;
	_cleanup_(schedule_record_freep) struct schedule_record *wanted =
		codec_new(&schedule_record_schema);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(schedulable_names_clear) struct schedulable_names names = { 0 };
	int code = 0;

	wanted->name = xstrdup(command->words[0]);
	wanted->times = codec_copy(&times_schema, &options->times);
	wanted->timeout = options->timeout;
	wanted->on_outage = options->on_outage;
	wanted->command = strv_copy(command->words + 1);
	code = check_schedule(wanted);
	if (!code)
		code = schedulable_parse(ctl, wanted, &names);
	if (!code)
		code = session_open(ctl);
	if (!code)
		code = schedulable_resolve(ctl, wanted, &names);
	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_SCHEDULE_ADD, wanted, CHANGE_USEC, &added, &failure) < 0)
		return await_report(ctl, &failure);
	if (!added->times || !added->command)
		return session_refuse(FAILURE_UNKNOWN, "run `ployzctl schedule ls`",
				      "cannot add schedule %s: timerd's answer is incomplete",
				      wanted->name);
	print_added(ctl, added);
	return EXIT_DONE;
}

/* --- pause, resume and rm */

static int change(struct ployzctl *ctl, char *name, enum schedule_action action, const char *done)
{
	const struct schedule_ref ref = { .name = name, .action = action };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const int code = ctl->bus ? 0 : session_open(ctl);

	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_SCHEDULE_CHANGE, &ref, CHANGE_USEC, NULL, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json)
		session_json(&schedule_ref_schema, &ref);
	else
		terminal_line(stdout, "schedule %s %s", name, done);
	return EXIT_DONE;
}

int verb_schedule_pause(struct ployzctl *ctl, const struct command *command)
{
	return change(ctl, command->words[0], SCHEDULE_PAUSE, "paused");
}

int verb_schedule_resume(struct ployzctl *ctl, const struct command *command)
{
	int code = 0;

	for (char **name = command->words; !code && *name; name++)
		code = schedule_argument(*name);
	for (char **name = command->words; !code && *name; name++)
		code = change(ctl, *name, SCHEDULE_RESUME, "resumed");
	return code;
}

int verb_schedule_rm(struct ployzctl *ctl, const struct command *command)
{
	return change(ctl, command->words[0], SCHEDULE_REMOVE, "removed");
}

/* --- run */

/* A machine that cannot run the schedule has started nothing, so the next one is asked. */
static int start(struct ployzctl *ctl, char *name, struct schedule_run **ret,
		 struct failure *failure)
{
	const struct schedule_ref ref = { .name = name };
	int r = await_answer(ctl, SUBJECT_SCHEDULE_RUN, &ref, CHANGE_USEC, ret, failure);

	/* Another machine may be writing the first state of a new schedule. */
	if (failure->code == FAILURE_STALE && await_pause(ctl, POLL_MAX_USEC) == 0) {
		failure_clear(failure);
		r = await_answer(ctl, SUBJECT_SCHEDULE_RUN, &ref, CHANGE_USEC, ret, failure);
	}
	for (size_t i = 0; i < ctl->names.n_members && !ctl->options.machine; i++) {
		const struct member *member = ctl->names.members[i];
		_cleanup_(failure_clear) struct failure other = FAILURE_INIT;

		if (failure->code != FAILURE_NOT_READY && failure->code != FAILURE_UNREACHABLE)
			break;
		if (!member_takes_part(member) || streq(member->id, ctl->machine))
			continue;
		r = await_machine(ctl, SUBJECT_SCHEDULE_RUN, member->id, &ref, CHANGE_USEC, ret,
				  &other);
		if (other.code != FAILURE_NOT_READY && other.code != FAILURE_UNREACHABLE)
			failure_move(failure, &other);
	}
	return r;
}

static int read_state(struct ployzctl *ctl, const char *name, struct schedule_state **ret,
		      struct failure *failure)
{
	_cleanup_free_ char *key = schedule_key(name);
	_cleanup_free_ char *subject = subject_make(SUBJECT_SCHEDULE_STATE, key, NULL);

	return await_entry(ctl, STREAM_STATUS, subject, 0, &schedule_state_schema, (void *)ret,
			   failure);
}

/* Returns the run that is in progress, which the caller owns, or NULL. */
static struct schedule_run *read_running(struct ployzctl *ctl, const char *name)
{
	_cleanup_(schedule_state_freep) struct schedule_state *state = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct schedule_run *last = NULL;

	read_state(ctl, name, &state, &failure);
	last = schedule_last_run(state);
	return last && last->outcome == RUN_RUNNING ? codec_copy(&schedule_run_schema, last) : NULL;
}

/* Sets *ret to a state in which the run has ended, or is no longer recorded. */
static int await_result(struct ployzctl *ctl, const char *name, int64_t number,
			struct schedule_state **ret, struct failure *failure)
{
	uint64_t pause_usec = POLL_FIRST_USEC, changed_usec = boot_now_usec();

	while (await_pause(ctl, pause_usec) == 0) {
		_cleanup_(schedule_state_freep) struct schedule_state *state = NULL;
		const struct schedule_run *run = NULL;
		int r = 0;

		failure_clear(failure);
		r = read_state(ctl, name, &state, failure);
		run = schedule_find_run(state, number);
		if (r == 0 && (!run || run->outcome != RUN_RUNNING)) {
			schedule_state_free(*ret);
			*ret = steal(state);
			return 0;
		}
		if (state && !(*ret && streq((*ret)->nonce, state->nonce))) {
			changed_usec = boot_now_usec();
			schedule_state_free(*ret);
			*ret = steal(state);
		}
		if (boot_now_usec() > changed_usec + SCHEDULE_ABANDONED_USEC + SILENT_USEC)
			return failure_set(failure, FAILURE_UNKNOWN, NEXT_STATUS,
					   "cannot follow run %lld of schedule %s: its record is "
					   "no longer renewed",
					   (long long)number, name);
		pause_usec = MIN2(pause_usec * 3 / 2, POLL_MAX_USEC);
	}
	return -EINTR;
}

static int print_result(struct ployzctl *ctl, const char *name, const struct schedule_run *run)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *result = status_run_text(run), *took = duration_human(run->took);

	if (ctl->options.json)
		session_json_value(schedule_run_json(ctl, name, run, &failure));
	else
		schedule_print_output(ctl, name, run, &failure);
	if (failure_is_set(&failure))
		session_report(&failure);
	if (!ctl->options.json)
		terminal_line(stdout, "schedule %s: run %lld on machine %s: %s%s%s", name,
			      (long long)run->number, run->machine, result,
			      run->took ? " after " : "", run->took ? took : "");
	if (run->outcome == RUN_UNKNOWN)
		return EXIT_UNKNOWN;
	return run->outcome == RUN_SUCCEEDED ? EXIT_DONE : EXIT_NO;
}

int schedule_run_now(struct ployzctl *ctl, char *name, bool quiet)
{
	_cleanup_free_ char *hint = xasprintf("run `ployzctl schedule show %s`", name);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(schedule_run_freep) struct schedule_run *started = NULL;
	_cleanup_(schedule_state_freep) struct schedule_state *state = NULL;
	const struct schedule_run *run = NULL;
	const int code = session_open(ctl);
	bool joins = false;

	if (code)
		return code;
	/* A run that has begun by itself serves a quiet caller as well. */
	joins = start(ctl, name, &started, &failure) < 0 && quiet &&
		failure.code == FAILURE_REFUSED;
	if (joins)
		started = read_running(ctl, name);
	if (!started)
		return await_report(ctl, &failure);
	terminal_status_set("run %lld of schedule %s", (long long)started->number, name);
	if (await_result(ctl, name, started->number, &state, &failure) < 0) {
		if (ctl->signalled)
			terminal_line(stderr, "run %lld continues; %s", (long long)started->number,
				      hint);
		return await_report(ctl, ctl->ended ? NULL : &failure);
	}
	run = schedule_find_run(state, started->number);
	if (!run)
		return session_refuse(FAILURE_UNKNOWN, hint,
				      "cannot follow run %lld of schedule %s: its record is gone",
				      (long long)started->number, name);
	/* A due run of `protect` may only have begun the copies. */
	if (joins && !run->operator_ && streq(name, PROTECT_STANDBY))
		return schedule_run_now(ctl, name, quiet);
	return quiet && run->outcome == RUN_SUCCEEDED ? EXIT_DONE : print_result(ctl, name, run);
}

int verb_schedule_run(struct ployzctl *ctl, const struct command *command)
{
	return schedule_run_now(ctl, command->words[0], false);
}
