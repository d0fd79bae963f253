/* Rotation: detects that the engine has dropped the beginning of a container's log. No engine
 * reports that, so agentd records the time of the first line, and compares it later. */
#include "agentd/agentd.h"
#include "agentd/output/kept.h"

#define CHECK_USEC (10 * 1000000ULL)
#define DOCKER_LINE_BYTES 71 /* of the JSON around a line */

struct rotation {
	struct agentd *agentd;
	struct kept_log *log;
	struct engine_request *request;
	struct timer *end;
	struct lines lines;
	struct log_start start;
	loop_fn done;
	void *userdata;
};

void rotation_count(struct log_start *start, uint64_t usec, const char *line, size_t size)
{
	if (!start->first_usec)
		start->first_usec = (int64_t)usec;
	start->bytes += DOCKER_LINE_BYTES + (int64_t)size;
	for (const char *p = line; p < line + size; p++)
		if (*p == '"' || *p == '\\' || *p == '\t')
			start->bytes++;
		else if ((unsigned char)*p < ' ' || *p == '<' || *p == '>' || *p == '&')
			start->bytes += (int64_t)strlen("u0000");
}

/* Docker always keeps one full file, so a smaller log has lost nothing. */
static bool fills_a_file(const struct kept_log *log, const struct log_start *start)
{
	return start->bytes >= log->limit / LOG_FILES;
}

void rotation_judge(struct kept_log *log, const struct log_start *start, bool podman)
{
	if (log->first_usec) {
		if (start->first_usec > log->first_usec)
			kept_log_lose(log, LOSS_ROTATED, start->first_usec - 1);
		return;
	}
	if (start->first_usec && !podman && fills_a_file(log, start))
		kept_log_lose(log, LOSS_MAYBE_ROTATED, start->first_usec - 1);
	log->first_usec = start->first_usec;
}

static void on_line(_unused_ const char *stream, const char *line, size_t size, _unused_ bool cut,
		    void *userdata)
{
	struct rotation *rotation = userdata;

	rotation_count(&rotation->start, rotation->lines.written_usec, line, size);
}

/* A log that cannot be read stays as it is known; its reader reports the error. */
static void finish(void *userdata)
{
	struct rotation *rotation = userdata;
	const struct agentd *agentd = rotation->agentd;
	struct kept_log *known = map_get(&agentd->kept->logs, rotation->log->container);

	engine_cancel(steal(rotation->request));
	timer_disarm(rotation->end);
	lines_flush(&rotation->lines);
	if (known && known->kind == KEPT_LIVE) {
		rotation_judge(known, &rotation->start, agentd->engine->podman);
	} else if (!known && rotation->start.first_usec) {
		rotation_judge(rotation->log, &rotation->start, agentd->engine->podman);
		kept_add(agentd->kept, steal(rotation->log));
	}
	rotation->done(rotation->userdata);
}

static enum http_flow on_body(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct rotation *rotation = userdata;
	const struct agentd *agentd = rotation->agentd;

	lines_feed(&rotation->lines, data, size);
	if (rotation->start.first_usec &&
	    (agentd->engine->podman || map_get(&agentd->kept->logs, rotation->log->container)))
		return HTTP_END;
	return fills_a_file(rotation->log, &rotation->start) ? HTTP_END : HTTP_GO_ON;
}

static void on_end(_unused_ const struct http_answer *answer, void *userdata)
{
	struct rotation *rotation = userdata;

	rotation->request = NULL;
	finish(rotation);
}

struct rotation *rotation_check(struct agentd *agentd, const struct kept_log *of, loop_fn done,
				void *userdata)
{
	struct rotation *rotation = xmalloc(sizeof(*rotation));

	*rotation = (struct rotation){
		.agentd = agentd,
		.log = codec_copy(&kept_log_schema, of),
		.end = timer_new(agentd->daemon->loop, finish, rotation),
		.lines = { .timed = true, .fn = on_line, .userdata = rotation },
		.done = done,
		.userdata = userdata,
	};
	timer_arm(rotation->end, CHECK_USEC);
	log_source_ask(agentd->engine, of->container, &LOG_RANGE_ALL, on_body, on_end, rotation,
		       &rotation->request);
	return rotation;
}

void rotation_free(struct rotation *rotation)
{
	if (!rotation)
		return;
	engine_cancel(rotation->request);
	timer_free(rotation->end);
	lines_clear(&rotation->lines);
	kept_log_free(rotation->log);
	free(rotation);
}
