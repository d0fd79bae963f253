/* Tests the escaping of control characters, and the filter on stdout and stderr. */
#include "lib/base/terminal.h"

#include <sys/wait.h>
#include <unistd.h>

#include "tests/tap.h"

static const struct {
	const char *name, *text, *expected;
} rows[] = {
	{ "nothing", NULL, "" },
	{ "plain text with a tab", "a\tb", "a\tb" },
	{ "letters, emoji with a joiner", "caf\u00e9 \u2026 \U0001f469\u200d\U0001f527",
	  "caf\u00e9 \u2026 \U0001f469\u200d\U0001f527" },
	{ "a title", "\033]0;title\007", "\\u001b]0;title\\u0007" },
	{ "a line end and a return", "a\nb\rc", "a\\u000ab\\u000dc" },
	{ "delete", "\x7f", "\\u007f" },
	{ "a C1 control",
	  "\xc2\x9b"
	  "31m",
	  "\\u009b31m" },
	{ "the same as one byte",
	  "\x9b"
	  "31m",
	  "\\x9b31m" },
	{ "a bidirectional override", "\u202egnp.exe", "\\u202egnp.exe" },
	{ "an isolate, a mark, a line separator", "\u2066\u200f\u2028", "\\u2066\\u200f\\u2028" },
	{ "tag characters", "\U000e0041", "\\udb40\\udc41" },
	{ "an overlong escape", "\xc0\x9b", "\\xc0\\x9b" },
	{ "an incomplete character", "a\xe2\x82", "a\\xe2\\x82" },
	{ "a surrogate", "\xed\xa0\x80", "\\xed\\xa0\\x80" },
	{ "beyond Unicode", "\xf5\x80", "\\xf5\\x80" },
};

static void test_words(void)
{
	static const struct {
		const char *text, *expected;
	} texts[] = {
		{ "m1", "alpha" },
		{ "on m1.", "on alpha." },
		{ "m1, m2: (m1)", "alpha, m2: (alpha)" },
		{ "m1-x x-m1 m1_ am1", "m1-x x-m1 m1_ am1" },
		{ "ployz.v1.m1.meshd /lib/m1/x", "ployz.v1.m1.meshd /lib/m1/x" },
		{ "m1\n", "alpha\\u000a" },
		{ "", "" },
	};
	struct map words = MAP_INIT;
	_cleanup_free_ char *before = terminal_text("m1"), *after = NULL;

	map_put(&words, "m1", (char *)"alpha");
	is(before, "m1", "no word is replaced at first");
	terminal_words(&words);
	for (size_t i = 0; i < ARRAY_SIZE(texts); i++) {
		_cleanup_free_ char *text = terminal_text(texts[i].text);

		is(text, texts[i].expected, texts[i].text);
	}
	terminal_words(NULL);
	after = terminal_text("m1");
	is(after, "m1", "nor when the words are gone");
	map_clear(&words, NULL);
}

/* Captures what a process prints after terminal_guard(); `out` must hold 64 KiB. */
static void printed(void (*print)(void), char *out)
{
	size_t size = 0;
	ssize_t n;
	int ends[2];
	pid_t child;

	if (pipe(ends) < 0)
		exit(1);
	child = fork();
	if (child == 0) {
		dup2(ends[1], STDOUT_FILENO);
		dup2(ends[1], STDERR_FILENO);
		close(ends[0]);
		close(ends[1]);
		terminal_guard();
		print();
		fflush(stdout);
		fflush(stderr);
		_exit(0);
	}
	close(ends[1]);
	while ((n = read(ends[0], out + size, 65535 - size)) > 0)
		size += (size_t)n;
	out[size] = '\0';
	close(ends[0]);
	waitpid(child, NULL, 0);
}

static void print_both(void)
{
	printf("a\x1b[2J\n");
	fflush(stdout);
	fprintf(stderr, "b\xc2\x9b\n");
}

/* One character in two writes. */
static void print_pieces(void)
{
	fputs("x\xe2\x80", stdout);
	fflush(stdout);
	fputs("\xaey\xc3", stdout);
	fflush(stdout);
	fputs("\xbc\n", stdout);
}

static void print_own(void)
{
	terminal_coloured(stdout, 31, "web\x1b", "red\x1b[0m\nnext");
	terminal_control(stdout, "\x1b[%uA", 2u);
	terminal_line(stdout, "%s|", "a\nb");
	terminal_raw(stdout, "\x1b\0\xff", 3);
	printf("\x1b\n");
}

static void print_long(void)
{
	for (int i = 0; i < 5000; i++)
		printf("\u20ac");
}

static void test_guard(void)
{
	static char out[65536];
	size_t euros = 0;

	printed(print_both, out);
	is(out, "a\\u001b[2J\nb\\u009b\n", "stdout and stderr, line ends stay");
	printed(print_pieces, out);
	is(out, "x\\u202ey\u00fc\n", "a character whose bytes are written in two pieces");
	printed(print_own, out);
	ok(memcmp(out,
		  "\x1b[31mweb\\u001b\x1b[0m "
		  "red\\u001b[0m\\u000anext\n\x1b[2Aa\\u000ab|\n\x1b\0\xff\\u001b\n",
		  64) == 0,
	   "own sequences and raw bytes pass, and nothing after them does");
	printed(print_long, out);
	for (const char *p = out; (p = strstr(p, "\u20ac")); p += 3)
		euros++;
	is_int((long long)euros, 5000, "characters across the end of a buffer");
	is_int((long long)strlen(out), 15000, "and nothing else");
}

int main(void)
{
	for (size_t i = 0; i < sizeof(rows) / sizeof(rows[0]); i++) {
		char *text = terminal_text(rows[i].text);

		is(text, rows[i].expected, rows[i].name);
		free(text);
	}
	test_words();
	test_guard();
	return tap_done();
}
