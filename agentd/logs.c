/* Logs: sends the output of instances to a client, in the pages that it requests or as progress. */
#include "agentd/agentd.h"
#include "agentd/output/kept.h"

#define PAGE_BYTES (256U << 10)
#define LINE_FIELDS_BYTES 256 /* about the size of a line's JSON without its text */
#define SLICE_USEC 5000ULL    /* of work before the loop continues */
#define REFRESH_USEC 1000000ULL
/* A page that is not full is sent after these times: during the backlog, with new lines, and
 * without any. */
#define BACKLOG_HOLD_USEC 1000000ULL
#define LINES_HOLD_USEC 100000ULL
#define IDLE_HOLD_USEC (4 * 1000000ULL)
#define GREP_MAX 16

struct log_stream {
	struct logs *logs;
	char *key;		    /* in logs->streams */
	struct agent_logs *request; /* the first one */
	struct log_merge *merge;
	struct agent_streaming page; /* the next one */
	size_t page_bytes;
	struct agent_streaming sent; /* the last one, in case its answer is lost */
	struct bus_call *call;	     /* the request that waits for `page`, or NULL */
	char *reader;		     /* without pages: reply inbox of the last request, or NULL */
	bool ended;
	uint64_t asked_usec, rest_until; /* boot-time clock */
	struct timer *work, *hold, *refresh, *term;
	struct authority *authority; /* of the last request */
};

struct logs {
	struct agentd *agentd;
	/* <namespace>/<id> → struct log_stream. The client chooses the id; the namespace in the key
	 * keeps the client from ending or redirecting a stream that is outside its scope. */
	struct map streams;
};

struct logs *logs_new(struct agentd *agentd)
{
	struct logs *logs = xcalloc(1, sizeof(*logs));

	logs->agentd = agentd;
	return logs;
}

static void stream_free(void *userdata)
{
	struct log_stream *stream = userdata;

	map_remove(&stream->logs->streams, stream->key);
	if (stream->call)
		bus_call_drop(stream->call);
	log_merge_free(stream->merge);
	codec_clear(&agent_streaming_schema, &stream->page);
	codec_clear(&agent_streaming_schema, &stream->sent);
	agent_logs_free(stream->request);
	timer_free(stream->work);
	timer_free(stream->hold);
	timer_free(stream->refresh);
	timer_free(stream->term);
	authority_free(stream->authority);
	free(stream->key);
	free(stream->reader);
	free(stream);
}

void logs_free(struct logs *logs)
{
	if (!logs)
		return;
	for (struct map_item *i = NULL; (i = map_next(&logs->streams, i));)
		stream_free(i->value);
	map_clear(&logs->streams, NULL);
	free(logs);
}

/* --- sending */

static void wake(void *userdata)
{
	struct log_stream *stream = userdata;
	const uint64_t now = boot_now_usec();

	timer_arm_within(stream->work, stream->rest_until - MIN2(now, stream->rest_until));
}

static void renew(struct log_stream *stream)
{
	const bool backlog = stream->request->page && !stream->sent.caught_up;

	timer_arm(stream->term, backlog ? LOGS_BACKLOG_TERM_USEC : LOGS_TERM_USEC);
}

static void turn_page(struct log_stream *stream)
{
	codec_clear(&agent_streaming_schema, &stream->sent);
	stream->sent = stream->page;
	stream->page = (struct agent_streaming){ .page = 0 };
	stream->page_bytes = 0;
}

static void send_page(void *userdata)
{
	struct log_stream *stream = userdata;

	timer_disarm(stream->hold);
	log_merge_describe(stream->merge);
	stream->page.page = stream->sent.page + 1;
	turn_page(stream);
	bus_call_ok(steal(stream->call), &stream->sent);
	renew(stream);
}

static void publish(struct log_stream *stream)
{
	struct agentd *agentd = stream->logs->agentd;
	struct agent_streaming *page = &stream->page;

	if (stream->ended)
		*array_add(page->lines, page->n_lines) = (struct progress){
			.kind = PROGRESS_END, .ns = xstrdup(stream->request->ns), .slot = -1
		};
	for (size_t i = 0; i < page->n_lines; i++)
		progress_send_to(agentd, stream->reader, stream->request->stream, &page->lines[i]);
	for (char **error = page->errors; error && *error; error++)
		log_info("%s", *error);
	turn_page(stream);
}

static enum log_step fill_page(struct log_stream *stream, uint64_t until_usec)
{
	enum log_step step = LOG_STEP_MORE;

	do {
		const size_t count = stream->page.n_lines;

		step = log_merge_step(stream->merge);
		if (stream->page.n_lines > count)
			stream->page_bytes +=
				LINE_FIELDS_BYTES + strlen(stream->page.lines[count].message);
	} while (step == LOG_STEP_MORE && stream->page_bytes < PAGE_BYTES &&
		 boot_now_usec() < until_usec);
	return step;
}

/* Keeps the streams from starving agentd's other work. Each rests for a time proportional to its
 * work and to the number of resting streams. Meanwhile the engine buffers the output. */
static void rest(struct log_stream *stream, uint64_t began_usec)
{
	uint64_t busy = 1;

	for (struct map_item *i = NULL; (i = map_next(&stream->logs->streams, i));)
		busy += ((const struct log_stream *)i->value)->rest_until > began_usec;
	stream->rest_until = began_usec + (boot_now_usec() - began_usec) * LOGS_TIME_DIVISOR * busy;
}

static void work(void *userdata)
{
	struct log_stream *stream = userdata;
	const uint64_t began = boot_now_usec();
	enum log_step step = LOG_STEP_WAIT;

	if (stream->request->page && !stream->call)
		return;
	step = fill_page(stream, began + SLICE_USEC);
	stream->ended = step == LOG_STEP_END;
	if (!stream->request->page)
		publish(stream);
	else if (stream->ended || stream->page_bytes >= PAGE_BYTES ||
		 log_merge_has_caught_up(stream->merge) != stream->sent.caught_up)
		send_page(stream);
	else if (stream->page.n_lines)
		timer_arm_within(stream->hold, LINES_HOLD_USEC);
	rest(stream, began);
	timer_disarm(stream->work);
	if (step == LOG_STEP_MORE)
		wake(stream);
	if (stream->ended && !stream->request->page)
		stream_free(stream);
}

/* --- streams */

static void add_log(const struct kept_log *log, void *userdata)
{
	log_merge_add(userdata, log);
}

/* A container that is saved and still exists is read from the engine. */
static void add_logs(struct log_stream *stream)
{
	const struct agentd *agentd = stream->logs->agentd;

	live_logs_each(agentd, stream->request->ns, add_log, stream->merge);
	if (kept_is_behind(agentd->kept, stream->request))
		return;
	for (struct map_item *i = NULL; (i = map_next(&agentd->kept->logs, i));)
		if (((const struct kept_log *)i->value)->kind != KEPT_LIVE)
			log_merge_add(stream->merge, i->value);
}

static void refresh(void *userdata)
{
	struct log_stream *stream = userdata;

	if (log_merge_has_caught_up(stream->merge))
		add_logs(stream);
	wake(stream);
	timer_arm(stream->refresh, REFRESH_USEC);
}

static struct log_stream *stream_new(struct logs *logs, const char *key,
				     const struct agent_logs *request, struct log_range *range)
{
	struct log_stream *stream = xcalloc(1, sizeof(*stream));
	sd_event *loop = logs->agentd->daemon->loop;

	stream->logs = logs;
	stream->key = xstrdup(key);
	stream->request = codec_copy(&agent_logs_schema, request);
	range->grep = stream->request->grep;
	stream->merge =
		log_merge_new(logs->agentd, stream->request, range, &stream->page, wake, stream);
	stream->work = timer_new(loop, work, stream);
	stream->hold = timer_new(loop, send_page, stream);
	stream->refresh = timer_new(loop, refresh, stream);
	stream->term = timer_new(loop, stream_free, stream);
	map_put(&logs->streams, key, stream);
	add_logs(stream);
	if (range->follow)
		timer_arm(stream->refresh, REFRESH_USEC);
	return stream;
}

static bool read_range(const struct agent_logs *request, struct log_range *ret)
{
	const uint64_t now = time_now_usec();
	uint64_t since = 0, until = INT64_MAX;

	/* An earlier client expects the whole saved output of a failed deploy. */
	if (request->since_ms >= 0 && !request->deploy)
		since = now - MIN2((uint64_t)request->since_ms, now / 1000) * 1000;
	if ((request->since && time_parse(request->since, &since) < 0) ||
	    (request->until && time_parse(request->until, &until) < 0))
		return false;
	*ret = (struct log_range){ .tail = request->tail,
				   .since_usec = (int64_t)since,
				   .until_usec = (int64_t)until,
				   .follow = request->follow && !request->deploy &&
					     !request->replaced && !request->until };
	return true;
}

/* A stream that has ended or whose client has paused gives way to a new one. */
static bool make_room(struct logs *logs, const char *ns)
{
	struct log_stream *spare = NULL;
	size_t count = 0;

	for (struct map_item *i = NULL; (i = map_next(&logs->streams, i));) {
		struct log_stream *stream = i->value;

		if (!streq(stream->request->ns, ns))
			continue;
		count++;
		if (stream->ended ||
		    (!spare && boot_now_usec() - stream->asked_usec > LOGS_TERM_USEC))
			spare = stream;
	}
	if (count < LOGS_STREAMS_MAX)
		return true;
	if (!spare)
		return false;
	stream_free(spare);
	return true;
}

static void refuse(const struct logs *logs, struct bus_call *call, enum failure_code code,
		   const char *reason, const char *hint)
{
	const struct agent_logs *request = bus_call_request(call);

	bus_call_failf(call, code, hint, "cannot show the output of namespace %s on machine %s: %s",
		       request->ns, logs->agentd->config->daemon.machine, reason);
}

/* Returns NULL after it has refused the call. */
static struct log_stream *open_stream(struct logs *logs, struct bus_call *call, const char *key)
{
	const struct agent_logs *request = bus_call_request(call);
	_cleanup_free_ char *full =
		xasprintf("%d output streams are already open", LOGS_STREAMS_MAX);
	struct log_range range;

	if (request->page > 1)
		refuse(logs, call, FAILURE_NOT_FOUND,
		       "the stream has expired, or agentd has restarted", "repeat the command");
	else if (!read_range(request, &range))
		refuse(logs, call, FAILURE_INVALID, "a time is invalid", "use RFC 3339 in UTC");
	else if (strv_count(request->grep) > GREP_MAX)
		refuse(logs, call, FAILURE_INVALID, "there are too many texts to search for",
		       "use --grep at most 16 times");
	else if (!make_room(logs, request->ns))
		refuse(logs, call, FAILURE_REFUSED, full, "stop another `ployzctl logs` command");
	else
		return stream_new(logs, key, request, &range);
	return NULL;
}

static void serve_page(struct log_stream *stream, struct bus_call *call, int64_t page)
{
	if (page && page == stream->sent.page) {
		bus_call_ok(call, &stream->sent);
		return;
	}
	if (page != stream->sent.page + 1) {
		refuse(stream->logs, call, FAILURE_INVALID, "the page is not the next one",
		       "repeat the command");
		return;
	}
	if (stream->call)
		bus_call_drop(stream->call);
	stream->call = call;
	timer_arm(stream->hold, stream->sent.caught_up ? IDLE_HOLD_USEC : BACKLOG_HOLD_USEC);
}

static void on_revoked(const struct failure *failure, void *userdata)
{
	struct log_stream *stream = userdata;

	if (stream->call)
		bus_call_fail(steal(stream->call), failure);
	stream_free(stream);
}

void logs_serve(struct logs *logs, struct bus_call *call, const struct agent_logs *request)
{
	_cleanup_free_ char *key = xasprintf("%s/%s", request->ns, request->stream);
	struct log_stream *stream = map_get(&logs->streams, key);

	if (request->stop) {
		if (stream)
			stream_free(stream);
		bus_call_ok(call, &(struct agent_streaming){ .instances = 0 });
		return;
	}
	if (!stream)
		stream = open_stream(logs, call, key);
	if (!stream)
		return;
	authority_free(stream->authority);
	stream->authority = authority_new(logs->agentd->daemon, call, on_revoked, stream);
	stream->asked_usec = boot_now_usec();
	renew(stream);
	wake(stream);
	if (stream->request->page) {
		serve_page(stream, call, request->page);
		return;
	}
	free(stream->reader);
	stream->reader = xstrdup(bus_call_inbox(call));
	log_merge_describe(stream->merge);
	bus_call_ok(call, &(struct agent_streaming){ .instances = stream->page.instances });
}
