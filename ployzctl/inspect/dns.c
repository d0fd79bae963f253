/* `ployzctl dns query`: shows the answer that this machine's resolver would give, and why. */
#include <inttypes.h>

#include "ployzctl/inspect/inspect.h"
#include "ployzctl/older.h"

struct dns_options {
	char *as;
	char *type;
};
static const struct config_row dns_rows[] = {
	{ "as", CONFIG_STRING, offsetof(struct dns_options, as), NULL, "NS",
	  "resolve the name as a container in this namespace would", 0, 0 },
	{ "type", CONFIG_STRING, offsetof(struct dns_options, type), "A", "TYPE",
	  "a record type, such as A, SRV or TXT", 0, 0 },
	CONFIG_END,
};

struct query {
	struct ployzctl *ctl;
	struct resolve_request request;
};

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

static void on_resolved(const struct failure *failure, void *answer, void *userdata)
{
	const struct query *query = userdata;
	struct ployzctl *ctl = query->ctl;
	const struct resolved *resolved = answer;

	if (failure) {
		session_fail(ctl, failure);
		return;
	}
	if (ctl->options.json)
		session_json_value(older_fields(codec_encode(&resolved_schema, resolved)));
	else
		print_answer(&query->request, resolved);
	session_end(ctl, streq(resolved->status, "NOERROR") || streq(resolved->status, "FORWARDED")
				 ? EXIT_DONE
				 : EXIT_NO);
}

static void ask(void *userdata)
{
	struct query *query = userdata;

	bus_ask(query->ctl->bus, SUBJECT_DNSD_RESOLVE, query->ctl->machine, &query->request,
		REQUEST_USEC, on_resolved, query, NULL);
}

int verb_dns_query(struct ployzctl *ctl, int argc, char **argv)
{
	_cleanup_(strv_freep) char **words = NULL;
	struct dns_options options;
	struct query query = { .ctl = ctl };
	CLEANUP_OPTIONS(dns_rows, &options);
	int code = arguments_take(ctl, "dns query", dns_rows, NULL, &options, argc, argv, 1, 1,
				  &words);

	if (!code && options.as)
		code = namespace_argument(options.as);
	if (!code)
		code = session_open(ctl);
	if (!code) {
		query.request = (struct resolve_request){ .name = words[0],
							  .type = options.type,
							  .ns = options.as };
		if (options.as)
			namespace_require(ctl, options.as, ask, &query);
		else
			ask(&query);
		code = session_run(ctl);
	}
	return MAX2(code, 0);
}
