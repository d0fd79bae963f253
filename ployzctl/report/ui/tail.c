/* Sends the output of a service or namespace to a page. The page sorts the lines, so each machine
 * has its own feed, and a silent one delays no other. */
#include "ployzctl/report/inspect/logs.h"
#include "ployzctl/report/ui/ui.h"

#define LINES 200	       /* of each replica, at the start */
#define MEMBERS_USEC 250000ULL /* between two comparisons with the page's members */
#define BACKLOG_MAX (1U << 20) /* further lines are counted and dropped */

struct source {
	struct tail *tail;
	char *machine;
	struct logs_feed *feed;
};

struct tail {
	struct page *page;
	struct logs_query query;
	struct logs_output output;
	struct map sources; /* machine → struct source */
	struct timer *timer;
	int64_t dropped;
};

static void on_line(const struct progress *line, void *userdata)
{
	const struct source *source = userdata;
	struct tail *tail = source->tail;

	if (web_backlog(tail->page->request) > BACKLOG_MAX) {
		tail->dropped++;
		return;
	}
	page_send(tail->page, json_pack("{s:s, s:o, s:I}", "type", "line", "value",
					codec_encode(&progress_schema, line), "dropped",
					(json_int_t)tail->dropped));
}

static void send_state(const struct source *source, const char *error)
{
	page_send(source->tail->page, json_pack("{s:s, s:s, s:o}", "type", "source", "machine",
						source->machine, "error", json_utf8(error)));
}

static void on_notice(enum logs_notice notice, _unused_ const char *machine, const char *text,
		      void *userdata)
{
	if (notice == LOGS_OPENED || notice == LOGS_REACHABLE || notice == LOGS_GAP)
		send_state(userdata, text);
}

static void on_failure(const struct failure *failure, void *userdata)
{
	send_state(userdata, failure->message);
}

/* Without a bus, there is no feed until the next call; the page then shows that it is out of date.
 */
static void follow(struct tail *tail, char *machine)
{
	static const struct logs_reader reader = { on_line, on_notice, on_failure, NULL };
	struct source *source = map_get(&tail->sources, machine);

	if (!source) {
		source = xmalloc(sizeof(*source));
		*source = (struct source){ .tail = tail, .machine = xstrdup(machine) };
		map_put(&tail->sources, machine, source);
		source->feed =
			logs_feed_new(&tail->query, (char *[]){ machine, NULL }, &reader, source);
	}
}

static void source_free(void *value)
{
	struct source *source = value;

	logs_feed_free(source->feed);
	free(source->machine);
	free(source);
}

static void on_timer(void *userdata)
{
	struct tail *tail = userdata;
	const struct page *page = tail->page;
	const int64_t *removal = map_get(&page->removals, tail->output.target.ns);

	timer_arm(tail->timer, MEMBERS_USEC);
	if (!removal)
		return;
	tail->output.removal = *removal;
	for (char **machine = page->machines; machine && *machine; machine++)
		follow(tail, *machine);
	for (struct map_item *item = NULL; (item = map_next(&tail->sources, item));)
		if (!strv_contains(page->machines, item->key))
			source_free(map_remove(&tail->sources, item->key));
}

struct tail *tail_new(struct page *page, const char *ns, const char *service)
{
	struct tail *tail = xmalloc(sizeof(*tail));

	*tail = (struct tail){
		.page = page,
		.query = { .ctl = page->ctl,
			   .options.follow = true,
			   .tail = LINES,
			   .outputs = &tail->output,
			   .n_outputs = 1 },
		.output.target = { .ns = xstrdup(ns), .name = xstrdup(service) },
		.timer = timer_new(page->ctl->loop, on_timer, tail),
	};
	on_timer(tail);
	return tail;
}

void tail_free(struct tail *tail)
{
	if (!tail)
		return;
	map_clear(&tail->sources, source_free);
	timer_free(tail->timer);
	target_clear(&tail->output.target);
	free(tail);
}
