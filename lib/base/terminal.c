/* Escapes control characters in text and in everything written to stdout and stderr, and shows
 * the status line. */
#include "lib/base/terminal.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/stat.h>
#include <unistd.h>
#include <unistr.h>

#include "lib/base/file.h"
#include "lib/base/str.h"

/* Non-ASCII characters that are escaped: C1 controls, and format characters that reorder text, end
 * a line or have no width. The joiners U+200C and U+200D are kept, because some scripts and emoji
 * need them. */
static const struct {
	uint32_t first, last;
} hidden[] = {
	{ 0x80, 0x9f },	    { 0xad, 0xad },	{ 0x61c, 0x61c },     { 0x180e, 0x180e },
	{ 0x200b, 0x200b }, { 0x200e, 0x200f }, { 0x2028, 0x202e },   { 0x2060, 0x206f },
	{ 0xfeff, 0xfeff }, { 0xfff9, 0xfffb }, { 0xe0000, 0xe0fff },
};

static bool is_hidden(uint32_t code, bool line)
{
	if (code < 0x80)
		return code == 0x7f || (code < 0x20 && code != '\t' && (line || code != '\n'));
	for (size_t i = 0; i < ARRAY_SIZE(hidden); i++)
		if (code >= hidden[i].first && code <= hidden[i].last)
			return true;
	return false;
}

/* Uses JSON's escape syntax, so that JSON output stays valid. */
static void write_out(struct strbuf *out, uint32_t code)
{
	if (code < 0x10000)
		strbuf_printf(out, "\\u%04x", code);
	else
		strbuf_printf(out, "\\u%04x\\u%04x", 0xd800 + ((code - 0x10000) >> 10),
			      0xdc00 + ((code - 0x10000) & 0x3ff));
}

static bool is_plain(unsigned char c)
{
	return (c >= 0x20 && c < 0x7f) || c == '\t';
}

/* If `line` is set, newlines are escaped too. */
static void convert(struct strbuf *out, const unsigned char *s, size_t size, bool line)
{
	while (size) {
		size_t length = 0;
		uint32_t code;

		while (length < size && is_plain(s[length]))
			length++;
		if (length) {
			strbuf_add(out, s, length);
		} else {
			const int decoded = u8_mbtoucr(&code, s, size);

			length = (size_t)MAX2(decoded, 0);
			if (!length)
				strbuf_printf(out, "\\x%02x", *s);
			else if (is_hidden(code, line))
				write_out(out, code);
			else
				strbuf_add(out, s, length);
			length = MAX2(length, (size_t)1);
		}
		s += length;
		size -= length;
	}
}

char *terminal_escape(const char *text)
{
	struct strbuf out = STRBUF_INIT;

	convert(&out, (const unsigned char *)(text ? text : ""), text ? strlen(text) : 0, true);
	return strbuf_steal(&out);
}

/* --- words */

static const struct map *replaced;

void terminal_words(const struct map *words)
{
	replaced = words;
}

static size_t word_length(const char *text)
{
	size_t length = 0;

	while ((text[length] >= 'a' && text[length] <= 'z') ||
	       (text[length] >= 'A' && text[length] <= 'Z') ||
	       (text[length] >= '0' && text[length] <= '9') || text[length] == '-' ||
	       text[length] == '_')
		length++;
	return length;
}

/* A replacement of several words would break a command, so an argument keeps its word. */
static void add_word(struct strbuf *out, const char *word, size_t length, char before,
		     bool is_argument)
{
	_cleanup_free_ char *key = xstrndup(word, length);
	const char *other = before == '.' || before == '/' ? NULL : map_get(replaced, key);

	if (other && is_argument && strchr(other, ' '))
		other = NULL;
	strbuf_puts(out, other ? other : key);
}

static char *with_words(const char *text)
{
	struct strbuf out = STRBUF_INIT;
	char before = ' ';
	bool in_command = false, after_option = false;

	while (*text) {
		size_t length = word_length(text);

		if (length)
			add_word(&out, text, length, before, in_command || after_option);
		else
			strbuf_add(&out, text, length = 1);
		if (*text == '`')
			in_command = !in_command;
		if (*text != ' ' && *text != '=')
			after_option = str_starts(text, "--");
		text += length;
		before = text[-1];
	}
	return strbuf_steal(&out);
}

static terminal_rewrite_fn rewrite;
static void *rewrite_data;

void terminal_rewrite(terminal_rewrite_fn fn, void *userdata)
{
	rewrite = fn;
	rewrite_data = userdata;
}

char *terminal_rewritten(const char *text)
{
	return rewrite && text ? rewrite(text, false, rewrite_data) : NULL;
}

const char *terminal_literal(const char *text)
{
	if (rewrite && text)
		free(rewrite(text, true, rewrite_data));
	return text;
}

char *terminal_text(const char *text)
{
	_cleanup_free_ char *rewritten = terminal_rewritten(text);
	const char *source = rewritten ?: text;
	_cleanup_free_ char *words = replaced && source ? with_words(source) : NULL;

	return terminal_escape(words ?: source);
}

/* --- the status line */

#define STATUS_AFTER_USEC (3 * 1000000ULL)
#define STATUS_REPEAT_USEC 4500000ULL /* for a line that cannot be erased */
#define STATUS_RARELY_USEC (60 * 1000000ULL)
#define STATUS_REDRAW_USEC 250000ULL
#define STATUS_COLUMNS 80 /* if the terminal states no width */
#define ERASE_LINE "\r\x1b[K"
#define ERASE_BELOW "\x1b[J"

/* Any thread may write a log line. */
static struct {
	char *activity; /* NULL: disabled */
	uint64_t begun_usec, after_usec;
	_Atomic uint64_t output_usec;
	atomic_bool drawn;
	atomic_bool is_expected;  /* stderr already has progress, or the wait has a name */
	atomic_bool line_is_open; /* the cursor's line has other output */
} status;

bool terminal_animates(void)
{
	const char *term = getenv("TERM");

	return isatty(STDERR_FILENO) && !getenv("NO_COLOR") && term && !streq(term, "dumb");
}

bool terminal_status_disturbs(void)
{
	struct stat output, errors;

	if (fstat(STDOUT_FILENO, &output) < 0 || fstat(STDERR_FILENO, &errors) < 0)
		return true;
	/* The reader of a pipe, such as a pager, may be using the terminal. */
	if (isatty(STDERR_FILENO))
		return S_ISFIFO(output.st_mode) || S_ISSOCK(output.st_mode);
	return output.st_dev == errors.st_dev && output.st_ino == errors.st_ino;
}

void terminal_status_enable(const char *activity)
{
	free(steal(status.activity));
	if (!activity)
		return;
	status.after_usec = terminal_animates() ? STATUS_AFTER_USEC : STATUS_REPEAT_USEC;
	status.activity = terminal_escape(activity);
	status.output_usec = status.begun_usec = boot_now_usec();
}

void terminal_status_repeat_rarely(void)
{
	if (!terminal_animates())
		status.after_usec = STATUS_RARELY_USEC;
}

void terminal_status_set(const char *format, ...)
{
	_cleanup_free_ char *text = NULL, *safe = NULL;
	va_list args;

	if (!status.activity)
		return;
	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	safe = terminal_text(text);
	free(status.activity);
	status.activity = steal(safe);
	status.is_expected = true;
}

/* False in the background, and while a child such as ssh waits for the answer to a prompt. Linux
 * lets one process read a terminal at a time, so an empty read finds such a child. */
static bool terminal_is_free(void)
{
	_cleanup_close_ int fd = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
	char unused = 0;

	return fd < 0 || (tcgetpgrp(fd) == getpgrp() && read(fd, &unused, 0) == 0);
}

/* A line that wraps could not be erased. */
static void status_draw(const char *text)
{
	struct winsize size = { 0 };
	_cleanup_free_ char *cut = NULL;

	if (ioctl(STDERR_FILENO, TIOCGWINSZ, &size) < 0 || !size.ws_col)
		size.ws_col = STATUS_COLUMNS;
	cut = str_cut(text, size.ws_col - 1U);
	status.drawn = fd_write(STDERR_FILENO, cut, strlen(cut)) == 0;
}

uint64_t terminal_status_show(uint64_t usec)
{
	const uint64_t now_usec = boot_now_usec();
	_cleanup_free_ char *text = NULL;

	if (!status.activity)
		return usec;
	terminal_status_hide();
	if (now_usec >= status.output_usec + status.after_usec && !status.line_is_open &&
	    (isatty(STDERR_FILENO) ? terminal_is_free() : status.is_expected)) {
		text = xasprintf("[%llu s] waiting for %s",
				 (unsigned long long)(now_usec - status.begun_usec) / 1000000,
				 status.activity);
		if (terminal_animates())
			status_draw(text);
		else
			terminal_verbatim(stderr, "%s", text);
	}
	return MIN2(usec, (uint64_t)STATUS_REDRAW_USEC);
}

void terminal_status_hide(void)
{
	const int saved = errno;

	if (atomic_exchange(&status.drawn, false) && terminal_is_free())
		(void)fd_write(STDERR_FILENO, ERASE_LINE, strlen(ERASE_LINE));
	errno = saved;
}

int terminal_poll(struct pollfd *fds, size_t count, int timeout_ms)
{
	const uint64_t usec =
		terminal_status_show(timeout_ms < 0 ? UINT64_MAX : (uint64_t)timeout_ms * 1000);
	const int r = poll(fds, count, usec == UINT64_MAX ? -1 : (int)(usec / 1000));

	terminal_status_hide();
	return r;
}

static bool ends_with(const char *data, size_t size, const char *end)
{
	return size >= strlen(end) && memcmp(data + size - strlen(end), end, strlen(end)) == 0;
}

static void status_before_output(const char *data, size_t size)
{
	terminal_status_hide();
	status.output_usec = boot_now_usec();
	status.line_is_open = !ends_with(data, size, "\n") && !ends_with(data, size, ERASE_LINE) &&
			      !ends_with(data, size, ERASE_BELOW);
}

/* --- stdout and stderr */

/* State of a guarded stream: its descriptor, and the first bytes of an incomplete character. */
struct guard {
	FILE *file;
	int fd;
	int error; /* negative errno of the first write that failed */
	bool raw;
	bool is_terminal;
	unsigned char rest[4];
	size_t n_rest;
	terminal_wrap_fn wrap;
	size_t columns;	    /* for `wrap`; 0: lines are not wrapped */
	struct strbuf line; /* incomplete line that has not been passed to `wrap` yet */
};
static struct guard guards[] = { { .fd = STDOUT_FILENO }, { .fd = STDERR_FILENO } };

static struct guard *guard_of(const FILE *file)
{
	for (size_t i = 0; i < ARRAY_SIZE(guards); i++)
		if (guards[i].file && guards[i].file == file)
			return &guards[i];
	return NULL;
}

/* Returns the number of trailing bytes that may start an incomplete character. */
static size_t incomplete(const unsigned char *s, size_t size)
{
	uint32_t code;

	for (size_t n = 1; n <= 3 && n <= size; n++)
		if (u8_mbtoucr(&code, s + size - n, n) == -2)
			return n;
	return 0;
}

/* `full` means that stdio is flushing a full buffer, so the rest of the last line is still to come.
 * Otherwise a line without a newline is a prompt. */
static int write_wrapped(struct guard *guard, const char *text, bool full)
{
	_cleanup_(strbuf_clear) struct strbuf out = STRBUF_INIT;

	while (text && *text) {
		size_t length = strcspn(text, "\n");
		bool ends = text[length] == '\n';

		strbuf_add(&guard->line, text, length);
		if (ends || !full) {
			_cleanup_free_ char *line = strbuf_steal(&guard->line);
			_cleanup_free_ char *lines = guard->wrap(line, guard->columns);

			strbuf_printf(&out, "%s%s", lines, ends ? "\n" : "");
		}
		text += length + ends;
	}
	return fd_write(guard->fd, out.text, out.size);
}

/* The write function for fopencookie(); returns 0 on error. */
static ssize_t guard_write(void *cookie, const char *data, size_t size)
{
	struct guard *guard = cookie;
	_cleanup_(strbuf_clear) struct strbuf in = STRBUF_INIT, out = STRBUF_INIT;
	int r;

	if (guard->fd == STDERR_FILENO)
		status.is_expected = true;
	if (guard->is_terminal || !guards[1].is_terminal)
		status_before_output(data, size);
	if (guard->raw) {
		r = fd_write(guard->fd, data, size);
	} else {
		strbuf_add(&in, guard->rest, guard->n_rest);
		strbuf_add(&in, data, size);
		guard->n_rest = incomplete((const unsigned char *)in.text, in.size);
		in.size -= guard->n_rest;
		memcpy(guard->rest, in.text + in.size, guard->n_rest);
		convert(&out, (const unsigned char *)in.text, in.size, false);
		r = guard->columns ? write_wrapped(guard, out.text, size >= BUFSIZ)
				   : fd_write(guard->fd, out.text, out.size);
	}
	if (r < 0 && !guard->error)
		guard->error = r;
	errno = -r;
	return r < 0 ? 0 : (ssize_t)size;
}

static FILE *guard_open(struct guard *guard, FILE *before)
{
	/* stdio passes `guard` as the cookie. */
	const cookie_io_functions_t functions = { .write = guard_write };
	bool lines = guard->fd == STDERR_FILENO || isatty(guard->fd);

	fflush(before);
	guard->is_terminal = isatty(guard->fd);
	guard->file = fopencookie(guard, "w", functions);
	if (!guard->file)
		mem_exhausted();
	setvbuf(guard->file, NULL, lines ? _IOLBF : _IOFBF, BUFSIZ);
	return guard->file;
}

void terminal_guard(void)
{
	stdout = guard_open(&guards[0], stdout);
	stderr = guard_open(&guards[1], stderr);
}

void terminal_wrap(FILE *file, terminal_wrap_fn fn, size_t columns)
{
	struct guard *guard = guard_of(file);

	if (!guard)
		return;
	fflush(file);
	guard->wrap = fn;
	guard->columns = columns;
}

bool terminal_wraps(const FILE *file)
{
	const struct guard *guard = guard_of(file);

	return guard && guard->columns;
}

int terminal_descriptor(const FILE *file)
{
	const struct guard *guard = guard_of(file);

	return guard ? guard->fd : fileno((FILE *)file);
}

int terminal_error(const FILE *file)
{
	const struct guard *guard = guard_of(file);

	return guard ? guard->error : 0;
}

static _printf_(1, 0) char *safe_text(const char *format, va_list args)
{
	_cleanup_free_ char *text = xvasprintf(format, args);

	return terminal_text(text);
}

void terminal_line(FILE *to, const char *format, ...)
{
	_cleanup_free_ char *safe = NULL;
	va_list args;

	va_start(args, format);
	safe = safe_text(format, args);
	va_end(args);
	fprintf(to, "%s\n", safe);
}

void terminal_print(FILE *to, const char *format, ...)
{
	_cleanup_free_ char *safe = NULL;
	va_list args;

	va_start(args, format);
	safe = safe_text(format, args);
	va_end(args);
	fputs(safe, to);
}

void terminal_verbatim(FILE *to, const char *format, ...)
{
	_cleanup_free_ char *text = NULL, *safe = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	safe = terminal_escape(text);
	fprintf(to, "%s\n", safe);
}

void terminal_newline(FILE *to)
{
	fputc('\n', to);
}

void terminal_prompt(const char *question, const char *choices)
{
	_cleanup_free_ char *text = xasprintf("%s %s ", question, choices);
	_cleanup_free_ char *safe = terminal_escape(text);

	fputs(safe, stderr);
	fflush(stderr);
	status.line_is_open = false; /* the echo of the answer ends it */
}

void terminal_document(FILE *to, const char *text)
{
	_cleanup_(strbuf_clear) struct strbuf safe = STRBUF_INIT;

	convert(&safe, (const unsigned char *)text, strlen(text), false);
	if (safe.size)
		terminal_raw(to, safe.text, safe.size);
}

void terminal_raw(FILE *to, const void *data, size_t size)
{
	struct guard *guard = guard_of(to);

	flockfile(to);
	if (guard) {
		fflush(to);
		guard->raw = true;
	}
	fwrite(data, 1, size, to);
	if (guard) {
		fflush(to);
		guard->raw = false;
	}
	funlockfile(to);
}

void terminal_coloured(FILE *to, int colour, const char *name, const char *text)
{
	_cleanup_free_ char *safe_name = terminal_escape(name), *safe = terminal_escape(text),
			    *line = NULL;

	if (!colour) {
		fprintf(to, "%s %s\n", safe_name, safe);
		return;
	}
	line = xasprintf("\x1b[%dm%s\x1b[0m %s\n", colour, safe_name, safe);
	terminal_raw(to, line, strlen(line));
}

void terminal_control(FILE *to, const char *format, ...)
{
	_cleanup_free_ char *text = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	terminal_raw(to, text, strlen(text));
}
