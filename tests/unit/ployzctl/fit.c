/* Tests fitting lines and tables to the width of a terminal. */
#include "ployzctl/core/core.h"
#include "tests/lib/printed.h"
#include "tests/tap.h"

static const struct {
	const char *name, *line, *expected;
} lines[] = {
	{ "an empty line", "", "" },
	{ "a line that just fits", "123456789 1234567890", "123456789 1234567890" },
	{ "one column more", "1234567890 1234567890", "1234567890\n  1234567890" },
	{ "an indented line", "  one two three four five", "  one two three four\n    five" },
	{ "a value stays below itself", "why   one two three four",
	  "why   one two three\n      four" },
	{ "a command stays whole", "then run `ployzctl ns ls`;", "then run\n  `ployzctl ns ls`;" },
	{ "unless it cannot fit", "`ployzctl deploy sweep shop`",
	  "`ployzctl deploy\n  sweep shop`" },
	{ "a token stays whole", "0123456789012345678901234", "0123456789012345678901234" },
	{ "a prompt keeps its blank", "Remove the machine? [y/N] ",
	  "Remove the machine?\n  [y/N] " },
	{ "wide characters", "1234567890123456 \u65e5\u672c", "1234567890123456\n  \u65e5\u672c" },
};

static const struct {
	const char *name;
	size_t width;
	const char *expected;
} tables[] = {
	{ "a table that just fits", 63,
	  "NAME              ID      AGE  REASON\n"
	  "storefront-web-1  abcdef  3 s  its process ended with status 13\n" },
	{ "a sentence continues in its column", 62,
	  "NAME              ID      AGE  REASON\n"
	  "storefront-web-1  abcdef  3 s  its process ended with status\n"
	  "                               13\n" },
	{ "the first optional column is omitted", 45,
	  "NAME              AGE  REASON\n"
	  "storefront-web-1  3 s  its process ended with\n"
	  "                       status 13\n" },
	{ "a long word keeps both ends", 28,
	  "NAME           REASON\n"
	  "storef\u2026-web-1  its process\n"
	  "               ended with\n"
	  "               status 13\n" },
};

static bool fits(const struct table *table, size_t width)
{
	_cleanup_free_ char *text = PRINTED(table_fit, table, width);
	_cleanup_(strv_freep) char **rows = strv_split(text, "\n");

	for (char **row = rows; *row; row++)
		if (text_width(*row) > width)
			return false;
	return true;
}

static void test_tables(void)
{
	static const char *const heading[] = { "NAME", "ID", "AGE", "REASON", NULL };
	_cleanup_(table_clear) struct table table;
	size_t width = 100;

	table_init(&table, heading);
	table.optional = "ID,AGE";
	table_row(&table, "storefront-web-1", "abcdef", "3 s", "its process ended with status 13");
	for (size_t i = 0; i < ARRAY_SIZE(tables); i++) {
		_cleanup_free_ char *text = PRINTED(table_fit, &table, tables[i].width);

		is(text, tables[i].expected, tables[i].name);
	}
	table_row(&table, "\u65e5\u672c\u65e5\u672c\u65e5\u672c", "  ", "a\tb", "`a b  c` `d ");
	while (width > 3 && fits(&table, width))
		width--;
	is_int((long long)width, 3, "it fits every width that has one column for each cell");
}

int main(void)
{
	for (size_t i = 0; i < ARRAY_SIZE(lines); i++) {
		_cleanup_free_ char *text = fit_wrap(lines[i].line, 20);

		is(text, lines[i].expected, lines[i].name);
	}
	test_tables();
	return tap_done();
}
