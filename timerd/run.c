/* Runs ployzctl for a run that this machine has claimed, renews the claim, and stores the result.
 */
#include "timerd/timerd.h"

#include "lib/model/rules/protection.h"

#define GRACE_USEC (30 * SECOND_USEC)	  /* for a deploy to cancel, or a container to stop */
#define LOST_GRACE_USEC (5 * SECOND_USEC) /* when another machine may soon start the next run */

struct run {
	struct timerd *timerd;
	char *name, *id; /* of the schedule */
	int64_t number;
	uint64_t timeout_usec;
	uint64_t begun_usec, renewed_usec; /* boot-time clock */
	struct subprocess *subprocess;	   /* NULL: it has ended */
	char *reason;			   /* why it was stopped, or NULL */
	int level;			   /* of its start and its success in the log */
	bool timed_out;
	enum run_outcome outcome;
	int status;
	uint64_t took_usec;
	char *output; /* NULL: none, or no longer to be stored */
	bool has_output;
	struct bus_request *append; /* of the output */
	struct writer writer;
	bool last_write; /* the writer has the result, and not a renewal */
};

/* The exit code of a command that was stopped does not show what it has done: a process may exit
 * with 0 on SIGTERM, and a deploy continues without its client. */
static enum run_outcome outcome_of(const struct run *run)
{
	if (run->timed_out)
		return RUN_FAILED;
	if (run->reason)
		return RUN_UNKNOWN;
	return run->status == 0 ? RUN_SUCCEEDED : RUN_FAILED;
}

static void on_end(int status, const char *output, void *userdata)
{
	struct run *run = userdata;

	run->status = status;
	run->took_usec = (boot_now_usec() - run->begun_usec) / 1000 * 1000;
	run->output = *output ? xstrdup(output) : NULL;
	subprocess_free(steal(run->subprocess));
	if (status < 0 && !run->reason)
		run->reason = xstrdup("ployzctl was killed, or could not be started");
	run->outcome = outcome_of(run);
	log_write(run->outcome == RUN_SUCCEEDED ? run->level : LOG_WARNING, NULL,
		  "schedule %s: run %lld: %s", run->name, (long long)run->number,
		  run_outcome_names[run->outcome]);
	deferred_schedule(run->timerd->advance);
}

struct run *run_start(struct timerd *timerd, const struct schedule_record *schedule, int64_t number,
		      bool due, uint64_t claimed_usec)
{
	_cleanup_(strv_freep) char **command = schedule_command(schedule);
	struct run *run = xmalloc(sizeof(*run));

	*run = (struct run){ .timerd = timerd,
			     .name = xstrdup(schedule->name),
			     .id = xstrdup(schedule->id),
			     .number = number,
			     .level = due && protection_is_routine(schedule) ? LOG_DEBUG : LOG_INFO,
			     .timeout_usec = schedule->timeout,
			     .begun_usec = boot_now_usec(),
			     .renewed_usec = claimed_usec,
			     .writer = { .timerd = timerd } };
	/* agentd enforces the limit of a job from its start, before which it may wait as long. */
	if (schedule_is_job(run->name))
		run->timeout_usec *= 2;
	log_write(run->level, NULL, "schedule %s: run %lld started", run->name, (long long)number);
	run->subprocess = command_start(timerd, run->name, due, command,
					run->timeout_usec + 2 * GRACE_USEC, on_end, run);
	return run;
}

static void stop(struct run *run, const char *reason, uint64_t grace_usec)
{
	if (!run->subprocess)
		return;
	if (!run->reason)
		run->reason = xstrdup(reason);
	subprocess_stop(run->subprocess, grace_usec);
}

void run_stop(struct run *run, const char *reason)
{
	stop(run, reason, LOST_GRACE_USEC);
}

bool run_has_ended(const struct run *run)
{
	return !run->subprocess;
}

void run_free(struct run *run)
{
	if (!run)
		return;
	subprocess_free(run->subprocess);
	bus_request_cancel(run->append);
	write_clear(&run->writer);
	free(run->name);
	free(run->id);
	free(run->reason);
	free(run->output);
	free(run);
}

/* Returns the run's record in `state` (borrowed), or NULL. */
static struct schedule_run *record_in(const struct run *run, const struct schedule_state *state)
{
	struct schedule_run *record = schedule_find_run(state, run->number);

	return record && streq(state->id, run->id) && streq(record->machine, run->timerd->machine)
		       ? record
		       : NULL;
}

/* Returns whether that time has come, and otherwise wakes the daemon then. */
static bool has_come(const struct run *run, uint64_t at_usec)
{
	const uint64_t now_usec = boot_now_usec();

	if (now_usec < at_usec)
		timer_arm_within(run->timerd->wake, at_usec - now_usec);
	return now_usec >= at_usec;
}

static void supervise(struct run *run, const struct timetable_row *row)
{
	const struct timerd *timerd = run->timerd;
	const struct schedule_record *schedule = timetable_schedule(row);
	const struct schedule_run *record = record_in(run, row->state);
	const bool claimed = record && record->outcome == RUN_RUNNING;

	if (has_come(run, run->begun_usec + run->timeout_usec)) {
		_cleanup_free_ char *limit = duration_human(run->timeout_usec);
		_cleanup_free_ char *reason = xasprintf("it was stopped at its limit of %s", limit);

		run->timed_out |= !run->reason;
		stop(run, reason, GRACE_USEC);
	}
	if (projection_is_live(timerd->projection) && !(schedule && streq(schedule->id, run->id)))
		stop(run, "its schedule was removed", GRACE_USEC);
	if (has_come(run, run->renewed_usec + GIVE_UP_USEC) ||
	    (!claimed && stream_follow_is_live(timerd->states)))
		stop(run, "it was stopped because its machine had lost the store", LOST_GRACE_USEC);
	if (claimed && has_come(run, run->renewed_usec + RENEW_USEC) &&
	    write_may_follow(&run->writer)) {
		_cleanup_(schedule_state_freep) struct schedule_state *state =
			codec_copy(&schedule_state_schema, row->state);

		write_state(&run->writer, row, state);
	}
}

static void on_output(enum stream_outcome outcome, _unused_ uint64_t sequence,
		      const struct failure *failure, void *userdata)
{
	struct run *run = userdata;

	run->append = NULL;
	run->has_output = outcome == STREAM_DONE;
	if (!run->has_output) {
		_cleanup_free_ char *before = steal(run->reason);

		run->reason = xasprintf("%s%sits output cannot be stored: %s", before ?: "",
					before ? ", and " : "", failure->message);
	}
	deferred_schedule(run->timerd->advance);
}

static void store_output(struct run *run)
{
	_cleanup_free_ char *output = steal(run->output);
	_cleanup_free_ char *subject = output_subject(run->name, run->number);
	_cleanup_free_ char *text =
		output_seal(&run->timerd->keyring, run->name, run->number, output);
	const struct stream_append append = { subject, text, strlen(text), STREAM_ANY, 0 };

	stream_append(run->timerd->daemon->bus, &append, on_output, run, &run->append);
}

/* The result also replaces `unknown`, which another machine may have written meanwhile. */
static void store_result(struct run *run, const struct timetable_row *row)
{
	_cleanup_(schedule_state_freep) struct schedule_state *state =
		codec_copy(&schedule_state_schema, row->state);
	struct schedule_run *record = record_in(run, state);

	record->outcome = run->outcome;
	record->exit_code = MAX2(run->status, -1);
	record->took = run->took_usec;
	record->has_output = run->has_output;
	free(record->reason);
	record->reason = xstrdup(run->reason);
	run->last_write = true;
	write_state(&run->writer, row, state);
}

bool run_advance(struct run *run, const struct timetable_row *row)
{
	if (run->writer.stored && run->last_write)
		return false;
	if (run->writer.stored)
		run->renewed_usec = run->writer.begun_usec;
	if (run->subprocess) {
		supervise(run, row);
		return true;
	}
	if (run->append || !write_may_follow(&run->writer) ||
	    !follow_is_fresh(run->timerd, run->begun_usec + run->took_usec))
		return true;
	if (!record_in(run, row->state)) {
		log_warning("cannot store the result of run %lld of schedule %s: the store no "
			    "longer has its record",
			    (long long)run->number, run->name);
		return false;
	}
	if (run->output)
		store_output(run);
	else
		store_result(run, row);
	return true;
}
