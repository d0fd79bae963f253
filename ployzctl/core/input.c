/* Reads the files that options name: text as editors save it, and lines NAME=VALUE. */
#include "lib/codec/text.h"
#include "ployzctl/core/core.h"

#define VARIABLES_MAX_BYTES 16384

int input_text(const char *path, size_t max, char **ret)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(secret_text_freep) char *bytes = NULL;
	size_t size = 0;
	int r = 0;

	if (!path)
		return 0;
	r = streq(path, "-") ? fd_read(STDIN_FILENO, max, &bytes, &size)
			     : file_read(path, max, &bytes, &size);
	if (r < 0)
		return session_refuse(FAILURE_INVALID, "name a file, or - for standard input",
				      "cannot read %s: %s", path, strerror(-r));
	return text_decode(path, bytes, size, ret, &failure) < 0 ? session_report(&failure) : 0;
}

char *input_trim(char *text)
{
	size_t length = 0;

	text += strspn(text, " \t\r\n");
	length = strlen(text);
	while (length && strchr(" \t\r\n", text[length - 1]))
		text[--length] = '\0';
	if (length < 2 || !strchr("\"'", *text) || text[length - 1] != *text)
		return text;
	text[length - 1] = '\0';
	return text + 1;
}

/* As in a shell, a comment begins with a # after a blank, outside the quotes. */
char *input_value(char *value)
{
	char *start = value + strspn(value, " \t");
	char *end = *start && strchr("\"'", *start) ? strchr(start + 1, *start) : NULL;

	for (char *at = end ?: value; *at; at++)
		if (strchr(" \t", *at) && at[1] == '#') {
			*at = '\0';
			break;
		}
	return input_trim(value);
}

static int take_variables(const char *path, char *text, struct pairs *env)
{
	size_t number = 1;

	for (char *rest = text, *line = NULL; (line = strsep(&rest, "\n")); number++) {
		char *equals = strchr(line, '=');

		line += strspn(line, " \t\r");
		if (!*line || *line == '#')
			continue;
		if (!equals)
			return session_refuse(FAILURE_INVALID, "write one NAME=VALUE on each line",
					      "cannot read %s: line %zu has no =", path, number);
		*equals = '\0';
		line = input_trim(line + (str_starts(line, "export ") ? strlen("export ") : 0));
		if (pairs_get(env, line))
			return session_refuse(FAILURE_INVALID, "remove one of the lines",
					      "cannot read %s: it sets %s twice", path, line);
		pairs_add(env, line, input_value(equals + 1));
	}
	return 0;
}

int input_variables(const char *path, struct pairs *ret)
{
	_cleanup_(secret_text_freep) char *text = NULL;

	return input_text(path, VARIABLES_MAX_BYTES, &text) ?: take_variables(path, text, ret);
}
