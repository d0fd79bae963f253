/* Replaces lib/base/log.c: formats each line with all its arguments, and keeps the last one. */
#ifndef PLOYZ_TESTS_FUZZ_FAKE_LOG_H
#define PLOYZ_TESTS_FUZZ_FAKE_LOG_H

#include <syslog.h>

#include "lib/base/log.h"
#include "tests/unit/fuzz/fuzz.h"

static char fake_log_line[1024];   /* the last one at warning or above */
static char fake_log_notice[1024]; /* the last one above debug */
static size_t fake_log_warnings;
/* Called with each line; may be NULL. */
static void (*fake_logged)(int level, const char *line);

void log_write(int level, _unused_ const struct log_about *about, const char *format, ...)
{
	char line[1024];
	va_list args;

	va_start(args, format);
	vsnprintf(line, sizeof(line), format, args);
	va_end(args);
	if (level < LOG_DEBUG)
		memcpy(fake_log_notice, line, sizeof(line));
	if (fake_logged)
		fake_logged(level, line);
	if (level > LOG_WARNING)
		return;
	fake_log_warnings++;
	memcpy(fake_log_line, line, sizeof(line));
}

#endif
