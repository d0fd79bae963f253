/* Polls STREAM.INFO of all local mirrors, then of all streams of the store.
 *
 * The mirrors are polled first, so that an entry appended in between can only make a mirror look
 * behind, never ahead. */
#include "meshd/store/store.h"
#include "meshd/meshd.h"

struct query {
	struct polling *polling;
	enum streams_id id;
	bool repeated;
	bool mirror;
	struct bus_request *request;
};
/* The reads of one suspect. */
struct inquiry {
	struct polling *polling;
	struct suspect *suspect;
	struct bus_request *request;
};
struct polling {
	struct meshd *meshd;
	struct poll *poll;
	struct query queries[2 * STREAMS_COUNT];
	size_t count;
	size_t left; /* outstanding answers in this round */
	void (*next)(struct polling *polling);
	struct seen marked; /* the marker's PLOYZ_INTENT entry when the poll began */
	struct bus_request *marked_request;
	struct inquiry inquiries[SUSPECTS_MAX];
	poll_fn fn;
	void *userdata;
};

static void polled_clear(struct polled_stream *stream)
{
	free(stream->store);
	free(stream->leader);
	json_decref(stream->config);
	json_decref(stream->cluster);
}

void poll_free(struct poll *poll)
{
	if (!poll)
		return;
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		polled_clear(&poll->store[i]);
		polled_clear(&poll->mirrors[i]);
	}
	suspects_clear(&poll->suspects);
	failure_clear(&poll->unanswered);
	free(poll);
}

bool poll_is_paused(const struct poll *poll)
{
	for (size_t i = 0; poll && i < STREAMS_COUNT; i++)
		if (streams_is_paused(poll->store[i].config))
			return true;
	return false;
}

void poll_cancel(struct polling *polling)
{
	if (!polling)
		return;
	for (size_t i = 0; i < polling->count; i++)
		bus_request_cancelp(&polling->queries[i].request);
	bus_request_cancelp(&polling->marked_request);
	for (size_t i = 0; i < SUSPECTS_MAX; i++)
		bus_request_cancelp(&polling->inquiries[i].request);
	poll_free(polling->poll);
	free(polling);
}

static void finish(struct polling *polling)
{
	poll_fn fn = polling->fn;
	void *userdata = polling->userdata;
	struct poll *poll = steal(polling->poll);

	poll_cancel(polling);
	fn(poll, userdata);
}

static uint64_t number(const json_t *object, const char *key)
{
	json_int_t value = json_integer_value(json_object_get(object, key));

	return value > 0 ? (uint64_t)value : 0;
}

static void read_info(struct polled_stream *stream, const json_t *info)
{
	const json_t *state = json_object_get(info, "state");
	json_t *config = json_object_get(info, "config");
	const char *last = json_string_value(json_object_get(state, "last_ts"));
	uint64_t time_usec = 0;

	stream->result = POLL_PRESENT;
	stream->generation = streams_generation(info);
	stream->store = xstrdup(streams_store(info));
	stream->messages = number(state, "messages");
	stream->bytes = number(state, "bytes");
	stream->max_bytes = number(config, "max_bytes");
	stream->last_sequence = (int64_t)number(state, "last_seq");
	if (stream->messages && last && time_parse(last, &time_usec) == 0)
		stream->stated_usec = (int64_t)time_usec;
	stream->last_time_usec = stream->stated_usec;
	stream->per_subject = (int64_t)number(config, "max_msgs_per_subject");
	stream->replicas = (int64_t)number(config, "num_replicas");
	stream->config = json_incref(config);
	stream->cluster = json_incref(json_object_get(info, "cluster"));
}

static void read_mirror(struct polled_stream *mirror, const struct meshd *meshd, const json_t *info)
{
	const json_t *external =
		json_object_get(json_object_get(mirror->config, "mirror"), "external");
	const json_t *from =
		json_object_get(json_object_get(mirror->config, "metadata"), MIRROR_COMPLETE_FROM);
	_cleanup_free_ char *api = poll_mirror_api(meshd);

	mirror->attached =
		json_number_value(json_object_get(json_object_get(info, "mirror"), "active")) >= 0;
	mirror->guarded = streq(json_string_value(json_object_get(external, "api")), api);
	if (!json_is_string(from) ||
	    int_parse(json_string_value(from), 1, INT64_MAX, &mirror->complete_from) < 0)
		mirror->complete_from = 0;
}

static void read_leader(struct polled_stream *stream, const struct meshd *meshd)
{
	_cleanup_(stream_view_freep) struct stream_view *view = codec_new(&stream_view_schema);

	replicas_read(stream->cluster, meshd->tracker->note->current, view);
	stream->leader = steal(view->leader);
}

static void ask(struct query *query);

/* Whether to retry an unanswered query once. A server drops requests while it reloads its
 * configuration, which happens at every join and every change of an operator. */
static bool may_repeat(const struct query *query)
{
	const struct polling *polling = query->polling;

	if (!query->repeated && polling->meshd->verdict.state == STORE_GOOD &&
	    polling->poll->began < polling->meshd->reloading_until)
		return true;
	for (size_t i = 0; !query->mirror && !query->repeated && i < STREAMS_COUNT; i++)
		if (query->polling->poll->store[i].result == POLL_PRESENT)
			return true;
	return false;
}

static void end_query(struct query *query)
{
	query->request = NULL;
	if (--query->polling->left == 0)
		query->polling->next(query->polling);
}

static void on_mirror_entry(const struct failure *failure, const struct stream_entry *entry,
			    void *userdata)
{
	struct query *query = userdata;
	struct polled_stream *mirror = &query->polling->poll->mirrors[query->id];

	mirror->last_time_usec = entry ? (int64_t)entry->time_usec : 0;
	if (failure)
		mirror->result = POLL_UNANSWERED;
	end_query(query);
}

/* A mirror that has skipped entries, or has set its last sequence back, states the time at which it
 * did so. That would look like an entry that the store has lost, so the entry itself is read. */
static void date_mirror(struct query *query)
{
	const struct meshd *meshd = query->polling->meshd;
	struct polled_stream *mirror = &query->polling->poll->mirrors[query->id];
	const struct polled_stream *before = meshd->poll ? &meshd->poll->mirrors[query->id] : NULL;

	if (before && before->result == POLL_PRESENT &&
	    before->last_sequence == mirror->last_sequence &&
	    before->stated_usec == mirror->stated_usec) {
		mirror->last_time_usec = before->last_time_usec;
		end_query(query);
		return;
	}
	stream_at(meshd->bus, meshd->machine, streams_rows[query->id].name,
		  (uint64_t)mirror->last_sequence, STORE_ASK_USEC, on_mirror_entry, query,
		  &query->request);
}

static void on_info(const struct failure *failure, const json_t *info, void *userdata)
{
	struct query *query = userdata;
	struct polling *polling = query->polling;
	struct polled_stream *stream = query->mirror ? &polling->poll->mirrors[query->id]
						     : &polling->poll->store[query->id];

	query->request = NULL;
	if (!failure) {
		read_info(stream, info);
		if (query->mirror)
			read_mirror(stream, polling->meshd, info);
		else
			read_leader(stream, polling->meshd);
	} else if (failure->code == FAILURE_NOT_FOUND) {
		stream->result = POLL_ABSENT;
	} else if (may_repeat(query)) {
		query->repeated = true;
		ask(query);
		return;
	} else {
		stream->result = POLL_UNANSWERED;
		if (!query->mirror)
			failure_copy(&polling->poll->unanswered, failure);
	}
	if (query->mirror && stream->stated_usec)
		date_mirror(query);
	else
		end_query(query);
}

static void ask(struct query *query)
{
	const struct meshd *meshd = query->polling->meshd;

	stream_info(meshd->bus, query->mirror ? meshd->machine : STORE_DOMAIN,
		    streams_rows[query->id].name, STORE_ASK_USEC, on_info, query, &query->request);
}

static void ask_all(struct polling *polling, bool mirror, void (*next)(struct polling *polling))
{
	polling->next = next;
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		polling->left += !mirror || streams_rows[i].mirrored;
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		struct query *query = &polling->queries[polling->count];

		if (mirror && !streams_rows[i].mirrored)
			continue;
		polling->count++;
		*query = (struct query){
			.polling = polling,
			.id = (enum streams_id)i,
			.mirror = mirror,
		};
		ask(query);
	}
}

static void on_marked(_unused_ const struct failure *failure, const struct stream_entry *entry,
		      void *userdata)
{
	struct polling *polling = userdata;

	polling->marked_request = NULL;
	/* If a later entry is returned, the entry named in the marker has been dropped. */
	if (entry && (int64_t)entry->sequence == polling->marked.sequence)
		polling->poll->marked = (struct seen){
			.sequence = polling->marked.sequence,
			.time_usec = (int64_t)entry->time_usec,
		};
	if (--polling->left == 0)
		finish(polling);
}

/* Reads the entry at the marker's sequence, to detect a store that was reverted and has since grown
 * past that sequence. */
static void ask_marked(struct polling *polling)
{
	const struct polled_stream *intent = &polling->poll->store[STREAMS_INTENT];

	if (intent->result != POLL_PRESENT || !polling->marked.sequence ||
	    intent->last_sequence <= polling->marked.sequence)
		return;
	polling->left++;
	stream_next(polling->meshd->bus, STORE_DOMAIN, STREAM_INTENT, INTENT_ALL,
		    (uint64_t)polling->marked.sequence, STORE_ASK_USEC, on_marked, polling,
		    &polling->marked_request);
}

/* A suspect keeps its state if the store does not answer. */
static void end_inquiry(struct inquiry *inquiry)
{
	inquiry->request = NULL;
	if (--inquiry->polling->left == 0)
		finish(inquiry->polling);
}

static void on_last_of_subject(const struct failure *failure, const struct stream_entry *entry,
			       void *userdata)
{
	struct inquiry *inquiry = userdata;
	struct suspect *suspect = inquiry->suspect;

	if (!failure)
		suspect->state =
			suspect_judge(suspect, &inquiry->polling->poll->store[suspect->stream],
				      entry ? (int64_t)entry->sequence : 0);
	end_inquiry(inquiry);
}

static void on_suspect(const struct failure *failure, const struct stream_entry *entry,
		       void *userdata)
{
	struct inquiry *inquiry = userdata;
	struct suspect *suspect = inquiry->suspect;
	struct polled_stream *mirror = &inquiry->polling->poll->mirrors[suspect->stream];

	if (!failure && !entry && suspect->entry.subject) {
		stream_last(inquiry->polling->meshd->bus, STORE_DOMAIN,
			    streams_rows[suspect->stream].name, suspect->entry.subject,
			    STORE_ASK_USEC, on_last_of_subject, inquiry, &inquiry->request);
		return;
	}
	if (entry && (int64_t)entry->sequence == mirror->last_sequence)
		mirror->continued = (int64_t)entry->time_usec == mirror->last_time_usec;
	if (!failure)
		suspect->state = entry && (int64_t)entry->time_usec != suspect->entry.time_usec
					 ? SUSPECT_DIFFERENT
					 : SUSPECT_CLEARED;
	end_inquiry(inquiry);
}

/* Sets `continued` for each mirror. While a mirror waits to attach or the verdict is an error, its
 * last entry becomes a suspect, because a reverted store may have grown past that entry. */
static void suspect_mirrors(struct polling *polling)
{
	const struct meshd *meshd = polling->meshd;
	struct poll *poll = polling->poll;

	for (enum streams_id id = 0; id < STREAMS_COUNT; id++) {
		struct polled_stream *mirror = &poll->mirrors[id];

		mirror->continued = poll->store[id].result == POLL_PRESENT &&
				    poll->store[id].generation == mirror->generation &&
				    (!mirror->last_sequence ||
				     (mirror->last_sequence == poll->store[id].last_sequence &&
				      mirror->last_time_usec == poll->store[id].last_time_usec));
		if ((meshd->attach.held[id] || store_is_error(meshd->verdict.state)) &&
		    mirror->last_time_usec && mirror->last_sequence < poll->store[id].last_sequence)
			suspects_add(
				&poll->suspects,
				&(struct suspect){ .stream = id,
						   .generation = mirror->generation,
						   .entry = { mirror->last_sequence,
							      mirror->last_time_usec, NULL } });
	}
}

static void ask_entries(struct polling *polling)
{
	struct poll *poll = polling->poll;

	ask_marked(polling);
	suspect_mirrors(polling);
	for (size_t i = 0; i < poll->suspects.count; i++) {
		struct suspect *suspect = &poll->suspects.list[i];
		const struct polled_stream *stream = &poll->store[suspect->stream];
		struct inquiry *inquiry = &polling->inquiries[i];

		if (stream->result != POLL_PRESENT)
			continue;
		if (stream->generation != suspect->generation) {
			suspect->state = SUSPECT_CLEARED;
			continue;
		}
		*inquiry = (struct inquiry){ .polling = polling, .suspect = suspect };
		polling->left++;
		stream_at(polling->meshd->bus, STORE_DOMAIN, streams_rows[suspect->stream].name,
			  (uint64_t)suspect->entry.sequence, STORE_ASK_USEC, on_suspect, inquiry,
			  &inquiry->request);
	}
	if (!polling->left)
		finish(polling);
}

static void ask_store(struct polling *polling)
{
	ask_all(polling, false, ask_entries);
}

struct polling *poll_start(struct meshd *meshd, poll_fn fn, void *userdata)
{
	struct polling *polling = xcalloc(1, sizeof(*polling));

	polling->meshd = meshd;
	polling->poll = xcalloc(1, sizeof(*polling->poll));
	polling->fn = fn;
	polling->userdata = userdata;
	polling->poll->began = boot_now_usec();
	polling->poll->stores_agree = meshd->stores_agree;
	for (size_t i = 0; i < meshd->audits.suspects.count; i++)
		suspects_add(&polling->poll->suspects, &meshd->audits.suspects.list[i]);
	if (meshd->marker)
		polling->marked = meshd->marker->seen[STREAMS_INTENT];
	ask_all(polling, true, ask_store);
	return polling;
}

void poll_within(struct meshd *meshd, uint64_t usec)
{
	if (meshd->timer)
		timer_arm_within(meshd->timer, usec);
}

/* Uses an inbox of meshd as the prefix, because such an inbox is private to its machine. */
char *poll_mirror_api(const struct meshd *meshd)
{
	return xasprintf("_INBOX.meshd.%s.mirror", meshd->machine);
}
