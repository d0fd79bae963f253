/* Next steps (pure): those of an installed system, rewritten for `ployzctl dev`, which has log
 * files and no units. */
#include "ployzctl/ployzctl.h"

#define JOURNAL "journalctl -u ployz-"
#define RESTART "run `systemctl restart "
#define ALTERNATIVE "`, or "

/* The length of "run `systemctl restart UNITS`, or " at the beginning of the text, or 0. */
static size_t restart_length(const char *text)
{
	const char *end = str_starts(text, RESTART) ? strchr(text + strlen(RESTART), '`') : NULL;

	return end && str_starts(end, ALTERNATIVE) ? (size_t)(end - text) + strlen(ALTERNATIVE) : 0;
}

/* Returns the length of the unit's name. */
static size_t add_log(struct strbuf *result, const char *logs, const char *text)
{
	_cleanup_free_ char *unit = xstrndup(text, strspn(text, "abcdefghijklmnopqrstuvwxyz"));

	strbuf_printf(result, "%s/%s.log", logs, streq(unit, "nats") ? "bus" : unit);
	return strlen(unit);
}

char *next_step_rewrite(const char *logs, const char *text)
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
