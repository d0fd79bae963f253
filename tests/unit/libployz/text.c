/* Tests which files count as one line of text, what that line is, and why a file is refused. */
#include "lib/codec/text.h"

#include "tests/tap.h"

#define BYTES(text) text, sizeof(text) - 1

static const struct {
	const char *name, *bytes;
	size_t size;
	const char *line;
} rows[] = {
	{ "no line end", BYTES("key"), "key" },
	{ "LF", BYTES("key\n"), "key" },
	{ "CRLF", BYTES("key\r\n"), "key" },
	{ "CR", BYTES("key\r"), "key" },
	{ "empty lines at the end", BYTES("key\r\n\r\n"), "key" },
	{ "spaces stay", BYTES(" k\ty \n"), " k\ty " },
	{ "a byte order mark", BYTES("\xef\xbb\xbfkey\n"), "key" },
	{ "UTF-16", BYTES("\xff\xfek\0\xfc\0\r\0\n\0"), "kü" },
	{ "big-endian UTF-16", BYTES("\xfe\xff\0k\0\n"), "k" },
	{ "UTF-16 without a mark", BYTES("k\0e\0y\0\n\0"), NULL },
	{ "UTF-16 with surrogates", BYTES("\xff\xfe\xac\x20\x3d\xd8\0\xde\n\0"),
	  "€\xf0\x9f\x98\x80" },
	{ "half of a surrogate pair", BYTES("\xff\xfek\0\x3d\xd8\n\0"), NULL },
	{ "surrogates in the wrong order", BYTES("\xff\xfe\0\xde\x3d\xd8\n\0"), NULL },
	{ "UTF-32", BYTES("\xff\xfe\0\0k\0\0\0\0\xf6\1\0\n\0\0\0"), "k\xf0\x9f\x98\x80" },
	{ "big-endian UTF-32", BYTES("\0\0\xfe\xff\0\0\0\xfc\0\0\0\n"), "ü" },
	{ "UTF-32 beyond Unicode", BYTES("\0\0\xfe\xff\0\x11\0\0\0\0\0\n"), NULL },
	{ "UTF-32 that is cut", BYTES("\0\0\xfe\xff\0\0"), NULL },
	{ "two lines", BYTES("one\ntwo\n"), NULL },
	{ "a binary key that ends like a line", BYTES("\x80\x01\n"), NULL },
	{ "a binary key that begins like UTF-16", BYTES("\xff\xfe\x91\x7a\x33\x65"), NULL },
	{ "a zero byte", BYTES("k\0y\n"), NULL },
};

static const struct {
	const char *name, *bytes;
	size_t size;
	const char *message;
} refusals[] = {
	{ "UTF-16 without a mark is refused", BYTES("k\0e\0y\0\n\0"),
	  "f:1:2: byte 0x00 is not text in UTF-8, and may be UTF-16 without a byte order mark" },
	{ "also if it is big-endian", BYTES("\0k\0e\0y\0\n"),
	  "f:1:1: byte 0x00 is not text in UTF-8, and may be UTF-16 without a byte order mark" },
	{ "a column counts characters", BYTES("a\r\nü\xe9\n"),
	  "f:2:2: byte 0xE9 is not text in UTF-8, and may be a character of Windows-1252" },
	{ "a surrogate is not UTF-8", BYTES("\xed\xa0\x80"),
	  "f:1:1: byte 0xED is not text in UTF-8, and may be a character of Windows-1252" },
	{ "a zero in UTF-16 is not blamed on the mark", BYTES("\xff\xfek\0\0\0"),
	  "f:1:2: byte 0x00 is not text in UTF-8" },
	{ "UTF-16 with a line of UTF-8 appended", BYTES("\xff\xfek\0\n\0ab\n"),
	  "f:1:1: the file has the byte order mark of UTF-16, but is not valid in that encoding" },
	{ "UTF-16 that ends within a pair", BYTES("\xff\xfek\0\x3d\xd8"),
	  "f:1:1: the file has the byte order mark of UTF-16, but is not valid in that encoding" },
	{ "UTF-32 with a surrogate", BYTES("\0\0\xfe\xff\0\0\xd8\0"),
	  "f:1:1: the file has the byte order mark of UTF-32, but is not valid in that encoding" },
};

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *line = text_line(rows[i].bytes, rows[i].size);

		is(line, rows[i].line, rows[i].name);
	}
	for (size_t i = 0; i < ARRAY_SIZE(refusals); i++) {
		_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
		_cleanup_free_ char *text = nullptr;
		_cleanup_free_ char *expected =
			xasprintf("%s; save the file as UTF-8", refusals[i].message);

		text_decode("f", refusals[i].bytes, refusals[i].size, &text, &failure);
		is(failure.message, expected, refusals[i].name);
	}
	return tap_done();
}
