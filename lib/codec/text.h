/* Reads text as editors save it: with a byte order mark, in UTF-16, or with other line ends. */
#ifndef PLOYZ_CODEC_TEXT_H
#define PLOYZ_CODEC_TEXT_H

#include "lib/base/failure.h"

/* Whether the bytes are UTF-8 without a zero byte. */
bool text_is_valid(const char *bytes, size_t size);
/* Converts a file to UTF-8 with line feeds, which the caller frees. The file is UTF-8, unless it
 * has the byte order mark of UTF-16 or UTF-32. Returns 0, or -EINVAL with a message that begins
 * with `name:line:column: `. */
int text_decode(const char *name, const char *bytes, size_t size, char **ret,
		struct failure *failure);
/* If the file is one line of text, returns that line without its end; otherwise NULL. The caller
 * frees it. */
char *text_line(const char *bytes, size_t size);
/* Returns the static name of a character that looks like a space or like nothing, if one begins in
 * the first `size` bytes of the string; otherwise NULL. */
const char *text_invisible(const char *text, size_t size);

#endif
