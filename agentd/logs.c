/* Logs: output of instances, streamed to the client as progress. */
#include "agentd/agentd.h"

#include <errno.h>
#include <inttypes.h>

/* One client's stream: the output of a set of instances, each with its own request to the
 * engine. */
struct log_stream {
	struct logs *logs;
	char *key; /* key in logs->streams */
	char *id;
	char *reader; /* reply inbox of the last request, or NULL */
	char *ns, *service, *instance;
	char *deploy; /* failed deploy whose output is sent; NULL: current containers */
	bool follow;
	int64_t tail;
	int64_t since_s;  /* Unix time of the oldest output to send; 0: from the beginning */
	struct map tails; /* instance → struct log_tail */
	size_t running;	  /* number of tails that have not finished */
	struct timer *term;
	struct deferred *finish;
	bool ended; /* stopped by the client or expired; no end event is sent */
};

struct log_tail {
	struct log_stream *stream;
	char *instance, *service, *container;
	char *kept; /* the directory for kept_load(), if the output is a saved one */
	int64_t slot;
	struct engine_request *request;
	struct lines lines;
	struct timer *resume;
	struct timer *hold;   /* delay before an incomplete line is sent */
	uint64_t pause_until; /* no output is read before this time, boot-time clock */
	bool paused;	      /* the transfer from the engine is paused */
	uint64_t ended_usec;  /* when its output last ended, since the epoch */
};

struct logs {
	struct agentd *agentd;
	/* <namespace>/<id> → struct log_stream. The client chooses the id; the namespace in the key
	 * keeps the client from ending or redirecting a stream that is outside its scope. */
	struct map streams;
	size_t paused; /* number of paused tails */
};

struct logs *logs_new(struct agentd *agentd)
{
	struct logs *logs = xcalloc(1, sizeof(*logs));

	logs->agentd = agentd;
	return logs;
}

static void tail_free(void *p)
{
	struct log_tail *tail = p;

	tail->stream->logs->paused -= tail->paused;
	engine_cancel(tail->request);
	timer_free(tail->resume);
	timer_free(tail->hold);
	lines_clear(&tail->lines);
	free(tail->instance);
	free(tail->service);
	free(tail->container);
	free(tail->kept);
	free(tail);
}

static void stream_free(void *p)
{
	struct log_stream *stream = p;

	map_clear(&stream->tails, tail_free);
	timer_free(stream->term);
	deferred_free(stream->finish);
	free(stream->key);
	free(stream->id);
	free(stream->reader);
	free(stream->ns);
	free(stream->service);
	free(stream->instance);
	free(stream->deploy);
	free(stream);
}

void logs_free(struct logs *logs)
{
	if (!logs)
		return;
	map_clear(&logs->streams, stream_free);
	free(logs);
}

/* Runs in the next loop iteration, because the caller may still be using the stream. */
static void finish(void *userdata)
{
	struct log_stream *stream = userdata;
	struct progress progress;

	if (!stream->ended) {
		codec_init(&progress_schema, &progress);
		progress.kind = PROGRESS_END;
		progress.ns = xstrdup(stream->ns);
		progress.slot = -1;
		progress_send_to(stream->logs->agentd, stream->reader, stream->id, &progress);
		codec_clear(&progress_schema, &progress);
	}
	map_remove(&stream->logs->streams, stream->key);
	stream_free(stream);
}

static void on_term(void *userdata)
{
	struct log_stream *stream = userdata;

	log_debug("ending output stream %s, which was stopped or not renewed", stream->id);
	stream->ended = true;
	deferred_schedule(stream->finish);
}

static void on_line(const char *name, const char *line, size_t size, bool cut, void *userdata)
{
	struct log_tail *tail = userdata;
	struct progress progress;

	timer_disarm(tail->hold);
	codec_init(&progress_schema, &progress);
	progress.kind = PROGRESS_LINE;
	progress.ns = xstrdup(tail->stream->ns);
	progress.service = xstrdup(tail->service);
	progress.slot = tail->slot;
	progress.instance = xstrdup(tail->instance);
	progress.stream = xstrdup(name);
	progress.message = str_valid(line, size);
	if (strlen(progress.message) != size || memcmp(progress.message, line, size) != 0)
		progress.bytes = base64_text(line, size);
	if (cut) {
		char *more = xasprintf("%s … (line truncated at %d KiB)", progress.message,
				       LINE_MAX_BYTES / 1024);

		free(progress.message);
		progress.message = more;
	}
	progress_send_to(tail->stream->logs->agentd, tail->stream->reader, tail->stream->id,
			 &progress);
	codec_clear(&progress_schema, &progress);
}

static void on_hold(void *userdata)
{
	struct log_tail *tail = userdata;

	lines_flush(&tail->lines);
}

static void on_resume(void *userdata)
{
	struct log_tail *tail = userdata;

	tail->stream->logs->paused -= tail->paused;
	tail->paused = false;
	if (tail->request)
		engine_resume(tail->request);
}

/* Keeps log streaming from starving agentd's other work. After each chunk, the container's transfer
 * is paused for a time proportional to the processing time and to the number of paused transfers.
 * Meanwhile the engine buffers the output. */
static enum http_flow on_output(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct log_tail *tail = userdata;
	struct logs *logs = tail->stream->logs;
	uint64_t now = boot_now_usec(), took;

	if (now < tail->pause_until) {
		logs->paused += !tail->paused;
		tail->paused = true;
		timer_disarm(tail->hold);
		timer_arm(tail->resume, tail->pause_until - now);
		return HTTP_PAUSE;
	}
	lines_feed(&tail->lines, data, size);
	timer_arm_within(tail->hold, LINE_HOLD_USEC);
	took = boot_now_usec() - now;
	tail->pause_until = now + took * LOGS_TIME_DIVISOR * (logs->paused + 1);
	return HTTP_GO_ON;
}

static void on_end(const struct http_answer *answer, void *userdata)
{
	struct log_tail *tail = userdata;
	struct log_stream *stream = tail->stream;

	tail->request = NULL;
	tail->ended_usec = time_now_usec();
	lines_flush(&tail->lines);
	if (answer->error < 0 || answer->status >= 300)
		log_debug("cannot read the output of %s: %s", tail->instance,
			  answer->error < 0 ? answer->text : answer->body);
	/* With `follow`, only the client ends the stream, because instances may restart or be
	 * added. */
	if (--stream->running == 0 && !stream->follow)
		deferred_schedule(stream->finish);
}

/* A `since_usec` other than 0 replaces the limits of the stream. */
static void read_output(struct log_tail *tail, uint64_t since_usec)
{
	const struct log_stream *stream = tail->stream;
	_cleanup_free_ char *count = stream->tail < 0 || since_usec
					     ? xstrdup("all")
					     : xasprintf("%" PRId64, stream->tail);
	_cleanup_free_ char *since = since_usec
					     ? xasprintf("%" PRIu64 ".%06" PRIu64 "000",
							 since_usec / 1000000, since_usec % 1000000)
					     : xasprintf("%" PRId64, stream->since_s);
	_cleanup_free_ char *path =
		xasprintf("/containers/%s/logs?stdout=1&stderr=1&follow=%d&tail=%s&since=%s",
			  tail->container, stream->follow, count, since);

	engine_stream(stream->logs->agentd->engine, "GET", path, NULL, on_output, on_end, tail,
		      &tail->request);
	tail->stream->running++;
}

/* Adds a tail, which reads one instance's output; the tail's timer calls `fn`. Returns NULL if the
 * instance is filtered out or already has a tail. */
static struct log_tail *add_tail(struct log_stream *stream, const char *instance,
				 const char *service, int64_t slot, loop_fn fn)
{
	struct log_tail *tail;

	if ((stream->service && !streq(service, stream->service)) ||
	    (stream->instance && !streq(instance, stream->instance)) ||
	    map_get(&stream->tails, instance))
		return NULL;
	tail = xcalloc(1, sizeof(*tail));
	tail->stream = stream;
	tail->instance = xstrdup(instance);
	tail->service = xstrdup(service);
	tail->slot = slot;
	tail->lines = (struct lines){ .fn = on_line, .userdata = tail };
	tail->resume = timer_new(stream->logs->agentd->daemon->loop, fn, tail);
	tail->hold = timer_new(stream->logs->agentd->daemon->loop, on_hold, tail);
	map_put(&stream->tails, tail->instance, tail);
	return tail;
}

/* Adds a tail for each instance that has none yet. */
static void add_tails(struct log_stream *stream)
{
	for (struct map_item *i = NULL; (i = map_next(&stream->logs->agentd->controls, i));) {
		const struct control *control = i->value;
		const struct instance *fact = control->fact;
		struct log_tail *tail;

		if (!control->container || !streq(fact->ns, stream->ns))
			continue;
		tail = add_tail(stream, fact->id, fact->service, fact->slot, on_resume);
		if (!tail)
			continue;
		tail->container = xstrdup(control->container);
		read_output(tail, 0);
	}
}

static void send_kept(void *userdata)
{
	struct log_tail *tail = userdata;
	struct log_stream *stream = tail->stream;
	_cleanup_(last_lines_clear) struct last_lines last = { .count = 0 };
	const struct instance of = {
		.ns = stream->ns,
		.deploy = strrchr(tail->instance, '.') + 1,
		.service = tail->service,
		.slot = tail->slot,
	};
	int r = kept_load(tail->kept, &of, &last);

	if (r < 0)
		log_errno(LOG_WARNING, r, "cannot read the saved output of %s", tail->instance);
	if (stream->tail >= 0)
		last_lines_limit(&last, (size_t)stream->tail);
	lines_feed(&tail->lines, last.frames.text, last.frames.size);
	if (--stream->running == 0)
		deferred_schedule(stream->finish);
}

static void add_saved(struct log_stream *stream, const char *directory, const struct instance *of)
{
	_cleanup_free_ char *id = instance_id(of->ns, of->service, of->slot, of->deploy);
	struct log_tail *tail = add_tail(stream, id, of->service, of->slot, send_kept);

	if (!tail)
		return;
	tail->kept = xstrdup(directory);
	timer_arm(tail->resume, stream->running++ * KEPT_SEND_USEC);
}

static void add_kept(const char *service, int64_t slot, void *userdata)
{
	struct log_stream *stream = userdata;
	const struct instance of = {
		.ns = stream->ns, .service = (char *)service, .slot = slot, .deploy = stream->deploy
	};

	add_saved(stream, stream->logs->agentd->config->daemon.state, &of);
}

/* The output of an instance that had failed before it was replaced is with the failed deploys. */
static void add_replaced(struct log_stream *stream, const char *id)
{
	const char *state = stream->logs->agentd->config->daemon.state;
	_cleanup_free_ char *replaced = kept_replaced(state);
	_cleanup_(strv_freep) char **parts = strv_split(id, ".");
	struct instance of = { .ns = stream->ns };

	if (!instance_id_valid(id) || strv_count(parts) != 4 || !streq(parts[0], stream->ns) ||
	    int_parse(parts[2], 0, INT64_MAX, &of.slot) < 0)
		return;
	of.service = parts[1];
	of.deploy = parts[3];
	if (kept_exists(replaced, &of))
		add_saved(stream, replaced, &of);
	else if (kept_exists(state, &of))
		add_saved(stream, state, &of);
}

/* Resumes following containers whose output had ended, in case they were restarted. */
static void follow_again(struct log_stream *stream)
{
	for (struct map_item *i = NULL; (i = map_next(&stream->tails, i));) {
		struct log_tail *tail = i->value;
		const struct control *control = control_get(stream->logs->agentd, tail->instance);

		if (tail->request || tail->kept || !control || !control->container)
			continue;
		/* A whole run of a job or of a crashing process may lie between two requests. */
		read_output(tail, tail->ended_usec);
	}
}

static struct log_stream *stream_new(struct logs *logs, const char *key,
				     const struct agent_logs *request)
{
	struct log_stream *stream = xcalloc(1, sizeof(*stream));

	stream->logs = logs;
	stream->key = xstrdup(key);
	stream->id = xstrdup(request->stream);
	stream->ns = xstrdup(request->ns);
	stream->service = xstrdup(request->service);
	stream->instance = xstrdup(request->instance);
	stream->deploy = xstrdup(request->deploy);
	stream->follow = request->follow && !request->deploy && !request->replaced;
	stream->tail = request->tail;
	if (request->since_ms >= 0)
		stream->since_s = (int64_t)(time_now_usec() / 1000000) - request->since_ms / 1000;
	stream->term = timer_new(logs->agentd->daemon->loop, on_term, stream);
	stream->finish = deferred_new(logs->agentd->daemon->loop, finish, stream);
	map_put(&logs->streams, stream->key, stream);
	return stream;
}

static size_t count_of(const struct logs *logs, const char *ns)
{
	size_t count = 0;

	for (struct map_item *i = NULL; (i = map_next(&logs->streams, i));)
		count += streq(((const struct log_stream *)i->value)->ns, ns);
	return count;
}

int64_t logs_serve(struct logs *logs, const struct agent_logs *request, const char *reader)
{
	_cleanup_free_ char *key = xasprintf("%s/%s", request->ns, request->stream);
	struct log_stream *stream = map_get(&logs->streams, key);

	if (request->stop) {
		if (stream)
			on_term(stream);
		return 0;
	}
	if (!stream && count_of(logs, request->ns) >= LOGS_STREAMS_MAX)
		return -EBUSY;
	if (!stream)
		stream = stream_new(logs, key, request);
	else if (stream->follow)
		follow_again(stream);
	free(stream->reader);
	stream->reader = xstrdup(reader);
	timer_arm(stream->term, LOGS_TERM_USEC);
	if (request->replaced)
		for (char **id = request->replaced; *id; id++)
			add_replaced(stream, *id);
	else if (stream->deploy)
		kept_each(logs->agentd->config->daemon.state, stream->ns, stream->deploy, add_kept,
			  stream);
	else
		add_tails(stream);
	if (!stream->follow && stream->running == 0)
		deferred_schedule(stream->finish);
	return (int64_t)stream->tails.count;
}
