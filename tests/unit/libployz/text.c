/* Tests which files count as one line of text, and what that line is. */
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
	{ "UTF-16 without a mark", BYTES("k\0e\0y\0\n\0"), "key" },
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

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *line = text_line(rows[i].bytes, rows[i].size);

		is(line, rows[i].line, rows[i].name);
	}
	return tap_done();
}
