/* Tests the times of schedules: the syntax, the next due times, and changes of the clocks. */
#include "lib/model/time/times.h"

#include <time.h>

#include "lib/base/str.h"

#include "tests/tap.h"

#define S 1000000ull
#define BERLIN "Europe/Berlin"

/* All times are in UTC. */
static const struct {
	const char *name;
	struct times times;
	const char *after, *due;
} sequences[] = {
	{ "an interval",
	  { NULL, 420 * S, NULL },
	  "1970-01-01 00:07",
	  "1970-01-01 00:14, 1970-01-01 00:21" },
	{ "a step",
	  { "*/25 * * * *", 0, NULL },
	  "2027-12-31 23:25",
	  "2027-12-31 23:50, 2028-01-01 00:00" },
	{ "a list",
	  { " 0\t1,10-20/10  * * * ", 0, "UTC" },
	  "2027-01-01 01:00",
	  "2027-01-01 10:00, 2027-01-01 20:00, 2027-01-02 01:00" },
	{ "names",
	  { "0 0 * FEB,march Sat-sun", 0, NULL },
	  "2027-01-01 00:00",
	  "2027-02-06 00:00, 2027-02-07 00:00, 2027-02-13 00:00" },
	{ "Sunday as 7", { "0 0 * * 7", 0, NULL }, "2027-01-01 00:00", "2027-01-03 00:00" },
	{ "either day",
	  { "0 0 13 * fri", 0, NULL },
	  "2027-01-01 00:00",
	  "2027-01-08 00:00, 2027-01-13 00:00" },
	{ "both days after `*`",
	  { "0 0 */2 * fri", 0, NULL },
	  "2027-01-01 00:00",
	  "2027-01-15 00:00" },
	{ "short months", { "0 0 31 * *", 0, NULL }, "2027-01-31 00:00", "2027-03-31 00:00" },
	{ "the longest wait", { "0 0 29 2 */7", 0, NULL }, "2088-02-29 00:00", "2128-02-29 00:00" },
	{ "@hourly", { "@hourly", 0, "Asia/Kathmandu" }, "2027-01-01 00:00", "2027-01-01 00:15" },
	{ "@daily", { "@daily", 0, BERLIN }, "2027-01-01 00:00", "2027-01-01 23:00" },
	{ "@midnight", { "@midnight", 0, NULL }, "2027-01-01 00:00", "2027-01-02 00:00" },
	{ "@weekly", { "@weekly", 0, NULL }, "2027-01-01 00:00", "2027-01-03 00:00" },
	{ "@monthly", { "@monthly", 0, NULL }, "2027-01-01 00:00", "2027-02-01 00:00" },
	{ "@yearly", { "@yearly", 0, NULL }, "2027-01-01 00:00", "2028-01-01 00:00" },
	{ "@annually", { "@annually", 0, NULL }, "2027-01-01 00:00", "2028-01-01 00:00" },
	{ "skipped times run once",
	  { "15,30 2 * * *", 0, BERLIN },
	  "2027-03-27 01:30",
	  "2027-03-28 01:00, 2027-03-29 00:15" },
	{ "a skipped time joins the next",
	  { "0 2,3 * * *", 0, BERLIN },
	  "2027-03-28 00:00",
	  "2027-03-28 01:00, 2027-03-29 00:00" },
	{ "a repeated time runs once",
	  { "30 2 * * *", 0, BERLIN },
	  "2027-10-30 12:00",
	  "2027-10-31 00:30, 2027-11-01 01:30" },
	{ "also seen from the repeated hour",
	  { "30 2 * * *", 0, BERLIN },
	  "2027-10-31 01:10",
	  "2027-11-01 01:30" },
	{ "hourly in spring",
	  { "30 * * * *", 0, BERLIN },
	  "2027-03-28 00:00",
	  "2027-03-28 00:30, 2027-03-28 01:30" },
	{ "hourly in autumn",
	  { "30 * * * *", 0, BERLIN },
	  "2027-10-31 00:00",
	  "2027-10-31 00:30, 2027-10-31 01:30, 2027-10-31 02:30" },
	{ "a skipped midnight",
	  { "0 */12 * * *", 0, "America/Havana" },
	  "2024-03-09 17:00",
	  "2024-03-10 05:00, 2024-03-10 16:00" },
	{ "a skipped day",
	  { "0 3 * * *", 0, "Pacific/Apia" },
	  "2011-12-29 13:00",
	  "2011-12-30 10:00, 2011-12-30 13:00" },
	{ "after the zone's table",
	  { "30 2 * * *", 0, BERLIN },
	  "2050-03-26 01:30",
	  "2050-03-27 01:00, 2050-03-28 00:30" },
};

static const struct {
	struct times times;
	const char *reason;
	bool decodes;
} refusals[] = {
	{ { NULL, 0, NULL }, "neither a cron expression nor", false },
	{ { "@daily", 10 * S, NULL }, "both a cron expression and", false },
	{ { NULL, 9 * S, NULL }, "shorter than 10 s", false },
	{ { NULL, 10 * S + 1000, NULL }, "whole number of seconds", false },
	{ { NULL, 8761 * S * 3600, NULL }, "longer than a year", false },
	{ { NULL, 10 * S, BERLIN }, "an interval has no time zone", false },
	{ { "", 0, NULL }, "has 0 fields", false },
	{ { "0 0 3 * * *", 0, NULL }, "none for seconds", false },
	{ { "0 3 * * *\n", 0, NULL }, "not one line", false },
	{ { "TZ=UTC 0 3 * * *", 0, NULL }, "begins with a time zone", false },
	{ { "@reboot", 0, NULL }, "@reboot is not supported", false },
	{ { "@every 5m", 0, NULL }, "`@every` is not a cron expression", false },
	{ { "@daily 3", 0, NULL }, "followed by other text", false },
	{ { "60 * * * *", 0, NULL }, "`60` is not a valid minute", false },
	{ { "0 24 * * *", 0, NULL }, "`24` is not a valid hour", false },
	{ { "0 0 0 * *", 0, NULL }, "`0` is not a valid day", false },
	{ { "0 0 * mon *", 0, NULL }, "`mon` is not a valid month", false },
	{ { "0 0 * * 1-8", 0, NULL }, "`8` is not a valid weekday", false },
	{ { "1,,2 * * * *", 0, NULL }, "lacks a value", false },
	{ { "0 22-2 * * *", 0, NULL }, "runs backwards", false },
	{ { "*/0 * * * *", 0, NULL }, "not between 1 and 60", false },
	{ { "*/90 * * * *", 0, NULL }, "not between 1 and 60", false },
	{ { "5/15 * * * *", 0, NULL }, "has no range", false },
	{ { "0 0 ? * 1", 0, NULL }, "Quartz", false },
	{ { "0 0 L * *", 0, NULL }, "Quartz", false },
	{ { "0 0 15W * *", 0, NULL }, "Quartz", false },
	{ { "0 0 * * fri#2", 0, NULL }, "Quartz", false },
	{ { "@daily", 0, "" }, "not the name of a time zone", false },
	{ { "@daily", 0, "Europe/../UTC" }, "not the name of a time zone", false },
	{ { "@daily", 0, "/UTC" }, "not the name of a time zone", false },
	{ { "@daily", 0, "localtime" }, "not the name of a time zone", false },
	{ { "@daily", 0, "Europe" }, "is unknown", true },
	{ { "@daily", 0, "Europe/Atlantis" }, "is unknown", true },
	{ { "0 0 30 2 *", 0, NULL }, "never due", true },
	{ { "0 * 31 4,6 *", 0, BERLIN }, "never due", true },
};

static void test_sequences(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(sequences); i++) {
		_cleanup_(strbuf_clear) struct strbuf due = STRBUF_INIT;
		struct tm date = { 0 };
		time_t at = strptime(sequences[i].after, "%F %R", &date) ? timegm(&date) : 0;
		char text[32];

		if (times_check(&sequences[i].times, at, NULL) < 0)
			strbuf_puts(&due, "refused");
		while (due.size < strlen(sequences[i].due)) {
			at = times_next(&sequences[i].times, at);
			if (!gmtime_r(&at, &date) ||
			    !strftime(text, sizeof(text), at % 60 ? "%F %T" : "%F %R", &date))
				break;
			strbuf_printf(&due, "%s%s", due.size ? ", " : "", text);
		}
		is(due.text, sequences[i].due, sequences[i].name);
	}
}

static void test_refusals(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(refusals); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		const struct times *times = &refusals[i].times;
		_cleanup_free_ char *json = codec_print(&times_schema, times);
		void *decoded = NULL;

		if (!ok(times_check(times, 0, &failure) == -EINVAL && failure.hint &&
				strstr(failure.message, refusals[i].reason) &&
				times_next(times, 0) == TIMES_NEVER,
			"refusal %zu: %s", i, refusals[i].reason))
			tap_show("got", failure.message);
		is_int(codec_parse(&times_schema, json, strlen(json), CODEC_STRICT, &decoded,
				   &failure) == 0,
		       refusals[i].decodes, "the schema checks only the syntax");
		times_free(decoded);
	}
}

int main(void)
{
	const struct times interval = { NULL, 10 * S, NULL }, nightly = { "0 3 * * *", 0, BERLIN };
	_cleanup_free_ char *interval_text = times_text(&interval);
	_cleanup_free_ char *nightly_text = times_text(&nightly);

	test_sequences();
	test_refusals();
	is(interval_text, "every 10s", "the text of an interval");
	is(nightly_text, "0 3 * * * Europe/Berlin", "the text of an expression");
	is_int(times_next(&interval, INT64_MIN), 0, "nothing is due before the epoch");
	is_int(times_next(&nightly, INT64_MIN), 7200, "also for an expression");
	is_int(times_next(&interval, TIMES_NEVER), TIMES_NEVER, "nothing is due after TIMES_NEVER");
	return tap_done();
}
