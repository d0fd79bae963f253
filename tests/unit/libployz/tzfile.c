/* Compares the reader of time zone files with the C library, and tests damaged files. */
#include "lib/model/time/tzfile.h"

#include <time.h>

#include "lib/base/file.h"
#include "lib/base/str.h"

#include "tests/tap.h"

#define BERLIN "Europe/Berlin"
#define UNTIL_S 2840140800 /* 2060; the tables end in 2037, and the rules apply after that */
#define STEP_S (100 * 86400ll)

static const struct {
	const char *text;
	bool valid;
} rules[] = {
	{ "<+0545>-5:45", true },
	{ "CET-1CEST,M3.5.0,M10.5.0/3", true },
	{ "<-02>2<-01>,M3.5.0/-1,M10.5.0/0", true },
	{ "IST-1GMT0,M10.5.0,M3.5.0/1", true },
	{ "AAA+3BBB,M2.5.1/50,M12.1.6/1:02:03", true },
	{ "AAA3BBB,J59,J60/24", true },
	{ "AAA3BBB,59,300", true },
	{ "AAA", false },
	{ "AAA25", false },
	{ "AAA3BBB", false },
	{ "AAA3BBB,M13.1.0,M10.5.0", false },
	{ "AAA3BBB,J0,J60", false },
};

static bool same_offset(const struct tzfile *zone, time_t at)
{
	struct tm local;

	return localtime_r(&at, &local) && local.tm_gmtoff == tzfile_period(zone, at).offset_s;
}

/* Compares both sides of each change, and times between the changes. */
static bool agrees(const struct tzfile *zone, const char *tz)
{
	setenv("TZ", tz, 1);
	tzset();
	for (int64_t at_s = 0; at_s < UNTIL_S;) {
		int64_t end_s = tzfile_period(zone, at_s).end_s;

		at_s = MIN2(end_s, at_s + STEP_S);
		if (!same_offset(zone, at_s - 1) || !same_offset(zone, at_s)) {
			printf("# %s differs at %lld\n", tz, (long long)at_s);
			return false;
		}
	}
	return true;
}

static void test_installed_zones(void)
{
	_cleanup_free_ char *table = NULL;
	_cleanup_(strv_freep) char **lines = NULL;
	int zones = 0, wrong = 0;

	if (file_read(TZFILE_DIRECTORY "/zone1970.tab", 1 << 20, &table, NULL) == 0)
		lines = strv_split(table, "\n");
	for (char **line = lines; line && *line; line++) {
		_cleanup_(strv_freep) char **columns = strv_split(*line, "\t");
		_cleanup_(tzfile_freep) struct tzfile *zone = NULL;

		if (**line == '#' || strv_count(columns) < 3)
			continue;
		zones++;
		wrong += tzfile_read(columns[2], &zone) < 0 || !agrees(zone, columns[2]);
	}
	ok(zones > 300 && !wrong, "%d of %d zones agree with the C library", zones - wrong, zones);
}

static void test_rules(void)
{
	/* A block with one type and no changes. */
	static const char block[51] = { 'T', 'Z', 'i', 'f', '2', [39] = 1, [43] = 1 };

	for (size_t i = 0; i < ARRAY_SIZE(rules); i++) {
		_cleanup_(strbuf_clear) struct strbuf file = STRBUF_INIT;
		_cleanup_(tzfile_freep) struct tzfile *zone = NULL;
		int r;

		strbuf_add(&file, block, sizeof(block));
		strbuf_add(&file, block, sizeof(block));
		strbuf_printf(&file, "\n%s\n", rules[i].text);
		r = tzfile_parse(file.text, file.size, &zone);
		if (rules[i].valid)
			ok(r == 0 && agrees(zone, rules[i].text), "the rule %s", rules[i].text);
		else
			ok(r == -EBADMSG, "the rule %s is refused", rules[i].text);
	}
}

static void test_truncated_zone(void)
{
	_cleanup_free_ char *data = NULL;
	size_t size = 0, accepted = 0;

	is_int(file_read(TZFILE_DIRECTORY "/" BERLIN, 65536, &data, &size), 0, "tzdata is there");
	for (size_t length = 0; data && length <= size; length++) {
		_cleanup_(tzfile_freep) struct tzfile *zone = NULL;

		accepted += tzfile_parse(data, length, &zone) == 0;
	}
	is_int((long long)accepted, 1, "no truncated zone file is accepted");
}

int main(void)
{
	test_installed_zones();
	test_rules();
	test_truncated_zone();
	return tap_done();
}
