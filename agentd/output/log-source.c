/* Log source: reads selected lines of one container, from the engine or from the saved files. It
 * buffers little, so the engine waits for a slow reader. */
#include "agentd/agentd.h"
#include "agentd/output/kept.h"

#include <fcntl.h>
#include <sys/stat.h>

#define STEP_BYTES (16U << 10)
#define INPUT_BYTES (64U << 10)
#define POLL_USEC 1000000ULL /* for a log that Docker cannot follow */
#define SECOND_USEC 1000000LL

struct log_source {
	struct agentd *agentd;
	struct kept_log *log;
	struct log_range range;
	struct lines lines;
	STAILQ_HEAD(, log_line) queue;
	int64_t last_usec; /* the latest time of a line, also of one that is not selected */
	char *error;
	loop_fn wake;
	void *userdata;

	struct engine_request *request;
	struct log_seek seek;
	struct timer *poll;
	struct strbuf input;
	bool paused, failed;
	struct timer *idle; /* sends an incomplete line if following, and otherwise gives up */
	int64_t ended_usec;

	size_t segment; /* index of the next one */
	int file;
	int64_t before_tail; /* lines that are still to be passed over */
};

/* Podman 4 reports only whole seconds. Returns the latest time that `usec` may stand for. */
static int64_t latest(int64_t usec)
{
	return usec % SECOND_USEC ? usec : usec + SECOND_USEC - 1;
}

/* The engine or `seek` applies the times to a live log, and more precisely. */
static bool is_in_time(const struct log_source *source, int64_t usec)
{
	return source->log->kind == KEPT_LIVE ||
	       (latest(usec) >= source->range.since_usec && usec <= source->range.until_usec);
}

static void on_line(const char *stream, const char *text, size_t size, bool cut, void *userdata)
{
	struct log_source *source = userdata;
	const int64_t usec = (int64_t)source->lines.written_usec;
	struct log_line *line = NULL;

	timer_disarm(source->idle);
	if (!log_seek_take(&source->seek, &source->lines, text, size, source->log))
		return;
	source->last_usec = MAX2(source->last_usec, usec);
	if (source->before_tail > 0) {
		source->before_tail--;
		return;
	}
	if (!is_in_time(source, usec) || !agent_logs_match(source->range.grep, text, size))
		return;
	if (source->range.skip > 0) {
		source->range.skip--;
		return;
	}
	line = xmalloc(sizeof(*line) + size);
	*line = (struct log_line){ .usec = usec, .stream = stream, .cut = cut, .size = size };
	memcpy(line->text, text, size);
	STAILQ_INSERT_TAIL(&source->queue, line, link);
}

static void reset_lines(struct log_source *source, uint64_t usec)
{
	lines_clear(&source->lines);
	source->lines = (struct lines){ .timed = !source->log->untimed,
					.written_usec = usec,
					.fn = on_line,
					.userdata = source };
}

/* --- files */

static void begin_files(struct log_source *source)
{
	if (source->range.tail < 0)
		return;
	source->before_tail = -source->range.tail;
	for (size_t i = 0; i < source->log->n_segments; i++)
		source->before_tail += source->log->segments[i].lines;
}

static void open_segment(struct log_source *source, const struct kept_segment *segment)
{
	_cleanup_free_ char *path =
		kept_segment_path(source->agentd->kept, source->log, segment->number);
	struct stat st;

	if (source->before_tail >= segment->lines ||
	    latest(segment->last_usec) < source->range.since_usec) {
		source->before_tail -= segment->lines;
		return;
	}
	reset_lines(source, (uint64_t)segment->last_usec);
	source->file = open(path, O_RDONLY | O_CLOEXEC);
	if (source->file < 0 && errno != ENOENT)
		source->error = xasprintf("%s: %s", path, strerror(errno));
	else if (source->file < 0 || fstat(source->file, &st) < 0 || st.st_size != segment->bytes) {
		kept_log_lose(source->log, LOSS_DAMAGED, segment->last_usec);
		source->before_tail = 0;
	}
}

static enum log_step step_files(struct log_source *source)
{
	char data[STEP_BYTES];
	ssize_t size = 0;

	if (source->file < 0) {
		if (source->error || source->segment == source->log->n_segments)
			return LOG_STEP_END;
		open_segment(source, &source->log->segments[source->segment++]);
		return LOG_STEP_MORE;
	}
	size = read(source->file, data, sizeof(data));
	if (size < 0)
		source->error = xstrdup(strerror(errno));
	if (size > 0)
		lines_feed(&source->lines, data, (size_t)size);
	else
		close(fd_steal(&source->file));
	return LOG_STEP_MORE;
}

/* --- the engine */

/* For a terminal, only Podman's own API has frames, which separate the times from the text. */
void log_source_ask(struct engine *engine, const char *container, const struct log_range *range,
		    http_body_fn on_body, http_done_fn done, void *userdata,
		    struct engine_request **ret)
{
	_cleanup_(strbuf_clear) struct strbuf path = STRBUF_INIT;

	strbuf_printf(&path, "%s/containers/%s/logs?stdout=1&stderr=1&timestamps=1&follow=%d",
		      engine->podman ? "/libpod" : "", container, range->follow);
	if (range->tail >= 0)
		strbuf_printf(&path, "&tail=%lld", (long long)range->tail);
	if (range->since_usec > 0)
		strbuf_printf(&path, "&since=%lld.%06lld000", range->since_usec / SECOND_USEC,
			      range->since_usec % SECOND_USEC);
	if (range->until_usec < INT64_MAX)
		strbuf_printf(&path, "&until=%lld.%06lld999", range->until_usec / SECOND_USEC,
			      range->until_usec % SECOND_USEC);
	engine_stream(engine, "GET", path.text, NULL, on_body, done, userdata, ret);
}

static enum http_flow on_data(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct log_source *source = userdata;

	source->paused = source->input.size >= INPUT_BYTES;
	if (source->paused)
		return HTTP_PAUSE;
	if (!source->input.size)
		source->wake(source->userdata);
	strbuf_add(&source->input, data, size);
	return HTTP_GO_ON;
}

static void on_end(const struct http_answer *answer, void *userdata)
{
	struct log_source *source = userdata;
	const struct kept_log *saved = map_get(&source->agentd->kept->logs, source->log->container);
	const bool removed = answer->status == 404 || answer->status == 409;
	const bool probe = source->seek.state > SEEK_READ;

	source->request = NULL;
	source->ended_usec = (int64_t)time_now_usec();
	timer_disarm(source->idle);
	if (answer->error < 0 || answer->status >= 300)
		source->failed = true;
	if (probe && source->failed &&
	    (source->range.follow || (removed && !source->seek.search.found))) {
		log_debug("cannot search the log of %s for damage", source->log->instance);
	} else if (removed && saved && saved->kind != KEPT_LIVE) {
		source->seek.state = SEEK_OFF;
		source->range.since_usec = log_source_next_usec(source);
		codec_clear(&kept_log_schema, source->log);
		codec_copy_into(&kept_log_schema, source->log, saved);
		begin_files(source);
	} else if (removed && saved) {
		kept_log_lose(source->log, LOSS_REMOVED, source->ended_usec);
	} else if (answer->error < 0) {
		source->error = xasprintf("the container engine does not answer: %s", answer->text);
	} else if (answer->status >= 300 && !removed) {
		source->error =
			xasprintf("the container engine answers with status %d", answer->status);
	}
	source->wake(source->userdata);
}

static void on_idle(void *userdata)
{
	struct log_source *source = userdata;

	if (source->input.size)
		return;
	if (!source->range.follow) {
		engine_cancel(steal(source->request));
		source->error = xstrdup("the container engine has stopped sending it");
	}
	lines_flush(&source->lines);
	source->wake(source->userdata);
}

static void ask_next(void *userdata)
{
	struct log_source *source = userdata;

	if (log_seek_next(&source->seek, (int64_t)time_now_usec())) {
		reset_lines(source, time_now_usec());
		log_source_ask(source->agentd->engine, source->log->container,
			       &source->seek.request, on_data, on_end, source, &source->request);
	} else if (source->seek.polls) {
		timer_arm(source->poll, POLL_USEC);
	}
}

static enum log_step end_answer(struct log_source *source)
{
	lines_flush(&source->lines);
	if (log_source_peek(source))
		return LOG_STEP_MORE;
	if (source->failed || source->error)
		return LOG_STEP_END;
	if (source->seek.state != SEEK_IDLE)
		ask_next(source);
	if (source->request)
		return LOG_STEP_MORE;
	return source->seek.polls ? LOG_STEP_WAIT : LOG_STEP_END;
}

static enum log_step step_engine(struct log_source *source)
{
	const size_t size = MIN2(source->input.size, (size_t)STEP_BYTES);

	if (!size && !source->request)
		return end_answer(source);
	if (!size) {
		if (!source->range.follow)
			timer_arm_within(source->idle, ENGINE_USEC);
		return LOG_STEP_WAIT;
	}
	lines_feed(&source->lines, source->input.text, size);
	strbuf_consume(&source->input, size);
	if (source->seek.enough) {
		engine_cancel(steal(source->request));
		strbuf_clear(&source->input);
		source->ended_usec = (int64_t)time_now_usec();
	}
	if (source->range.follow)
		timer_arm_within(source->idle, LINE_HOLD_USEC);
	if (source->paused && source->request) {
		source->paused = false;
		engine_resume(source->request);
	}
	return LOG_STEP_MORE;
}

/* --- both */

struct log_source *log_source_new(struct agentd *agentd, struct kept_log *log,
				  const struct log_range *range, loop_fn wake, void *userdata)
{
	struct log_source *source = xmalloc(sizeof(*source));

	*source = (struct log_source){ .agentd = agentd,
				       .log = log,
				       .range = *range,
				       .wake = wake,
				       .userdata = userdata,
				       .file = -1 };
	STAILQ_INIT(&source->queue);
	source->idle = timer_new(agentd->daemon->loop, on_idle, source);
	source->poll = timer_new(agentd->daemon->loop, ask_next, source);
	if (log->kind == KEPT_LIVE)
		log_seek_begin(&source->seek, range, agentd->engine->podman,
			       (int64_t)time_now_usec());
	reset_lines(source, time_now_usec());
	if (log->kind == KEPT_LIVE && agentd->engine->tried && !agentd->engine->up)
		source->error = xstrdup("the container engine does not answer");
	else if (log->kind == KEPT_LIVE)
		log_source_ask(agentd->engine, log->container, &source->seek.request, on_data,
			       on_end, source, &source->request);
	else
		begin_files(source);
	return source;
}

void log_source_free(struct log_source *source)
{
	if (!source)
		return;
	while (log_source_peek(source))
		log_source_pop(source);
	engine_cancel(source->request);
	timer_free(source->idle);
	timer_free(source->poll);
	closep(&source->file);
	lines_clear(&source->lines);
	strbuf_clear(&source->input);
	free(source->error);
	free(source);
}

const struct log_line *log_source_peek(const struct log_source *source)
{
	return STAILQ_FIRST(&source->queue);
}

void log_source_pop(struct log_source *source)
{
	struct log_line *line = STAILQ_FIRST(&source->queue);

	STAILQ_REMOVE_HEAD(&source->queue, link);
	free(line);
}

enum log_step log_source_step(struct log_source *source)
{
	return source->log->kind == KEPT_LIVE ? step_engine(source) : step_files(source);
}

const char *log_source_error(const struct log_source *source)
{
	return source->error;
}

int64_t log_source_next_usec(const struct log_source *source)
{
	if (!source->last_usec)
		return source->range.since_usec;
	/* Stay within a whole second, because the saved log may have more lines with that time. */
	return MIN2(MAX2(latest(source->last_usec), source->last_usec + 1), source->ended_usec + 1);
}
