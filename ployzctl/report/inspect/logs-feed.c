/* Reads the output of services from all machines, and merges it by time. Each machine sends its
 * lines in order, one page for each request, so at most one page of each is in memory. */
#include "ployzctl/report/inspect/logs.h"

#define RETRY_USEC (10 * 1000000ULL) /* for a machine that has failed */
#define PAGE_USEC (10 * 1000000ULL)  /* agentd waits up to 4 s for new lines */

enum source_state {
	SOURCE_BACKLOG, /* its next line may be older than those of the others */
	SOURCE_FOLLOWING,
	SOURCE_FAILING, /* the error was reported, and the request is repeated */
	SOURCE_ENDED,
};

/* One output on one machine. */
struct source {
	struct logs_feed *feed;
	struct feed_output *output;
	const char *machine;
	enum source_state state;
	struct bus_request *request;
	bool repeated; /* the request was sent again after a timeout */
	bool refused;  /* the last answer was a refusal */
	int64_t pages; /* received in this stream */
	struct agent_streaming *page;
	size_t next;	      /* index of the first line that has not been printed */
	uint64_t resume_usec; /* where a new stream continues, on the machine's clock; 0: unknown */
};
struct feed_output {
	struct logs_feed *feed;
	struct logs_output *wanted;
	char *id;
	struct map
		counts; /* SERVICE/SLOT → int64_t: lines of all machines that are still to come */
};
struct logs_feed {
	struct logs_query *query;
	const struct logs_reader *reader;
	void *userdata;
	char **machines;
	struct feed_output *outputs;
	struct source *sources;
	size_t n_sources;
	struct timer *retry;
};

static void on_answer(const struct failure *failure, void *answer, void *userdata);

/* --- requests */

static enum log_history history_of(const struct source *source)
{
	if (source->output->wanted->deploy || source->output->wanted->replaced)
		return LOG_HISTORY_NONE;
	if (source->output->wanted->target.instance)
		return LOG_HISTORY_ALL;
	return logs_is_search(&source->feed->query->options) ? LOG_HISTORY_ALL
							     : LOG_HISTORY_REPLACED;
}

static void ask(struct source *source)
{
	const struct logs_query *query = source->feed->query;
	const struct logs_output *wanted = source->output->wanted;
	const uint64_t now = time_now_usec(),
		       since_usec = MAX2(query->since_usec, source->resume_usec);
	_cleanup_free_ char *since = since_usec ? agent_logs_time(since_usec) : NULL;
	_cleanup_free_ char *until =
		query->options.until ? agent_logs_time(query->until_usec) : NULL;
	struct agent_logs request = {
		.stream = source->output->id,
		.ns = wanted->target.ns,
		.service = wanted->target.name,
		.deploy = (char *)wanted->deploy,
		.replaced = wanted->replaced,
		.follow = query->options.follow,
		.tail = source->resume_usec ? -1 : query->tail,
		.since_ms = since ? (int64_t)((now - MIN2(now, since_usec)) / 1000) : -1,
		.page = source->pages + 1,
		.history = (int)history_of(source),
		.since = since,
		.until = until,
		.grep = query->options.grep,
		.removal = wanted->removal,
	};

	bus_ask(query->ctl->bus, SUBJECT_AGENT_LOGS, source->machine, &request,
		source->pages ? PAGE_USEC : REQUEST_USEC, on_answer, source, &source->request);
}

/* A stream that is not stopped expires. */
static void stop(const struct source *source)
{
	struct bus *bus = source->feed->query->ctl->bus;
	const struct agent_logs request = { .stream = source->output->id,
					    .ns = source->output->wanted->target.ns,
					    .stop = true };

	bus_ask(bus, SUBJECT_AGENT_LOGS, source->machine, &request, REQUEST_USEC, NULL, NULL, NULL);
}

/* --- reports */

static void notify(const struct source *source, enum logs_notice notice, const char *text)
{
	source->feed->reader->notice(notice, source->machine, text, source->feed->userdata);
}

static void report_error(const struct source *source, const char *error)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	failure_set(&failure, FAILURE_ENGINE, "repeat the command, or run `ployzctl doctor`", "%s",
		    error);
	source->feed->reader->failure(&failure, source->feed->userdata);
}

/* --- the merge */

static const struct progress *next_line(const struct source *source)
{
	return source->page && source->next < source->page->n_lines
		       ? &source->page->lines[source->next]
		       : NULL;
}

static const char *next_time(const struct source *source)
{
	const char *written = source->page->lines[source->next].written;

	return written ? written : "";
}

/* Returns the source with the oldest line, or NULL if there is none or an older one may come. */
static struct source *oldest(const struct logs_feed *feed)
{
	struct source *first = NULL;

	for (size_t i = 0; i < feed->n_sources; i++) {
		struct source *source = &feed->sources[i];

		if (!next_line(source) && source->state == SOURCE_BACKLOG)
			return NULL;
		if (next_line(source) &&
		    (!first || strcmp(next_time(source), next_time(first)) < 0))
			first = source;
	}
	return first;
}

static int64_t *count_of(struct feed_output *output, const char *service, int64_t slot)
{
	_cleanup_free_ char *key = xasprintf("%s/%lld", service ? service : "", (long long)slot);

	if (!map_get(&output->counts, key))
		map_put(&output->counts, key, xcalloc(1, sizeof(int64_t)));
	return map_get(&output->counts, key);
}

/* A replica that has moved has last lines on several machines. */
static bool is_before_tail(const struct source *source, const struct progress *line)
{
	const int64_t tail = source->feed->query->tail;

	return tail >= 0 && (*count_of(source->output, line->service, line->slot))-- > tail;
}

/* The machines send the lines of the whole service. */
static void print_selected(const struct feed_output *output, const struct progress *line)
{
	const struct target *target = &output->wanted->target;

	if (target_has_slot(target) &&
	    !target_selects(target, line->service, line->slot, line->instance))
		return;
	output->wanted->printed = true;
	output->feed->reader->line(line, output->feed->userdata);
}

static void advance(struct logs_feed *feed)
{
	struct source *source = NULL;
	bool ended = true;

	while ((source = oldest(feed))) {
		const struct progress *line = &source->page->lines[source->next++];

		if (!is_before_tail(source, line))
			print_selected(source->output, line);
	}
	for (size_t i = 0; i < feed->n_sources; i++)
		ended &= feed->sources[i].state == SOURCE_ENDED;
	if (feed->reader->wants_more && !feed->reader->wants_more(ended, feed->userdata))
		return;
	for (size_t i = 0; i < feed->n_sources; i++) {
		source = &feed->sources[i];
		if (source->state <= SOURCE_FOLLOWING && !source->request && !next_line(source))
			ask(source);
	}
}

/* --- answers */

static bool follows(const struct source *source)
{
	return source->feed->query->options.follow && !source->output->wanted->deploy;
}

static void resume_after(struct source *source, const char *time)
{
	uint64_t usec = 0;

	if (follows(source) && time_parse(time, &usec) == 0)
		source->resume_usec = MAX2(source->resume_usec, usec + 1);
}

static void take_page(struct source *source, const struct agent_streaming *page)
{
	agent_streaming_free(source->page);
	source->page = codec_copy(&agent_streaming_schema, page);
	source->next = 0;
	source->pages++;
	for (size_t i = 0; !source->feed->query->printed && i < page->n_counts; i++)
		*count_of(source->output, page->counts[i].service, page->counts[i].slot) +=
			page->counts[i].lines;
	for (char **gap = page->gaps; gap && *gap; gap++)
		notify(source, LOGS_GAP, *gap);
	for (char **error = page->errors; error && *error; error++)
		report_error(source, *error);
	/* New lines of several instances are in the order of their arrival. */
	for (size_t i = 0; i < page->n_lines; i++)
		resume_after(source, page->lines[i].written);
	source->state = SOURCE_BACKLOG;
	if (page->caught_up) {
		resume_after(source, page->opened);
		source->state = follows(source) ? SOURCE_FOLLOWING : SOURCE_ENDED;
	}
}

static void take_failure(struct source *source, const struct failure *failure)
{
	const bool was_refused = source->refused;

	/* An agentd that has just started may refuse a request once. */
	source->refused = failure->code == FAILURE_REFUSED;
	if (source->refused && !was_refused && source->feed->query->options.follow) {
		ask(source);
		return;
	}
	/* A request also times out while this process waits for the reader of its output. */
	if (source->pages && failure->code == FAILURE_TIMEOUT && !source->repeated) {
		source->repeated = true;
		return;
	}
	if (source->pages && failure->code == FAILURE_NOT_FOUND && follows(source)) {
		notify(source, LOGS_RESUMED, NULL);
		source->pages = 0;
		ask(source);
		return;
	}
	if (source->state != SOURCE_FAILING || source->refused)
		source->feed->reader->failure(failure, source->feed->userdata);
	source->state = source->feed->query->options.follow && !source->refused ? SOURCE_FAILING
										: SOURCE_ENDED;
}

static void on_answer(const struct failure *failure, void *answer, void *userdata)
{
	struct source *source = userdata;
	const struct agent_streaming *page = answer;

	source->request = NULL;
	if (failure) {
		take_failure(source, failure);
		advance(source->feed);
		return;
	}
	if (source->state == SOURCE_FAILING)
		notify(source, LOGS_REACHABLE, NULL);
	else if (!source->pages)
		notify(source, LOGS_OPENED, NULL);
	source->repeated = false;
	source->refused = false;
	source->output->wanted->instances += page->instances;
	take_page(source, page);
	advance(source->feed);
}

static void retry(void *userdata)
{
	struct logs_feed *feed = userdata;

	for (size_t i = 0; i < feed->n_sources; i++)
		if (!feed->sources[i].request && feed->sources[i].state == SOURCE_FAILING)
			ask(&feed->sources[i]);
	timer_arm(feed->retry, RETRY_USEC);
	advance(feed);
}

/* --- start and end */

static void open_output(struct logs_feed *feed, size_t index)
{
	struct feed_output *output = &feed->outputs[index];

	*output = (struct feed_output){ .feed = feed,
					.wanted = &feed->query->outputs[index],
					.id = id_new() };
	for (char **machine = feed->machines; machine && *machine; machine++)
		*array_add(feed->sources, feed->n_sources) =
			(struct source){ .feed = feed, .output = output, .machine = *machine };
}

void logs_feed_free(struct logs_feed *feed)
{
	if (!feed)
		return;
	for (size_t i = 0; i < feed->n_sources; i++) {
		if (feed->sources[i].state != SOURCE_ENDED)
			stop(&feed->sources[i]);
		bus_request_cancel(feed->sources[i].request);
		agent_streaming_free(feed->sources[i].page);
	}
	for (size_t i = 0; i < feed->query->n_outputs; i++) {
		map_clear(&feed->outputs[i].counts, free);
		free(feed->outputs[i].id);
	}
	free(feed->sources);
	free(feed->outputs);
	strv_free(feed->machines);
	timer_free(feed->retry);
	free(feed);
}

struct logs_feed *logs_feed_new(struct logs_query *query, char *const *machines,
				const struct logs_reader *reader, void *userdata)
{
	struct logs_feed *feed = xmalloc(sizeof(*feed));

	*feed = (struct logs_feed){
		.query = query,
		.reader = reader,
		.userdata = userdata,
		.machines = strv_copy(machines),
		.outputs = xcalloc(query->n_outputs, sizeof(struct feed_output)),
		.retry = timer_new(query->ctl->loop, retry, feed),
	};
	for (size_t i = 0; i < query->n_outputs; i++)
		open_output(feed, i);
	retry(feed);
	return feed;
}
