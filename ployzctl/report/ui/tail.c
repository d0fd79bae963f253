/* Sends the output of a namespace, a service, a replica or a failed deploy to a page. The page
 * sorts the lines, so each machine has its own feed, and a silent one delays no other. */
#include "ployzctl/report/inspect/logs.h"
#include "ployzctl/report/ui/ui.h"

#define LINES 200 /* of each replica, at the start */
/* For one replica or deploy. The page keeps one line less, and so notices that there are more. */
#define OWN_LINES 2001
#define MEMBERS_USEC 250000ULL /* between two comparisons with the page's members */
#define BACKLOG_MAX (1U << 20) /* further lines are counted and dropped */
#define TARGET_FORMS (TARGET_NAMESPACE | TARGET_SERVICE | TARGET_SLOT)

struct source {
	struct tail *tail;
	char *machine;
	struct logs_feed *feed;
};

struct tail {
	struct page *page;
	char *key, *deploy;
	struct logs_query query;
	struct logs_output output;
	struct map sources; /* machine → struct source */
	struct timer *timer;
	int64_t dropped; /* lines of which the page has not been notified */
};

/* Consumes the reference to `event`. */
static void send_event(const struct tail *tail, json_t *event)
{
	json_object_set_new(event, "key", json_string(tail->key));
	page_send(tail->page, event);
}

static void on_line(const struct progress *line, void *userdata)
{
	const struct source *source = userdata;
	struct tail *tail = source->tail;

	if (web_backlog(tail->page->request) > BACKLOG_MAX)
		tail->dropped++;
	else
		send_event(tail, json_pack("{s:s, s:o}", "type", "line", "value",
					   codec_encode(&progress_schema, line)));
}

static void send_state(const struct source *source, const char *error)
{
	send_event(source->tail, json_pack("{s:s, s:s, s:o}", "type", "source", "machine",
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
	if (tail->dropped)
		send_event(tail, json_pack("{s:s, s:I}", "type", "dropped", "count",
					   (json_int_t)tail->dropped));
	tail->dropped = 0;
	if (!removal)
		return;
	tail->output.removal = *removal;
	for (char **machine = page->machines; machine && *machine; machine++)
		follow(tail, *machine);
	for (struct map_item *item = NULL; (item = map_next(&tail->sources, item));)
		if (!strv_contains(page->machines, item->key))
			source_free(map_remove(&tail->sources, item->key));
}

bool tail_has_key(char *const *words)
{
	_cleanup_free_ char *replica = strv_join(words + 1, "/");
	const size_t count = strv_count(words + 1);
	_cleanup_(target_clear) struct target target = {};

	if (streq(words[0], "output"))
		return count == 2 && name_valid(words[1]) && name_valid(words[2]);
	return streq(words[0], "logs") && count &&
	       target_parse(replica, TARGET_FORMS, &target, nullptr) == 0;
}

struct tail *tail_new(struct page *page, char *const *words)
{
	const bool of_deploy = streq(words[0], "output");
	_cleanup_free_ char *target = of_deploy ? xstrdup(words[1]) : strv_join(words + 1, "/");
	struct tail *tail = xmalloc(sizeof(*tail));

	*tail = (struct tail){
		.page = page,
		.key = strv_join(words, "/"),
		.deploy = of_deploy ? xstrdup(words[2]) : nullptr,
		.query = { .ctl = page->ctl,
			   .options.follow = !of_deploy,
			   .outputs = &tail->output,
			   .n_outputs = 1 },
		.timer = timer_new(page->ctl->loop, on_timer, tail),
	};
	target_parse(target, TARGET_FORMS, &tail->output.target, nullptr);
	tail->output.deploy = tail->deploy;
	tail->query.tail = of_deploy || target_has_slot(&tail->output.target) ? OWN_LINES : LINES;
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
	free(tail->key);
	free(tail->deploy);
	free(tail);
}
