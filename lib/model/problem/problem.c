/* Maintains a list of problems and formats it for the wire and for STATUS= (pure). */
#include "lib/model/problem/problem.h"

#include <stdio.h>

#include "lib/base/str.h"

#define STATUS_MAX_BYTES 1900 /* a notification has the line twice; systemd accepts 4 KiB */

static const struct {
	enum problem_source source;
	enum problem_harm harm;
	const char *name, *form;
} kinds[] = {
#define PROBLEM_KIND(id, source, harm, name, object, text) \
	{ FOUND_IN_##source, HARM_##harm, name, object },
#include "lib/model/problem/problems.def"
#undef PROBLEM_KIND
};

static const struct codec_field problem_cause_fields[] = {
	FIELD(struct problem_cause, kind, CODEC_STRING),
	FIELD(struct problem_cause, object, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema problem_cause_schema = SCHEMA(problem_cause);

static const struct codec_field problem_fields[] = {
	FIELD(struct problem, since, CODEC_STRING, .note = "RFC 3339"),
	FIELD(struct problem, what, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct problem, next, CODEC_STRING, .note = "the next step"),
	FIELD(struct problem, peer, CODEC_STRING, .note = "the machine that cannot be reached"),
	FIELD(struct problem, route, CODEC_STRING, .note = "the route that is not served"),
	FIELD(struct problem, advisory, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the daemon itself works"),
	FIELD(struct problem, kind, CODEC_STRING),
	FIELD(struct problem, object, CODEC_STRING,
	      .note = "with the kind, it identifies the problem"),
	FIELD(struct problem, machine, CODEC_STRING, .note = "the machine that has reported it"),
	FIELD(struct problem, daemon, CODEC_STRING, .note = "the daemon that has reported it"),
	FIELD(struct problem, local, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the next step is a command or a log on the machine concerned"),
	FIELD(struct problem, generic, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the next step only refers to ployzctl status"),
	FIELD(struct problem, severity, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "rises when the problem becomes worse"),
	FIELD(struct problem, device, CODEC_STRING, .note = "the file system of a disk"),
	FIELD(struct problem, cause, CODEC_POINTER, .schema = &problem_cause_schema,
	      .note = "the problem from which it follows"),
	FIELD(struct problem, branch, CODEC_STRING, .note = "its namespace, if that is a branch"),
	FIELD(struct problem, scheduled, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "a schedule will repair it soon, and has not tried yet"),
	FIELD(struct problem, mergeable, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "one sentence can state it together with others of its kind"),
	FIELD_END,
};
const struct codec_schema problem_schema = SCHEMA(problem);

static const struct codec_field problem_list_fields[] = {
	FIELD_LIST(struct problem_list, problems, n_problems, CODEC_LIST, &problem_schema),
	FIELD_END,
};
const struct codec_schema problem_list_schema = SCHEMA(problem_list);

const char *problem_kind_name(enum problem_kind kind)
{
	return kinds[kind].name;
}

enum problem_source problem_kind_source(enum problem_kind kind)
{
	return kinds[kind].source;
}

enum problem_kind problem_kind_of(const struct problem *problem)
{
	for (size_t i = 0; i < ARRAY_SIZE(kinds); i++)
		if (streq(kinds[i].name, problem->kind))
			return (enum problem_kind)i;
	return PROBLEM_UNKNOWN;
}

enum problem_harm problem_harm_of(const struct problem *problem)
{
	const enum problem_kind kind = problem_kind_of(problem);

	/* A disk that is only nearly full has no severity. */
	return kind == PROBLEM_DISK_FULL && !problem->severity ? HARM_RISK : kinds[kind].harm;
}

static const char *after_part(const char *object)
{
	const char *slash = object ? strchr(object, '/') : NULL;

	return slash ? slash + 1 : NULL;
}

char *problem_part(const struct problem *problem, const char *name)
{
	_cleanup_(strv_freep) char **form = strv_split(kinds[problem_kind_of(problem)].form, "/[]");
	const char *part = problem->object;

	if (problem->machine)
		part = after_part(part);
	if (problem->machine && problem->daemon)
		part = after_part(part);
	for (size_t i = 0; part && form && form[i]; i++, part = after_part(part))
		if (streq(form[i], name))
			return xstrndup(part, form[i + 1] ? strcspn(part, "/") : strlen(part));
	return NULL;
}

/* In sd_notify(3), a newline would start another variable assignment. */
static char *valid_line(const char *text)
{
	_cleanup_free_ char *line = text ? str_line(text) : NULL;

	return line ? str_valid(line, strlen(line)) : NULL;
}

const char *problem_number(char buffer[PROBLEM_NUMBER_BYTES], long long number)
{
	snprintf(buffer, PROBLEM_NUMBER_BYTES, "%lld", number);
	return buffer;
}

char *problem_object(const char *const *parts)
{
	_cleanup_free_ char *joined = parts && *parts ? strv_join((char *const *)parts, "/") : NULL;

	return valid_line(joined);
}

struct problem *problem_find(const struct problem_list *list, const struct problem *problem)
{
	for (size_t i = 0; i < list->n_problems; i++)
		if (streq(list->problems[i].kind, problem->kind) &&
		    streq(list->problems[i].object, problem->object))
			return &list->problems[i];
	return NULL;
}

struct next_step problem_next(const struct problem *problem)
{
	return (struct next_step){ xstrdup(problem->next), problem->local, problem->generic };
}

void problem_set_next(struct problem *problem, struct next_step next)
{
	free(problem->next);
	problem->next = valid_line(next.text);
	problem->local = next.local;
	problem->generic = next.generic;
	next_step_clear(&next);
}

/* Several checks can find one cause, and its line is listed once. */
static struct problem *add(struct problem_list *list, const char *kind, const char *const *object,
			   struct next_step next, const char *text)
{
	_cleanup_free_ char *what = valid_line(text);
	struct problem *problem;

	for (size_t i = 0; i < list->n_problems; i++)
		if (streq(list->problems[i].what, what)) {
			next_step_clear(&next);
			return &list->problems[i];
		}
	problem = array_add(list->problems, list->n_problems);
	problem->kind = valid_line(kind);
	problem->object = problem_object(object);
	problem->what = steal(what);
	problem_set_next(problem, next);
	return problem;
}

struct problem *problem_add(struct problem_list *list, enum problem_kind kind,
			    const char *const *object, struct next_step next, const char *format,
			    ...)
{
	_cleanup_free_ char *text = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	return add(list, kinds[kind].name, object, next, text);
}

struct problem *problem_add_failure(struct problem_list *list, enum problem_kind kind,
				    const char *const *object, const struct failure *failure)
{
	if (!failure || !failure_is_set(failure))
		return NULL;
	return add(list, kinds[kind].name, object, next_of_failure(failure), failure->message);
}

struct problem *problem_pass_on(struct problem_list *list, const struct problem *found,
				const char *machine, const char *daemon, struct next_step next,
				const char *format, ...)
{
	_cleanup_free_ char *origin = problem_object(OBJECT_OF(machine, daemon)), *text = NULL;
	struct problem *problem;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	problem = add(list, found->kind, OBJECT_OF(origin, found->object), next, text);
	if (!problem->machine) {
		problem->machine = valid_line(machine);
		problem->daemon = valid_line(daemon);
		problem->device = valid_line(found->device);
		problem->advisory = found->advisory && found->device;
		problem->severity = found->severity;
	}
	problem_date(problem, found->since);
	return problem;
}

void problem_date(struct problem *problem, const char *since)
{
	if (!problem->since)
		problem->since = xstrdup(since);
}

char *problem_text(const struct problem *problem)
{
	return next_append(problem->what, problem->next);
}

json_t *problem_list_json(const struct problem_list *problems)
{
	json_t *list = json_array();

	for (size_t i = 0; i < problems->n_problems; i++)
		json_array_append_new(list, codec_encode(&problem_schema, &problems->problems[i]));
	return list;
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
		const struct problem *known = problem_find(before, &list->problems[i]);

		problem_date(&list->problems[i], known ? known->since : now);
	}
}

/* Returns NULL if the list is empty. */
static char *line_of(const struct problem_list *list)
{
	_cleanup_(strbuf_clear) struct strbuf line = STRBUF_INIT;

	for (size_t i = 0; i < list->n_problems && line.size < STATUS_MAX_BYTES; i++) {
		_cleanup_free_ char *text = problem_text(&list->problems[i]);

		strbuf_printf(&line, "%s%s", i ? " | " : "", text);
	}
	return line.size ? str_cut(line.text, STATUS_MAX_BYTES) : NULL;
}

/* Neither a filling disk nor remapped users keep a development cluster from becoming ready. */
static bool permits_start(const struct problem_list *list)
{
	for (const struct problem *at = list->problems; at < list->problems + list->n_problems;
	     at++)
		if (!(at->advisory && at->device) &&
		    !streq(at->kind, problem_kind_name(PROBLEM_ENGINE_REMAPS)))
			return false;
	return true;
}

char *problem_list_notification(const struct problem_list *list, const char *activity)
{
	_cleanup_free_ char *line = line_of(list);

	if (!line)
		return xasprintf(PROBLEM_VARIABLE "\nSTATUS=%s", activity);
	if (permits_start(list))
		return xasprintf(PROBLEM_VARIABLE "\nSTATUS=problem: %s (the daemon still works)",
				 line);
	return xasprintf(PROBLEM_VARIABLE "%s\nSTATUS=problem: %s", line, line);
}

void problem_list_clear(struct problem_list *list)
{
	codec_clear(&problem_list_schema, list);
}
