/* Parses the arguments of --since, --until and --at, which are durations or points in time (pure).
 */
#include <ctype.h>
#include <time.h>

#include "ployzctl/core/syntax/syntax.h"

#define SECOND 1000000ull

/* Parses HH:MM[:SS[.FRACTION]] and ignores the fraction. Returns the rest of `text`, or NULL. */
static const char *clock_parse(const char *text, struct tm *tm)
{
	text = strptime(text, "%H:%M", tm);
	if (!text || *text != ':')
		return text;
	text = strptime(text, ":%S", tm);
	if (text && text[0] == '.' && isdigit((unsigned char)text[1]))
		text += 1 + strspn(text + 1, "0123456789");
	return text;
}

/* strptime accepts any day up to 31, and timegm would carry the excess into the next month. */
static bool date_exists(struct tm tm)
{
	int day = tm.tm_mday;

	timegm(&tm);
	return tm.tm_mday == day;
}

/* Parses a date, a time of day, or both, with an optional zone. Returns -1 if `text` is invalid. */
static time_t instant_parse(const char *text, time_t now)
{
	struct tm tm, zone = { 0 };

	localtime_r(&now, &tm);
	tm.tm_hour = tm.tm_min = tm.tm_sec = 0;
	tm.tm_isdst = -1;
	if (strspn(text, "0123456789") == strlen("YYYY")) {
		text = strptime(text, "%Y-%m-%d", &tm);
		if (!text || !date_exists(tm))
			return -1;
		if (*text == 'T' || *text == ' ')
			text = clock_parse(text + 1, &tm);
	} else {
		text = clock_parse(text, &tm);
	}
	if (!text)
		return -1;
	if (!*text)
		return mktime(&tm);
	if (streq(text, " UTC"))
		return timegm(&tm);
	/* The name of the local zone, as since_format() prints it. */
	tzset();
	for (tm.tm_isdst = 0; *text == ' ' && tm.tm_isdst < 2; tm.tm_isdst++)
		if (streq(text + 1, tzname[tm.tm_isdst]))
			return mktime(&tm);
	text = strptime(text, "%z", &zone);
	return text && !*text ? timegm(&tm) - zone.tm_gmtoff : -1;
}

/* Returns 0 for a duration, 1 for a point in time, or a negative errno. */
static int when_parse(const char *option, const char *text, uint64_t now_usec, uint64_t *ret_usec,
		      struct failure *failure)
{
	uint64_t age;
	time_t instant;

	if (duration_parse(text, &age) == 0) {
		*ret_usec = now_usec - MIN2(age, now_usec);
		return 0;
	}
	instant = instant_parse(text, (time_t)(now_usec / SECOND));
	if (instant < 0)
		return failure_set(failure, FAILURE_INVALID,
				   "use a value such as 10m, 2d, 14:30 or 2026-01-31T14:30:00Z",
				   "cannot use %s '%s': not a duration or a time", option, text);
	*ret_usec = (uint64_t)instant * SECOND;
	return 1;
}

int since_parse(const char *text, uint64_t now_usec, uint64_t *ret_usec, struct failure *failure)
{
	uint64_t usec = 0;
	const int r = when_parse("--since", text, now_usec, &usec, failure);

	if (r < 0)
		return r;
	if (usec > now_usec)
		return failure_set(failure, FAILURE_INVALID, "specify an earlier time",
				   "cannot use --since '%s': the time is in the future", text);
	*ret_usec = usec;
	return 0;
}

int since_parse_until(const char *text, uint64_t now_usec, uint64_t *ret_usec,
		      struct failure *failure)
{
	const int r = when_parse("--until", text, now_usec, ret_usec, failure);

	if (r > 0)
		*ret_usec += SECOND - 1;
	return MIN2(r, 0);
}

int since_parse_at(const char *text, uint64_t now_usec, uint64_t *ret_usec, struct failure *failure)
{
	const int r = when_parse("--at", text, now_usec, ret_usec, failure);

	if (r >= 0 && *ret_usec > now_usec) {
		_cleanup_free_ char *at = since_format(*ret_usec);

		return failure_set(failure, FAILURE_INVALID,
				   "write an earlier time, with its date if that is not today",
				   "cannot use --at '%s': %s is in the future", text, at);
	}
	if (r > 0)
		*ret_usec += SECOND - 1;
	return MIN2(r, 0);
}

char *since_format(uint64_t usec)
{
	const time_t seconds = (time_t)(usec / SECOND);
	char text[64] = "";
	struct tm tm;

	if (localtime_r(&seconds, &tm))
		strftime(text, sizeof(text), "%Y-%m-%d %H:%M:%S %Z", &tm);
	return xstrdup(text);
}
