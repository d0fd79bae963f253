/* Tests when a process counts as one that keeps crashing. */
#include "lib/model/rules/crash-loop.h"

#include "tests/tap.h"

static const struct {
	int64_t exits;
	bool suspected, confirmed;
} counts[] = {
	{ 0, false, false }, { 1, false, false }, { 2, true, false },
	{ 3, true, true },   { 4, true, true },
};

static const struct {
	const char *name;
	struct instance instance;
	bool crashes;
} instances[] = {
	{ "two exits are no loop", { .state = INSTANCE_UNREADY, .recent_exits = 2 }, false },
	{ "three are", { .state = INSTANCE_UNREADY, .recent_exits = 3 }, true },
	{ "also while it is ready in between",
	  { .state = INSTANCE_READY, .recent_exits = 3 },
	  true },
	{ "restarts without `recent_exits` may be months old",
	  { .state = INSTANCE_UNREADY, .restarts = 50 },
	  false },
	{ "a finished instance is not started again",
	  { .state = INSTANCE_READY, .finished = true, .recent_exits = 3 },
	  false },
	{ "nor is a failed one", { .state = INSTANCE_FAILED, .recent_exits = 3 }, false },
	{ "nor one that is gone", { .state = INSTANCE_GONE, .recent_exits = 3 }, false },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(counts); i++) {
		const int64_t exits = counts[i].exits;

		ok(exits_are_crash_loop(exits, CRASH_LOOP_SUSPECTED) == counts[i].suspected,
		   "%lld exits: suspected is %d", (long long)exits, counts[i].suspected);
		ok(exits_are_crash_loop(exits, CRASH_LOOP_CONFIRMED) == counts[i].confirmed,
		   "%lld exits: confirmed is %d", (long long)exits, counts[i].confirmed);
	}
	for (size_t i = 0; i < ARRAY_SIZE(instances); i++)
		is_int(instance_keeps_crashing(&instances[i].instance), instances[i].crashes,
		       instances[i].name);
	return tap_done();
}
