/* Replaces the bus functions of the daemon skeleton, for tests without a bus. It records the
 * program's endpoints and its last status text. */
#pragma once

#include <stdarg.h>

#include "lib/base/str.h"
#include "lib/daemon/health.h"

static const struct bus_endpoint *verbs;
static size_t n_verbs;
static bus_status_fn status_fn;
static void *served_userdata;
static char *status_text; /* freed by the test */

int daemon_serve(_unused_ struct daemon *daemon, const struct bus_endpoint *served, size_t count,
		 bus_status_fn status, void *userdata)
{
	verbs = served;
	n_verbs = count;
	status_fn = status;
	served_userdata = userdata;
	return 0;
}

void daemon_status(_unused_ struct daemon *daemon, const char *format, ...)
{
	va_list args;

	free(status_text);
	va_start(args, format);
	status_text = xvasprintf(format, args);
	va_end(args);
}

/* The problems that the daemon's own checks find, as a new reference to an array of strings. */
static inline json_t *problems_found(const struct health_ops *ops)
{
	_cleanup_(problem_list_clear) struct problem_list list = { 0 };
	json_t *texts = json_array();

	ops->check(&list, served_userdata);
	for (size_t i = 0; i < list.n_problems; i++) {
		_cleanup_free_ char *text = problem_text(&list.problems[i]);

		json_array_append_new(texts, json_string(text));
	}
	return texts;
}

static inline bool problem_is_found(const struct health_ops *ops, const char *part)
{
	_cleanup_json_ json_t *texts = problems_found(ops);
	_cleanup_free_ char *all = json_text(texts);

	return strstr(all, part);
}
