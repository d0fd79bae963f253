/* Fuzzes the parser of cron expressions, and the search for the next due time.
 *
 * The first byte selects the zone, the next four the minute to start from, and the rest is the
 * expression.
 *
 * covers: lib/model/time/cron.c lib/model/time/times.c
 *
 * options: -max_len=600 */
#include "lib/model/time/times.h"

#include "tests/unit/fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
	static char *const zones[] = { NULL, "Europe/Berlin", "Australia/Lord_Howe",
				       "Pacific/Apia" };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct cursor c = { data, data + size };
	struct times times = { .zone = zones[cursor_byte(&c) % ARRAY_SIZE(zones)] };
	_cleanup_free_ char *text = NULL;
	int64_t after_s = 0, next_s;

	for (int i = 0; i < 4; i++)
		after_s = after_s * 256 + cursor_byte(&c) * 60ll;
	times.cron = text = cursor_string(&c);
	next_s = times_next(&times, after_s);
	if (times_check(&times, after_s, &failure) < 0) {
		HOLDS(next_s == TIMES_NEVER && failure.message && failure.hint);
		return 0;
	}
	HOLDS(next_s > after_s && next_s != TIMES_NEVER);
	/* Machines that ask at different times must find the same due time. */
	HOLDS(times_next(&times, after_s + (next_s - after_s) / 2) == next_s);
	HOLDS(times_next(&times, next_s - 1) == next_s);
	return 0;
}
