/* Maintains a list of problems and formats it for the wire and for STATUS= (pure). */
#include "lib/daemon/problem.h"

#include "lib/base/str.h"

#define SEPARATOR "; "
#define STATUS_MAX_BYTES 2000 /* systemd drops notifications larger than 4 KiB */

static const struct codec_field problem_fields[] = {
	FIELD(struct problem, since, CODEC_STRING, .note = "RFC 3339"),
	FIELD(struct problem, what, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct problem, next, CODEC_STRING, .note = "the next step"),
	FIELD(struct problem, peer, CODEC_STRING, .note = "the machine that cannot be reached"),
	FIELD(struct problem, route, CODEC_STRING, .note = "the route that is not served"),
	FIELD(struct problem, advisory, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the daemon itself works"),
	FIELD_END,
};
const struct codec_schema problem_schema = SCHEMA(problem);

static const struct codec_field problem_list_fields[] = {
	FIELD_LIST(struct problem_list, problems, n_problems, CODEC_LIST, &problem_schema),
	FIELD_END,
};
const struct codec_schema problem_list_schema = SCHEMA(problem_list);

struct problem *problem_find(const struct problem_list *list, const char *what)
{
	for (size_t i = 0; i < list->n_problems; i++)
		if (streq(list->problems[i].what, what))
			return &list->problems[i];
	return NULL;
}

struct problem *problem_add(struct problem_list *list, const char *format, ...)
{
	_cleanup_free_ char *raw = NULL, *line = NULL, *text = NULL;
	struct problem *problem;
	va_list args;
	char *next;

	va_start(args, format);
	raw = xvasprintf(format, args);
	va_end(args);
	/* In sd_notify(3), a newline would start another variable assignment. */
	line = str_line(raw);
	text = str_valid(line, strlen(line));
	next = strstr(text, SEPARATOR);
	if (next)
		*next = '\0';
	problem = problem_find(list, text);
	if (problem)
		return problem;
	problem = array_add(list->problems, list->n_problems);
	problem->next = next ? xstrdup(next + strlen(SEPARATOR)) : NULL;
	problem->what = steal(text);
	return problem;
}

void problem_add_failure(struct problem_list *list, const struct failure *failure)
{
	if (!failure || !failure_is_set(failure))
		return;
	if (failure->hint)
		problem_add(list, "%s" SEPARATOR "%s", failure->message, failure->hint);
	else
		problem_add(list, "%s", failure->message);
}

void problem_date(struct problem *problem, const char *since)
{
	if (!problem->since)
		problem->since = xstrdup(since);
}

char *problem_text(const struct problem *problem)
{
	return problem->next ? xasprintf("%s" SEPARATOR "%s", problem->what, problem->next)
			     : xstrdup(problem->what);
}

void problem_list_extend(struct problem_list *list, const struct problem_list *more)
{
	for (size_t i = 0; i < more->n_problems; i++) {
		struct problem *copy = array_add(list->problems, list->n_problems);

		codec_copy_into(&problem_schema, copy, &more->problems[i]);
		copy->log = more->problems[i].log;
	}
}

void problem_list_date(struct problem_list *list, const struct problem_list *before,
		       uint64_t now_usec)
{
	_cleanup_free_ char *now = list->n_problems ? time_format(now_usec) : NULL;

	for (size_t i = 0; i < list->n_problems; i++) {
		const struct problem *known = problem_find(before, list->problems[i].what);

		problem_date(&list->problems[i], known ? known->since : now);
	}
}

char *problem_list_status(const struct problem_list *list)
{
	_cleanup_(strbuf_clear) struct strbuf line = STRBUF_INIT;

	for (size_t i = 0; i < list->n_problems && line.size < STATUS_MAX_BYTES; i++) {
		_cleanup_free_ char *text = problem_text(&list->problems[i]);

		strbuf_printf(&line, "%s%s", i ? " | " : PROBLEM_STATUS, text);
	}
	return line.size ? str_cut(line.text, STATUS_MAX_BYTES) : NULL;
}

void problem_list_clear(struct problem_list *list)
{
	codec_clear(&problem_list_schema, list);
}
