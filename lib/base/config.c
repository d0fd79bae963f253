/* Fills a configuration struct from defaults, a file and the command line, as described by a table
 * of rows. */
#include "lib/base/config.h"

#include <ctype.h>
#include <errno.h>

#include "lib/base/file.h"
#include "lib/base/str.h"

#define CONFIG_FILE_MAX (256 * 1024)
#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define NO_BREAK_SPACE "\xc2\xa0"

static const struct config_row *find(const struct config_row *rows, const char *key, size_t length)
{
	for (; rows->key; rows++)
		if (strlen(rows->key) == length && strncmp(rows->key, key, length) == 0)
			return rows;
	return NULL;
}

static int unknown(const struct config_row *rows, const char *dashes, const char *key,
		   struct failure *failure)
{
	const char *names[128];
	const char *nearest;
	size_t n = 0;

	for (; rows->key && n < ARRAY_SIZE(names) - 1; rows++)
		names[n++] = rows->key;
	names[n] = NULL;
	nearest = str_nearest(key, names);
	return failure_set(failure, FAILURE_INVALID, "use `--help` to list the options",
			   "%s%s is not a known option%s%s%s%s", dashes, key,
			   nearest ? " (did you mean " : "", nearest ? dashes : "",
			   nearest ? nearest : "", nearest ? "?)" : "");
}

static int row_set(const struct config_row *row, void *config, const char *value,
		   struct failure *failure)
{
	void *at = (char *)config + row->offset;
	int r = 0;

	switch (row->type) {
	case CONFIG_STRING:
		free(*(char **)at);
		*(char **)at = xstrdup(value);
		return 0;
	case CONFIG_STRV:
		strv_push(at, xstrdup(value));
		return 0;
	case CONFIG_INT:
		r = int_parse(value, row->min, row->max, at);
		if (r < 0)
			return failure_set(failure, FAILURE_INVALID, NULL,
					   "%s must be a number from %lld to %lld, not '%s'",
					   row->key, (long long)row->min, (long long)row->max,
					   value);
		return 0;
	case CONFIG_DURATION:
		r = duration_parse(value, at);
		if (r < 0)
			return failure_set(
				failure, FAILURE_INVALID, NULL,
				"%s must be a duration such as 500ms, 10s or 5m, not '%s'",
				row->key, value);
		return 0;
	case CONFIG_SIZE:
		r = size_parse(value, at);
		if (r < 0)
			return failure_set(failure, FAILURE_INVALID, NULL,
					   "%s must be a size such as 64M or 2G, not '%s'",
					   row->key, value);
		return 0;
	case CONFIG_BOOL:
		r = boolean_parse(value);
		if (r >= 0) {
			*(bool *)at = r;
			return 0;
		}
		return failure_set(failure, FAILURE_INVALID, NULL, "%s must be yes or no, not '%s'",
				   row->key, value);
	}
	return 0;
}

void config_init(const struct config_row *rows, void *config)
{
	for (; rows->key; rows++) {
		void *at = (char *)config + rows->offset;

		switch (rows->type) {
		case CONFIG_STRING:
		case CONFIG_STRV:
			*(void **)at = NULL;
			break;
		case CONFIG_INT:
			*(int64_t *)at = 0;
			break;
		case CONFIG_DURATION:
		case CONFIG_SIZE:
			*(uint64_t *)at = 0;
			break;
		case CONFIG_BOOL:
			*(bool *)at = false;
			break;
		}
		if (rows->initial)
			row_set(rows, config, rows->initial, NULL);
	}
}

void config_clear(const struct config_row *rows, void *config)
{
	for (; rows->key; rows++) {
		void *at = (char *)config + rows->offset;

		if (rows->type == CONFIG_STRING)
			free(steal(*(char **)at));
		if (rows->type == CONFIG_STRV)
			strv_free(steal(*(char ***)at));
	}
}

/* The first value of a list option from a new source replaces the values from earlier sources (the
 * default or the file). */
static void list_begin(const struct config_row *row, void *config, uint64_t *begun,
		       const struct config_row *rows)
{
	uint64_t bit = 1ull << ((size_t)(row - rows) % 64);

	if (row->type != CONFIG_STRV || (*begun & bit))
		return;
	*begun |= bit;
	strv_free(steal(*(char ***)((char *)config + row->offset)));
}

int config_set(const struct config_row *rows, void *config, const char *key, const char *value,
	       struct failure *failure)
{
	const struct config_row *row = find(rows, key, strlen(key));

	if (!row)
		return unknown(rows, "", key, failure);
	return row_set(row, config, value, failure);
}

/* Returns the length of the blank at `s`, or 0. Text that was copied from a page can have a
 * no-break space in place of a space. */
static size_t blank_at(const char *s)
{
	if (str_starts(s, NO_BREAK_SPACE))
		return strlen(NO_BREAK_SPACE);
	return *s == ' ' || *s == '\t' || *s == '\v' || *s == '\f' || *s == '\r';
}

static size_t blanks_at(const char *s)
{
	size_t length = 0;

	while (blank_at(s + length))
		length += blank_at(s + length);
	return length;
}

static char *trim(char *s)
{
	char *end = s += blanks_at(s);

	while (end[blanks_at(end)])
		end += blanks_at(end) + 1;
	*end = '\0';
	return s;
}

static int line_set(const struct config_row *rows, void *config, char *line, bool shared,
		    uint64_t *begun, struct failure *failure)
{
	const struct config_row *row;
	char *equals, *key;

	line[strcspn(line, "#")] = '\0';
	line = trim(line);
	if (!*line)
		return 0;
	equals = strchr(line, '=');
	if (!equals)
		return failure_set(failure, FAILURE_INVALID, NULL, "expected `key = value`");
	*equals = '\0';
	key = trim(line);
	row = find(rows, key, strlen(key));
	if (!row)
		return shared ? 0 : unknown(rows, "", key, failure);
	list_begin(row, config, begun, rows);
	return row_set(row, config, trim(equals + 1), failure);
}

int config_read(const struct config_row *rows, void *config, const char *path, bool shared,
		struct failure *failure)
{
	_cleanup_free_ char *text = NULL;
	size_t size = 0;
	int r;

	r = file_read(path, CONFIG_FILE_MAX, &text, &size);
	if (r == -ENOENT)
		return r;
	if (r < 0) {
		failure_set(failure, FAILURE_INVALID, NULL, "cannot read %s: %s", path,
			    strerror(-r));
		return r;
	}
	if (strlen(text) != size)
		return failure_set(failure, FAILURE_INVALID, "save it as UTF-8",
				   "cannot read %s: it has zero bytes, like a file in UTF-16",
				   path);
	return config_parse(rows, config, path, text, shared, failure);
}

/* Returns the offset of the next line, or 0 in the last one. A line ends with LF, CR LF or CR. */
static size_t next_line(const char *line)
{
	const size_t length = strcspn(line, "\r\n");

	return line[length] ? length + 1 + str_starts(line + length, "\r\n") : 0;
}

/* No message quotes a line, because some of these files hold keys. */
int config_parse(const struct config_row *rows, void *config, const char *path, char *text,
		 bool shared, struct failure *failure)
{
	uint64_t begun = 0;
	unsigned number = 1;
	int r;

	if (str_starts(text, BYTE_ORDER_MARK))
		text += strlen(BYTE_ORDER_MARK);
	for (char *line = text, *next; line; line = next, number++) {
		const size_t offset = next_line(line);

		next = offset ? line + offset : NULL;
		if (next)
			next[-1] = '\0';
		r = line_set(rows, config, line, shared, &begun, failure);
		if (r < 0) {
			if (failure)
				failure_set(failure, FAILURE_INVALID, failure->hint, "%s:%u: %s",
					    path, number, failure->message);
			return r;
		}
	}
	return 0;
}

static bool sets(const char *line, const char *key)
{
	line += blanks_at(line);
	if (!str_starts(line, key))
		return false;
	line += strlen(key);
	return line[blanks_at(line)] == '=';
}

char *config_text_add(const char *text, const char *key, const char *value)
{
	size_t length = strlen(text);

	for (const char *line = text; line; line = strpbrk(line, "\r\n")) {
		line += str_starts(line, BYTE_ORDER_MARK) ? strlen(BYTE_ORDER_MARK) : 0;
		line += strspn(line, "\r\n");
		if (sets(line, key))
			return NULL;
	}
	return xasprintf("%s%s%s = %s\n", text, length && text[length - 1] != '\n' ? "\n" : "", key,
			 value);
}

int config_add(const char *path, const char *key, const char *value)
{
	_cleanup_free_ char *text = NULL, *changed = NULL;
	int r = file_read(path, CONFIG_FILE_MAX, &text, NULL);

	if (r < 0 && r != -ENOENT)
		return r;
	changed = config_text_add(text ? text : "", key, value);
	return changed ? file_replace(path, changed, strlen(changed), 0644) : 0;
}

int config_arguments(const struct config_row *rows, void *config, int argc, char **argv,
		     int *ret_rest, struct failure *failure)
{
	uint64_t begun = 0;
	int i;

	for (i = 1; i < argc && str_starts(argv[i], "--"); i++) {
		const char *key = argv[i] + 2, *value = strchr(key, '=');
		size_t length = value ? (size_t)(value - key) : strlen(key);
		const struct config_row *row = find(rows, key, length);
		int r;

		if (!length) {
			i++;
			break;
		}
		if (!row) {
			_cleanup_free_ char *name = xstrndup(key, length);

			return unknown(rows, "--", name, failure);
		}
		if (row->type == CONFIG_BOOL && !value) {
			value = "yes";
		} else if (value) {
			value++;
		} else if (i + 1 < argc) {
			value = argv[++i];
		} else {
			return failure_set(failure, FAILURE_INVALID, NULL, "--%s needs a value: %s",
					   row->key, row->argument ? row->argument : "VALUE");
		}
		list_begin(row, config, &begun, rows);
		r = row_set(row, config, value, failure);
		if (r < 0)
			return r;
	}
	*ret_rest = i;
	return 0;
}

static void print_details(const char *text, FILE *to)
{
	constexpr size_t columns = 72;

	for (text += strspn(text, "\n "); *text; text += strspn(text, "\n ")) {
		size_t length = strcspn(text, "\n");
		const char *blank = length > columns ? memrchr(text, ' ', columns + 1) : nullptr;

		if (blank)
			length = (size_t)(blank - text);
		fprintf(to, "      %.*s\n", (int)length, text);
		text += length;
	}
}

bool config_help(const struct config_row *rows, bool with_details, FILE *to)
{
	bool has_left_out = false;

	for (; rows->key; rows++) {
		/* A negative default means that the option is not set; the note describes the
		 * resulting behaviour. */
		const char *initial = rows->initial && *rows->initial != '-' ? rows->initial : NULL;
		_cleanup_free_ char *left = NULL;
		const char *details = nullptr;

		if (!rows->note)
			continue;
		left = xasprintf("--%s%s%s", rows->key, rows->argument ? " " : "",
				 rows->argument ? rows->argument : "");
		details = strchrnul(rows->note, '\n');
		fprintf(to, "  %-27s  %.*s%s%s%s\n", left, (int)(details - rows->note), rows->note,
			initial ? " (default " : "", initial ? initial : "", initial ? ")" : "");
		if (with_details)
			print_details(details, to);
		else if (*details)
			has_left_out = true;
	}
	return has_left_out;
}
