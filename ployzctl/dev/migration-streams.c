/* Reads the streams of format 1 from a nats-server, and replaces them with the converted ones. */
#include "lib/model/cluster/backup.h"
#include "ployzctl/dev/migration.h"

#define ANSWER_USEC 60000000ull
/* JetStream assigns consecutive sequences, so a gap is filled with entries that are then purged. */
#define FILLER "filler"
#define FILLERS_UNCONFIRMED 1000 /* nats-server drops entries if too many are queued */

static const enum streams_id old_streams[] = { STREAMS_INTENT, STREAMS_STATUS, STREAMS_LEASES };

/* Sends a request to JetStream. `body` and `ret` may be NULL; the caller owns *ret. */
static int ask(struct bus *bus, const char *subject, const json_t *body, json_t **ret,
	       struct failure *failure)
{
	_cleanup_free_ char *text = body ? json_text(body) : xstrdup("");
	struct ployzctl session = { .loop = bus_loop(bus), .bus = bus };
	_cleanup_(answers_clear) struct answers answers = { 0 };
	struct machine_answer *answer;
	const char *refusal;

	answers_ask_json(&session, &answers, subject, text, ANSWER_USEC);
	answer = answers.items;
	if (await_answers(&session, &answers) < 0)
		answer->error = -ECONNRESET;
	refusal = json_string_value(
		json_object_get(json_object_get(answer->reply, "error"), "description"));
	if (!answer->reply || refusal)
		return failure_set(
			failure, FAILURE_FAILED, NULL, "the request %s failed: %s", subject,
			refusal ? refusal : strerror(answer->error ? -answer->error : EBADMSG));
	if (ret)
		*ret = json_incref(answer->reply);
	return 0;
}

static int ask_stream(struct bus *bus, const char *verb, enum streams_id id, const json_t *body,
		      json_t **ret, struct failure *failure)
{
	_cleanup_free_ char *subject =
		xasprintf("$JS.API.STREAM.%s.%s", verb, streams_rows[id].name);

	return ask(bus, subject, body, ret, failure);
}

static int64_t number_of(const json_t *object, const char *key)
{
	return json_integer_value(json_object_get(object, key));
}

/* --- reading */

/* Reads the entry after the last one in `stream`. Its value is NULL if it is not JSON. */
static int read_next(struct bus *bus, enum streams_id id, struct migration_stream *stream,
		     struct failure *failure)
{
	json_int_t from = migration_end(stream) + 1;
	_cleanup_json_ json_t *which = json_pack("{s:I, s:s}", "seq", from, "next_by_subj", ">");
	_cleanup_json_ json_t *answer = NULL;
	_cleanup_free_ char *data = NULL;
	const char *subject = NULL, *encoded = "";
	json_int_t sequence = 0;
	size_t size = 0;
	int r = ask_stream(bus, "MSG.GET", id, which, &answer, failure);

	if (r < 0)
		return r;
	if (json_unpack(answer, "{s:{s:s, s:I, s?s}}", "message", "subject", &subject, "seq",
			&sequence, "data", &encoded) < 0)
		return failure_set(failure, FAILURE_FAILED, NULL,
				   "nats-server returned a malformed entry of %s",
				   streams_rows[id].name);
	data = saved_decode(encoded, &size);
	migration_add(stream, sequence, subject, data ? json_loadb(data, size, 0, NULL) : NULL);
	return 0;
}

static int read_stream(struct bus *bus, enum streams_id id, struct migration_stream *stream,
		       struct failure *failure)
{
	_cleanup_json_ json_t *info = NULL;
	int r = ask_stream(bus, "INFO", id, NULL, &info, failure);
	const json_t *state = json_object_get(info, "state");

	if (json_object_get(state, "lost"))
		return failure_set(failure, FAILURE_FAILED, NULL,
				   "nats-server reports that %s has lost entries",
				   streams_rows[id].name);
	while (r >= 0 && (int64_t)stream->count < number_of(state, "messages"))
		r = read_next(bus, id, stream, failure);
	return r;
}

int64_t migration_last(struct bus *bus)
{
	_cleanup_json_ json_t *info = NULL;

	if (ask_stream(bus, "INFO", STREAMS_INTENT, NULL, &info, NULL) < 0)
		return 0;
	return number_of(json_object_get(info, "state"), "last_seq");
}

int migration_read(struct bus *bus, struct migration_store *old, struct failure *failure)
{
	int r = 0;

	for (size_t i = 0; r >= 0 && i < ARRAY_SIZE(old_streams); i++)
		r = read_stream(bus, old_streams[i], &old->streams[old_streams[i]], failure);
	return r;
}

/* --- writing */

static int write_entry(struct bus *bus, const struct migration_entry *entry, int64_t last,
		       const char *filler, struct failure *failure)
{
	_cleanup_free_ char *subject = subject_to_store(entry->subject);
	_cleanup_json_ json_t *ack = NULL;
	int r = 0;

	/* A filler that cannot be sent shows in the sequence of the entry. */
	for (int64_t gap = last + 1; r >= 0 && gap < entry->sequence; gap++)
		if (gap % FILLERS_UNCONFIRMED)
			bus_publish(bus, filler, NULL, NULL, "", 0);
		else
			r = ask(bus, filler, NULL, NULL, failure);
	if (r >= 0)
		r = ask(bus, subject, entry->value, &ack, failure);
	if (r >= 0 && number_of(ack, "seq") != entry->sequence)
		return failure_set(failure, FAILURE_FAILED, NULL,
				   "entry %lld on %s was stored with sequence %lld",
				   (long long)entry->sequence, entry->subject,
				   (long long)number_of(ack, "seq"));
	return r;
}

static int write_stream(struct bus *bus, enum streams_id id, const struct migration_stream *stream,
			const json_t *config, struct failure *failure)
{
	_cleanup_free_ char *filler = xasprintf(FILLER ".%s", streams_rows[id].name);
	_cleanup_json_ json_t *purge = json_pack("{s:s}", "filter", filler);
	_cleanup_json_ json_t *filling = json_deep_copy(config);
	int r;

	json_array_append_new(json_object_get(filling, "subjects"), json_string(filler));
	json_object_set_new(filling, "deny_purge", json_false());
	r = ask_stream(bus, "CREATE", id, filling, NULL, failure);
	for (size_t i = 0; r >= 0 && i < stream->count; i++)
		r = write_entry(bus, &stream->entries[i], i ? stream->entries[i - 1].sequence : 0,
				filler, failure);
	if (r >= 0)
		r = ask_stream(bus, "PURGE", id, purge, NULL, failure);
	return r < 0 ? r : ask_stream(bus, "UPDATE", id, config, NULL, failure);
}

int migration_write(struct bus *bus, const struct migration *migration, const char *id,
		    struct failure *failure)
{
	int r = 0;

	for (size_t i = 0; r >= 0 && i < ARRAY_SIZE(old_streams); i++)
		r = ask_stream(bus, "DELETE", old_streams[i], NULL, NULL, failure);
	for (size_t i = 0; r >= 0 && i < STREAMS_COUNT; i++) {
		_cleanup_json_ json_t *config =
			streams_config((enum streams_id)i, 1, MIGRATION_GENERATION, id);

		/* Format 1 kept more manifests of a namespace than this stream usually does. */
		if (i == STREAMS_MANIFESTS && migration->releases_max > streams_rows[i].per_subject)
			json_object_set_new(config, "max_msgs_per_subject",
					    json_integer(migration->releases_max));
		r = write_stream(bus, (enum streams_id)i, &migration->store.streams[i], config,
				 failure);
	}
	return r;
}
