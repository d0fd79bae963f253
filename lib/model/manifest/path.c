/* Validates paths, and suggests corrections for route paths, which the gateway compares byte by
 * byte with normalized request paths. */
#include "lib/model/manifest/path.h"

#include <ctype.h>
#include <stdlib.h>
#include <strings.h>

#include "lib/base/str.h"

char *path_normalize(const char *path)
{
	struct strbuf normal = STRBUF_INIT;

	strbuf_puts(&normal, "/");
	while (*(path += strspn(path, "/"))) {
		size_t length = strcspn(path, "/");

		if (length != 1 || *path != '.') {
			strbuf_add(&normal, path, length);
			strbuf_puts(&normal, "/");
		}
		path += length;
	}
	return strbuf_steal(&normal);
}

bool path_valid(const char *path, enum path_kind kind)
{
	/* Podman joins the fields of a mount with commas or colons, without quoting, and then
	 * parses the result, so a target such as `/x,source=/` would mount the machine's root
	 * directory. In a URL, the characters are special in a request or in the gateway's
	 * configuration. */
	static const char *const special[] = {
		[PATH_FILE] = ",:\"",
		[PATH_ROUTE] = " \\#<>?\"'{};|",
		[PATH_PROBE] = " \\#<>",
	};

	if (path[0] != '/' || strpbrk(path, special[kind]))
		return false;
	for (const unsigned char *p = (const unsigned char *)path; *p; p++)
		if (iscntrl(*p) || (kind != PATH_FILE && !isascii(*p)))
			return false;
	return true;
}

const char *file_path_error(const char *path)
{
	_cleanup_free_ char *normal = path_normalize(path);

	if (path[0] == '/' && !path_valid(path, PATH_FILE))
		return "must not contain a comma, colon, double quote or control character";
	if (path[0] != '/' || !normal[1] || strstr(normal, "/../"))
		return "is not an absolute path below / without `..`";
	return NULL;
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

bool route_path_covers(const char *above, const char *path)
{
	const size_t length = streq(above, "/") ? 0 : strlen(above);

	return strncasecmp(path, above, length) == 0 && (!path[length] || path[length] == '/');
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

	if (!path_valid(path, PATH_ROUTE))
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
