/* Forwards the progress events of a deploy to its clients. Each client on another machine gets a
 * sealed copy. Those on this machine share one, unless it has the output of a container. */
#include "leased/leased.h"

/* Maximum number of subscribed clients; at the limit, the oldest is removed. A client that no
 * longer receives events polls the deploy, which subscribes the client again. */
#define READERS_MAX 256

struct reader {
	char *deploy;
	char *ns; /* namespace for which the reader is authorised; NULL: every namespace */
	char *inbox;
	bool local; /* on this machine */
};

static void remove_at(struct leased *leased, size_t index)
{
	struct reader *reader = &leased->readers[index];

	free(reader->deploy);
	free(reader->ns);
	free(reader->inbox);
	memmove(reader, reader + 1, (--leased->n_readers - index) * sizeof(*reader));
	if (!leased->n_readers)
		free(steal(leased->readers));
}

/* The inboxes of one connection differ only in their last token. */
static bool is_same_connection(const char *a, const char *b)
{
	return strncmp(a, b, (size_t)(strrchr(a, '.') + 1 - a)) == 0;
}

void readers_add(struct leased *leased, const char *deploy, const char *ns,
		 const struct bus_call *call)
{
	const char *inbox = bus_call_inbox(call);
	_cleanup_free_ char *machine = subject_inbox_machine(inbox);

	if (!machine || !deploy)
		return;
	for (size_t i = leased->n_readers; i-- > 0;)
		if (streq(leased->readers[i].deploy, deploy) &&
		    is_same_connection(leased->readers[i].inbox, inbox))
			remove_at(leased, i);
	if (leased->n_readers == READERS_MAX)
		remove_at(leased, 0);
	*array_add(leased->readers, leased->n_readers) =
		(struct reader){ xstrdup(deploy), xstrdup(ns), xstrdup(inbox),
				 streq(machine, leased->machine) };
}

void readers_send(const struct leased *leased, const struct deploy *record,
		  const struct progress *progress)
{
	for (size_t i = 0; i < leased->n_readers; i++) {
		const struct reader *reader = &leased->readers[i];

		if (reader->local && progress->kind != PROGRESS_LINE)
			continue;
		if (streq(reader->deploy, record->deploy) &&
		    (!reader->ns || streq(reader->ns, record->ns)))
			bus_event_for(leased->daemon->bus, SUBJECT_PROGRESS, reader->inbox,
				      record->deploy, progress);
	}
}

void readers_publish(const struct leased *leased, const struct deploy *record,
		     const struct progress *progress)
{
	static const struct bus_headers forwarded = { { HEADER_FORWARDED }, { "1" }, 1 };
	_cleanup_free_ char *subject =
		subject_make(SUBJECT_PROGRESS, leased->machine, record->deploy);
	_cleanup_free_ char *text = codec_print(&progress_schema, progress);
	const bool is_end = progress->kind == PROGRESS_END;
	int r = 0;

	if (progress->kind != PROGRESS_LINE)
		r = bus_publish(leased->daemon->bus, subject, NULL, &forwarded, text, strlen(text));
	/* Progress events are not durable by design: a client that misses one polls the record. */
	if (r < 0)
		log_write(is_end ? LOG_INFO : LOG_DEBUG, NULL,
			  "cannot publish the %s of deploy %s: %s; clients will poll its record",
			  is_end ? "end" : "progress", record->deploy, strerror(-r));
	readers_send(leased, record, progress);
}

void readers_remove(struct leased *leased, const char *deploy)
{
	for (size_t i = leased->n_readers; i-- > 0;)
		if (!deploy || streq(leased->readers[i].deploy, deploy))
			remove_at(leased, i);
}
