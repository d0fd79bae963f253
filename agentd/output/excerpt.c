/* Excerpt (pure): selects the lines of a container's output that explain its failure. */
#include "agentd/output/output.h"

#include <ctype.h>

#define EXCERPT_LINES 40
#define EXCERPT_LINE_BYTES 300
#define SUMMARY_LINES 5

/* A stack trace indents the source lines that it quotes. */
bool excerpt_is_error(const char *line)
{
	static const char *const marks[] = { "error:", "error)", "exception:",
					     "fatal:", "panic:", "[emerg]" };

	for (size_t i = 0; !isspace((unsigned char)*line) && i < ARRAY_SIZE(marks); i++)
		if (strcasestr(line, marks[i]))
			return true;
	return false;
}

static void add_line(_unused_ const char *stream, const char *line, size_t size, _unused_ bool cut,
		     void *userdata)
{
	const size_t length = MIN2(size, (size_t)REASON_MAX);
	char plain[REASON_MAX];

	for (size_t i = 0; i < length; i++)
		plain[i] = (char)((unsigned char)line[i] < ' ' ? ' ' : line[i]);
	if (length)
		strv_push(userdata, str_valid(plain, length));
}

/* Returns the index of the last line that states an error, or else of the last line. */
static size_t find_error(char *const *lines, size_t count)
{
	for (size_t i = count; i > 0; i--)
		if (excerpt_is_error(lines[i - 1]))
			return i - 1;
	return count - 1;
}

/* A supervisor, such as gunicorn, prints many lines of its own after the error of its worker. */
static char *summarize(char *const *lines, size_t count, size_t error)
{
	size_t first = count - MIN2(count, (size_t)SUMMARY_LINES);
	_cleanup_free_ char *text = NULL;

	/* The log has the output of every start. */
	while (first < error && strv_contains(lines + first + 1, lines[first]))
		first++;
	if (error < first)
		text = xasprintf("%s | … | %s", lines[error], lines[count - 1]);
	for (; first <= error && (!text || strlen(text) > REASON_MAX); first++) {
		free(text);
		text = strv_join(lines + first, " | ");
	}
	return str_cut(text, REASON_MAX);
}

struct excerpt *excerpt_read(const struct engine_answer *answer)
{
	_cleanup_(strv_freep) char **all = NULL;
	_cleanup_(lines_clear) struct lines lines = { .fn = add_line, .userdata = (void *)&all };
	struct excerpt *excerpt = NULL;
	size_t count = 0, error = 0, first = 0;

	if (!engine_ok(answer))
		return NULL;
	lines_feed(&lines, answer->body, answer->size);
	lines_flush(&lines);
	if (!all)
		return NULL;
	count = strv_count(all);
	error = find_error(all, count);
	first = count - MIN2(count, (size_t)EXCERPT_LINES);
	excerpt = codec_new(&excerpt_schema);
	excerpt->summary = summarize(all, count, error);
	for (size_t i = 0; i < count; i++) {
		if (i >= first || (i <= error && i + SUMMARY_LINES > error))
			strv_push(&excerpt->lines, str_cut(all[i], EXCERPT_LINE_BYTES));
		else if (i == error + 1)
			strv_push(&excerpt->lines, xstrdup("…"));
	}
	return excerpt;
}
