/* Detects the encoding of a text file, and converts it to UTF-8 with line feeds. */
#include "lib/codec/text.h"

#include <ctype.h>

#include "lib/base/str.h"

#define BOM "\xef\xbb\xbf"
#define PROBED_BYTES 16

static size_t valid_size(const char *bytes, size_t size)
{
	size_t at = 0, length = 1;

	for (; at < size && bytes[at] && length; at += length)
		length = str_character((const unsigned char *)bytes + at, size - at);
	return at;
}

bool text_is_valid(const char *bytes, size_t size)
{
	return valid_size(bytes, size) == size;
}

/* Whether the file begins with ASCII in UTF-16; `zero` is the offset of the high bytes. */
static bool alternates(const char *bytes, size_t size, size_t zero)
{
	for (size_t i = 0; i < MIN2(size, (size_t)PROBED_BYTES); i++) {
		const unsigned char byte = (unsigned char)bytes[i];

		if (i % 2 == zero ? byte != 0 : !isprint(byte) && !isspace(byte))
			return false;
	}
	return size >= PROBED_BYTES / 2;
}

struct encoding {
	size_t unit_bytes; /* 1 for UTF-8 */
	bool big_endian;
};

static struct encoding encoding_of(const char *bytes, size_t size)
{
	if (size < 2 || size % 2)
		return (struct encoding){ 1, false };
	if (size >= 4 && memcmp(bytes, "\xff\xfe\0\0", 4) == 0)
		return (struct encoding){ 4, false };
	if (size >= 4 && memcmp(bytes, "\0\0\xfe\xff", 4) == 0)
		return (struct encoding){ 4, true };
	if (memcmp(bytes, "\xff\xfe", 2) == 0 || alternates(bytes, size, 1))
		return (struct encoding){ 2, false };
	if (memcmp(bytes, "\xfe\xff", 2) == 0 || alternates(bytes, size, 0))
		return (struct encoding){ 2, true };
	return (struct encoding){ 1, false };
}

static uint32_t unit_at(const char *bytes, struct encoding encoding)
{
	uint32_t unit = 0;

	for (size_t i = 0; i < encoding.unit_bytes; i++)
		unit = unit << 8 |
		       (unsigned char)bytes[encoding.big_endian ? i : encoding.unit_bytes - 1 - i];
	return unit;
}

/* Returns the end of what it has written. */
static char *put_utf8(char *out, uint32_t character)
{
	static const unsigned char FIRST[] = { 0, 0xc0, 0xe0, 0xf0 };
	int more = (character >= 0x80) + (character >= 0x800) + (character >= 0x10000);

	*out++ = (char)(FIRST[more] | character >> 6 * more);
	while (more--)
		*out++ = (char)(0x80 | (character >> 6 * more & 0x3f));
	return out;
}

/* Returns the end of the UTF-8 in `out`, or NULL if the bytes are not valid. iconv() would load
 * modules from the host, which do not fit the C library of the client archive. */
static char *to_utf8(const char *bytes, size_t size, struct encoding encoding, char *out)
{
	if (size % encoding.unit_bytes)
		return NULL;
	for (size_t at = 0; at < size; at += encoding.unit_bytes) {
		const bool may_pair = encoding.unit_bytes == 2 && at + 2 < size;
		const uint32_t next = may_pair ? unit_at(bytes + at + 2, encoding) : 0;
		uint32_t character = unit_at(bytes + at, encoding);

		if ((character & ~0x3ffU) == 0xd800 && (next & ~0x3ffU) == 0xdc00) {
			character = 0x10000 + ((character & 0x3ff) << 10 | (next & 0x3ff));
			at += 2;
		}
		if (character > 0x10ffff || (character & ~0x7ffU) == 0xd800)
			return NULL;
		out = put_utf8(out, character);
	}
	return out;
}

/* Bytes that are not valid in the encoding that they announce are returned unchanged. */
static char *convert(const char *bytes, size_t *size)
{
	const struct encoding encoding = encoding_of(bytes, *size);
	char *text = xcalloc(2 * *size + 1, 1);
	const char *end = encoding.unit_bytes > 1 ? to_utf8(bytes, *size, encoding, text) : NULL;

	if (end)
		*size = (size_t)(end - text);
	else
		memcpy(text, bytes, *size);
	text[*size] = '\0';
	return text;
}

int text_decode(const char *name, const char *bytes, size_t size, char **ret,
		struct failure *failure)
{
	char *text = convert(bytes, &size), *to = text;
	const char *end = text + valid_size(text, size), *from = text;
	const unsigned char stop = (unsigned char)*end;
	int line = 1, column = 1;

	while (str_starts(from, BOM))
		from += strlen(BOM);
	for (; from < end; from++) {
		if (str_starts(from, "\r\n"))
			continue;
		*to = (char)(*from == '\r' ? '\n' : *from);
		line += *to == '\n';
		column = *to == '\n' ? 1 : column + ((*to & 0xc0) != 0x80);
		to++;
	}
	if (end < text + size) {
		free_wiped(text);
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "%s:%d:%d: byte 0x%02X is not text in UTF-8%s; save the file as "
				   "UTF-8",
				   name, line, column, stop,
				   stop ? ", and may be a character of Windows-1252" : "");
	}
	memset(to, 0, (size_t)(end - to));
	*ret = text;
	return 0;
}

char *text_line(const char *bytes, size_t size)
{
	char *text = NULL, *end = NULL;
	bool ascii = false;

	if (text_decode("", bytes, size, &text, NULL) < 0 || !text)
		return NULL;
	for (end = text; *end == '\t' || !iscntrl((unsigned char)*end); end++)
		ascii |= isascii(*end);
	/* A random key can begin like UTF-16, and then has next to no ASCII. */
	if (end[strspn(end, "\n")] ||
	    (end > text && !*end && !ascii && encoding_of(bytes, size).unit_bytes > 1)) {
		free_wiped(text);
		return NULL;
	}
	*end = '\0';
	return text;
}

const char *text_invisible(const char *text, size_t size)
{
	static const char *const names[][2] = {
		{ "\u00a0", "a no-break space (U+00A0)" },
		{ "\u2002", "an en space (U+2002)" },
		{ "\u2003", "an em space (U+2003)" },
		{ "\u2007", "a figure space (U+2007)" },
		{ "\u2009", "a thin space (U+2009)" },
		{ "\u200b", "a zero-width space (U+200B)" },
		{ "\u202f", "a narrow no-break space (U+202F)" },
		{ "\u2060", "a word joiner (U+2060)" },
		{ "\u3000", "an ideographic space (U+3000)" },
		{ BOM, "a byte order mark (U+FEFF)" },
	};

	for (size_t at = 0; text && at < size && text[at]; at++)
		for (size_t i = 0; !isascii(text[at]) && i < ARRAY_SIZE(names); i++)
			if (str_starts(text + at, names[i][0]))
				return names[i][1];
	return NULL;
}
