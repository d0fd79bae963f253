/* Tests that untrusted text cannot break a log line, and that the error text precedes the next
 * step. */
#include "lib/base/log.h"

#include <fcntl.h>
#include <unistd.h>

#include "lib/base/file.h"
#include "lib/base/str.h"
#include "tests/tap.h"

#define FILE_NAME "/tmp/plt-log.XXXXXX"

static const struct {
	const char *name, *text, *line;
	int error; /* logged with the next step "retrying" */
} rows[] = {
	{ "a plain text", "deploy d1: done → ö", "test: warning: deploy d1: done → ö\n", 0 },
	{ "refused: a forged line (visible text)", "no x\nleased: warning: refused deploy of ada",
	  "test: warning: no x\\u000aleased: warning: refused deploy of ada\n", 0 },
	{ "refused: a line that clears the terminal (visible text)", "no \x1b[2Jx\ry",
	  "test: warning: no \\u001b[2Jx\\u000dy\n", 0 },
	{ "a final line end", "two\nlines\n", "test: warning: two\\u000alines\n", 0 },
	{ "an error before the next step", "cannot write x",
	  "test: warning: cannot write x: No space left on device; retrying\n", ENOSPC },
	{ "and after a semicolon in a name", "cannot write x; y",
	  "test: warning: cannot write x; y: No space left on device; retrying\n", ENOSPC },
};

/* Returns the line as it appears on stderr; the caller owns it. */
static char *written(const char *text, int error)
{
	char name[] = FILE_NAME;
	int fd = mkstemp(name), before = dup(STDERR_FILENO);
	char *line = NULL;

	if (fd < 0 || dup2(fd, STDERR_FILENO) < 0)
		return NULL;
	if (error)
		log_errno(LOG_WARNING, error, "%s; retrying", text);
	else
		log_warning("%s", text);
	dup2(before, STDERR_FILENO);
	close(before);
	close(fd);
	file_read(name, 4096, &line, NULL);
	unlink(name);
	return line;
}

int main(void)
{
	log_open("test");
	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		_cleanup_free_ char *line = written(rows[i].text, rows[i].error);

		is(line, rows[i].line, rows[i].name);
	}
	return tap_done();
}
