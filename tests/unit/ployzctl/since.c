/* Tests the durations and times that --since and --at accept. */
#include "ployzctl/core/syntax/syntax.h"

#include <time.h>

#include "tests/tap.h"

#define NOW "2026-07-10T12:00:00.000Z"
#define INVALID "not a duration or a time"

/* The local zone is one hour ahead of UTC in winter, and two in summer. */
static const struct {
	const char *text, *expected;
} rows[] = {
	{ "0s", NOW },
	{ "0d", NOW },
	{ "90s", "2026-07-10T11:58:30.000Z" },
	{ "2d", "2026-07-08T12:00:00.000Z" },
	{ "1d12h", "2026-07-09T00:00:00.000Z" },
	{ "1w", "2026-07-03T12:00:00.000Z" },
	{ "36500d", "1970-01-01T00:00:00.000Z" },
	{ "2026-07-01", "2026-06-30T22:00:00.000Z" },
	{ "2026-01-31", "2026-01-30T23:00:00.000Z" },
	{ "2026-01-31T14:30", "2026-01-31T13:30:00.000Z" },
	{ "2026-01-31 14:30:05", "2026-01-31T13:30:05.000Z" },
	{ "2026-01-31T14:30:05Z", "2026-01-31T14:30:05.000Z" },
	{ "2026-01-31T14:30:05.9Z", "2026-01-31T14:30:05.000Z" },
	{ "2026-01-31T14:30-05:00", "2026-01-31T19:30:00.000Z" },
	{ "1970-01-01T00:00:00Z", "1970-01-01T00:00:00.000Z" },
	{ "09:15", "2026-07-10T07:15:00.000Z" },
	{ "14:00:00", NOW },
	{ "14:00:01", "the time is in the future" },
	{ "106751992d", INVALID },
	{ "2dx", INVALID },
	{ "d", INVALID },
	{ "10", INVALID },
	{ "2026", INVALID },
	{ "", INVALID },
	{ "25:00", INVALID },
	{ "09:15:", INVALID },
	{ "09:15:00.Z", INVALID },
	{ "2026-02-30", INVALID },
	{ "2026-01-31T", INVALID },
	{ "2026-01-31T14:30Zx", INVALID },
	{ "1969-01-01", INVALID },
};

static const struct {
	const char *text, *expected;
} at_rows[] = {
	{ "10m", "2026-07-10T11:50:00.000Z" },
	{ "13:02", "2026-07-10T11:02:00.999Z" },
	{ "2026-03-01 14:02", "2026-03-01T13:02:00.999Z" },
	{ "2026-03-01T14:02:03.456Z", "2026-03-01T14:02:03.999Z" },
	{ "14:02", "2026-07-10 14:02:00 CEST is in the future" },
	{ "2026-03-01 14:02:03 UTC", "2026-03-01T14:02:03.999Z" },
	{ "2025-10-26 02:30:00 CEST", "2025-10-26T00:30:00.999Z" },
	{ "2025-10-26 02:30:00 CET", "2025-10-26T01:30:00.999Z" },
	{ "2026-03-01 14:02:03 JST", INVALID },
	{ "noon", INVALID },
};

static void check_at(uint64_t now)
{
	for (size_t i = 0; i < ARRAY_SIZE(at_rows); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_free_ char *name = xasprintf("--at '%s'", at_rows[i].text), *got = NULL;
		uint64_t at;

		if (since_parse_at(at_rows[i].text, now, &at, &failure) == 0)
			got = time_format(at);
		else
			got = xstrdup(strstr(failure.message, "': ") + strlen("': "));
		is(got, at_rows[i].expected, name);
	}
}

int main(void)
{
	uint64_t now;

	setenv("TZ", "CET-1CEST,M3.5.0,M10.5.0/3", 1);
	tzset();
	time_parse(NOW, &now);
	check_at(now);
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_free_ char *name = xasprintf("--since '%s'", rows[i].text), *got = NULL;
		uint64_t since;

		if (since_parse(rows[i].text, now, &since, &failure) == 0)
			got = time_format(since);
		else
			got = xstrdup(strstr(failure.message, "': ") + strlen("': "));
		is(got, rows[i].expected, name);
	}
	return tap_done();
}
