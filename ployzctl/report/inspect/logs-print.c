/* Prints one line of a container's output. */
#include <inttypes.h>
#include <sodium.h>

#include "ployzctl/report/inspect/logs.h"

#define TIME_WIDTH ((int)strlen("2026-01-31T14:30:00.000000Z"))

/* Chooses a colour for an instance; the choice is the same in every run. */
static int colour(const char *instance)
{
	static const int colours[] = { 31, 32, 33, 34, 35, 36, 91, 92, 93, 94, 95, 96 };
	uint32_t hash = 2166136261u;

	for (const unsigned char *p = (const unsigned char *)instance; p && *p; p++)
		hash = (hash ^ *p) * 16777619u;
	return colours[hash % ARRAY_SIZE(colours)];
}

/* Prints the line unmodified. A line that is not valid text arrives in `bytes`, as base64. */
static void print_raw(const char *name, const struct progress *line)
{
	size_t length = line->bytes ? strlen(line->bytes) : 0, size = 0;
	_cleanup_free_ unsigned char *bytes = xmalloc(length + 1);

	terminal_print(stdout, "%s | ", name);
	if (line->bytes && sodium_base642bin(bytes, length, line->bytes, length, NULL, &size, NULL,
					     sodium_base64_VARIANT_ORIGINAL) == 0)
		terminal_raw(stdout, bytes, size);
	else if (line->message)
		terminal_raw(stdout, line->message, strlen(line->message));
	terminal_newline(stdout);
}

static void print_line(struct logs_query *query, const struct progress *line)
{
	_cleanup_free_ char *slot = line->slot == INSTANCE_RUN_SLOT
					    ? xstrdup("pre_deploy")
					    : xasprintf("%" PRId64, line->slot);
	_cleanup_free_ char *name =
		xasprintf("%s%s%s/%s", query->namespaces ? line->ns : "",
			  query->namespaces ? "/" : "", line->service ? line->service : "?", slot);
	_cleanup_free_ char *padded = NULL, *before = NULL;

	query->width = MAX2(query->width, strlen(name));
	if (query->options.timestamps)
		padded = xasprintf("%-*s %-*s", TIME_WIDTH, line->written ? line->written : "-",
				   (int)query->width, name);
	else
		padded = xasprintf("%-*s", (int)query->width, name);
	before = xasprintf("%s |", padded);
	if (query->options.raw)
		print_raw(padded, line);
	else
		terminal_coloured(stdout, query->colours ? colour(line->instance) : 0, before,
				  line->message);
}

void logs_print(struct logs_query *query, const struct progress *line)
{
	query->printed = true;
	if (query->ctl->options.json)
		session_json(&progress_schema, line);
	else
		print_line(query, line);
}
