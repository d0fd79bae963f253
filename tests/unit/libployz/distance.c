/* Tests the round trip that time limits allow for. */
#include "lib/bus/distance.h"

#include "tests/tap.h"

#define MSEC 1000ULL
#define M1 "ployz.v1.m1.agentd.status"
#define M1_OTHER "ployz.v1.m1.dnsd.status"
#define M2 "ployz.v1.m2.agentd.status"
#define PLAN "ployz.v1.m1.placerd.plan"
#define ANSWER(subject, sent, answered) { subject, false, (sent) * MSEC, (answered) * MSEC }

static const struct {
	const char *what;
	struct distance_sample samples[3];
	long long expected_msec;
} rows[] = {
	{ "a near cluster gets nothing", { ANSWER(M1, 0, 19) }, 0 },
	{ "the farthest machine counts", { ANSWER(M1, 0, 1), ANSWER(M2, 0, 240) }, 240 },
	{ "so does the store", { ANSWER("$JS.ployz.API.STREAM.INFO.PLOYZ_INTENT", 0, 200) }, 200 },
	{ "work is no distance", { ANSWER(PLAN, 0, 700) }, 0 },
	{ "a challenge needs no work", { { PLAN, true, 0, 200 * MSEC } }, 200 },
	{ "one slow daemon is no distance", { ANSWER(M1, 0, 1), ANSWER(M1_OTHER, 0, 900) }, 0 },
	{ "a longer way counts by half", { ANSWER(M1, 0, 100), ANSWER(M1, 100, 400) }, 200 },
	{ "a shorter way counts at once", { ANSWER(M1, 0, 300), ANSWER(M1, 300, 301) }, 0 },
	{ "the estimate has a limit", { ANSWER(M1, 0, 4000) }, 1000 },
	{ "a machine that is no longer asked is forgotten",
	  { ANSWER(M2, 0, 240), ANSWER(M1, 130000, 130001) },
	  0 },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		struct distance distance = { MAP_INIT };
		uint64_t now_usec = 0;

		for (const struct distance_sample *at = rows[i].samples; at->subject; at++) {
			distance_take(&distance, at);
			now_usec = at->answered_usec;
		}
		is_int((long long)(distance_usec(&distance, now_usec) / MSEC),
		       rows[i].expected_msec, rows[i].what);
		distance_clear(&distance);
	}
	return tap_done();
}
