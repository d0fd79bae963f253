/* Parses cron expressions, and finds the next date and time that matches one (pure). */
#include "lib/model/time/cron.h"

#include <ctype.h>
#include <time.h>

#include "lib/base/str.h"

#define HINT_FIELDS "write MINUTE HOUR DAY MONTH WEEKDAY, such as `30 3 * * mon-fri`"
#define HINT_ITEMS "use `*`, a value, a range (`1-5`), a step (`*/2`) or a list (`1,3`)"
#define HINT_WORDS "use @hourly, @daily, @weekly, @monthly, @yearly or five fields"
/* The longest wait is for 29 February on a given weekday. */
#define YEARS_MAX 40

static const char *const months[] = { "january",  "february", "march",	"april",     "may",
				      "june",	  "july",     "august", "september", "october",
				      "november", "december", NULL };
static const char *const weekdays[] = { "sunday",   "monday", "tuesday",  "wednesday",
					"thursday", "friday", "saturday", NULL };

static const struct field {
	const char *name;
	int min, max;
	const char *const *names; /* of the values from `min` on */
	const char *hint;
} fields[CRON_FIELDS] = {
	[CRON_MINUTE] = { "minute", 0, 59, NULL, "use 0 to 59" },
	[CRON_HOUR] = { "hour", 0, 23, NULL, "use 0 to 23" },
	[CRON_DAY] = { "day of the month", 1, 31, NULL, "use 1 to 31" },
	[CRON_MONTH] = { "month", 1, 12, months, "use 1 to 12, or jan to dec" },
	[CRON_WEEKDAY] = { "weekday", 0, 7, weekdays, "use 0 to 7, or sun to sat" },
};

static const struct {
	const char *word, *text;
} words[] = {
	{ "@hourly", "0 * * * *" },   { "@daily", "0 0 * * *" },   { "@midnight", "0 0 * * *" },
	{ "@weekly", "0 0 * * 0" },   { "@monthly", "0 0 1 * *" }, { "@yearly", "0 0 1 1 *" },
	{ "@annually", "0 0 1 1 *" },
};

/* --- Parsing */

/* Whether `text` has one of the signs that the Quartz scheduler adds: `?`, `L`, `15W`, `5#2`. */
static bool is_quartz(const char *text)
{
	const char *sign = text + strspn(text, "0123456789");

	return strpbrk(text, "?#") || (*sign && !sign[strspn(sign, "LWlw")]);
}

/* Returns the value, or -EINVAL. */
static int parse_value(const struct field *field, const char *text, struct failure *failure)
{
	int64_t number;

	if (isdigit((unsigned char)*text) && int_parse(text, field->min, field->max, &number) == 0)
		return (int)number;
	for (int i = 0; field->names && field->names[i]; i++)
		if (strcasecmp(text, field->names[i]) == 0 ||
		    (strlen(text) == 3 && strncasecmp(text, field->names[i], 3) == 0))
			return field->min + i;
	if (!*text)
		return failure_set(failure, FAILURE_INVALID, HINT_ITEMS,
				   "a list or range for the %s lacks a value", field->name);
	if (is_quartz(text))
		return failure_set(failure, FAILURE_INVALID, HINT_ITEMS,
				   "the %s `%s` is Quartz syntax, which is not supported",
				   field->name, text);
	return failure_set(failure, FAILURE_INVALID, field->hint, "`%s` is not a valid %s", text,
			   field->name);
}

/* Parses `*`, `A` or `A-B`, with an optional `/STEP`, and adds its values. Overwrites `item`. */
static int parse_item(const struct field *field, char *item, uint64_t *values,
		      struct failure *failure)
{
	char *step_text = item;
	char *last_text = strsep(&step_text, "/");
	const char *first_text = strsep(&last_text, "-");
	int first = field->min, last = field->max;
	int64_t step = 1;

	if (last_text || !streq(first_text, "*")) {
		first = last = parse_value(field, first_text, failure);
		if (first >= 0 && last_text)
			last = parse_value(field, last_text, failure);
		if (last < 0)
			return last;
		if (step_text && !last_text)
			return failure_set(failure, FAILURE_INVALID,
					   "put `*` or a range before it, as in `*/2` or `1-5/2`",
					   "the step after the %s `%s` has no range", field->name,
					   first_text);
	}
	if (field->names == weekdays && first > 0 && last == 0)
		last = 7;
	if (first > last)
		return failure_set(failure, FAILURE_INVALID,
				   "write two ranges, as in `22-23,0-2` or `fri-sun,mon-tue`",
				   "the range `%s-%s` for the %s runs backwards", first_text,
				   last_text, field->name);
	if (step_text && (!isdigit((unsigned char)*step_text) ||
			  int_parse(step_text, 1, field->max - field->min + 1, &step) < 0))
		return failure_set(failure, FAILURE_INVALID,
				   "for a longer period, give an interval instead",
				   "the step `%s` for the %s is not between 1 and %d", step_text,
				   field->name, field->max - field->min + 1);
	for (int value = first; value <= last; value += (int)step)
		*values |= 1ull << (field->names == weekdays ? value % 7 : value);
	return 0;
}

static int parse_word(char *const *parts, struct cron *ret, struct failure *failure)
{
	for (size_t i = 0; i < ARRAY_SIZE(words); i++) {
		if (strcasecmp(parts[0], words[i].word) != 0)
			continue;
		if (parts[1])
			return failure_set(failure, FAILURE_INVALID, "remove it",
					   "%s is followed by other text", words[i].word);
		return cron_parse(words[i].text, ret, failure);
	}
	if (streq(parts[0], "@reboot"))
		return failure_set(failure, FAILURE_INVALID, HINT_WORDS,
				   "@reboot is not supported, because a schedule belongs to no "
				   "single machine");
	return failure_set(failure, FAILURE_INVALID,
			   streq(parts[0], "@every") ? "give an interval instead" : HINT_WORDS,
			   "`%s` is not a cron expression", parts[0]);
}

int cron_parse(const char *text, struct cron *ret, struct failure *failure)
{
	_cleanup_(strv_freep) char **parts = strv_split(text, " \t");
	size_t count = strv_count(parts);
	struct cron cron = { 0 };

	for (const char *at = text; *at; at++)
		if (*at != '\t' && (*at < ' ' || *at > '~'))
			return failure_set(failure, FAILURE_INVALID, HINT_FIELDS,
					   "the cron expression is not one line of ASCII text");
	if (count && parts[0][0] == '@')
		return parse_word(parts, ret, failure);
	if (count && (str_starts(parts[0], "TZ=") || str_starts(parts[0], "CRON_TZ=")))
		return failure_set(failure, FAILURE_INVALID, "give the zone separately",
				   "the cron expression begins with a time zone");
	if (count != CRON_FIELDS)
		return failure_set(failure, FAILURE_INVALID, HINT_FIELDS,
				   "the cron expression has %zu field%s instead of 5%s", count,
				   count == 1 ? "" : "s",
				   count > CRON_FIELDS ? " (there is none for seconds or years)"
						       : "");
	cron.either_day = parts[CRON_DAY][0] != '*' && parts[CRON_WEEKDAY][0] != '*';
	for (size_t i = 0; i < CRON_FIELDS; i++)
		for (char *list = parts[i]; list;)
			if (parse_item(&fields[i], strsep(&list, ","), &cron.values[i], failure) <
			    0)
				return -EINVAL;
	*ret = cron;
	return 0;
}

/* --- Matching */

bool cron_is_hourly(const struct cron *cron)
{
	return cron->values[CRON_HOUR] == (1u << 24) - 1;
}

static bool has(const struct cron *cron, enum cron_field field, int value)
{
	return (cron->values[field] >> value) & 1;
}

static bool has_day(const struct cron *cron, const struct tm *date)
{
	bool day = has(cron, CRON_DAY, date->tm_mday);
	bool weekday = has(cron, CRON_WEEKDAY, date->tm_wday);

	return cron->either_day ? day || weekday : day && weekday;
}

/* Returns how many units lie between `value` and the next matching value or `limit`. */
static int64_t distance(const struct cron *cron, enum cron_field field, int value, int limit)
{
	uint64_t later = cron->values[field] >> value;

	return later ? __builtin_ctzll(later) : limit - value;
}

int64_t cron_next(const struct cron *cron, int64_t after_s)
{
	int64_t end_s = MIN2(after_s + (YEARS_MAX + 1) * 366ll * 86400, CRON_END_S);
	time_t at = after_s - (after_s % 60 + 60) % 60 + 60;
	struct tm date;

	while (at < end_s && gmtime_r(&at, &date)) {
		if (!has(cron, CRON_MONTH, date.tm_mon + 1))
			at = timegm(&(struct tm){
				.tm_year = date.tm_year, .tm_mon = date.tm_mon + 1, .tm_mday = 1 });
		else if (!has_day(cron, &date))
			at += ((24 - date.tm_hour) * 60ll - date.tm_min) * 60;
		else if (!has(cron, CRON_HOUR, date.tm_hour))
			at += (distance(cron, CRON_HOUR, date.tm_hour, 24) * 60 - date.tm_min) * 60;
		else if (!has(cron, CRON_MINUTE, date.tm_min))
			at += distance(cron, CRON_MINUTE, date.tm_min, 60) * 60;
		else
			return at;
	}
	return CRON_NEVER;
}
