/* `ployzctl events`: prints intent, facts and manifests as text, merged in chronological order. */
#include <inttypes.h>

#include "ployzctl/core/older.h"
#include "ployzctl/core/quotes.h"
#include "ployzctl/report/inspect/inspect.h"

#define LAST_SHOWN 50 /* number of entries shown without --since */

struct events_options {
	bool follow;
	char *since;
};
static const struct config_row events_rows[] = {
	{ "follow", CONFIG_BOOL, offsetof(struct events_options, follow), NULL, NULL,
	  "print new entries as they arrive (-f)\n"
	  "An interrupt ends the command with 0.",
	  0, 0 },
	{ "since", CONFIG_STRING, offsetof(struct events_options, since), NULL, "WHEN",
	  "start at a duration or a time such as 10m or 14:30, or at a sequence number of the "
	  "intent stream; by default, show the last 50 entries",
	  0, 0 },
	CONFIG_END,
};
static const struct short_option shorts[] = { { 'f', "follow" }, { 0, NULL } };
const struct verb_options options_events = { events_rows, sizeof(struct events_options), shorts };

/* A formatted entry, buffered until all streams have been read. */
struct held_entry {
	uint64_t time_usec;
	size_t source;
	uint64_t sequence;
	char **lines;
};
struct events;
struct source {
	struct events *events;
	const char *stream;
	const char *name; /* label of the stream in the output */
	struct stream_follow *follow;
	bool live;
};
struct events {
	struct ployzctl *ctl;
	struct events_options options;
	int64_t from_sequence; /* 0 if --since is a time; -1 without --since */
	uint64_t from_usec;    /* that time, or 0 */
	const char *ns;	       /* NULL: all namespaces */
	bool found;	       /* at least one entry for `ns` has been read */
	struct event_memory memory;
	struct source sources[3];
	struct deferred *reattach;
	bool switching;	     /* switching to the mirrors; further store errors are ignored */
	bool mirror;	     /* the store does not answer, so the local mirrors are read */
	bool live;	     /* all stored entries have been printed */
	uint64_t since_usec; /* time of the first entry at or after --since; 0: not seen yet */
	struct held_entry *held;
	size_t n_held;
};

static char **entry_json(const struct source *source, const struct stream_entry *entry)
{
	_cleanup_free_ char *time = time_format(entry->time_usec);
	json_t *data = json_bounded(entry->data, entry->size, JSON_ALLOW_NUL, NULL);
	_cleanup_json_ json_t *json =
		json_pack("{s:s, s:I, s:s, s:s, s:o}", "stream", source->stream, "sequence",
			  (json_int_t)entry->sequence, "time", time, "subject", entry->subject,
			  "entry", data ? data : json_null());
	char **lines = NULL;

	strv_push(&lines, quotes_json_text(older_fields(json)));
	return lines;
}

/* Formats the lines of one entry. The result is NULL if the entry changed nothing. */
static char **entry_text(const struct source *source, const struct stream_entry *entry,
			 const char *about, char *const *lines)
{
	_cleanup_free_ char *time = time_format(entry->time_usec);
	char **shown = NULL;

	for (; lines && *lines; lines++) {
		_cleanup_free_ char *safe = terminal_text(*lines);

		strv_push(&shown, xasprintf("%s %-8s %6" PRIu64 "  %-12s %s", time, source->name,
					    entry->sequence, about, safe));
	}
	return shown;
}

static void show(const struct events *events, char *const *lines)
{
	for (; *lines; lines++)
		terminal_verbatim(stdout, "%s", *lines);
	/* main() reports a write error, unless the reader of the output has exited. */
	if (ferror(stdout) || (events->live && fflush(stdout) != 0))
		session_end(events->ctl, EXIT_DONE);
}

/* --- buffering until all streams have been read */

static void hold(struct events *events, size_t source, const struct stream_entry *entry,
		 char **lines)
{
	struct held_entry *held = array_add(events->held, events->n_held);

	*held = (struct held_entry){ entry->time_usec, source, entry->sequence, lines };
}

static void drop_held(struct events *events)
{
	for (size_t i = 0; i < events->n_held; i++)
		strv_free(events->held[i].lines);
	free(steal(events->held));
	events->n_held = 0;
}

static int compare_held(const void *a, const void *b)
{
	const struct held_entry *x = a, *y = b;

	if (x->time_usec != y->time_usec)
		return x->time_usec < y->time_usec ? -1 : 1;
	if (x->source != y->source)
		return x->source < y->source ? -1 : 1;
	return (x->sequence > y->sequence) - (x->sequence < y->sequence);
}

/* A sequence number refers to the intent stream. Entries of the other streams are shown if they
 * are not older than the first selected intent entry. */
static bool wanted(const struct events *events, uint64_t time_usec)
{
	return events->from_sequence < 0 || (events->since_usec && time_usec >= events->since_usec);
}

static void show_held(struct events *events)
{
	size_t first = 0;

	if (events->n_held)
		qsort(events->held, events->n_held, sizeof(*events->held), compare_held);
	if (events->from_sequence < 0 && events->n_held > LAST_SHOWN)
		first = events->n_held - LAST_SHOWN;
	for (size_t i = first; i < events->n_held; i++)
		if (wanted(events, events->held[i].time_usec))
			show(events, events->held[i].lines);
	drop_held(events);
}

/* Without --since, only the most recent entries are buffered while the streams are read. */
static void bound_held(struct events *events)
{
	size_t keep = (size_t)LAST_SHOWN * ARRAY_SIZE(events->sources), dropped;

	if (events->from_sequence >= 0 || events->n_held < 16 * keep)
		return;
	qsort(events->held, events->n_held, sizeof(*events->held), compare_held);
	dropped = events->n_held - keep;
	for (size_t i = 0; i < dropped; i++)
		strv_free(events->held[i].lines);
	memmove(events->held, events->held + dropped, keep * sizeof(*events->held));
	memset(events->held + keep, 0, dropped * sizeof(*events->held));
	events->n_held = keep;
}

/* --- entries */

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct source *source = userdata;
	struct events *events = source->events;
	bool intent = source == &events->sources[0];
	_cleanup_free_ char *about = NULL;
	_cleanup_(strv_freep) char **lines = NULL, **shown = NULL;
	const bool is_shown = event_lines(&events->memory, entry, &about, &lines);

	if (intent && (int64_t)entry->sequence < events->from_sequence)
		return;
	if (intent && !events->since_usec)
		events->since_usec = entry->time_usec;
	if (events->ns && !streq(events->ns, about))
		return;
	events->found = true;
	if (entry->time_usec < events->from_usec || !is_shown)
		return;
	if (events->ctl->options.json)
		shown = entry_json(source, entry);
	else
		shown = entry_text(source, entry, about, lines);
	if (!shown)
		return;
	if (events->live && wanted(events, entry->time_usec)) {
		show(events, shown);
	} else if (!events->live) {
		hold(events, (size_t)(source - events->sources), entry, steal(shown));
		bound_held(events);
	}
}

static void end(void *userdata)
{
	session_end(userdata, EXIT_DONE);
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	struct source *source = userdata;
	struct events *events = source->events;

	source->live = true;
	for (size_t i = 0; i < ARRAY_SIZE(events->sources); i++)
		if (!events->sources[i].live)
			return;
	if (events->live)
		return;
	show_held(events);
	events->live = true;
	fflush(stdout);
}

static void on_restart(void *userdata)
{
	struct source *source = userdata;

	terminal_line(stderr, "ployzctl: stream %s was restored or recreated", source->stream);
	event_memory_clear(&source->events->memory);
}

static void on_lost(const struct failure *why, void *userdata)
{
	struct source *source = userdata;
	struct events *events = source->events;

	if (events->options.follow) {
		terminal_line(stderr, "ployzctl: %s; retrying", why->message);
		return;
	}
	if (events->switching)
		return;
	if (events->mirror) {
		session_end(events->ctl, session_report(why));
		return;
	}
	session_note_mirrors(events->ctl, why);
	events->mirror = events->switching = true;
	deferred_schedule(events->reattach);
}

static void detach(struct events *events)
{
	for (size_t i = 0; i < ARRAY_SIZE(events->sources); i++) {
		stream_follow_free(steal(events->sources[i].follow));
		events->sources[i].live = false;
	}
	event_memory_clear(&events->memory);
	drop_held(events);
	events->since_usec = 0;
}

static void attach(void *userdata)
{
	static const struct stream_follow_ops ops = {
		.entry = on_entry,
		.live = on_live,
		.restart = on_restart,
		.lost = on_lost,
	};
	struct events *events = userdata;

	detach(events);
	events->switching = false;
	for (size_t i = 0; i < ARRAY_SIZE(events->sources); i++) {
		struct source *source = &events->sources[i];
		const struct stream_follow_options options = {
			.domain = events->mirror ? events->ctl->local : STORE_DOMAIN,
			.stream = source->stream,
			.from = STREAM_FROM_ALL,
			.once = !events->options.follow,
		};

		source->live =
			events->ctl->is_restricted && streq(source->stream, STREAM_MANIFESTS);
		if (!source->live)
			source->follow =
				stream_follow_new(events->ctl->bus, &options, &ops, source);
	}
}

/* The callbacks print the stored entries, and with --follow the later ones. */
static int await_entries(struct events *events)
{
	struct ployzctl *ctl = events->ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (await_flag(ctl, &events->live) < 0 ||
	    (events->ns && !events->found && namespace_check(ctl, events->ns, &failure) < 0))
		return await_report(ctl, &failure);
	return events->options.follow ? await_end(ctl) : EXIT_DONE;
}

static int read_log(struct events *events)
{
	static const struct {
		const char *stream, *name;
	} streams[] = {
		{ STREAM_INTENT, "intent" },
		{ STREAM_FACTS, "facts" },
		{ STREAM_MANIFESTS, "manifest" },
	};
	struct ployzctl *ctl = events->ctl;
	int code = session_open(ctl);

	if (code)
		return code;
	if (events->options.follow) {
		ctl->interrupted = end;
		ctl->interrupted_data = ctl;
	}
	for (size_t i = 0; i < ARRAY_SIZE(events->sources); i++)
		events->sources[i] = (struct source){ .events = events,
						      .stream = streams[i].stream,
						      .name = streams[i].name };
	await_restriction(ctl);
	events->reattach = deferred_new(ctl->loop, attach, events);
	attach(events);
	code = await_entries(events);
	detach(events);
	deferred_free(events->reattach);
	return code;
}

int verb_events(struct ployzctl *ctl, const struct command *command)
{
	struct events events = { .ctl = ctl,
				 .options = *(const struct events_options *)command->options,
				 .ns = command->words[0] };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const char *since = events.options.since ?: "-1";

	if (int_parse(since, -1, INT64_MAX, &events.from_sequence) < 0 &&
	    since_parse(since, time_now_usec(), &events.from_usec, &failure) < 0)
		return session_report(&failure);
	return read_log(&events);
}
