/* Takes this machine's turn for each schedule: writes what is due unless another machine is first,
 * and starts the runs that it has claimed. */
#include "timerd/timerd.h"

struct turn {
	uint64_t changed_usec; /* when the state last changed; boot-time clock */
	uint64_t ready_usec;   /* when this machine may write what is due; 0: nothing is */
	uint64_t idle_usec;  /* until then, nothing is due unless the store or the clock changes */
	int64_t last_number; /* of the last run on any machine */
	uint64_t last_usec;  /* when that run was first seen */
	struct writer writer;
	struct schedule_record *claimed; /* as it was when the pending write claimed a run */
	int64_t number;			 /* of that run */
	struct bus_call *call;		 /* of the operator who has asked for it, or NULL */
	struct run *run;
};

static struct turn *turn_of(struct timerd *timerd, const char *name)
{
	struct turn *turn = map_get(&timerd->turns, name);

	if (!turn) {
		turn = xmalloc(sizeof(*turn));
		*turn = (struct turn){ .changed_usec = boot_now_usec(),
				       .writer = { .timerd = timerd } };
		map_put(&timerd->turns, name, turn);
	}
	return turn;
}

static void turn_free(void *value)
{
	struct turn *turn = value;

	if (!turn)
		return;
	if (turn->call)
		bus_call_drop(turn->call);
	write_clear(&turn->writer);
	schedule_record_free(turn->claimed);
	run_free(turn->run);
	free(turn);
}

void turn_changed(struct timerd *timerd, const char *name)
{
	const struct schedule_run *last =
		schedule_last_run(timetable_state(map_get(&timerd->timetable.rows, name)));
	struct turn *turn = turn_of(timerd, name);

	turn->changed_usec = boot_now_usec();
	if (last && last->number != turn->last_number) {
		turn->last_number = last->number;
		turn->last_usec = turn->changed_usec;
	}
	turn->ready_usec = turn->idle_usec = 0;
}

void turns_reconsider(struct timerd *timerd)
{
	for (struct map_item *i = NULL; (i = map_next(&timerd->turns, i));)
		((struct turn *)i->value)->idle_usec = 0;
}

bool turn_is_writing(const struct timerd *timerd, const char *name)
{
	const struct turn *turn = map_get(&timerd->turns, name);

	return turn &&
	       (turn->writer.cas || turn->claimed || (turn->run && run_has_ended(turn->run)));
}

bool turn_is_running(const struct timerd *timerd, const char *name)
{
	const struct turn *turn = map_get(&timerd->turns, name);

	return turn && turn->run;
}

struct due_input turn_input(struct timerd *timerd, const struct timetable_row *row)
{
	const uint64_t changed_usec = turn_of(timerd, row->name)->changed_usec;

	return (struct due_input){ .row = row,
				   .machine = timerd->machine,
				   .now_s = now_s(),
				   .generation = projection_applied(timerd->projection)->generation,
				   .unchanged_usec = boot_now_usec() - changed_usec };
}

/* --- writing */

static void on_erased(enum stream_outcome outcome, _unused_ uint64_t sequence,
		      const struct failure *failure, _unused_ void *userdata)
{
	if (outcome != STREAM_DONE)
		log_warning("cannot erase the output of a removed schedule: %s; it expires after "
			    "90 days",
			    failure->message);
}

static void erase_outputs(const struct timerd *timerd, const struct timetable_row *row)
{
	for (size_t i = 0; i < row->state->n_runs; i++) {
		const struct schedule_run *run = &row->state->runs[i];
		_cleanup_free_ char *subject = output_subject(row->name, run->number);
		const struct stream_append append = { subject, "{}", 2, STREAM_ANY, 0 };

		if (run->has_output)
			stream_append(timerd->daemon->bus, &append, on_erased, NULL, NULL);
	}
}

void turn_write(struct timerd *timerd, const struct timetable_row *row,
		struct schedule_state *state, struct bus_call *call)
{
	struct turn *turn = turn_of(timerd, row->name);
	const struct schedule_run *last = schedule_last_run(state);

	if (row->state && !streq(row->state->id, state->id))
		erase_outputs(timerd, row);
	if (last && last->outcome == RUN_RUNNING) {
		turn->claimed = codec_copy(&schedule_record_schema, timetable_schedule(row));
		turn->number = last->number;
	}
	turn->call = call;
	turn->ready_usec = turn->idle_usec = 0;
	write_state(&turn->writer, row, state);
}

static void answer(struct turn *turn)
{
	const struct schedule_run run = { .number = turn->number, .exit_code = -1 };

	if (turn->writer.stored)
		bus_call_ok(steal(turn->call), &run);
	else if (turn->writer.conflict)
		bus_call_failf(steal(turn->call), FAILURE_STALE, NEXT_REPEAT,
			       "cannot run schedule %s: another machine has just changed its runs",
			       turn->claimed->name);
	else
		bus_call_fail(steal(turn->call), &turn->writer.failure);
}

/* A claim whose outcome is unknown starts nothing, and is later recorded as unknown. */
static void end_claim(struct timerd *timerd, struct turn *turn)
{
	if (turn->writer.stored)
		turn->run = run_start(timerd, turn->claimed, turn->number, !turn->call,
				      turn->writer.begun_usec);
	if (turn->call)
		answer(turn);
	schedule_record_free(steal(turn->claimed));
}

/* --- deciding */

/* A schedule that seems to be gone may be in an entry that cannot be decoded. */
static bool may_take_part(const struct timerd *timerd, const struct timetable_row *row)
{
	const struct schedule_record *schedule = timetable_schedule(row);
	_cleanup_(operator_record_freep) struct operator_record *scopes = NULL;

	if (timerd->daemon->stopping || !map_get(&timerd->keyring.members, timerd->machine))
		return false;
	if (!schedule)
		return !timerd->timetable.errors.count;
	scopes = schedule_scopes(schedule->namespaces, schedule->cluster);
	return follow_may_act(timerd, scopes, NULL);
}

/* Returns whether the machines before this one have had their time, and the view and the clock can
 * be trusted. */
static bool is_ready(struct timerd *timerd, struct turn *turn, const char *name)
{
	const uint64_t now_usec = boot_now_usec();
	bool fresh = false;

	if (!turn->ready_usec)
		turn->ready_usec = now_usec + due_stagger_usec(&timerd->keyring.members,
							       timerd->machine, name);
	if (now_usec < turn->ready_usec) {
		timer_arm_within(timerd->wake, turn->ready_usec - now_usec);
		return false;
	}
	timer_arm_within(timerd->wake, RETRY_USEC);
	if (!projection_is_live(timerd->projection) || !write_may_follow(&turn->writer))
		return false;
	/* After a long wait for the clock, the last check of the view is too old. */
	if (now_usec > turn->ready_usec + FRESH_USEC)
		turn->ready_usec = now_usec;
	fresh = follow_is_fresh(timerd, turn->ready_usec);
	return clock_verdict(timerd->clock) == CLOCK_AGREES && fresh;
}

/* Returns whether an outage makes a run due now, and otherwise wakes the daemon when it does. */
static bool has_outage(struct timerd *timerd, const struct turn *turn,
		       const struct timetable_row *row)
{
	const struct schedule_record *schedule = timetable_schedule(row);
	const uint64_t now_usec = boot_now_usec();
	uint64_t due_usec = UINT64_MAX;

	if (schedule && schedule->on_outage)
		due_usec = outages_due_usec(timerd, schedule->on_outage, turn->last_usec);
	if (schedule && timetable_heals_at_shutdown(row))
		due_usec = MIN2(due_usec, due_shutdown_usec(timerd->announced_usec,
							    schedule->on_outage, turn->last_usec));
	if (due_usec > now_usec && due_usec != UINT64_MAX)
		timer_arm_within(timerd->wake, due_usec - now_usec);
	return due_usec <= now_usec;
}

static void decide(struct timerd *timerd, struct turn *turn, const struct timetable_row *row)
{
	const uint64_t fraction_usec = time_now_usec() % SECOND_USEC;
	struct due_input input = turn_input(timerd, row);
	uint64_t wait_usec = UINT64_MAX;
	_cleanup_(schedule_state_freep) struct schedule_state *state = NULL;

	input.outage = has_outage(timerd, turn, row);
	if (may_take_part(timerd, row))
		state = due_decide(&input, &wait_usec);
	if (state) {
		if (is_ready(timerd, turn, row->name))
			turn_write(timerd, row, state, NULL);
		return;
	}
	turn->ready_usec = 0;
	if (wait_usec == UINT64_MAX)
		turn->idle_usec = UINT64_MAX;
	else
		turn->idle_usec = boot_now_usec() + wait_usec -
				  (wait_usec > fraction_usec ? fraction_usec : 0);
}

void turns_advance(struct timerd *timerd)
{
	const uint64_t now_usec = boot_now_usec();
	const int64_t offset_usec = clock_offset_usec();

	if (llabs(offset_usec - timerd->offset_usec) > (int64_t)SECOND_USEC) {
		timerd->offset_usec = offset_usec;
		turns_reconsider(timerd);
	}
	for (struct map_item *i = NULL; (i = map_next(&timerd->timetable.rows, i));) {
		const struct timetable_row *row = i->value;
		struct turn *turn = turn_of(timerd, row->name);

		if (turn->writer.cas)
			continue;
		if (turn->claimed)
			end_claim(timerd, turn);
		if (turn->run && !run_advance(turn->run, row))
			run_free(steal(turn->run));
		if (!turn->run && (turn->idle_usec <= now_usec || has_outage(timerd, turn, row)))
			decide(timerd, turn, row);
		if (turn->idle_usec > now_usec && turn->idle_usec != UINT64_MAX)
			timer_arm_within(timerd->wake, turn->idle_usec - now_usec);
	}
	for (struct map_item *i = NULL; (i = map_next(&timerd->turns, i));)
		if (!map_get(&timerd->timetable.rows, i->key))
			turn_free(map_remove(&timerd->turns, i->key));
}

size_t turns_running(const struct timerd *timerd)
{
	size_t count = 0;

	for (struct map_item *i = NULL; (i = map_next(&timerd->turns, i));)
		count += ((const struct turn *)i->value)->run != NULL;
	return count;
}

void turns_stop(struct timerd *timerd, const char *reason)
{
	for (struct map_item *i = NULL; (i = map_next(&timerd->turns, i));) {
		const struct turn *turn = i->value;

		if (turn->run)
			run_stop(turn->run, reason);
	}
}

void turns_free(struct timerd *timerd)
{
	map_clear(&timerd->turns, turn_free);
}
