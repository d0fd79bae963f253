/* Validates route paths and suggests corrections. The gateway compares route paths byte by byte
 * with normalized request paths. */
#include "lib/model/route-path.h"

#include <ctype.h>
#include <stdlib.h>

#include "lib/str.h"

bool route_path_valid(const char *path, const char *allowed)
{
	if (path[0] != '/')
		return false;
	for (const char *p = path; *p; p++)
		if ((unsigned char)*p <= ' ' || (unsigned char)*p >= 0x7f ||
		    (strchr("\"'\\#?<>{};|", *p) && !strchr(allowed, *p)))
			return false;
	return true;
}

/* The byte that the %XX at `p` encodes, or -1. */
static int encoded_byte(const char *p)
{
	char digits[3] = { p[1], p[1] ? p[2] : '\0', '\0' };

	return isxdigit((unsigned char)digits[0]) && isxdigit((unsigned char)digits[1])
		       ? (int)strtol(digits, NULL, 16)
		       : -1;
}

/* Normalizes percent-encoding as in RFC 3986, 6.2.2: letters, digits and -._~ are decoded, and
 * other escapes use upper-case digits. A % that does not begin an escape is encoded as %25. */
static char *simple_encoding(const char *path)
{
	struct strbuf simple = STRBUF_INIT;

	for (const char *p = path; *p; p++) {
		int byte = *p == '%' ? encoded_byte(p) : -1;

		if (*p == '%' && byte < 0)
			strbuf_puts(&simple, "%25");
		else if (byte < 0)
			strbuf_add(&simple, p, 1);
		else if (isalnum(byte) || (byte && strchr("-._~", byte)))
			strbuf_printf(&simple, "%c", byte);
		else
			strbuf_printf(&simple, "%%%02X", (unsigned)byte);
		if (byte >= 0)
			p += 2;
	}
	return strbuf_steal(&simple);
}

/* Removes empty segments, resolves `.` and `..`, and truncates the path before the first segment
 * with a `*`. */
static char *simple_path(const char *path)
{
	_cleanup_free_ char *decoded = simple_encoding(path);
	_cleanup_(strv_freep) char **segments = strv_split(decoded, "/");
	struct strbuf simple = STRBUF_INIT;

	for (char **segment = segments; segment && *segment; segment++) {
		char *last = simple.text ? strrchr(simple.text, '/') : NULL;

		if (strchr(*segment, '*'))
			break;
		if (streq(*segment, "."))
			continue;
		if (!streq(*segment, "..")) {
			strbuf_printf(&simple, "/%s", *segment);
		} else if (last) {
			*last = '\0';
			simple.size = (size_t)(last - simple.text);
		}
	}
	if (!simple.size)
		strbuf_puts(&simple, "/");
	return strbuf_steal(&simple);
}

static bool has_segment(const char *path, const char *segment)
{
	size_t length = strlen(segment);

	for (const char *p = strchr(path, '/'); p; p = strchr(p + 1, '/'))
		if (strncmp(p + 1, segment, length) == 0 &&
		    (p[1 + length] == '/' || p[1 + length] == '\0'))
			return true;
	return false;
}

char *route_path_error(const char *path)
{
	_cleanup_free_ char *simple = NULL, *decoded = NULL;

	if (!route_path_valid(path, ""))
		return xasprintf("'%s' is not a path: it must begin with / and must not contain "
				 "spaces, quotes, ?, #, ; or |",
				 path);
	simple = simple_path(path);
	if (strchr(path, '*'))
		return xasprintf("'%s' contains a wildcard, but a path already matches everything "
				 "below it; write %s",
				 path, simple);
	if (strstr(path, "//"))
		return xasprintf("'%s' has an empty segment; write %s", path, simple);
	if (has_segment(path, ".") || has_segment(path, ".."))
		return xasprintf("'%s' has a segment that consists only of dots; write %s", path,
				 simple);
	decoded = simple_encoding(path);
	if (!streq(decoded, path))
		return xasprintf("'%s' does not use normalized percent-encoding; "
				 "write %s",
				 path, simple);
	return NULL;
}

int route_path_segments(const char *path)
{
	int count = 0;

	for (; *path; path++)
		count += *path == '/' && path[1] && path[1] != '/';
	return count;
}
