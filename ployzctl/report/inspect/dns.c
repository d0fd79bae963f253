/* `ployzctl dns query`: shows the answer that this machine's resolver would give, and why. */
#include <inttypes.h>

#include "ployzctl/core/older.h"
#include "ployzctl/report/inspect/inspect.h"

struct dns_options {
	char *as;
	char *type;
};
static const struct config_row dns_rows[] = {
	{ "as", CONFIG_STRING, offsetof(struct dns_options, as), NULL, "NS",
	  "resolve the name as a container in this namespace would", 0, 0 },
	{ "type", CONFIG_STRING, offsetof(struct dns_options, type), "A", "TYPE",
	  "a record type, such as A, SRV or TXT\n"
	  "AAAA is accepted too.",
	  0, 0 },
	CONFIG_END,
};
const struct verb_options options_dns_query = { dns_rows, sizeof(struct dns_options), NULL };

static void print_answer(const struct resolve_request *request, const struct resolved *resolved)
{
	const char *why = resolved->why ? resolved->why : "";
	_cleanup_free_ char *applied = watermark_text(&resolved->applied);

	for (size_t i = 0; i < resolved->n_records; i++) {
		const struct resolve_record *record = &resolved->records[i];

		terminal_line(stdout, "%s %" PRId64 " %s %s", record->name, record->ttl,
			      record->type, record->data);
	}
	if (!resolved->n_records && streq(resolved->status, "NOERROR"))
		terminal_line(stdout, "empty answer: %s exists, but has no %s records",
			      request->name, request->type);
	terminal_line(stdout, "%s%s%s (applied: %s)", resolved->status, *why ? ": " : "", why,
		      applied);
	if (resolved->stale_since)
		session_refuse(FAILURE_NOT_READY, "run `ployzctl status`",
			       "resolver stale since %s: it cannot follow the store and is serving "
			       "the last known state",
			       resolved->stale_since);
}

int verb_dns_query(struct ployzctl *ctl, const struct command *command)
{
	const struct dns_options *options = command->options;
	const struct resolve_request request = { .name = command->words[0],
						 .type = options->type,
						 .ns = options->as };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(resolved_freep) struct resolved *resolved = NULL;
	int code = options->as ? namespace_argument(options->as) : 0;

	if (!code)
		code = session_open(ctl);
	if (code)
		return code;
	if ((options->as && namespace_check(ctl, options->as, &failure) < 0) ||
	    await_answer(ctl, SUBJECT_DNSD_RESOLVE, &request, REQUEST_USEC, &resolved, &failure) <
		    0)
		return await_report(ctl, &failure);
	if (ctl->options.json)
		session_json_value(older_fields(codec_encode(&resolved_schema, resolved)));
	else
		print_answer(&request, resolved);
	if (streq(resolved->status, "NOERROR") || streq(resolved->status, "FORWARDED"))
		return EXIT_DONE;
	return EXIT_NO;
}
