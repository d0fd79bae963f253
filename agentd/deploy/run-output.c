/* Run output: forwards the output of a pre_deploy command as progress of its deploy. The rate is
 * limited, because every client of the deploy receives the output over the bus. */
#include "agentd/deploy/deploy.h"
#include "agentd/agentd.h"

#define OUTPUT_USEC (2 * 1000000ull) /* maximum wait for output after the command exits */
#define WINDOW_USEC 1000000ull
#define WINDOW_BYTES (256 * 1024)
#define WINDOW_LINES 500
#define LAST_LINES 20 /* final lines that are forwarded even after throttling */

struct run_output {
	struct agentd *agentd;
	const struct agent_run *order;	/* borrowed */
	char *container;		/* container id */
	struct engine_request *request; /* NULL: the output is complete */
	struct lines lines;
	char *last;  /* the last line, which often explains a failure */
	char *error; /* the last line that states an error, or NULL */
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

	timer_disarm(output->hold);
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
	size_t skipped = (size_t)MIN2(output->skip, (uint64_t)size);

	if (boot_now_usec() - output->window_since >= WINDOW_USEC)
		begin_window(output);
	if (output->window_bytes >= WINDOW_BYTES || output->left_out) {
		output->throttled = true;
		timer_disarm(output->hold);
		timer_arm(output->window, WINDOW_USEC);
		return HTTP_PAUSE;
	}
	output->window_bytes += size;
	output->skip -= skipped;
	output->received += size - skipped;
	lines_feed(&output->lines, data + skipped, size - skipped);
	timer_arm_within(output->hold, LINE_HOLD_USEC);
	return HTTP_GO_ON;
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

static void on_end(_unused_ const struct http_answer *answer, void *userdata)
{
	struct run_output *output = userdata;

	output->request = NULL;
	is_complete(output);
}

/* `more` holds additional query parameters. */
static void read_output(struct run_output *output, const char *more)
{
	_cleanup_free_ char *path =
		xasprintf("/containers/%s/logs?stdout=1&stderr=1%s", output->container, more);

	engine_stream(output->agentd->engine, "GET", path, NULL, on_output, on_end, output,
		      &output->request);
}

/* Skips to the last lines, because the command wrote more than the rate limit allows. */
static void read_last_lines(struct run_output *output)
{
	_cleanup_free_ char *tail = xasprintf("&tail=%d", LAST_LINES);

	lines_clear(&output->lines);
	output->lines = (struct lines){ .fn = on_line, .userdata = output };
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
	engine_cancel(steal(output->request));
	if (output->reread) {
		is_complete(output);
		return;
	}
	output->reread = true;
	timer_arm(output->limit, OUTPUT_USEC);
	if (output->throttled) {
		read_last_lines(output);
		return;
	}
	output->skip = output->received;
	read_output(output, "");
}

struct run_output *run_output_new(struct agentd *agentd, const struct agent_run *order,
				  const char *container, loop_fn complete, void *userdata)
{
	struct run_output *output = xcalloc(1, sizeof(*output));

	output->agentd = agentd;
	output->order = order;
	output->container = xstrdup(container);
	output->complete = complete;
	output->userdata = userdata;
	output->lines = (struct lines){ .fn = on_line, .userdata = output };
	output->limit = timer_new(agentd->daemon->loop, on_limit, output);
	output->window = timer_new(agentd->daemon->loop, on_window, output);
	output->hold = timer_new(agentd->daemon->loop, on_hold, output);
	read_output(output, "&follow=1");
	return output;
}

void run_output_end(struct run_output *output)
{
	output->ended = true;
	if (output->request)
		timer_arm(output->limit, OUTPUT_USEC);
	else
		output->complete(output->userdata);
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
	timer_free(output->hold);
	timer_free(output->limit);
	timer_free(output->window);
	lines_clear(&output->lines);
	free(output->container);
	free(output->last);
	free(output->error);
	free(output);
}
