/* Tests which lines are read from a damaged log, against a model of Docker's reader. */
#include "agentd/output/kept.h"
#include "tests/tap.h"

#define SECOND 1000000LL
#define REQUESTS_MAX 300

/* In `log`, a letter is a line with that second as its time, and `#` a damaged line. Capitals are
 * in the older file. */
static const struct row {
	const char *name, *log, *lines;
	const char *damage; /* the lines around it */
	int tail;	    /* 0: all */
	char since, until;
	int growth;   /* lines for each request */
	bool error;   /* Docker ends its answer with an error */
	int requests; /* 0: not checked */
} rows[] = {
	{ "a whole log", "abcdef", "abcdef", .requests = 2 },
	{ "a pause", "abxy", "abxy", .requests = 3 },
	{ "a time before the log", "mn", "mn", .since = 'a', .requests = 6 },
	{ "an empty log", "", .lines = "" },
	{ "a growing log", "abxy", "abxy", .growth = 50 },
	{ "a torn line", "ab#defghijk", "abdefghijk", .damage = "bd" },
	{ "with an error", "ab#def", "abdef", "bd", .error = true },
	{ "several", "a#cdefg##jk#m", "acdefgjkm", .damage = "am" },
	{ "the first line", "#bcd", "bcd", .damage = "-b" },
	{ "the last line", "ab#", .lines = "ab" },
	{ "a tail after it", "a#cde", "de", .tail = 2 },
	{ "a tail from it", "a#cde", "cde", "-c", .tail = 4 },
	{ "a tail across it", "ab#de", "bde", "bd", .tail = 4 },
	{ "a time after it", "a#cdefghi", "fghi", .since = 'f' },
	{ "a time before it", "abc#ef", "ab", .until = 'b' },
	{ "a time across it", "ab#defg", "bde", "bd", .since = 'b', .until = 'e' },
	{ "a time after it in a growing log", "a#cdefghijklmnopqrstuvw", "mnopqrstuvw",
	  .since = 'm', .growth = 1 },
	{ "the older file", "AB#DEFghi", "ABghiDEF", .damage = "bd" },
	{ "twice in it", "A#CD#FGhi", "AhiCDFG", .damage = "af" },
	{ "both files", "A#CDef#hi", "AefCDhi", .damage = "ah" },
	{ "a time in the older file", "A#CDEFghijklmnop", "DE", .since = 'd', .until = 'e' },
};

struct reader {
	struct log_seek seek;
	struct lines lines;
	struct kept_log log;
	struct strbuf taken;
};

static bool is_older(char line)
{
	return line >= 'A' && line <= 'Z';
}

static int64_t usec_of(char line)
{
	return (is_older(line) ? line - 'A' + 'a' : line) * SECOND;
}

static void on_line(_unused_ const char *stream, const char *text, size_t size, _unused_ bool cut,
		    void *userdata)
{
	struct reader *reader = userdata;

	if (log_seek_take(&reader->seek, &reader->lines, text, size, &reader->log))
		strbuf_add(&reader->taken, text, size);
}

static void answer(struct reader *reader, const char *log, bool with_error)
{
	static const char error[] = "\3\0\0\0\0\0\0\27Error grabbing logs: x\n";
	const struct log_range *request = &reader->seek.request;
	const char *at = log + strlen(log) - MIN2(strlen(log), (size_t)request->tail);
	_cleanup_(strbuf_clear) struct strbuf body = STRBUF_INIT;

	for (; *at && (*at != '#' || is_older(at[1])); at++) {
		if (*at == '#')
			at += strspn(at + 1, "#ABCDEFG");
		else if (usec_of(*at) >= request->since_usec)
			lines_frame(&body, "stdout", (uint64_t)usec_of(*at), at, 1, false);
	}
	if (*at && with_error)
		strbuf_add(&body, error, sizeof(error) - 1);
	reader->lines = (struct lines){ .timed = true, .fn = on_line, .userdata = reader };
	lines_feed(&reader->lines, body.text, body.size);
	lines_clear(&reader->lines);
}

static void test_row(const struct row *row)
{
	const struct log_range range = { .tail = row->tail ?: -1,
					 .since_usec = usec_of(row->since),
					 .until_usec = usec_of(row->until) ?: INT64_MAX };
	_cleanup_(strbuf_clear) struct strbuf log = STRBUF_INIT;
	struct reader reader = { .taken = STRBUF_INIT };
	char damage[3] = "";
	int requests = 0;

	strbuf_puts(&log, row->log);
	log_seek_begin(&reader.seek, &range, false, usec_of('z'));
	do {
		answer(&reader, log.text ?: "", row->error);
		for (int i = 0; i < row->growth; i++)
			strbuf_puts(&log, "z");
	} while (++requests < REQUESTS_MAX && log_seek_next(&reader.seek, usec_of('z')));
	is(reader.taken.text ?: "", row->lines, row->name);
	damage[0] = (char)(reader.log.torn_from_usec / SECOND ?: '-');
	damage[1] = (char)(reader.log.torn_until_usec / SECOND);
	is(damage, row->damage ?: "-", "  the reported damage");
	ok(row->requests ? requests == row->requests : requests < REQUESTS_MAX, "  %d requests",
	   requests);
	strbuf_clear(&reader.taken);
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++)
		test_row(&rows[i]);
	return tap_done();
}
