/* Derives fields from the text of a daemon or a ployzctl whose release does not send them (pure).
 * The texts below are those of the releases; they do not follow changes of the messages. */
#include "ployzctl/core/older.h"

/* --- units and their logs */

#define JOURNAL "journalctl -u ployz-"
#define RESTART "run `systemctl restart "
#define ALTERNATIVE "`, or "

/* Returns the length of a leading "run `systemctl restart UNITS`, or " in `text`, or 0. */
static size_t restart_length(const char *text)
{
	const char *end = str_starts(text, RESTART) ? strchr(text + strlen(RESTART), '`') : NULL;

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

char *older_text_units(const char *logs, const char *text)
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

/* --- problems */

/* A command of ployzctl works on any machine. */
static bool is_local(const char *next)
{
	const char *command = strchr(next, '`');

	if (command)
		return str_starts(next, "run `") && !str_starts(command, "`ployzctl ");
	return str_starts(next, "see its log: " JOURNAL);
}

static struct next_step step_of(const char *next)
{
	if (!next)
		return NEXT_NONE;
	return (struct next_step){
		.text = older_text_units(next_logs(), next),
		.local = is_local(next),
		.generic = str_starts(next, "run `ployzctl status` to find the cause"),
	};
}

void older_text_complete(struct problem *problem)
{
	if (problem->kind)
		return;
	problem->kind = xstrdup(problem_kind_name(PROBLEM_UNKNOWN));
	free(problem->object);
	problem->object = xstrdup(problem->what);
	problem_set_next(problem, step_of(problem->next));
}

void older_text_problem(struct problem_list *list, const char *text)
{
	const char *separator = strstr(text, "; ");
	_cleanup_free_ char *what =
		separator ? xstrndup(text, (size_t)(separator - text)) : xstrdup(text);

	problem_add(list, PROBLEM_UNKNOWN, OBJECT_OF(what),
		    step_of(separator ? separator + strlen("; ") : NULL), "%s", what);
}

const char *older_text_status(const char *status)
{
	static const char prefix[] = "problem: ";

	if (!status || !str_starts(status, prefix) || strstr(status, " (the daemon still works)"))
		return "";
	return status + strlen(prefix);
}

/* --- plans */

/* Returns "A,B" if the text begins with "volumes A, B ", "A" for "volume A ", or else NULL. */
static char *volumes_of(const char *text)
{
	_cleanup_(strv_freep) char **words = strv_split(text, " ");
	struct strbuf names = STRBUF_INIT;

	if (!str_starts(text, "volume ") && !str_starts(text, "volumes "))
		return NULL;
	for (size_t i = 1; words[i]; i++) {
		strbuf_puts(&names, words[i]);
		if (!strchr(words[i], ','))
			break;
	}
	return strbuf_steal(&names);
}

static struct warning *warning_of(const char *text)
{
	_cleanup_free_ char *volumes = volumes_of(text);
	struct warning *warning =
		warning_new(WARNING_UNKNOWN, OBJECT_OF(volumes ?: text), NEXT_NONE, "%s", text);

	if (volumes || str_starts(text, "service ")) {
		free(warning->topic);
		warning->topic = xstrdup(volumes ? TOPIC_VOLUME : TOPIC_SERVICE);
	}
	return warning;
}

void older_text_warnings(struct plan *plan)
{
	_cleanup_(strv_freep) char **texts = plan->n_warning_details ? NULL : steal(plan->warnings);

	for (char **text = texts; text && *text; text++)
		plan_add_warning(plan, warning_of(*text));
}

bool older_text_is_complete(const struct plan_refusal *refusal)
{
	return !refusal->path && str_starts(refusal->message, "cannot migrate ");
}

/* --- progress */

bool older_text_is_heading(const struct progress *p)
{
	return p->kind == PROGRESS_NOTE && p->message && streq(strrchr(p->message, ':'), ":");
}

char *older_text_absent(const struct progress *p)
{
	static const char *const starts[] = { "cannot fence machine ",
					      "continuing without confirmation from machine " };

	for (size_t i = 0; p->kind == PROGRESS_NOTE && p->message && i < ARRAY_SIZE(starts); i++)
		if (str_starts(p->message, starts[i])) {
			const char *machine = p->message + strlen(starts[i]);

			return xstrndup(machine, strcspn(machine, ":"));
		}
	return NULL;
}

/* --- failures */

#define ELSEWHERE "add --machine "

void older_text_failure(struct failure *failure)
{
	if (failure->code == FAILURE_REFUSED && failure->cause == CAUSE_NONE && failure->message &&
	    str_starts(failure->message, "cannot authorise "))
		failure->cause = CAUSE_UNAUTHORISED;
	if (!failure->machine && failure->hint && str_starts(failure->hint, ELSEWHERE))
		failure->machine = xstrdup(failure->hint + strlen(ELSEWHERE));
}

bool older_text_lacks_verb(int exit_code, const char *errors)
{
	return exit_code == EXIT_USAGE && strstr(errors, "not a verb");
}
