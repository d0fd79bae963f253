/* Tests which lines of a container's output a failure quotes. */
#include "agentd/agentd.h"
#include "tests/tap.h"

#define TEN "x\nx\nx\nx\nx\nx\nx\nx\nx\nx\n"

static struct excerpt *excerpt_of(const char *text)
{
	return excerpt_read(
		&(struct engine_answer){ .status = 200, .body = text, .size = strlen(text) });
}

int main(void)
{
	static const struct {
		const char *name, *output, *summary;
		int lines;
	} rows[] = {
		{ "no output", "", NULL, 0 },
		{ "the last five lines", "1\n2\n3\n4\n5\n6", "2 | 3 | 4 | 5 | 6", 6 },
		{ "a repeated start", "a\nb\na\nb", "a | b", 4 },
		{ "an error among them", "1\npanic: nil\n2", "1 | panic: nil | 2", 3 },
		{ "an earlier error", "ImportError: no x\n" TEN "end",
		  "ImportError: no x | … | end", 12 },
		{ "the last error", "error: a\nFATAL: b\n" TEN, "FATAL: b | … | x", 12 },
		{ "no quoted source", "error: a\n  except OSError:\n" TEN, "error: a | … | x", 12 },
		{ "an error long before the end", TEN "Error: a\n" TEN TEN TEN TEN TEN,
		  "Error: a | … | x", 46 },
		{ "control characters", "a\033[2Jb\377", "a [2Jb\uFFFD", 1 },
	};
	_cleanup_free_ char *wide = xasprintf("%0900d\nError: a", 0);
	_cleanup_(excerpt_freep) struct excerpt *after_wide = excerpt_of(wide);

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_(excerpt_freep) struct excerpt *excerpt = excerpt_of(rows[i].output);

		is(excerpt ? excerpt->summary : NULL, rows[i].summary, rows[i].name);
		is_int(excerpt ? (long long)strv_count(excerpt->lines) : 0, rows[i].lines,
		       rows[i].name);
	}
	is(after_wide->summary, "Error: a", "a long line does not displace the error");
	return tap_done();
}
