/* Tests the parsers of framed output, pull progress and image references. */
#include "agentd/agentd.h"
#include "tests/tap.h"

static void on_line(const char *stream, const char *line, size_t size, bool cut, void *userdata)
{
	struct strbuf *seen = userdata;

	if (size > 100)
		strbuf_printf(seen, "%s[%zu]%s;", stream, size, cut ? "cut" : "");
	else
		strbuf_printf(seen, "%s:%.*s%s;", stream, (int)size, line, cut ? "cut" : "");
}

static void frame(struct strbuf *out, int stream, const char *text, size_t size)
{
	const unsigned char header[8] = { (unsigned char)stream,
					  0,
					  0,
					  0,
					  (unsigned char)(size >> 24),
					  (unsigned char)(size >> 16),
					  (unsigned char)(size >> 8),
					  (unsigned char)size };

	strbuf_add(out, header, sizeof(header));
	strbuf_add(out, text, size);
}

/* Fed in pieces of `step` bytes, so that headers and lines are cut everywhere. */
static void feed(const struct strbuf *bytes, size_t step, const char *expected, const char *name)
{
	_cleanup_(strbuf_clear) struct strbuf seen = STRBUF_INIT;
	struct lines lines = { .fn = on_line, .userdata = &seen };

	for (size_t at = 0; at < bytes->size; at += step)
		lines_feed(&lines, bytes->text + at, MIN2(step, bytes->size - at));
	lines_flush(&lines);
	lines_clear(&lines);
	is(seen.text ? seen.text : "", expected, name);
}

static void frames(void)
{
	_cleanup_(strbuf_clear) struct strbuf bytes = STRBUF_INIT;
	_cleanup_(strbuf_clear) struct strbuf endless = STRBUF_INIT;
	_cleanup_(strbuf_clear) struct strbuf plain = STRBUF_INIT;
	_cleanup_free_ char *long_line = xmalloc(100000);
	char expected[64];

	frame(&bytes, 1, "one\ntw", 6);
	frame(&bytes, 2, "bad\r\n", 5);
	frame(&bytes, 1, "o\n", 2);
	frame(&bytes, 1, "", 0);
	frame(&bytes, 1, "\nend", 4);
	for (size_t step = 1; step <= bytes.size; step += 3)
		feed(&bytes, step, "stdout:one;stderr:bad;stdout:two;stdout:;stdout:end;",
		     "frames cut anywhere");
	memset(long_line, 'x', 100000);
	for (int i = 0; i < 30; i++)
		frame(&endless, 1, long_line, 100000);
	snprintf(expected, sizeof(expected), "stdout[%d]cut;", LINE_MAX_BYTES);
	feed(&endless, 4096, expected, "3 MB without a newline are one cut line");
	strbuf_puts(&plain, "no frames at all\nat all\n");
	feed(&plain, 5, "stdout:no frames at all;stdout:at all;", "plain output");
	feed(&(struct strbuf){ .text = (char *)"hi\r\n", .size = 4 }, 1, "stdout:hi;",
	     "also if it is shorter than a header");
}

static void references(void)
{
	static const struct {
		const char *reference, *repository, *tag;
	} rows[] = {
		{ "web", "web", "latest" },
		{ "web:1.2", "web", "1.2" },
		{ "registry:5000/a/web", "registry:5000/a/web", "latest" },
		{ "registry:5000/a/web:2", "registry:5000/a/web", "2" },
		{ "web@sha256:abc", "web", "sha256:abc" },
		{ "registry:5000/web:2@sha256:abc", "registry:5000/web", "sha256:abc" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *repository = NULL, *tag = NULL;

		image_split(rows[i].reference, &repository, &tag);
		ok(streq(repository, rows[i].repository) && streq(tag, rows[i].tag),
		   "%s: %s and %s", rows[i].reference, repository, tag);
	}
}

static void pulls(void)
{
	static const char *const lines[] = {
		"{\"status\":\"Downloading\",\"id\":\"a\",\"progressDetail\":{\"current\":5,"
		"\"total\":10}}",
		"{\"status\":\"Downloading\",\"id\":\"b\",\"progressDetail\":{\"current\":99,"
		"\"total\":30}}",
		"{\"status\":\"Extracting\",\"id\":\"a\",\"progressDetail\":{\"current\":1,"
		"\"total\":10}}",
		"{\"status\":\"Downloading\",\"id\":\"c\",\"progressDetail\":{\"current\":-1,"
		"\"total\":-5}}",
		"not json",
		"[]",
		"{\"id\":7}",
		"",
	};
	struct pull_layers layers = { .map = MAP_INIT };
	int64_t done, total;

	for (size_t i = 0; i < ARRAY_SIZE(lines); i++)
		pull_line(&layers, lines[i], strlen(lines[i]));
	pull_sum(&layers, &done, &total);
	is_int(done, 35, "bytes that are here, never more than there are");
	is_int(total, 40, "of all layers");
	is(layers.error, NULL, "no error yet");
	pull_line(&layers, "{\"error\":\"no such host\"}", 24);
	is(layers.error, "no such host", "the engine's own words");
	pull_clear(&layers);
}

static void bridges(void)
{
	static const struct {
		const char *subnet, *address;
	} rows[] = {
		{ "10.101.7.0/24", "10.101.7.1" },
		{ "10.101.7.0/16", NULL },
		{ "10.101.7.4/24", NULL },
		{ "10.101.7.0", NULL },
		{ "x/24", NULL },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *address = network_bridge_address(rows[i].subnet);

		is(address, rows[i].address, rows[i].subnet);
	}
}

static void on_measured(const char *stream, _unused_ const char *line, size_t size, bool cut,
			void *said)
{
	strbuf_printf(said, "%s %zu%s;", stream, size, cut ? " cut" : "");
}

/* Each row has a frame header, followed by that many bytes and a newline. */
static void frame_headers(void)
{
	static const struct {
		const char *name, header[9];
		size_t size;
		const char *expected;
	} rows[] = {
		{ "stream 0 is stdout", "\0\0\0\0\0\0\0\2", 1, "stdout 1;" },
		{ "stream 3 is not a frame", "\3\0\0\0\0\0\0\2", 1, "stdout 9;" },
		{ "nor is a second byte", "\2\1\0\0\0\0\0\2", 1, "stdout 9;" },
		{ "or a third", "\2\0\1\0\0\0\0\2", 1, "stdout 9;" },
		{ "or a fourth", "\2\0\0\1\0\0\0\2", 1, "stdout 9;" },
		{ "the longest line", "\2\0\0\0\0\0\x40\1", 16384, "stderr 16384;" },
		{ "one byte more", "\2\0\0\0\0\0\x40\2", 16385, "stderr 16384 cut;" },
		{ "a size of four bytes", "\2\0\0\0\1\1\1\1", 0x01010100, "stderr 16384 cut;" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(strbuf_clear) struct strbuf said = STRBUF_INIT;
		_cleanup_(lines_clear) struct lines lines = { .fn = on_measured,
							      .userdata = &said };
		_cleanup_free_ char *data = xcalloc(1, rows[i].size + 1);

		data[rows[i].size] = '\n';
		lines_feed(&lines, rows[i].header, 8);
		lines_feed(&lines, data, rows[i].size + 1);
		is(said.text, rows[i].expected, rows[i].name);
		is_int((long long)lines.left, 0, "  the frame has ended");
	}
}

static struct lines timed;

static void on_timed(const char *stream, const char *line, size_t size, bool cut, void *userdata)
{
	strbuf_printf(userdata, "%llu ", (unsigned long long)timed.written_usec);
	on_line(stream, line, size, cut, userdata);
}

static void feed_timed(const char *bytes, size_t size, const char *expected, const char *name)
{
	for (size_t step = 1; step <= 100; step *= 10) {
		_cleanup_(strbuf_clear) struct strbuf seen = STRBUF_INIT;

		timed = (struct lines){ .timed = true, .fn = on_timed, .userdata = &seen };
		for (size_t at = 0; at < size; at += step)
			lines_feed(&timed, bytes + at, MIN2(step, size - at));
		lines_clear(&timed);
		is(seen.text, expected, name);
	}
}

static void times_of_lines(void)
{
	static const char *const parts[] = { "1970-01-01T00:00:01.000002999Z a",
					     "1970-01-01T00:00:02Z b\n",
					     "1970-01-01T01:00:03+01:00 \n", "no time\n" };
	static const char terminal[] = "1970-01-01T00:00:01Z a\r\n1970-01-01T00:00:02Z b\r\n";
	static const char longest[LINE_MAX_BYTES];
	_cleanup_(strbuf_clear) struct strbuf bytes = STRBUF_INIT, saved = STRBUF_INIT;

	for (size_t i = 0; i < ARRAY_SIZE(parts); i++)
		frame(&bytes, 1, parts[i], strlen(parts[i]));
	feed_timed(bytes.text, bytes.size,
		   "1000002 stdout:ab;3000000 stdout:;3000000 stdout:no time;",
		   "a line has the time of its first frame");
	feed_timed(terminal, strlen(terminal), "1000000 stdout:a;2000000 stdout:b;",
		   "times without frames");
	lines_frame(&saved, "stderr", 7, "a\r", 2, false);
	lines_frame(&saved, "stdout", 8, longest, sizeof(longest), true);
	lines_frame(&saved, "stdout", 9, longest, sizeof(longest), false);
	feed_timed(saved.text, saved.size, "7 stderr:a\r;8 stdout[16384]cut;9 stdout[16384];",
		   "saved lines are read back unchanged");
}

int main(void)
{
	frames();
	times_of_lines();
	references();
	pulls();
	bridges();
	frame_headers();
	return tap_done();
}
