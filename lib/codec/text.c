/* Detects the encoding of a text file, and converts it to UTF-8 with line feeds. */
#include "lib/codec/text.h"

#include <ctype.h>
#include <iconv.h>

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

/* Returns NULL for UTF-8. */
static const char *encoding_of(const char *bytes, size_t size)
{
	if (size < 2 || size % 2)
		return NULL;
	if (size >= 4 && memcmp(bytes, "\xff\xfe\0\0", 4) == 0)
		return "UTF-32LE";
	if (size >= 4 && memcmp(bytes, "\0\0\xfe\xff", 4) == 0)
		return "UTF-32BE";
	if (memcmp(bytes, "\xff\xfe", 2) == 0 || alternates(bytes, size, 1))
		return "UTF-16LE";
	return memcmp(bytes, "\xfe\xff", 2) == 0 || alternates(bytes, size, 0) ? "UTF-16BE" : NULL;
}

/* Bytes that are not valid in the encoding that they announce are returned unchanged. */
static char *convert(const char *bytes, size_t *size)
{
	const char *encoding = encoding_of(bytes, *size);
	size_t left = *size, room = 2 * *size;
	char *text = xcalloc(room + 1, 1), *in = (char *)bytes, *out = text;
	iconv_t converter = encoding ? iconv_open("UTF-8", encoding) : NULL;

	if (encoding && (intptr_t)converter != -1) {
		iconv(converter, &in, &left, &out, &room);
		iconv_close(converter);
	}
	if (left)
		memcpy(text, bytes, *size);
	else
		*size = (size_t)(out - text);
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
	if (end[strspn(end, "\n")] || (end > text && !*end && !ascii && encoding_of(bytes, size))) {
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
