/* `ployzctl store usage`, `compact` and `accept`: inspect and maintain the store. */
#include <inttypes.h>

#include "lib/model/cluster/store.h"
#include "ployzctl/cluster/store/store.h"

#define COMPACT_KEEP "16"
/* Timeout; long enough for compaction to lower and then restore each stream's limit on every
 * replica and local mirror. */
#define STORE_CHANGE_USEC (60 * 1000000ull)

struct store_options {
	int64_t keep;
	bool force;
};

/* --- usage */

static void print_streams(const struct store_usage *usage)
{
	static const char *const heading[] = { "STREAM",   "BYTES",	    "LIMIT",	"USED",
					       "MESSAGES", "LAST-SEQUENCE", "REPLICAS", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "LAST-SEQUENCE,MESSAGES";
	for (size_t i = 0; i < usage->n_streams; i++) {
		const struct stream_usage *stream = &usage->streams[i];
		_cleanup_free_ char *bytes = size_human(stream->bytes);
		_cleanup_free_ char *limit =
			stream->max_bytes ? size_human(stream->max_bytes) : NULL;
		_cleanup_free_ char *used =
			stream->max_bytes ? xasprintf("%" PRIu64 " %%%s",
						      stream->bytes * 100 / stream->max_bytes,
						      stream->alarm ? ", nearly full" : "")
					  : NULL;
		_cleanup_free_ char *messages = xasprintf("%" PRId64, stream->messages);
		_cleanup_free_ char *last = xasprintf("%" PRId64, stream->last_sequence);
		_cleanup_free_ char *replicas = xasprintf("%" PRId64, stream->replicas);

		table_row(&table, stream->stream, bytes, limit, used, messages, last, replicas);
	}
	table_print(&table);
}

static void print_namespaces(const struct store_usage *usage)
{
	static const char *const heading[] = { "NAMESPACE", "BYTES", "MESSAGES",
					       "ROUTES",    "SLOTS", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	for (size_t i = 0; i < usage->n_namespaces; i++) {
		const struct namespace_usage *ns = &usage->namespaces[i];
		_cleanup_free_ char *bytes = size_human(ns->bytes);
		_cleanup_free_ char *messages = xasprintf("%" PRId64, ns->messages);
		_cleanup_free_ char *routes = xasprintf("%" PRId64, ns->routes);
		_cleanup_free_ char *slots = xasprintf("%" PRId64, ns->slots);

		table_row(&table, ns->ns, bytes, messages, routes, slots);
	}
	table_print(&table);
}

static int report_alarms(const struct store_usage *usage)
{
	int code = usage->error ? session_refuse(FAILURE_NOT_READY, usage->hint, "%s", usage->error)
				: EXIT_DONE;

	for (size_t i = 0; i < usage->n_streams; i++)
		if (usage->streams[i].alarm)
			code = session_refuse(
				FAILURE_NOT_READY, "run `ployzctl store compact`",
				"stream %s nearly full: 80 %% of its limit or more is used",
				usage->streams[i].stream);
	return code;
}

int verb_store_usage(struct ployzctl *ctl, _unused_ const struct command *command)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(store_usage_freep) struct store_usage *usage = NULL;
	int code = session_open(ctl);

	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_STORE_USAGE, NULL, STORE_CHANGE_USEC, &usage, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json) {
		session_json(&store_usage_schema, usage);
	} else {
		terminal_line(stdout, "generation %" PRId64, usage->generation);
		print_streams(usage);
		print_namespaces(usage);
	}
	return report_alarms(usage);
}

/* --- compact */

static const struct config_row compact_rows[] = {
	{ "keep", CONFIG_INT, offsetof(struct store_options, keep), COMPACT_KEEP, "N",
	  "number of entries to keep for each subject\n"
	  "The range is 1 to 256.",
	  1, 256 },
	OPTION_YES(""),
	CONFIG_END,
};
const struct verb_options options_store_compact = { compact_rows, sizeof(struct store_options),
						    NULL };

static bool can_keep_less(const char *stream, int64_t keep)
{
	const struct streams_row *row = streams_find(stream);

	return row && row->per_subject > 1 &&
	       keep > (streq(stream, STREAM_MANIFESTS) ? 1 + COMPACT_MARGIN : 1);
}

static void print_compacted(const struct ployzctl *ctl, const struct store_compacted *compacted,
			    int64_t keep)
{
	if (ctl->options.json) {
		session_json(&store_compacted_schema, compacted);
	} else {
		_cleanup_free_ char *before = size_human(compacted->bytes_before);
		_cleanup_free_ char *after = size_human(compacted->bytes_after);

		terminal_line(stdout,
			      "store: %s in %" PRId64 " messages before, %s in %" PRId64 " now",
			      before, compacted->messages_before, after, compacted->messages_after);
	}
	for (char **stream = compacted->nearly_full; stream && *stream; stream++)
		terminal_line(stderr,
			      "warning: stream %s is still nearly full; run `ployzctl store usage` "
			      "to see what fills it%s",
			      *stream,
			      can_keep_less(*stream, keep) ? ", or give a smaller --keep" : "");
}

int verb_store_compact(struct ployzctl *ctl, const struct command *command)
{
	const struct store_options *options = command->options;
	const struct store_compact_request request = { .keep = options->keep };
	_cleanup_free_ char *question = xasprintf("Drop all but the last %" PRId64
						  " entries of each subject? You will no longer be "
						  "able to show or roll back to older revisions.",
						  options->keep);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(store_compacted_freep) struct store_compacted *compacted = NULL;
	int code = EXIT_DONE;

	if (!session_confirm(ctl->options.yes, question, "drop entries from the store", &code))
		return code;
	code = session_open(ctl);
	if (code)
		return code;
	if (await_answer(ctl, SUBJECT_STORE_COMPACT, &request, STORE_CHANGE_USEC, &compacted,
			 &failure) < 0)
		return await_report(ctl, &failure);
	print_compacted(ctl, compacted, options->keep);
	return EXIT_DONE;
}

/* --- accept */

static const struct config_row accept_rows[] = {
	{ "force", CONFIG_BOOL, offsetof(struct store_options, force), NULL, NULL,
	  "accept the store even if meshd has detected no loss\n"
	  "This is needed if a gateway or resolver has seen entries that were lost before "
	  "meshd recorded them.",
	  0, 0 },
	OPTION_YES(""),
	OPTION_WHY("recorded in meshd's log"),
	CONFIG_END,
};
const struct verb_options options_store_accept = { accept_rows, sizeof(struct store_options),
						   NULL };

/* Only a machine with a store can accept it. The daemons that print this step do not know one, but
 * meshd's refusal names it. */
static int ask_accept(struct ployzctl *ctl, const struct store_accept_request *request,
		      struct store_accepted **ret, struct failure *failure)
{
	const int r =
		await_answer(ctl, SUBJECT_STORE_ACCEPT, request, STORE_CHANGE_USEC, ret, failure);
	_cleanup_free_ char *name = NULL;

	if (r >= 0 || ctl->options.machine || !failure->machine)
		return r;
	name = steal(failure->machine);
	failure_clear(failure);
	return await_machine(ctl, SUBJECT_STORE_ACCEPT, names_id(ctl, name) ?: name, request,
			     STORE_CHANGE_USEC, ret, failure);
}

int verb_store_accept(struct ployzctl *ctl, const struct command *command)
{
	static const char *const warnings[] = {
		"The store is missing entries that this cluster has already seen. Gateways, "
		"resolvers and deploys still work with the last known state.",
		"If you accept the store, the missing entries will be dropped, and their routes "
		"and names will no longer be served.",
		"If a backup or a local mirror exists, restore the store from it instead.",
		NULL,
	};
	const struct store_options *options = command->options;
	const struct store_accept_request request = { .why = ctl->options.why,
						      .force = options->force };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(store_accepted_freep) struct store_accepted *accepted = NULL;
	int code = EXIT_DONE;

	if (!session_confirm_warned(ctl->options.yes, warnings, "Accept the store as it is?",
				    "accept the store", &code))
		return code;
	code = session_open(ctl);
	if (code)
		return code;
	if (ask_accept(ctl, &request, &accepted, &failure) < 0)
		return await_report(ctl, &failure);
	if (ctl->options.json)
		session_json(&store_accepted_schema, accepted);
	else
		terminal_line(stdout, "store accepted as generation %" PRId64,
			      accepted->generation);
	return EXIT_DONE;
}
