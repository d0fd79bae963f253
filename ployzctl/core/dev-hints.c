/* Rewrites a daemon's next step for `ployzctl dev`, which has log files and no units (pure). */
#include "ployzctl/core/dev-hints.h"

#include <string.h>

#include "lib/base/mem.h"
#include "lib/base/str.h"
#include "lib/model/problem/next.h"

#define JOURNAL "journalctl -u ployz-"
#define RESTART "run `systemctl restart "
#define ALTERNATIVE "`, or "

/* Returns the length of a leading "run `systemctl restart UNITS`, or " in `text`, or 0. */
static size_t restart_length(const char *text)
{
	const char *end = str_starts(text, RESTART) ? strchr(text + strlen(RESTART), '`') : nullptr;

	return end && str_starts(end, ALTERNATIVE) ? (size_t)(end - text) + strlen(ALTERNATIVE) : 0;
}

/* Appends the log path of the unit named at the start of `text`. Returns the length of that
 * name. */
static size_t add_log(struct strbuf *result, const char *logs, const char *text)
{
	_cleanup_free_ char *unit = xstrndup(text, strspn(text, "abcdefghijklmnopqrstuvwxyz"));
	_cleanup_free_ char *path = next_log_path(logs, unit);

	strbuf_puts(result, path);
	return strlen(unit);
}

char *dev_hints_rewrite(const char *logs, const char *text)
{
	struct strbuf result = STRBUF_INIT;

	if (!logs || !text)
		return xstrdup(text);
	while (*text) {
		if (str_starts(text, JOURNAL))
			text += strlen(JOURNAL) + add_log(&result, logs, text + strlen(JOURNAL));
		else if (restart_length(text))
			text += restart_length(text);
		else
			strbuf_add(&result, text++, 1);
	}
	return strbuf_steal(&result);
}
