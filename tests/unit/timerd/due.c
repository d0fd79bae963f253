/* Tests which run is claimed, and what is recorded of the others, as time passes and machines fail.
 */
#include "timerd/timerd.h"

#include "tests/tap.h"

#define T0 1800000000 /* a multiple of an hour */
#define EVERY_MINUTE "{\"every\":\"1m\"}"
#define EVERY_DAY "{\"cron\":\"0 8 * * *\"}" /* T0 is at 08:00 UTC */

static struct timetable timetable;
static uint64_t sequence, wait_usec;
static int64_t generation;

static void put(enum subject_id kind, const char *key, const char *text)
{
	_cleanup_free_ char *subject = subject_make(kind, key, NULL);
	const struct stream_entry entry = { subject, ++sequence, 0, text, text ? strlen(text) : 0 };

	timetable_take(&timetable, &entry);
}

static void put_schedule(const char *times, const char *more, int64_t at_s)
{
	_cleanup_free_ char *at = time_format((uint64_t)(T0 + at_s) * SECOND_USEC);
	_cleanup_free_ char *text =
		xasprintf("{\"name\":\"s\",\"times\":%s,\"command\":[\"heal\"],%s,\"at\":\"%s\","
			  "\"nonce\":\"n%lld\"}",
			  times, more, at, (long long)at_s);

	put(SUBJECT_SCHEDULE, "s", text);
}

static struct timetable_row *row(void)
{
	return map_get(&timetable.rows, "s");
}

/* Lets a machine write what it finds due. Returns whether it has written. */
static bool turn(const char *machine, int64_t at_s, uint64_t unchanged_s)
{
	const struct due_input input = {
		row(), machine, T0 + at_s, generation, unchanged_s * SECOND_USEC, false
	};
	_cleanup_(schedule_state_freep) struct schedule_state *state =
		due_decide(&input, &wait_usec);
	_cleanup_free_ char *text = state ? codec_print(&schedule_state_schema, state) : NULL;

	if (state)
		put(SUBJECT_SCHEDULE_STATE, "s", text);
	return state;
}

static void succeed(void)
{
	schedule_last_run(row()->state)->outcome = RUN_SUCCEEDED;
}

static void has_runs(const char *expected, const char *name)
{
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	const struct schedule_state *state = row()->state;

	strbuf_puts(&text, "");
	for (size_t i = 0; state && i < state->n_runs; i++) {
		const struct schedule_run *run = &state->runs[i];

		strbuf_printf(&text, "%s%s %lld", i ? ", " : "", run_outcome_names[run->outcome],
			      (long long)(run->due_s - T0));
		if (run->last_due_s)
			strbuf_printf(&text, "-%lld", (long long)(run->last_due_s - T0));
	}
	is(text.text, expected, name);
}

static void begin(const char *times)
{
	timetable_clear(&timetable);
	generation = 1;
	put_schedule(times, "\"id\":\"a\"", 5);
	turn("m1", 6, 0);
}

static void one_run_at_a_time(void)
{
	begin(EVERY_MINUTE);
	ok(!turn("m1", 10, 0), "nothing is written before the first due time");
	is_int((long long)wait_usec, 50 * SECOND_USEC, "  for which timerd sleeps");
	turn("m1", 60, 0);
	has_runs("running 60", "a due run is claimed");
	ok(!turn("m2", 61, 1), "another machine does not claim it again");
	ok(!turn("m2", 125, 9), "nor the next one, while the claim is renewed");
	succeed();
	turn("m2", 250, 0);
	has_runs("succeeded 60, missed 120-180, running 240", "only the last due time runs late");
	turn("m1", 310, 60);
	has_runs("succeeded 60, missed 120-180, unknown 240, running 300",
		 "a claim that is not renewed has an unknown outcome");
	turn("m1", 301, 0);
	has_runs("succeeded 60, missed 120-180, unknown 240, unknown 300",
		 "so has that of a timerd that was restarted, and the run is not repeated");
}

static void lateness(void)
{
	begin(EVERY_DAY);
	turn("m1", 86400 + 3600, 0);
	has_runs("running 86400", "a run may be an hour late");
	succeed();
	turn("m1", 2 * 86400 + 3601, 0);
	has_runs("succeeded 86400, missed 172800", "but no more");
	ok(!turn("m2", 2 * 86400 + 3602, 0), "and it is recorded once");
}

static void changes(void)
{
	begin(EVERY_MINUTE);
	put_schedule(EVERY_MINUTE, "\"id\":\"a\",\"paused\":true", 30);
	turn("m1", 31, 0);
	ok(!turn("m1", 600, 0), "a paused schedule does not run");
	put_schedule(EVERY_MINUTE, "\"id\":\"a\"", 659);
	turn("m1", 662, 0);
	has_runs("running 660", "it has missed nothing, and runs what is due after the resume");
	succeed();
	put_schedule(EVERY_MINUTE, "\"id\":\"b\"", 700);
	turn("m1", 701, 0);
	has_runs("", "a namesake does not inherit the runs");
	put(SUBJECT_SCHEDULE, "s", "{\"name\":\"s\",\"action\":\"remove\"}");
	ok(turn("m1", 800, 0) && !row()->state->id, "the record of a removed schedule is emptied");
	ok(!turn("m1", 900, 0), "once");
}

static void lost_records(void)
{
	begin(EVERY_MINUTE);
	generation++;
	turn("m1", 130, 0);
	has_runs("unknown 60-120", "a new generation of the store repeats no run");
	put(SUBJECT_SCHEDULE_STATE, "s", NULL);
	turn("m1", 250, 0);
	has_runs("unknown 60-240", "nor does a store that has lost the record");
	turn("m1", 300, 0);
	has_runs("unknown 60-240, running 300", "the next run happens");

	begin("{\"cron\":\"@yearly\"}");
	ok(turn("m1", 31 * 86400, 0), "the record is written again before the store drops it");

	begin(EVERY_MINUTE);
	turn("m1", 400 * 86400, 0);
	succeed();
	turn("m1", 70, 0);
	turn("m1", 120, 0);
	is_int(schedule_last_run(row()->state)->due_s, T0 + 120,
	       "runs continue after the correction of a clock that was ahead");
}

static void retention(void)
{
	begin(EVERY_MINUTE);
	for (int64_t minute = 1; minute <= 50; minute++) {
		turn("m1", 60 * minute, 0);
		succeed();
	}
	is_int((long long)row()->state->n_runs, SCHEDULE_RUNS_MAX, "the record has the last runs");
	is_int(row()->state->runs[0].number, 31, "  and their numbers continue");
}

static void put_head(const char *lineage)
{
	_cleanup_free_ char *text = xasprintf(
		"{\"namespace\":\"pr\",%s\"services\":[{\"name\":\"mail\",\"schedule\":{\"every\":"
		"\"1m\"}}]}",
		lineage);

	put(SUBJECT_NAMESPACE, "pr", text);
}

static void jobs(void)
{
	const struct timetable_row *job = NULL;

	put_head("");
	job = map_get(&timetable.rows, "pr/mail");
	ok(timetable_schedule(job) && !timetable_is_paused(job), "a job of a namespace runs");
	put_head("\"lineage\":{\"source\":\"shop\",\"deploy\":\"d1\"},");
	job = map_get(&timetable.rows, "pr/mail");
	ok(timetable_is_paused(job), "that of a branch is paused");
	put(SUBJECT_SCHEDULE, "pr_mail", "{\"name\":\"pr/mail\",\"branch\":\"d1\"}");
	ok(!timetable_is_paused(job), "until it is resumed");
	put_head("\"lineage\":{\"source\":\"shop\",\"deploy\":\"d2\"},");
	ok(timetable_is_paused(job), "which does not hold for the next branch with that name");
	put_head("\"first_revision\":3,\"former_branch\":\"d1\",");
	ok(timetable_is_paused(job), "nor after a rollback to the removed branch");
	put_head("");
	put(SUBJECT_SCHEDULE, "pr_mail", "{\"name\":\"pr/mail\",\"paused\":true}");
	ok(timetable_is_paused(job), "a job is paused");
	put_head("\"first_revision\":3,");
	ok(!timetable_is_paused(job), "but not that of the next namespace with that name");
}

static void stagger(void)
{
	_cleanup_(map_clear_borrowed) struct map members = MAP_INIT;
	uint64_t first = UINT64_MAX, last = 0;

	for (int i = 0; i < 200; i++)
		map_put(&members, NUMBER_TEXT(i), &members);
	for (struct map_item *i = NULL; (i = map_next(&members, i));) {
		const uint64_t usec = due_stagger_usec(&members, i->key, "s");

		first = MIN2(first, usec);
		last = MAX2(last, usec);
	}
	ok(first == 0 && last <= 5 * SECOND_USEC, "200 machines try within 5 s, the first at once");
}

static void outages(void)
{
	static const struct {
		const char *name;
		uint64_t run_s, due_s; /* the outage begins at 100 s, and the delay is 5 s */
	} rows[] = {
		{ "a run is due after the delay", 0, 105 },
		{ "one that has begun too early does not count", 102, 105 },
		{ "that of a machine that has noticed the outage first counts", 104, 110 },
		{ "the delay doubles", 110, 120 },
		{ "times that have passed are not made up for", 200, 260 },
		{ "the runs end", 420, UINT64_MAX / SECOND_USEC },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is_int((long long)(due_outage_usec(100 * SECOND_USEC, 5 * SECOND_USEC,
						   rows[i].run_s * SECOND_USEC) /
				   SECOND_USEC),
		       (long long)rows[i].due_s, rows[i].name);
}

static void shutdowns(void)
{
	static const struct {
		const char *name;
		uint64_t announced_s, run_s, due_s;
	} rows[] = {
		{ "no run is due without an announcement", 0, 0, UINT64_MAX / SECOND_USEC },
		{ "one is due at an announcement, also just after a run", 100, 99, 100 },
		{ "and again after the delay", 100, 100, 105 },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		is_int((long long)(due_shutdown_usec(rows[i].announced_s * SECOND_USEC,
						     5 * SECOND_USEC, rows[i].run_s * SECOND_USEC) /
				   SECOND_USEC),
		       (long long)rows[i].due_s, rows[i].name);
}

int main(void)
{
	one_run_at_a_time();
	lateness();
	changes();
	lost_records();
	retention();
	jobs();
	stagger();
	outages();
	shutdowns();
	timetable_clear(&timetable);
	return tap_done();
}
