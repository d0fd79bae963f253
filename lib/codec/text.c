/* Converts a text file to UTF-8 with line feeds. Only a byte order mark selects another encoding.
 * iconv() would load modules from the host, which do not fit the C library of the client archive.
 */
#include "lib/codec/text.h"

#include <byteswap.h>
#include <ctype.h>
#include <unistr.h>

#include "lib/base/str.h"

#define BOM "\xef\xbb\xbf"

static constexpr uint16_t MARK = 0xfeff;

static size_t valid_size(const char *bytes, size_t size)
{
	const size_t length = strnlen(bytes, size);
	const char *invalid = (const char *)u8_check((const uint8_t *)bytes, length);

	return invalid ? (size_t)(invalid - bytes) : length;
}

bool text_is_valid(const char *bytes, size_t size)
{
	return valid_size(bytes, size) == size;
}

/* Returns the bits of a code unit: 16 or 32 after such a byte order mark, and otherwise 8. */
static unsigned unit_bits(const char *bytes, size_t size)
{
	if (size >= 4 && (!memcmp(bytes, "\xff\xfe\0\0", 4) || !memcmp(bytes, "\0\0\xfe\xff", 4)))
		return 32;
	if (size >= 2 && (!memcmp(bytes, "\xff\xfe", 2) || !memcmp(bytes, "\xfe\xff", 2)))
		return 16;
	return 8;
}

/* Both change `units` to the byte order of this host, and return whether they are valid. */
static bool from_utf16(uint16_t *units, size_t count, char *text, size_t *size)
{
	const bool swapped = units[0] != MARK;

	for (size_t i = 0; swapped && i < count; i++)
		units[i] = bswap_16(units[i]);
	return u16_to_u8(units, count, (uint8_t *)text, size);
}

static bool from_utf32(uint32_t *units, size_t count, char *text, size_t *size)
{
	const bool swapped = units[0] != MARK;

	for (size_t i = 0; swapped && i < count; i++)
		units[i] = bswap_32(units[i]);
	return u32_to_u8(units, count, (uint8_t *)text, size);
}

/* Returns nullptr if the bytes are not in the encoding of their mark. The buffer has room for any
 * result, so the library leaves no copy of a secret on the heap. */
static char *convert(const char *bytes, size_t *size)
{
	const size_t unit_bytes = unit_bits(bytes, *size) / 8, count = *size / unit_bytes;
	void *units = xmemdup(bytes, *size);
	char *text = nullptr;
	bool valid = *size % unit_bytes == 0;

	if (unit_bytes == 1)
		return units;
	*size *= 2;
	text = xcalloc(*size + 1, 1);
	valid = valid && (unit_bytes == 2 ? from_utf16(units, count, text, size)
					  : from_utf32(units, count, text, size));
	free_wiped(units);
	if (!valid)
		free_wiped(steal(text));
	return text;
}

static const char *likely_cause(unsigned char invalid_byte, unsigned bits)
{
	if (invalid_byte)
		return ", and may be a character of Windows-1252";
	return bits == 8 ? ", and may be UTF-16 without a byte order mark" : "";
}

int text_decode(const char *name, const char *bytes, size_t size, char **ret,
		struct failure *failure)
{
	const unsigned bits = unit_bits(bytes, size);
	char *text = convert(bytes, &size), *to = text;
	int line = 1, column = 1;

	if (!text)
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "%s:1:1: the file has the byte order mark of UTF-%u, but is not "
				   "valid in that encoding; save the file as UTF-8",
				   name, bits);

	const char *end = text + valid_size(text, size), *from = text;
	const unsigned char stop = (unsigned char)*end;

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
				   name, line, column, stop, likely_cause(stop, bits));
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
	    (end > text && !*end && !ascii && unit_bits(bytes, size) > 8)) {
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
