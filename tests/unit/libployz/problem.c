/* Tests the list of problems, its timestamps and STATUS=, and the check of the clock. */
#include "lib/base/str.h"
#include "lib/daemon/check.h"
#include "tests/tap.h"

#define SECONDS 1000000ull
#define LINE "disk full; free space; then retry | engine\\u000aREADY=1 \xef\xbf\xbd"

static void test_list(void)
{
	_cleanup_(problem_list_clear) struct problem_list list = { 0 };
	_cleanup_free_ char *none = NULL, *status = NULL, *cut = NULL;

	none = problem_list_notification(&list, "running");
	is(none, "X_PLOYZ_PROBLEMS=\nSTATUS=running", "no problem, no status");
	problem_add(&list, PROBLEM_DISK_FULL, OBJECT_OF("a"),
		    next_step_new("free space; then retry"), "disk full");
	problem_add(&list, PROBLEM_DISK_FULL, OBJECT_OF("a"), next_step_new("wait"), "disk full");
	problem_add(&list, PROBLEM_ENGINE_UNREACHABLE, NULL, NEXT_NONE, "%s",
		    "engine\nREADY=1 \xff");
	is_int((long long)list.n_problems, 2, "a problem is listed once");
	is(list.problems[0].next, "free space; then retry", "with its first next step");
	status = problem_list_notification(&list, "running");
	is(status, "X_PLOYZ_PROBLEMS=" LINE "\nSTATUS=problem: " LINE,
	   "the status is one line of valid text");
	problem_add(&list, PROBLEM_MESH_BROKEN, NULL, NEXT_NONE, "%9000s", "long");
	cut = problem_list_notification(&list, "running");
	ok(strlen(cut) < 4000, "which fits into a notification");
}

static void test_remapped_users(void)
{
	_cleanup_(problem_list_clear) struct problem_list list = {};
	_cleanup_free_ char *status = nullptr;

	problem_add(&list, PROBLEM_ENGINE_REMAPS, nullptr, NEXT_NONE, "it remaps");
	status = problem_list_notification(&list, "running");
	ok(str_starts(status, "X_PLOYZ_PROBLEMS=\nSTATUS=problem: it remaps"),
	   "remapped users are shown, but do not prevent a start");
}

static void test_filling_disk(void)
{
	_cleanup_(problem_list_clear) struct problem_list list = { 0 };
	struct problem *problem =
		problem_add(&list, PROBLEM_DISK_FULL, OBJECT_OF("a"), NEXT_NONE, "91 %% are used");
	_cleanup_free_ char *text = NULL;

	problem->advisory = true;
	problem->device = xstrdup("8:1");
	text = problem_list_notification(&list, "running");
	is(text, "X_PLOYZ_PROBLEMS=\nSTATUS=problem: 91 % are used (the daemon still works)",
	   "a disk that is nearly full does not delay the start of `ployzctl dev`");
}

static void test_fields(void)
{
	_cleanup_(problem_list_clear) struct problem_list list = { 0 }, passed = { 0 };
	const struct failure stale = { .code = FAILURE_NO_QUORUM,
				       .message = (char *)"stale",
				       .hint = (char *)NEXT_STATUS };
	const struct problem *problem = problem_add(
		&list, PROBLEM_COPY_UNSETTLED, OBJECT_OF("shop", "data", NUMBER_TEXT(2)),
		next_local("run `x`"), "engine says: %s", "a; b");

	is(problem->what, "engine says: a; b", "a text with a semicolon stays whole");
	is(problem->next, "run `x`", "and is no part of the next step");
	is(problem->kind, "copy-unsettled", "the kind");
	is(problem->object, "shop/data/2", "the object");
	problem = problem_pass_on(&passed, problem, "m1", "agentd", problem_next(problem), "x");
	is(problem->object, "m1/agentd/shop/data/2",
	   "a problem that is passed on names its origin");
	ok(problem->local && streq(problem->kind, "copy-unsettled"), "and keeps its fields");
	ok(problem_add_failure(&list, PROBLEM_VIEW_STALE, NULL, &stale)->generic,
	   "a step that only refers to `status` is marked");
}

static void test_units(void)
{
	static const struct {
		const char *logs, *expected;
	} rows[] = {
		{ "/x/log", "see its log: /x/log/bus.log" },
		{ NULL,
		  "run `systemctl restart ployz-nats`, or see its log: journalctl -u ployz-nats" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(next_step_clear) struct next_step step = NEXT_NONE;

		next_use_logs(rows[i].logs);
		step = next_restart("nats");
		is(step.text, rows[i].expected, "a step names a unit only if there are units");
	}
}

static struct problem *add_peer(struct problem_list *list, const char *machine, const char *what)
{
	return problem_add(list, PROBLEM_PEER_UNREACHABLE, OBJECT_OF(machine), NEXT_NONE, "%s",
			   what);
}

static void test_dates(void)
{
	_cleanup_(problem_list_clear) struct problem_list before = { 0 }, list = { 0 };

	problem_date(add_peer(&before, "old", "it has 2 instances"), "yesterday");
	add_peer(&list, "new", "it has 2 instances");
	add_peer(&list, "old", "it has 3 instances");
	problem_date(add_peer(&list, "dated", "dated"), "at noon");
	problem_list_date(&list, &before, 60 * SECONDS);
	is(list.problems[0].since, "1970-01-01T00:01:00.000Z", "a new problem begins now");
	is(list.problems[1].since, "yesterday",
	   "a known one keeps its date, also with another text");
	is(list.problems[2].since, "at noon", "and so does one that has its own");
}

static void test_clock(void)
{
	static const struct {
		const char *name;
		uint64_t boot_s, offset_s;
		const char *expected;
	} steps[] = {
		{ "the first check", 1, 9000, NULL },
		{ "a small step", 2, 9030, NULL },
		{ "small steps do not add up", 3, 9060, NULL },
		{ "a jump", 4, 9091, "the clock has jumped forward by 31 s" },
		{ "the clock returns", 5, 9060, NULL },
		{ "a jump back", 100, 5460, "the clock has jumped back by 3600 s" },
		{ "it stays a problem", 699, 5460, "the clock has jumped back by 3600 s" },
		{ "for 10 minutes", 700, 5460, NULL },
		{ "then the new time counts", 701, 5460, NULL },
	};
	struct check_clock clock = { 0 };

	for (size_t i = 0; i < ARRAY_SIZE(steps); i++) {
		_cleanup_(problem_list_clear) struct problem_list list = { 0 };

		check_clock(&list, &clock, (steps[i].boot_s + steps[i].offset_s) * SECONDS,
			    steps[i].boot_s * SECONDS);
		is(list.n_problems ? list.problems[0].what : NULL, steps[i].expected,
		   steps[i].name);
	}
}

int main(void)
{
	test_list();
	test_filling_disk();
	test_remapped_users();
	test_fields();
	test_units();
	test_dates();
	test_clock();
	return tap_done();
}
