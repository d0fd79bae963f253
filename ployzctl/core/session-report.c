/* Prints the failures of a session with their next steps, and records its exit code. */
#include <fcntl.h>
#include <pwd.h>
#include <sched.h>
#include <signal.h>
#include <unistd.h>

#include "ployzctl/core/context.h"
#include "ployzctl/core/key-files.h"
#include "ployzctl/core/dev-hints.h"
#include "ployzctl/core/quotes.h"

#define CLAUSES_FIRST 4
#define CLAUSES_LAST 8 /* enough for the quote from a container, and the next steps */

char *session_next_step(const char *text)
{
	return dev_hints_rewrite(next_logs(), text);
}

/* On a terminal, a detail that is too wide gets a line for each clause. */
static void print_details(char *const *details)
{
	const size_t columns = fit_is_screen(stderr) ? fit_columns(stderr) : SIZE_MAX;

	for (; details && *details; details++) {
		_cleanup_free_ char *detail = session_next_step(*details);
		_cleanup_free_ char *text = terminal_text(detail);
		_cleanup_(strv_freep) char **clauses =
			text_width(text) + 2 > columns ? fit_clauses(text, SIZE_MAX) : NULL;

		terminal_verbatim(stderr, "  %s", clauses ? clauses[0] : text);
		for (size_t i = 1; clauses && clauses[i]; i++)
			terminal_verbatim(stderr, "    %s", clauses[i]);
	}
}

/* Of many clauses, such as one for each machine, the first and the last are shown, and every one
 * that has a command. */
static void print_clauses(char *const *clauses)
{
	const size_t count = strv_count(clauses);
	size_t omitted = 0;

	for (size_t i = 0; i < count; i++) {
		if (i >= CLAUSES_FIRST && i + CLAUSES_LAST < count && !strchr(clauses[i], '`')) {
			omitted++;
			continue;
		}
		if (omitted == 1)
			terminal_verbatim(stderr, "  %s", clauses[i - 1]);
		else if (omitted)
			terminal_line(stderr, "  (%zu more lines with `-o wide`)", omitted);
		omitted = 0;
		terminal_verbatim(stderr, "%s%s", i ? "  " : "", clauses[i]);
	}
}

static void print_failure(const char *path, const char *message, const char *hint)
{
	_cleanup_free_ char *line = xasprintf(SESSION_ERROR_MARK "%s%s%s%s%s", path,
					      *path ? ": " : "", message, *hint ? "; " : "", hint);
	_cleanup_free_ char *text = terminal_text(line);
	_cleanup_(strv_freep) char **clauses = NULL;
	const size_t columns = fit_is_screen(stderr) ? fit_columns(stderr) : 0;

	if (!columns || text_width(text) <= columns) {
		terminal_verbatim(stderr, "%s", text);
		return;
	}
	clauses = fit_clauses(text + strlen(SESSION_ERROR_MARK),
			      columns - strlen(SESSION_ERROR_MARK));
	terminal_print(stderr, SESSION_ERROR_MARK);
	print_clauses(clauses);
}

/* The hint is appended to the first line of the message. */
int session_report(const struct failure *failure)
{
	const char *text = failure->message ? failure->message : "no reason given";
	_cleanup_(strv_freep) char **lines = strv_split(text, failure->detailed ? "\n" : "");
	_cleanup_free_ char *message = lines ? session_next_step(lines[0]) : NULL;
	_cleanup_free_ char *hint = session_next_step(failure->hint ? failure->hint : "");
	const char *path = failure->path ? failure->path : "";

	/* In a file that has both outputs, the error must follow what was printed before it. */
	fflush(stdout);
	if (lines) {
		print_failure(path, message, hint);
		print_details(lines + 1);
	}
	return failure_exit((enum failure_code)failure->code);
}

int session_refuse(enum failure_code code, const char *hint, const char *format, ...)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	va_list args;

	va_start(args, format);
	failure_vset(&failure, code, hint, format, args);
	va_end(args);
	return session_report(&failure);
}

int session_refuse_details(enum failure_code code, const char *hint, char *const *details,
			   const char *format, ...)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	va_list args;
	int exit_code;

	va_start(args, format);
	failure_vset(&failure, code, hint, format, args);
	va_end(args);
	exit_code = session_report(&failure);
	print_details(details);
	return exit_code;
}

void session_note_mirrors(const struct ployzctl *ctl, const struct failure *why)
{
	if (!ctl->shows_outage)
		terminal_line(stderr, "ployzctl: %s; reading this machine's local mirrors",
			      why->message);
}

void session_end(struct ployzctl *ctl, int exit_code)
{
	ctl->ended = true;
	ctl->exit_code = exit_code;
}
