/* Tests the list of problems, its timestamps and STATUS=, and the check of the clock. */
#include "lib/base/str.h"
#include "lib/daemon/check.h"
#include "tests/tap.h"

#define SECONDS 1000000ull

static void test_list(void)
{
	_cleanup_(problem_list_clear) struct problem_list list = { 0 };
	_cleanup_free_ char *status = NULL, *cut = NULL;

	is(problem_list_status(&list), NULL, "no problem, no status");
	problem_add(&list, "disk full; free space; then retry");
	problem_add(&list, "disk full; wait");
	problem_add(&list, "%s", "engine\nREADY=1 \xff");
	is_int((long long)list.n_problems, 2, "a problem is listed once");
	is(list.problems[0].next, "free space; then retry", "the next step follows the first `;`");
	status = problem_list_status(&list);
	is(status, "problem: disk full; free space; then retry | engine\\u000aREADY=1 \xef\xbf\xbd",
	   "the status is one line of valid text");
	problem_add(&list, "%9000s", "long");
	cut = problem_list_status(&list);
	ok(strlen(cut) < 4000, "which fits into a notification");
}

static void test_dates(void)
{
	_cleanup_(problem_list_clear) struct problem_list before = { 0 }, list = { 0 };

	problem_date(problem_add(&before, "old; wait"), "yesterday");
	problem_add(&list, "new");
	problem_add(&list, "old; act");
	problem_date(problem_add(&list, "dated"), "at noon");
	problem_list_date(&list, &before, 60 * SECONDS);
	is(list.problems[0].since, "1970-01-01T00:01:00.000Z", "a new problem begins now");
	is(list.problems[1].since, "yesterday", "a known one keeps its date");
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
	test_dates();
	test_clock();
	return tap_done();
}
