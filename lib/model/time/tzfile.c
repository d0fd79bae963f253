/* Reads a time zone's file, and finds the zone's offset from UTC at a given time. */
#include "lib/model/time/tzfile.h"

#include <ctype.h>
#include <endian.h>
#include <time.h>

#include "lib/base/file.h"

#define FILE_MAX_BYTES 65536
#define CAPITALS "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
#define LETTERS CAPITALS "abcdefghijklmnopqrstuvwxyz"
#define TYPE_BYTES 6 /* an offset, a flag and the index of an abbreviation */
#define DAY_S 86400ll

/* A yearly change of the clocks: on a weekday of a month, or on a day of the year. */
struct change {
	char form; /* `M`; `J` if `day` counts from 1 and omits 29 February; otherwise 0 */
	int month, week, day;
	int64_t time_s; /* by the clock before the change; may be negative or exceed a day */
};

struct tzfile {
	struct tzfile_period *periods; /* ascending */
	size_t count;
	/* The rule for the time after the last of `periods`. */
	int64_t standard_s, summer_s;
	bool has_summer;
	struct change start, end;
};

/* --- The rule, in the syntax of the variable TZ: `CET-1CEST,M3.5.0,M10.5.0/3` */

static bool skip(const char **at, char c)
{
	if (**at != c)
		return false;
	(*at)++;
	return true;
}

static bool take_number(const char **at, int min, int max, int *ret)
{
	const char *start = *at;

	for (*ret = 0; isdigit((unsigned char)**at) && *ret <= max; (*at)++)
		*ret = *ret * 10 + (**at - '0');
	return *at > start && *ret >= min && *ret <= max;
}

static bool take_time(const char **at, int hours_max, int64_t *ret_s)
{
	int hours, minutes = 0, seconds = 0;
	bool negative = !skip(at, '+') && skip(at, '-');

	if (!take_number(at, 0, hours_max, &hours) ||
	    (skip(at, ':') && !take_number(at, 0, 59, &minutes)) ||
	    (skip(at, ':') && !take_number(at, 0, 59, &seconds)))
		return false;
	*ret_s = (negative ? -1 : 1) * (hours * 3600ll + minutes * 60ll + seconds);
	return true;
}

/* The rule counts offsets westwards. */
static bool take_offset(const char **at, int64_t *ret_s)
{
	if (!take_time(at, 24, ret_s))
		return false;
	*ret_s = -*ret_s;
	return true;
}

static bool skip_abbreviation(const char **at)
{
	bool quoted = skip(at, '<');
	size_t length = strspn(*at, quoted ? LETTERS "0123456789+-" : LETTERS);

	*at += length;
	return length > 0 && (!quoted || skip(at, '>'));
}

static bool take_change(const char **at, struct change *change)
{
	bool valid;

	if (!skip(at, ','))
		return false;
	if (skip(at, 'M')) {
		change->form = 'M';
		valid = take_number(at, 1, 12, &change->month) && skip(at, '.') &&
			take_number(at, 1, 5, &change->week) && skip(at, '.') &&
			take_number(at, 0, 6, &change->day);
	} else {
		change->form = skip(at, 'J') ? 'J' : 0;
		valid = take_number(at, change->form ? 1 : 0, 365, &change->day);
	}
	change->time_s = 2 * 3600ll;
	return valid && (!skip(at, '/') || take_time(at, 167, &change->time_s));
}

static bool parse_rule(const char *at, struct tzfile *zone)
{
	if (!skip(&at, '\n'))
		return false;
	if (*at == '\n')
		return true;
	if (!skip_abbreviation(&at) || !take_offset(&at, &zone->standard_s))
		return false;
	if (*at == '\n')
		return true;
	zone->has_summer = true;
	zone->summer_s = zone->standard_s + 3600;
	return skip_abbreviation(&at) && (*at == ',' || take_offset(&at, &zone->summer_s)) &&
	       take_change(&at, &zone->start) && take_change(&at, &zone->end) && *at == '\n';
}

/* Returns the local time of the change in `year`, which counts as in struct tm. */
static int64_t change_time(const struct change *change, int year)
{
	struct tm date = { .tm_year = year, .tm_mday = change->day + 1 };

	if (change->form == 'J') {
		date.tm_mon = change->day < 60 ? 0 : 2;
		date.tm_mday = change->day < 60 ? change->day : change->day - 59;
	} else if (change->form == 'M') {
		/* Go to the first day of the week in question; week 5 is the last seven days. */
		date.tm_mon = change->week == 5 ? change->month : change->month - 1;
		date.tm_mday = change->week == 5 ? -6 : change->week * 7 - 6;
		timegm(&date);
		date.tm_mday += (change->day - date.tm_wday + 7) % 7;
	}
	return timegm(&date) + change->time_s;
}

static struct tzfile_period rule_period(const struct tzfile *zone, int64_t at_s)
{
	struct tzfile_period period = { zone->standard_s, INT64_MAX };
	int64_t latest_s = INT64_MIN;
	struct tm date;

	if (!zone->has_summer || !gmtime_r(&(time_t){ at_s }, &date))
		return period;
	for (int year = date.tm_year - 1; year <= date.tm_year + 1; year++)
		for (int summer = 1; summer >= 0; summer--) {
			int64_t change_s =
				summer ? change_time(&zone->start, year) - zone->standard_s
				       : change_time(&zone->end, year) - zone->summer_s;

			if (change_s > at_s) {
				period.end_s = MIN2(period.end_s, change_s);
			} else if (change_s >= latest_s) {
				latest_s = change_s;
				period.offset_s = summer ? zone->summer_s : zone->standard_s;
			}
		}
	return period;
}

/* --- The file */

/* A header and the tables after it. */
struct block {
	uint64_t changes, types, leaps;
	const uint8_t *tables;
	size_t size; /* including the header */
};

static uint32_t read_32(const uint8_t *at)
{
	uint32_t value;

	memcpy(&value, at, sizeof(value));
	return be32toh(value);
}

static bool parse_block(const uint8_t *at, size_t left, size_t time_bytes, struct block *block)
{
	uint64_t size = 44;

	if (left < size || memcmp(at, "TZif", 4) != 0 || at[4] < '2')
		return false;
	block->tables = at + size;
	block->leaps = read_32(at + 28);
	block->changes = read_32(at + 32);
	block->types = read_32(at + 36);
	size += block->changes * (time_bytes + 1) + block->types * TYPE_BYTES +
		block->leaps * (time_bytes + 4) + read_32(at + 20) + read_32(at + 24) +
		read_32(at + 40);
	block->size = (size_t)size;
	return size <= left;
}

static bool parse_periods(const struct block *block, struct tzfile *zone)
{
	const uint8_t *indexes = block->tables + block->changes * 8;
	const uint8_t *types = indexes + block->changes;

	zone->periods = xcalloc(block->changes + 1, sizeof(*zone->periods));
	zone->count = block->changes;
	for (size_t i = 0; i <= zone->count; i++) {
		struct tzfile_period *period = &zone->periods[i];
		const uint8_t *end = block->tables + i * 8;
		size_t type = i ? indexes[i - 1] : 0;

		if (type >= block->types)
			return false;
		period->offset_s = (int32_t)read_32(types + type * TYPE_BYTES);
		period->end_s = INT64_MAX;
		if (i < zone->count)
			period->end_s = (int64_t)((uint64_t)read_32(end) << 32 | read_32(end + 4));
		if (llabs(period->offset_s) > TZFILE_OFFSET_MAX_S ||
		    (i && period->end_s <= period[-1].end_s))
			return false;
	}
	/* The last offset stays in force if the rule is empty. */
	zone->standard_s = zone->periods[zone->count].offset_s;
	return true;
}

int tzfile_parse(const void *data, size_t size, struct tzfile **ret)
{
	_cleanup_(tzfile_freep) struct tzfile *zone = xcalloc(1, sizeof(*zone));
	_cleanup_free_ char *rule = NULL;
	const uint8_t *bytes = data;
	struct block old, block;

	/* The first block repeats a part of the second, with times of 32 bits. */
	if (!parse_block(bytes, size, 4, &old) ||
	    !parse_block(bytes + old.size, size - old.size, 8, &block) || block.leaps ||
	    !parse_periods(&block, zone))
		return -EBADMSG;
	rule = xmemdup(bytes + old.size + block.size, size - old.size - block.size);
	if (!parse_rule(rule, zone))
		return -EBADMSG;
	*ret = steal(zone);
	return 0;
}

bool tzfile_name_valid(const char *name)
{
	return strspn(name, CAPITALS) > 0 && !name[strspn(name, LETTERS "0123456789+-_/")];
}

int tzfile_read(const char *name, struct tzfile **ret)
{
	_cleanup_free_ char *path = xasprintf(TZFILE_DIRECTORY "/%s", name);
	_cleanup_free_ char *data = NULL;
	size_t size;
	int r = tzfile_name_valid(name) ? file_read(path, FILE_MAX_BYTES, &data, &size) : -ENOENT;

	if (r == -EISDIR || r == -ENOTDIR)
		return -ENOENT;
	return r < 0 ? r : tzfile_parse(data, size, ret);
}

void tzfile_free(struct tzfile *zone)
{
	if (zone)
		free(zone->periods);
	free(zone);
}

struct tzfile_period tzfile_period(const struct tzfile *zone, int64_t at_s)
{
	if (!zone)
		return (struct tzfile_period){ 0, INT64_MAX };
	for (size_t i = 0; i < zone->count; i++)
		if (at_s < zone->periods[i].end_s)
			return zone->periods[i];
	return rule_period(zone, at_s);
}
