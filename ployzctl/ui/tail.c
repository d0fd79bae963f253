/* Asks every machine for the output of a service or namespace, and sends the lines to a page.
 *
 * Unlike inspect/logs-feed.c, it has the machines publish their lines, which is all that an older
 * agentd can do. The page sorts the lines itself, so a silent machine delays no other, and each
 * renewal reports whether the machine's engine answers. */
#include "ployzctl/ui/ui.h"

#define LINES 200		    /* of each replica, at the start */
#define RENEW_USEC (6 * 1000000ULL) /* a stream expires 30 s after the last renewal */
#define MEMBERS_USEC 100000ULL	    /* until the page has got the members */
#define BACKLOG_MAX (1U << 20)	    /* further lines are counted and dropped */

struct source {
	struct tail *tail;
	char *machine;
	struct bus_request *request;
	uint64_t answered_usec; /* CLOCK_BOOTTIME; 0: never */
};

struct tail {
	struct page *page;
	char *id, *ns, *service;
	struct bus_subscription *lines;
	struct map sources; /* machine → struct source */
	struct timer *renew;
	int64_t dropped;
};

static void on_line(const struct bus_message *message, void *userdata)
{
	struct tail *tail = userdata;
	_cleanup_(progress_freep) struct progress *line = NULL;

	/* Any client can request the output of another namespace under this stream's id. */
	if (!bus_is_event(message) ||
	    codec_parse(&progress_schema, message->data, message->size, CODEC_LENIENT,
			(void **)&line, NULL) < 0 ||
	    line->kind != PROGRESS_LINE || !streq(line->ns, tail->ns))
		return;
	if (web_backlog(tail->page->request) > BACKLOG_MAX) {
		tail->dropped++;
		return;
	}
	page_send(tail->page, json_pack("{s:s, s:o, s:I}", "type", "line", "value",
					codec_encode(&progress_schema, line), "dropped",
					(json_int_t)tail->dropped));
}

static void on_answer(const struct failure *failure, _unused_ void *answer, void *userdata)
{
	struct source *source = userdata;

	source->request = NULL;
	if (!failure)
		source->answered_usec = boot_now_usec();
	page_send(source->tail->page,
		  json_pack("{s:s, s:s, s:o}", "type", "source", "machine", source->machine,
			    "error", json_utf8(failure ? failure->message : NULL)));
}

/* If agentd has restarted, the renewal creates a new stream, which must not repeat lines. */
static void ask(struct tail *tail, const char *machine)
{
	struct source *source = map_get(&tail->sources, machine);
	struct agent_logs request = { .stream = tail->id,
				      .ns = tail->ns,
				      .service = tail->service,
				      .follow = true,
				      .history = LOG_HISTORY_REPLACED,
				      .tail = LINES,
				      .since_ms = -1 };

	if (!source) {
		source = xmalloc(sizeof(*source));
		*source = (struct source){ .tail = tail, .machine = xstrdup(machine) };
		map_put(&tail->sources, machine, source);
	}
	if (source->answered_usec) {
		request.tail = -1;
		request.since_ms = (int64_t)((boot_now_usec() - source->answered_usec) / 1000);
	}
	if (!source->request)
		bus_ask(tail->page->ctl->bus, SUBJECT_AGENT_LOGS, machine, &request, REQUEST_USEC,
			on_answer, source, &source->request);
}

static void renew(void *userdata)
{
	struct tail *tail = userdata;

	for (char **machine = tail->page->machines; machine && *machine; machine++)
		ask(tail, *machine);
	timer_arm(tail->renew, tail->page->machines ? RENEW_USEC : MEMBERS_USEC);
}

struct tail *tail_new(struct page *page, const char *ns, const char *service)
{
	struct tail *tail = xmalloc(sizeof(*tail));
	_cleanup_free_ char *subject = NULL;

	*tail = (struct tail){
		.page = page, .id = id_new(), .ns = xstrdup(ns), .service = xstrdup(service)
	};
	subject = subject_make(SUBJECT_PROGRESS, page->ctl->local, tail->id);
	/* Without a bus, the requests fail too, and the page shows that. */
	bus_subscribe(page->ctl->bus, subject, on_line, tail, &tail->lines);
	tail->renew = timer_new(page->ctl->loop, renew, tail);
	renew(tail);
	return tail;
}

/* A stream that is not stopped expires. */
static void source_free(void *value)
{
	struct source *source = value;
	const struct tail *tail = source->tail;

	bus_request_cancel(source->request);
	bus_ask(tail->page->ctl->bus, SUBJECT_AGENT_LOGS, source->machine,
		&(struct agent_logs){ .stream = tail->id, .ns = tail->ns, .stop = true },
		REQUEST_USEC, NULL, NULL, NULL);
	free(source->machine);
	free(source);
}

void tail_free(struct tail *tail)
{
	if (!tail)
		return;
	map_clear(&tail->sources, source_free);
	bus_subscription_free(tail->lines);
	timer_free(tail->renew);
	free(tail->id);
	free(tail->ns);
	free(tail->service);
	free(tail);
}
