/* Wraps and shortens text to fit the width of the terminal. */
#include <sys/ioctl.h>
#include <uniwidth.h>

#include "ployzctl/core/core.h"

#define COLUMNS_MIN 20 /* narrower terminals are treated as this wide */
#define INDENT 2       /* indentation of continuation lines */
#define TAB_WIDTH 8    /* maximum width of a tab */
#define ELLIPSIS "\u2026"

/* --- widths */

/* The output is UTF-8 regardless of the user's locale. */
static size_t character_width(const char *text, size_t size)
{
	if (size == 1)
		return *text == '\t' ? TAB_WIDTH : 1;
	return (size_t)u8_width((const uint8_t *)text, size, "UTF-8");
}

static size_t character_size(const char *text)
{
	size_t size = 1;

	while (((unsigned char)text[size] & 0xc0) == 0x80)
		size++;
	return size;
}

static size_t width_of(const char *text, size_t size)
{
	size_t width = 0;

	for (const char *at = text; at < text + size; at += character_size(at))
		width += character_width(at, character_size(at));
	return width;
}

size_t text_width(const char *text)
{
	return width_of(text, strlen(text));
}

size_t fit_prefix(const char *text, size_t columns)
{
	size_t size = 0, width = 0;

	for (; text[size]; size += character_size(text + size)) {
		width += character_width(text + size, character_size(text + size));
		if (width > columns)
			break;
	}
	return size;
}

char *fit_shorten(const char *text, size_t columns)
{
	size_t width = text_width(text);
	const char *tail;

	assert(columns > 0);
	if (width <= columns)
		return xstrdup(text);
	for (tail = text; width > (columns - 1) / 2; tail += character_size(tail))
		width -= character_width(tail, character_size(tail));
	return xasprintf("%.*s" ELLIPSIS "%s", (int)fit_prefix(text, columns / 2), text, tail);
}

/* --- lines */

/* Returns the size in bytes of the first word, including leading blanks. A `quoted command` that
 * fits into `columns` counts as one word, so that it stays on one line and can be copied. */
static size_t word_size(const char *text, size_t columns)
{
	const char *word = text + strspn(text, " ");
	const char *end = *word == '`' ? strchr(word + 1, '`') : NULL;

	if (end)
		end += strcspn(end, " ");
	if (!end || width_of(word, (size_t)(end - word)) > columns)
		end = word + strcspn(word, " ");
	return (size_t)(end - text);
}

char *fit_take(const char **text, size_t columns)
{
	const char *line = *text;
	size_t most = fit_prefix(line, columns), size = word_size(line, columns);

	while (line[size] && size + word_size(line + size, columns) <= most)
		size += word_size(line + size, columns);
	*text = line + size + strspn(line + size, " ");
	return xstrndup(line, size);
}

/* In a `label value` line, continuation lines are aligned with the value if at least 2/5 of the
 * width remains for the text. */
static size_t hanging_indent(const char *line, size_t columns)
{
	size_t leading = strspn(line, " "), indent = leading + INDENT;

	for (const char *gap = line + leading; (gap = strstr(gap, "  "));) {
		gap += strspn(gap, " ");
		indent = width_of(line, (size_t)(gap - line));
	}
	return indent <= columns * 3 / 5 ? indent : 2 * INDENT;
}

char *fit_wrap(const char *line, size_t columns)
{
	size_t hanging = hanging_indent(line, columns);
	_cleanup_free_ char *first = fit_take(&line, columns);
	struct strbuf text = STRBUF_INIT;

	strbuf_puts(&text, first);
	while (*line) {
		_cleanup_free_ char *part = fit_take(&line, columns - hanging);
		size_t indent = hanging + text_width(part) <= columns ? hanging : INDENT;

		strbuf_printf(&text, "\n%*s%s", (int)indent, "", part);
	}
	return strbuf_steal(&text);
}

/* Returns the first `mark` outside backticks and parentheses, or NULL. */
static const char *find_mark(const char *text, const char *mark)
{
	for (; *text; text++) {
		if (str_starts(text, mark))
			return text;
		if (*text == '`' || *text == '(')
			text = strchr(text + 1, *text == '`' ? '`' : ')') ?: text;
	}
	return NULL;
}

/* Splits at the last colon that fits, or else at the first. */
static void add_clause(char ***lines, const char *text, size_t columns)
{
	const char *colon = NULL;

	while (text_width(text) > columns && (colon = find_mark(text, ": "))) {
		const char *limit = text + fit_prefix(text, columns), *next = NULL;

		while ((next = find_mark(colon + 1, ": ")) && next < limit)
			colon = next;
		strv_push(lines, xstrndup(text, (size_t)(colon + 1 - text)));
		text = colon + 2;
	}
	strv_push(lines, xstrdup(text));
}

/* A bar separates the lines that a failure quotes from a container's output. */
char **fit_clauses(const char *text, size_t columns)
{
	char **lines = NULL;

	while (*text) {
		const char *end = find_mark(text, "; ") ?: text + strlen(text);
		const char *bar = find_mark(text, " | ");
		_cleanup_free_ char *clause = NULL;

		if (bar && bar < end)
			end = bar;
		clause = xstrndup(text, (size_t)(end - text));
		if (str_starts(clause, "| "))
			strv_push(&lines, steal(clause));
		else
			add_clause(&lines, clause, columns);
		text = *end == ';' ? end + 2 : end + (*end == ' ');
	}
	return lines;
}

/* --- the terminal */

size_t fit_terminal(int fd)
{
	const char *wanted = getenv("COLUMNS");
	struct winsize size;
	int64_t columns;

	if (!wanted || int_parse(wanted, 1, UINT16_MAX, &columns) < 0)
		columns = ioctl(fd, TIOCGWINSZ, &size) == 0 ? size.ws_col : 0;
	return columns ? (size_t)MAX2(columns, COLUMNS_MIN) : 0;
}

size_t fit_columns(const FILE *file)
{
	return terminal_wraps(file) ? fit_terminal(terminal_descriptor(file)) : 0;
}

bool fit_is_screen(const FILE *file)
{
	return terminal_wraps(file) && isatty(terminal_descriptor(file));
}

void fit_enable(bool enable)
{
	terminal_wrap(stdout, fit_wrap, enable ? fit_terminal(terminal_descriptor(stdout)) : 0);
	terminal_wrap(stderr, fit_wrap, enable ? fit_terminal(terminal_descriptor(stderr)) : 0);
}
