/* Run output: forwards the output of a pre_deploy command as progress of its deploy. The rate is
 * limited, because every client of the deploy receives the output over the bus. */
#include "agentd/deploy/deploy.h"
#include "agentd/agentd.h"
#include "agentd/output/kept.h"

#define OUTPUT_USEC (2 * 1000000ull) /* maximum wait for output after the command exits */
#define POLL_USEC 1000000ull	     /* for a log that Docker cannot follow */
#define WINDOW_USEC 1000000ull
#define WINDOW_BYTES (256 * 1024)
#define WINDOW_LINES 500
#define LAST_LINES 20 /* final lines that are forwarded even after throttling */
#define DAMAGED "… (output omitted: the engine's log has a damaged line)"

struct run_output {
	struct agentd *agentd;
	const struct agent_run *order;	/* borrowed */
	char *container;		/* container id */
	struct engine_request *request; /* NULL: all output so far has been read */
	struct lines lines;
	struct log_seek seek;
	struct timer *poll;  /* repeats the search for lines after a damaged one */
	bool is_last_search; /* it has begun after the command's exit */
	char *last;	     /* the last line, which often explains a failure */
	char *error;	     /* the last line that states an error, or NULL */
	uint64_t received;
	uint64_t skip;	     /* bytes already received, skipped when reading again */
	struct timer *limit; /* limits the wait for output after the command exits */
	struct timer *hold;  /* delay before an incomplete line is sent */
	bool ended, reread;
	struct timer *window;  /* resumes the transfer after a pause */
	uint64_t window_since; /* start of the rate limit window, boot-time clock */
	size_t window_bytes, window_lines;
	size_t left_out; /* lines dropped in this window */
	bool throttled;	 /* the transfer has been paused at least once */
	loop_fn complete;
	void *userdata;
};

/* Takes ownership of `message`. */
static void forward(struct run_output *output, const char *stream, char *message)
{
	struct progress progress;

	codec_init(&progress_schema, &progress);
	progress.kind = PROGRESS_LINE;
	progress.ns = xstrdup(output->order->command.ns);
	progress.service = xstrdup(output->order->service->name);
	progress.slot = INSTANCE_RUN_SLOT;
	progress.stream = xstrdup(stream);
	progress.message = message;
	progress_send(output->agentd, output->order->command.deploy, &progress);
	codec_clear(&progress_schema, &progress);
}

static void begin_window(struct run_output *output)
{
	if (output->left_out)
		forward(output, "stderr",
			xasprintf("… (%zu lines omitted: more than %d per second)",
				  output->left_out, WINDOW_LINES));
	output->left_out = output->window_lines = output->window_bytes = 0;
	output->window_since = boot_now_usec();
}

/* A database follows its error with the statement and a marker. */
static void keep_last(struct run_output *output, const char *message)
{
	_cleanup_free_ char *both = NULL;

	if (excerpt_is_error(message)) {
		free(output->error);
		output->error = str_cut(message, REASON_MAX / 2);
	} else if (output->error) {
		both = xasprintf("%s | … | %s", output->error, message);
	}
	free(output->last);
	output->last = str_cut(both ?: message, REASON_MAX);
}

static void on_line(const char *stream, const char *line, size_t size, bool cut, void *userdata)
{
	struct run_output *output = userdata;
	_cleanup_free_ char *text = str_valid(line, size);
	_cleanup_free_ char *message = xasprintf("%s%s", text, cut ? " … (line truncated)" : "");
	struct kept_log damage = { 0 };

	timer_disarm(output->hold);
	if (!log_seek_take(&output->seek, &output->lines, line, size, &damage))
		return;
	if (damage.torn_until_usec)
		forward(output, "stderr", xstrdup(DAMAGED));
	if (size)
		keep_last(output, message);
	if (output->window_lines < WINDOW_LINES) {
		output->window_lines++;
		forward(output, stream, steal(message));
	} else {
		output->left_out++;
	}
}

static enum http_flow on_output(_unused_ int status, const char *data, size_t size, void *userdata)
{
	struct run_output *output = userdata;
	const bool is_probe = output->seek.state == SEEK_PROBE || output->seek.state == SEEK_EARLY;
	size_t skipped = (size_t)MIN2(output->skip, (uint64_t)size);

	if (boot_now_usec() - output->window_since >= WINDOW_USEC)
		begin_window(output);
	if (!is_probe && (output->window_bytes >= WINDOW_BYTES || output->left_out)) {
		output->throttled = true;
		timer_disarm(output->hold);
		timer_arm(output->window, WINDOW_USEC);
		return HTTP_PAUSE;
	}
	if (!is_probe)
		output->window_bytes += size;
	output->skip -= skipped;
	output->received += size - skipped;
	lines_feed(&output->lines, data + skipped, size - skipped);
	timer_arm_within(output->hold, LINE_HOLD_USEC);
	return output->seek.enough ? HTTP_END : HTTP_GO_ON;
}

static void on_hold(void *userdata)
{
	struct run_output *output = userdata;

	lines_flush(&output->lines);
}

static void on_window(void *userdata)
{
	struct run_output *output = userdata;

	begin_window(output);
	if (output->request)
		engine_resume(output->request);
}

static void is_complete(struct run_output *output)
{
	timer_disarm(output->limit);
	timer_disarm(output->window);
	lines_flush(&output->lines);
	begin_window(output);
	if (output->ended)
		output->complete(output->userdata);
}

static void reset_lines(struct run_output *output)
{
	lines_clear(&output->lines);
	output->lines = (struct lines){ .timed = output->seek.state != SEEK_OFF,
					.fn = on_line,
					.userdata = output };
	output->skip = 0;
}

static void on_end(const struct http_answer *answer, void *userdata);

static bool ask_next(struct run_output *output)
{
	if (output->seek.state == SEEK_READ || output->seek.state == SEEK_IDLE)
		output->is_last_search = output->ended;
	output->seek.polls = true;
	if (!log_seek_next(&output->seek, (int64_t)time_now_usec()))
		return false;
	reset_lines(output);
	log_source_ask(output->agentd->engine, output->container, &output->seek.request, on_output,
		       on_end, output, &output->request);
	return true;
}

/* Looks for further lines until the command has exited, because Docker ends an answer at a damaged
 * line without an error. */
static void search(void *userdata)
{
	struct run_output *output = userdata;

	timer_disarm(output->poll);
	if (ask_next(output))
		return;
	if (output->ended && !output->is_last_search && ask_next(output))
		return;
	if (!output->ended && output->seek.state != SEEK_OFF)
		timer_arm(output->poll, POLL_USEC);
	is_complete(output);
}

static void on_end(const struct http_answer *answer, void *userdata)
{
	struct run_output *output = userdata;

	output->request = NULL;
	lines_flush(&output->lines);
	if ((answer->error < 0 && !output->seek.enough) || answer->status >= 300)
		output->seek.state = SEEK_OFF;
	search(output);
}

/* `more` holds additional query parameters. */
static void read_output(struct run_output *output, const char *more)
{
	_cleanup_free_ char *path =
		xasprintf("/containers/%s/logs?stdout=1&stderr=1%s%s", output->container,
			  output->lines.timed ? "&timestamps=1" : "", more);

	engine_stream(output->agentd->engine, "GET", path, NULL, on_output, on_end, output,
		      &output->request);
}

/* Skips to the last lines, because the command wrote more than the rate limit allows. */
static void read_last_lines(struct run_output *output)
{
	_cleanup_free_ char *tail = xasprintf("&tail=%d", LAST_LINES);

	output->seek = (struct log_seek){ .state = SEEK_OFF };
	reset_lines(output);
	begin_window(output);
	forward(output, "stderr", xstrdup("… (output omitted; the last lines follow)"));
	read_output(output, tail);
}

/* With Podman, a request that follows the log may hang if the process exits just as the request
 * begins (Podman issues 6627 and 11461), so the remaining output is read without `follow`. */
static void on_limit(void *userdata)
{
	struct run_output *output = userdata;

	timer_disarm(output->window);
	if (output->reread) {
		engine_cancel(steal(output->request));
		if (output->seek.search.found)
			forward(output, "stderr", xstrdup(DAMAGED));
		is_complete(output);
		return;
	}
	output->reread = true;
	timer_arm(output->limit, OUTPUT_USEC);
	if (output->throttled) {
		engine_cancel(steal(output->request));
		read_last_lines(output);
	} else if (output->seek.state <= SEEK_READ) {
		engine_cancel(steal(output->request));
		output->skip = output->received;
		read_output(output, "");
	}
}

struct run_output *run_output_new(struct agentd *agentd, const struct agent_run *order,
				  const char *container, loop_fn complete, void *userdata)
{
	struct run_output *output = xcalloc(1, sizeof(*output));
	const struct log_range all = { .tail = -1, .until_usec = INT64_MAX, .follow = true };

	output->agentd = agentd;
	output->order = order;
	output->container = xstrdup(container);
	output->complete = complete;
	output->userdata = userdata;
	log_seek_begin(&output->seek, &all, agentd->engine->podman, (int64_t)time_now_usec());
	reset_lines(output);
	output->poll = timer_new(agentd->daemon->loop, search, output);
	output->limit = timer_new(agentd->daemon->loop, on_limit, output);
	output->window = timer_new(agentd->daemon->loop, on_window, output);
	output->hold = timer_new(agentd->daemon->loop, on_hold, output);
	read_output(output, "&follow=1");
	return output;
}

void run_output_end(struct run_output *output)
{
	output->ended = true;
	timer_arm(output->limit, OUTPUT_USEC);
	if (!output->request)
		search(output);
}

const char *run_output_last(const struct run_output *output)
{
	return output ? output->last : NULL;
}

void run_output_free(struct run_output *output)
{
	if (!output)
		return;
	engine_cancel(output->request);
	timer_free(output->poll);
	timer_free(output->hold);
	timer_free(output->limit);
	timer_free(output->window);
	lines_clear(&output->lines);
	free(output->container);
	free(output->last);
	free(output->error);
	free(output);
}
