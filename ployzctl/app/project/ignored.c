/* Judges the patterns of a .dockerignore (pure). The builder has the last word, so every doubt
 * counts as not ignored. */
#include "ployzctl/app/project/project.h"

#include <fnmatch.h>

#define ANY_DEPTH "**/"

static char *cleaned(const char *line)
{
	size_t length = 0;

	line += strspn(line, " \t");
	line += str_starts(line, "./");
	line += *line == '/';
	for (length = strlen(line); length && strchr("/ \t", line[length - 1]);)
		length--;
	return xstrndup(line, length);
}

/* The builders read brackets and backslashes differently from fnmatch(). */
static bool excludes(const char *pattern, const char *path)
{
	const bool any_depth = str_starts(pattern, ANY_DEPTH);

	if (strpbrk(pattern, "[\\"))
		return false;
	pattern += any_depth ? strlen(ANY_DEPTH) : 0;
	for (const char *rest = path; rest; rest = any_depth ? strchr(rest, '/') : NULL) {
		rest += *rest == '/';
		if (fnmatch(pattern, rest, FNM_PATHNAME | FNM_LEADING_DIR) == 0)
			return true;
	}
	return false;
}

static bool may_include(const char *pattern, const char *path)
{
	return strstr(pattern, "./") || strstr(pattern, "//") ||
	       strncmp(pattern, path, MIN2(strcspn(pattern, "*?[\\"), strlen(path))) == 0;
}

bool ignored_for_certain(char *const *lines, const char *path)
{
	bool ignored = false;

	for (; lines && *lines; lines++) {
		const char *line = *lines + strspn(*lines, " \t");
		_cleanup_free_ char *pattern = cleaned(line + (*line == '!'));

		if (*line == '!')
			ignored = ignored && !may_include(pattern, path);
		else if (*line != '#')
			ignored = ignored || excludes(pattern, path);
	}
	return ignored;
}
