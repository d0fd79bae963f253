/* Decides what the record of a schedule's runs must become: which due times were missed, and which
 * one is claimed (pure). */
#include "timerd/timerd.h"

/* The due times after a change are run if the change is this recent. An older one may have had runs
 * whose records are lost, or may be dated by a wrong clock. */
#define CHANGE_S 30
/* PLOYZ_STATUS drops an entry after 90 days. */
#define REWRITE_S (30 * 24 * 3600LL)

/* The first runs may fail, or come before a machine's engine has started. */
#define OUTAGE_RUNS 7U
/* The machines notice an outage at slightly different times. */
#define OUTAGE_SKEW_USEC 1500000ULL

#define STAGGER_USEC 250000ULL /* between the first machines */
#define STAGGER_RANKS 12
#define STAGGER_REST_USEC 10000ULL /* between the others, so that 200 have tried within 5 s */

static struct schedule_run *add_run(struct schedule_state *state, enum run_outcome outcome,
				    int64_t due_s)
{
	const int64_t number = state->n_runs ? schedule_last_run(state)->number + 1 : 1;
	struct schedule_run *run = NULL;

	while (state->n_runs >= SCHEDULE_RUNS_MAX) {
		codec_clear(&schedule_run_schema, state->runs);
		memmove(state->runs, state->runs + 1, --state->n_runs * sizeof(*state->runs));
	}
	run = array_add(state->runs, state->n_runs);
	*run = (struct schedule_run){
		.number = number, .outcome = outcome, .due_s = due_s, .exit_code = -1
	};
	return run;
}

static struct schedule_run *claim(struct schedule_state *state, const struct due_input *input,
				  int64_t due_s)
{
	struct schedule_run *run = add_run(state, RUN_RUNNING, due_s);

	run->machine = xstrdup(input->machine);
	run->started = time_format((uint64_t)input->now_s * SECOND_USEC);
	return run;
}

/* Returns the last due time in (after_s, until_s], or 0 if there is none. */
static int64_t last_due(const struct times *times, int64_t after_s, int64_t until_s)
{
	int64_t last_s = times_next(times, after_s), high_s = until_s;

	if (last_s > until_s)
		return 0;
	/* No due time is in (high_s, until_s]. */
	while (last_s < high_s) {
		const int64_t middle_s = last_s + (high_s - last_s) / 2;
		const int64_t next_s = times_next(times, middle_s);

		if (next_s <= until_s)
			last_s = next_s;
		else
			high_s = middle_s;
	}
	return last_s;
}

/* Gives the due times up to `until_s` one record. */
static void skip(struct schedule_state *state, const struct times *times, int64_t until_s,
		 enum run_outcome outcome, const char *reason)
{
	const int64_t last_s = last_due(times, state->through_s, until_s);

	if (last_s) {
		struct schedule_run *run =
			add_run(state, outcome, times_next(times, state->through_s));

		run->last_due_s = last_s == run->due_s ? 0 : last_s;
		run->reason = xstrdup(reason);
	}
	state->through_s = MAX2(state->through_s, until_s);
}

static const char *missed_reason(const struct schedule_state *state, int64_t due_s)
{
	const struct schedule_run *last = schedule_last_run(state);
	uint64_t started_usec = 0;

	if (last && last->started && time_parse(last->started, &started_usec) == 0 &&
	    ((last->outcome == RUN_UNKNOWN && !last->took) ||
	     started_usec + last->took >= (uint64_t)due_s * SECOND_USEC))
		return "the previous run had not ended";
	return "the store had no quorum, or no machine could run it";
}

static void take_due(struct schedule_state *state, const struct times *times,
		     const struct due_input *input)
{
	const int64_t due_s = last_due(times, state->through_s, input->now_s);
	const bool in_time = input->now_s - due_s <= SCHEDULE_LATE_S;

	if (!due_s)
		return;
	skip(state, times, due_s - in_time, RUN_MISSED,
	     missed_reason(state, times_next(times, state->through_s)));
	if (in_time)
		claim(state, input, due_s);
	state->through_s = due_s;
}

/* Moves `through_s` past the times that are not to be run: those before a change of the schedule,
 * and those whose runs the store may have forgotten. */
static void rebase(struct schedule_state *state, const struct due_input *input)
{
	const struct timetable_row *row = input->row;
	const struct schedule_record *schedule = timetable_schedule(row);
	_cleanup_free_ char *basis = timetable_basis(row);
	const int64_t changed_s = timetable_changed_s(row);

	if (!streq(state->id, schedule->id)) {
		codec_clear(&schedule_state_schema, state);
		state->id = xstrdup(schedule->id);
	}
	if (!streq(state->basis, basis)) {
		free(state->basis);
		state->basis = steal(basis);
		state->through_s = MAX2(state->through_s, MIN2(changed_s, input->now_s));
		if (changed_s < input->now_s - CHANGE_S && !timetable_is_paused(row))
			skip(state, schedule->times, input->now_s, RUN_UNKNOWN,
			     "no machine has recorded it, or the store has lost its record");
	} else if (state->generation != input->generation && !timetable_is_paused(row)) {
		skip(state, schedule->times, input->now_s, RUN_UNKNOWN,
		     "the store was replaced, and may have lost the record of a run");
	}
	state->generation = input->generation;
	/* The clocks were ahead, and the schedule would be silent until they have caught up. */
	if (state->through_s > input->now_s + SCHEDULE_LATE_S)
		state->through_s = input->now_s;
}

/* Returns whether the last run still counts as running. */
static bool settle(struct schedule_state *state, const struct due_input *input)
{
	struct schedule_run *last = schedule_last_run(state);
	const bool own = last && streq(last->machine, input->machine);

	if (!last || last->outcome != RUN_RUNNING)
		return false;
	if (!own && input->unchanged_usec < SCHEDULE_ABANDONED_USEC)
		return true;
	last->outcome = RUN_UNKNOWN;
	last->reason = xstrdup(own ? "its timerd was restarted, or has lost the store"
				   : "its machine has stopped reporting");
	return false;
}

static struct schedule_state *copy_state(const struct timetable_row *row)
{
	return row->state ? codec_copy(&schedule_state_schema, row->state)
			  : codec_new(&schedule_state_schema);
}

static bool differs(const struct schedule_state *a, const struct schedule_state *b)
{
	_cleanup_free_ char *text_a = codec_print(&schedule_state_schema, a);
	_cleanup_free_ char *text_b = codec_print(&schedule_state_schema, b);

	return !streq(text_a, text_b);
}

struct schedule_state *due_decide(const struct due_input *input, uint64_t *ret_wait_usec)
{
	const struct timetable_row *row = input->row;
	const struct schedule_record *schedule = timetable_schedule(row);
	_cleanup_(schedule_state_freep) struct schedule_state *state = copy_state(row);

	*ret_wait_usec = UINT64_MAX;
	if (settle(state, input)) {
		*ret_wait_usec = SCHEDULE_ABANDONED_USEC - input->unchanged_usec;
		return NULL;
	}
	if (!schedule)
		return state->id ? codec_new(&schedule_state_schema) : NULL;
	if (timetable_is_paused(row) && !state->id)
		return NULL;
	rebase(state, input);
	if (!timetable_is_paused(row)) {
		const int64_t next_s = times_next(schedule->times, state->through_s);

		take_due(state, schedule->times, input);
		if (input->outage &&
		    !(state->n_runs && schedule_last_run(state)->outcome == RUN_RUNNING))
			claim(state, input, input->now_s);
		if (next_s > input->now_s)
			*ret_wait_usec =
				(uint64_t)MIN2(next_s - input->now_s, REWRITE_S) * SECOND_USEC;
	}
	if (row->state && !differs(state, row->state) &&
	    llabs(input->now_s - state->written_s) < REWRITE_S)
		return NULL;
	state->written_s = input->now_s;
	return steal(state);
}

struct schedule_state *due_claim_now(const struct due_input *input, const char *operator_)
{
	_cleanup_(schedule_state_freep) struct schedule_state *state = copy_state(input->row);

	if (settle(state, input))
		return NULL;
	rebase(state, input);
	claim(state, input, input->now_s)->operator_ = xstrdup(operator_ ?: "unknown operator");
	state->written_s = input->now_s;
	return steal(state);
}

uint64_t due_outage_usec(uint64_t changed_usec, uint64_t delay_usec, uint64_t run_usec)
{
	for (unsigned i = 0; i < OUTAGE_RUNS; i++)
		if (changed_usec + (delay_usec << i) > run_usec + OUTAGE_SKEW_USEC)
			return changed_usec + (delay_usec << i);
	return UINT64_MAX;
}

uint64_t due_shutdown_usec(uint64_t announced_usec, uint64_t delay_usec, uint64_t run_usec)
{
	if (!announced_usec)
		return UINT64_MAX;
	return announced_usec > run_usec ? announced_usec
					 : due_outage_usec(announced_usec, delay_usec, run_usec);
}

/* Each schedule has its own order of the machines, which spreads the runs. */
uint64_t due_stagger_usec(const struct map *members, const char *machine, const char *name)
{
	_cleanup_free_ char *own_text = xasprintf("%s %s", name, machine);
	_cleanup_free_ char *own = hash_hex(own_text, strlen(own_text));
	uint64_t rank = 0;

	for (struct map_item *i = NULL; (i = map_next(members, i));) {
		_cleanup_free_ char *text = xasprintf("%s %s", name, i->key);
		_cleanup_free_ char *other = hash_hex(text, strlen(text));

		rank += strcmp(other, own) < 0;
	}
	return MIN2(rank, STAGGER_RANKS) * STAGGER_USEC + rank * STAGGER_REST_USEC;
}
