/* Saving: copies a container's log from the engine into files, as it arrives. If the whole log
 * takes too long or does not fit on the disk, a second attempt copies its last lines. The files are
 * not synced, which would block the loop; a reader detects what a power failure has cut off. */
#include "agentd/agentd.h"
#include "agentd/output/kept.h"

#include <sys/statvfs.h>

#define LAST_LINES 20000
#define FEW_LINES 1000
/* The space that the first and the second attempt leave free. */
#define RESERVE_BYTES (512ULL << 20)
#define LAST_RESERVE_BYTES (8ULL << 20)

struct saving {
	struct agentd *agentd;
	struct kept_log *of;  /* as before an attempt */
	struct kept_log *log; /* of the current attempt, or NULL */
	bool hurried;
	enum loss shortened; /* why the first attempt has failed */
	struct log_range range;
	struct log_seek seek;
	uint64_t records; /* in the first answer */
	struct engine_request *request;
	struct timer *limit;
	struct deferred *skip; /* for a namespace that was removed */
	struct lines lines;
	struct log_start start;
	FILE *file; /* the last segment, or NULL if that is full */
	int error;  /* of a write */
	loop_fn done;
	void *userdata;
};

static void attempt(struct saving *saving, uint64_t usec);
static void ask(struct saving *saving);

static int open_segment(struct saving *saving)
{
	struct kept_log *log = saving->log;
	const int64_t number = log->n_segments ? log->segments[log->n_segments - 1].number + 1 : 0;
	_cleanup_free_ char *directory = kept_directory(saving->agentd->kept, log);
	_cleanup_free_ char *path = kept_segment_path(saving->agentd->kept, log, number);
	const uint64_t reserve = saving->shortened ? LAST_RESERVE_BYTES : RESERVE_BYTES;
	const int r = directory_make(directory, 0700);
	struct statvfs fs;

	if (r < 0)
		return r;
	if (statvfs(directory, &fs) == 0 && (uint64_t)fs.f_bavail * fs.f_frsize < reserve)
		return -ENOSPC;
	if (log->n_segments == KEPT_SEGMENTS_MAX)
		kept_shorten(saving->agentd->kept, log);
	saving->file = fopen(path, "we");
	if (!saving->file)
		return -errno;
	*array_add(log->segments, log->n_segments) = (struct kept_segment){ .number = number };
	return 0;
}

static void close_segment(struct saving *saving)
{
	if (saving->file && fclose(steal(saving->file)) != 0)
		saving->error = -errno;
}

static void on_line(const char *stream, const char *line, size_t size, bool cut, void *userdata)
{
	struct saving *saving = userdata;
	const uint64_t usec = saving->lines.written_usec;
	_cleanup_(strbuf_clear) struct strbuf frame = STRBUF_INIT;
	struct kept_segment *segment = NULL;

	if (!log_seek_take(&saving->seek, &saving->lines, line, size, saving->log))
		return;
	rotation_count(&saving->start, usec, line, size);
	if (!saving->error && !saving->file)
		saving->error = open_segment(saving);
	if (saving->error)
		return;
	lines_frame(&frame, stream, usec, line, size, cut);
	if (fwrite(frame.text, frame.size, 1, saving->file) != 1)
		saving->error = -errno;
	segment = &saving->log->segments[saving->log->n_segments - 1];
	segment->bytes += (int64_t)frame.size;
	segment->lines++;
	segment->last_usec = MAX2(segment->last_usec, (int64_t)usec);
	if (segment->bytes >= KEPT_SEGMENT_BYTES)
		close_segment(saving);
}

static void abandon(struct saving *saving)
{
	_cleanup_free_ char *directory = NULL;

	engine_cancel(steal(saving->request));
	close_segment(saving);
	lines_clear(&saving->lines);
	if (!saving->log)
		return;
	directory = kept_directory(saving->agentd->kept, saving->log);
	directory_remove(directory);
	kept_log_free(steal(saving->log));
}

static void finish(struct saving *saving)
{
	timer_disarm(saving->limit);
	if (saving->log && (saving->log->n_segments || saving->log->loss)) {
		saving->log->saved_usec = (int64_t)time_now_usec();
		kept_add(saving->agentd->kept, steal(saving->log));
	}
	saving->done(saving->userdata);
}

static void fail(struct saving *saving, enum loss loss, const char *reason)
{
	const struct kept_log *known = map_get(&saving->agentd->kept->logs, saving->of->container);

	abandon(saving);
	/* A removal is repeated after a failure or a restart. */
	if (known && known->n_segments) {
		finish(saving);
	} else if (!saving->shortened) {
		saving->shortened = loss;
		saving->range.tail =
			saving->hurried || loss == LOSS_UNWRITTEN ? FEW_LINES : LAST_LINES;
		attempt(saving, SAVING_USEC);
	} else {
		log_warning("cannot save the output of %s: %s", saving->of->instance, reason);
		saving->log = steal(saving->of);
		kept_log_lose(saving->log, loss, (int64_t)time_now_usec());
		finish(saving);
	}
}

static void judge_beginning(struct saving *saving)
{
	struct kept_log *log = saving->log;

	if (log->loss == LOSS_EVICTED)
		return;
	if (saving->shortened &&
	    (log->torn_until_usec || saving->records >= (uint64_t)saving->range.tail))
		kept_log_lose(log, saving->shortened, saving->start.first_usec);
	else
		rotation_judge(log, &saving->start, saving->agentd->engine->podman);
}

static enum http_flow on_body(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct saving *saving = userdata;

	lines_feed(&saving->lines, data, size);
	return saving->error || saving->seek.enough ? HTTP_END : HTTP_GO_ON;
}

static void on_end(const struct http_answer *answer, void *userdata)
{
	struct saving *saving = userdata;
	const bool first = saving->seek.state <= SEEK_READ;
	const bool removed = answer->status == 404 || answer->status == 409;
	const bool broken = answer->error < 0 && !saving->seek.enough;

	saving->request = NULL;
	lines_flush(&saving->lines);
	if (first)
		saving->records = saving->lines.stamps;
	if (!saving->error && !broken && answer->status < 300 &&
	    log_seek_next(&saving->seek, (int64_t)time_now_usec())) {
		ask(saving);
		return;
	}
	close_segment(saving);
	if (saving->error) {
		fail(saving, LOSS_UNWRITTEN, strerror(-saving->error));
	} else if (removed && first) {
		abandon(saving);
		finish(saving);
	} else if (broken) {
		fail(saving, LOSS_UNREAD, answer->text);
	} else if (answer->status >= 300 && !removed) {
		saving->shortened = LOSS_UNREAD; /* a second attempt would be refused too */
		fail(saving, LOSS_UNREAD, answer->body);
	} else {
		judge_beginning(saving);
		saving->log->first_usec = saving->start.first_usec;
		finish(saving);
	}
}

static void on_limit(void *userdata)
{
	fail(userdata, LOSS_UNREAD, "the engine did not send it in time");
}

static void ask(struct saving *saving)
{
	lines_clear(&saving->lines);
	saving->lines = (struct lines){
		.timed = true, .written_usec = time_now_usec(), .fn = on_line, .userdata = saving
	};
	log_source_ask(saving->agentd->engine, saving->of->container, &saving->seek.request,
		       on_body, on_end, saving, &saving->request);
}

static void attempt(struct saving *saving, uint64_t usec)
{
	saving->log = codec_copy(&kept_log_schema, saving->of);
	saving->error = 0;
	saving->start = (struct log_start){ 0, 0 };
	log_seek_begin(&saving->seek, &saving->range, saving->agentd->engine->podman,
		       (int64_t)time_now_usec());
	timer_arm(saving->limit, usec);
	ask(saving);
}

struct saving *saving_new(struct agentd *agentd, struct kept_log *log, bool hurried, loop_fn done,
			  void *userdata)
{
	const struct kept_log *known = map_get(&agentd->kept->logs, log->container);
	struct saving *saving = xmalloc(sizeof(*saving));

	*saving = (struct saving){ .agentd = agentd,
				   .of = log,
				   .hurried = hurried,
				   .range = LOG_RANGE_ALL,
				   .done = done,
				   .userdata = userdata };
	if (known)
		log->first_usec = known->first_usec;
	if (known && (known->loss == LOSS_ROTATED || known->loss == LOSS_MAYBE_ROTATED)) {
		log->loss = known->loss;
		log->lost_from_usec = known->lost_from_usec;
		log->lost_until_usec = known->lost_until_usec;
	}
	if (kept_is_obsolete(agentd->kept, log)) {
		saving->skip = deferred_new(agentd->daemon->loop, done, userdata);
		deferred_schedule(saving->skip);
		return saving;
	}
	saving->limit = timer_new(agentd->daemon->loop, on_limit, saving);
	attempt(saving, hurried ? SAVING_HURRIED_USEC : SAVING_USEC);
	return saving;
}

void saving_free(struct saving *saving)
{
	if (!saving)
		return;
	abandon(saving);
	timer_free(saving->limit);
	deferred_free(saving->skip);
	kept_log_free(saving->of);
	free(saving);
}
