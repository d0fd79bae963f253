/* Formats text tables and fits their columns to the terminal. */
#include "lib/daemon/check.h"
#include "ployzctl/core/core.h"

#define GAP 2
/* A text column is made narrower than this width only after all optional columns have been
 * dropped. */
#define TEXT_MIN 22

struct column {
	size_t width; /* 0: omitted */
	size_t least; /* minimum width at which no word has to be shortened */
};

void table_init(struct table *table, const char *const *heading)
{
	*table = (struct table){ 0 };
	for (; *heading; heading++, table->columns++)
		strv_push(&table->cells, xstrdup(*heading));
	table->n_cells = table->columns;
}

/* A tab is escaped too, because it would move the rest of the row into other columns. */
static char *cell_of(const char *text)
{
	_cleanup_free_ char *safe = terminal_text(text && *text ? text : "-");
	struct strbuf cell = STRBUF_INIT;

	for (const char *c = safe; *c; c++)
		if (*c == '\t')
			strbuf_puts(&cell, "\\u0009");
		else
			strbuf_add(&cell, c, 1);
	return strbuf_steal(&cell);
}

void table_row(struct table *table, ...)
{
	va_list args;

	table->cells =
		xrealloc(table->cells, table->n_cells + table->columns + 1, sizeof(*table->cells));
	va_start(args, table);
	for (size_t i = 0; i < table->columns; i++)
		table->cells[table->n_cells++] = cell_of(va_arg(args, const char *));
	va_end(args);
	table->cells[table->n_cells] = NULL;
}

bool table_is_empty(const struct table *table)
{
	return table->n_cells == table->columns;
}

/* --- the widths of the columns */

static void measure(struct column *column, const char *cell)
{
	column->width = MAX2(column->width, text_width(cell));
	while (*cell) {
		_cleanup_free_ char *line = fit_take(&cell, TEXT_MIN);

		column->least = MAX2(column->least, text_width(line));
	}
}

static size_t total(const struct column *columns, size_t count, bool least)
{
	size_t sum = 0;

	for (size_t i = 0; i < count; i++)
		if (columns[i].width)
			sum += (sum ? GAP : 0) + (least ? columns[i].least : columns[i].width);
	return sum;
}

static void omit(const struct table *table, struct column *columns, size_t width)
{
	_cleanup_(strv_freep) char **names =
		strv_split(table->optional ? table->optional : "", ",");

	for (char **name = names; name && *name && total(columns, table->columns, true) > width;
	     name++)
		for (size_t i = 0; i < table->columns; i++)
			if (streq(table->cells[i], *name))
				columns[i].width = 0;
}

/* Narrows the widest column until the table fits. With `shorten`, a column may become narrower than
 * its words. */
static void narrow(struct column *columns, size_t count, size_t width, bool shorten)
{
	while (total(columns, count, false) > width) {
		struct column *widest = NULL;

		for (struct column *c = columns; c < columns + count; c++)
			if (c->width > (shorten ? 1 : c->least) &&
			    (!widest || c->width >= widest->width))
				widest = c;
		if (!widest)
			return;
		widest->width--;
	}
}

/* --- the text */

/* Prints one output line of a row, and advances each pointer in `rest` past the text shown.
 * Returns whether text remains. */
static bool print_line(FILE *to, const struct column *columns, size_t count, const char **rest)
{
	_cleanup_(strbuf_clear) struct strbuf line = STRBUF_INIT;
	size_t blanks = 0;
	bool more = false;

	for (size_t i = 0; i < count; i++) {
		_cleanup_free_ char *words = NULL, *shown = NULL;

		if (!columns[i].width)
			continue;
		words = fit_take(&rest[i], columns[i].width);
		shown = fit_shorten(words, columns[i].width);
		if (*shown) {
			strbuf_printf(&line, "%*s%s", (int)blanks, "", shown);
			blanks = 0;
		}
		blanks += columns[i].width - text_width(shown) + GAP;
		more = more || *rest[i];
	}
	terminal_verbatim(to, "%s", line.text ? line.text : "");
	return more;
}

void table_fit(FILE *to, const struct table *table, size_t width)
{
	_cleanup_free_ struct column *columns = xcalloc(table->columns + 1, sizeof(*columns));
	_cleanup_free_ const char **rest = xmemdup(table->cells, table->n_cells * sizeof(*rest));

	for (size_t i = 0; i < table->n_cells; i++)
		measure(&columns[i % table->columns], table->cells[i]);
	if (width) {
		omit(table, columns, width);
		narrow(columns, table->columns, width, false);
		narrow(columns, table->columns, width, true);
	}
	for (size_t i = 0; i < table->n_cells; i += table->columns)
		while (print_line(to, columns, table->columns, rest + i))
			continue;
}

void table_write(FILE *to, const struct table *table)
{
	table_fit(to, table, fit_columns(to));
}

void table_print(const struct table *table)
{
	table_write(stdout, table);
}

void table_clear(struct table *table)
{
	strv_free(table->cells);
	*table = (struct table){ 0 };
}

char *age_of(const char *since, uint64_t now_usec)
{
	_cleanup_free_ char *ahead = NULL;
	uint64_t at;

	if (!since || time_parse(since, &at) < 0)
		return NULL;
	if (at <= now_usec + CHECK_CLOCK_USEC)
		return duration_human(now_usec - MIN2(at, now_usec));
	ahead = duration_human(at - now_usec);
	return xasprintf("-%s", ahead);
}
