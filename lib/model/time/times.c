/* Checks the times of a schedule, and computes the next one. */
#include "lib/model/time/times.h"

#include <stdio.h>

#include "lib/base/str.h"
#include "lib/model/time/cron.h"
#include "lib/model/time/tzfile.h"

#define SECOND_USEC 1000000ull
#define EVERY_MIN_USEC (10 * SECOND_USEC)
#define EVERY_MAX_USEC (365 * SECOND_USEC * 86400)
#define CRON_MAX_BYTES 512
#define ZONE_MAX_BYTES 64
#define HINT_ZONE "use a name that `timedatectl list-timezones` prints, such as Europe/Berlin"

static int check_interval(const struct times *times, struct failure *failure)
{
	if (times->every < EVERY_MIN_USEC)
		return failure_set(failure, FAILURE_INVALID, "use 10s or more",
				   "the interval is shorter than 10 s");
	if (times->every > EVERY_MAX_USEC)
		return failure_set(failure, FAILURE_INVALID, "use 8760h or less",
				   "the interval is longer than a year");
	if (times->every % SECOND_USEC)
		return failure_set(failure, FAILURE_INVALID, "round it",
				   "the interval is not a whole number of seconds");
	if (times->zone)
		return failure_set(failure, FAILURE_INVALID,
				   "remove the zone, or give a cron expression instead",
				   "an interval has no time zone");
	return 0;
}

/* Checks the syntax, and sets `ret` if there is an expression. */
static int parse(const struct times *times, struct cron *ret, struct failure *failure)
{
	if (times->cron && times->every)
		return failure_set(failure, FAILURE_INVALID, "remove one of them",
				   "both a cron expression and an interval are given");
	if (times->every)
		return check_interval(times, failure);
	if (!times->cron)
		return failure_set(failure, FAILURE_INVALID,
				   "give an expression such as `0 3 * * *`, or an interval of 10s "
				   "or more",
				   "neither a cron expression nor an interval is given");
	if (strlen(times->cron) > CRON_MAX_BYTES)
		return failure_set(failure, FAILURE_INVALID, "use ranges and steps",
				   "the cron expression is longer than %d bytes", CRON_MAX_BYTES);
	if (times->zone &&
	    (strlen(times->zone) > ZONE_MAX_BYTES || !tzfile_name_valid(times->zone)))
		return failure_set(failure, FAILURE_INVALID, HINT_ZONE,
				   "`%s` is not the name of a time zone", times->zone);
	return cron_parse(times->cron, ret, failure);
}

static int check_syntax(const void *object, struct failure *failure)
{
	struct cron cron;

	return parse(object, &cron, failure);
}

static const struct codec_field times_fields[] = {
	FIELD(struct times, cron, CODEC_STRING, .note = "cron expression; excludes `every`"),
	FIELD(struct times, every, CODEC_DURATION, .flags = CODEC_OMIT,
	      .note = "interval, from 10 s to a year"),
	FIELD(struct times, zone, CODEC_STRING, .note = "time zone of `cron`; absent: UTC"),
	FIELD_END,
};
const struct codec_schema times_schema = SCHEMA(times, .check = check_syntax);

/* Reading a zone takes ten times as long as using it, so each thread keeps the last one for a
 * second. `ret` is valid until the thread's next call. */
static int read_cached(const char *name, const struct tzfile **ret)
{
	static __thread struct {
		char name[ZONE_MAX_BYTES + 1];
		struct tzfile *zone;
		uint64_t read_usec;
	} last;
	uint64_t now_usec = boot_now_usec();

	if (!streq(last.name, name) || now_usec - last.read_usec >= SECOND_USEC) {
		struct tzfile *zone;
		int r = tzfile_read(name, &zone);

		if (r < 0)
			return r;
		tzfile_free(last.zone);
		last.zone = zone;
		last.read_usec = now_usec;
		snprintf(last.name, sizeof(last.name), "%s", name);
	}
	*ret = last.zone;
	return 0;
}

/* Leaves `ret` NULL for UTC, which needs no file. */
static int read_zone(const char *name, const struct tzfile **ret, struct failure *failure)
{
	int r = !name || streq(name, "UTC") ? 0 : read_cached(name, ret);

	if (r == -ENOENT)
		return failure_set(failure, FAILURE_INVALID,
				   HINT_ZONE ", and check that the package tzdata is installed",
				   "the time zone `%s` is unknown", name);
	if (r < 0)
		return failure_set(failure, FAILURE_INVALID, "reinstall the package tzdata",
				   TZFILE_DIRECTORY "/%s is unreadable (%s)", name, strerror(-r));
	return 0;
}

/* Returns the first time after `after_s` at which the zone's clock shows a match. */
static int64_t next_shown(const struct cron *cron, const struct tzfile *zone, int64_t after_s)
{
	while (after_s < CRON_END_S) {
		struct tzfile_period period = tzfile_period(zone, after_s + 1);
		int64_t reading_s = cron_next(cron, after_s + period.offset_s);

		if (reading_s == CRON_NEVER)
			break;
		if (reading_s - period.offset_s < period.end_s)
			return reading_s - period.offset_s;
		after_s = period.end_s - 1;
	}
	return TIMES_NEVER;
}

/* Returns the highest reading of the zone's clock up to `until_s`. It is an earlier one if the
 * clock has just been set back. */
static int64_t highest_reading(const struct tzfile *zone, int64_t until_s)
{
	int64_t highest_s = INT64_MIN;

	for (int64_t at_s = until_s - 2 * TZFILE_OFFSET_MAX_S; at_s <= until_s;) {
		struct tzfile_period period = tzfile_period(zone, at_s);
		int64_t last_s = MIN2(period.end_s - 1, until_s);

		highest_s = MAX2(highest_s, last_s + period.offset_s);
		at_s = period.end_s;
	}
	return highest_s;
}

/* Returns the first time after `after_s` at which the zone's clock reaches or passes a match that
 * it has not reached before. */
static int64_t next_reached(const struct cron *cron, const struct tzfile *zone, int64_t after_s)
{
	int64_t reading_s = cron_next(cron, highest_reading(zone, after_s));

	if (reading_s == CRON_NEVER)
		return TIMES_NEVER;
	for (int64_t at_s = after_s + 1;;) {
		struct tzfile_period period = tzfile_period(zone, at_s);

		if (reading_s - period.offset_s < period.end_s)
			return MAX2(at_s, reading_s - period.offset_s);
		at_s = period.end_s;
	}
}

/* Returns the next due time, or a negative errno. */
static int64_t find_next(const struct times *times, int64_t after_s, struct failure *failure)
{
	const struct tzfile *zone = NULL;
	struct cron cron;

	if (parse(times, &cron, failure) < 0 || read_zone(times->zone, &zone, failure) < 0)
		return -EINVAL;
	if (after_s >= CRON_END_S)
		return TIMES_NEVER;
	after_s = MAX2(after_s, -1);
	if (times->every) {
		int64_t every_s = (int64_t)(times->every / SECOND_USEC);

		return (after_s + every_s) / every_s * every_s;
	}
	return cron_is_hourly(&cron) ? next_shown(&cron, zone, after_s)
				     : next_reached(&cron, zone, after_s);
}

int times_check(const struct times *times, int64_t now_s, struct failure *failure)
{
	int64_t next_s = find_next(times, now_s, failure);

	if (next_s == TIMES_NEVER)
		return failure_set(failure, FAILURE_INVALID, "choose a day that the month has",
				   "the schedule is never due");
	return next_s < 0 ? (int)next_s : 0;
}

int64_t times_next(const struct times *times, int64_t after_s)
{
	int64_t next_s = find_next(times, after_s, NULL);

	return next_s < 0 ? TIMES_NEVER : next_s;
}

char *times_text(const struct times *times)
{
	_cleanup_free_ char *every = NULL;

	if (times->cron)
		return times->zone ? xasprintf("%s %s", times->cron, times->zone)
				   : xstrdup(times->cron);
	every = duration_format(times->every);
	return xasprintf("every %s", every);
}
