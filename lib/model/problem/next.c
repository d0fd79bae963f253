/* Words the next steps that name a unit or its log, for an installation or `ployzctl dev` (pure).
 */
#include "lib/model/problem/next.h"

#include "lib/base/str.h"

#define SEPARATOR "; "

/* A setting of the process, like the destination of its own log. NULL: the units exist. */
static char *logs;

struct next_step next_step_new(const char *format, ...)
{
	struct next_step step = NEXT_NONE;
	va_list args;

	va_start(args, format);
	step.text = xvasprintf(format, args);
	va_end(args);
	return step;
}

struct next_step next_local(const char *format, ...)
{
	struct next_step step = { .local = true };
	va_list args;

	va_start(args, format);
	step.text = xvasprintf(format, args);
	va_end(args);
	return step;
}

struct next_step next_of_hint(const char *hint)
{
	return (struct next_step){ .text = xstrdup(hint), .generic = streq(hint, NEXT_STATUS) };
}

struct next_step next_of_failure(const struct failure *failure)
{
	struct next_step step = next_of_hint(failure->hint);

	step.local = failure->local;
	return step;
}

void next_step_clear(struct next_step *step)
{
	free(step->text);
	*step = NEXT_NONE;
}

char *next_append(const char *reason, const char *step)
{
	return step ? xasprintf("%s" SEPARATOR "%s", reason, step) : xstrdup(reason);
}

char *next_strip(const char *text, const char *step)
{
	_cleanup_free_ char *end = next_append("", step);
	const size_t length = strlen(text), added = strlen(end);

	if (length < added || !streq(text + length - added, end))
		return xstrdup(text);
	return xstrndup(text, length - added);
}

void next_use_logs(const char *directory)
{
	free(logs);
	logs = xstrdup(directory);
}

const char *next_logs(void)
{
	return logs;
}

char *next_log_path(const char *directory, const char *unit)
{
	return xasprintf("%s/%s.log", directory, streq(unit, "nats") ? "bus" : unit);
}

char *next_journal(const char *unit)
{
	return logs ? next_log_path(logs, unit) : xasprintf("journalctl -u ployz-%s", unit);
}

struct next_step next_log(const char *unit)
{
	_cleanup_free_ char *journal = next_journal(unit);

	return next_local("see its log: %s", journal);
}

struct next_step next_restart_or(const char *units, struct next_step other)
{
	_cleanup_free_ char *text = other.text;

	if (logs)
		return next_local("%s", text);
	return next_local("run `systemctl restart %s`, or %s", units, text);
}

struct next_step next_restart(const char *unit)
{
	_cleanup_free_ char *name = xasprintf("ployz-%s", unit);

	return next_restart_or(name, next_log(unit));
}
