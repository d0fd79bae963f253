/* The open pages: their streams, what each watches, and when its topics are gathered. */
#include "ployzctl/core/quotes.h"
#include "ployzctl/report/ui/ui.h"

#define BEAT_USEC 1000000ULL  /* lets both ends notice that the other has gone */
#define RETRY_USEC 5000000ULL /* after a topic has failed */
#define WATCHES_MAX 10
#define NEVER UINT64_MAX

/* --- events */

static void on_beat(void *userdata)
{
	struct page *page = userdata;

	page_send(page, json_pack("{s:s}", "type", "beat"));
	timer_arm(page->beat, BEAT_USEC);
}

/* meshd notices a dead machine sooner than a request to it times out. */
static void on_reach(const struct bus_message *message, void *userdata)
{
	_cleanup_(reachability_freep) struct reachability *reach = NULL;
	json_t *lost = NULL;

	if (!bus_is_event(message) ||
	    codec_parse(&reachability_schema, message->data, message->size, CODEC_LENIENT,
			(void **)&reach, NULL) < 0)
		return;
	lost = json_array();
	for (size_t i = 0; i < reach->n_machines; i++)
		if (!reach->machines[i].reachable)
			json_array_append_new(lost, json_utf8(reach->machines[i].machine));
	page_send(userdata, json_pack("{s:s, s:o}", "type", "reach", "unreachable", lost));
}

static void follow_log(struct page *page, bool mirror)
{
	feed_free(page->intent);
	feed_free(page->facts);
	page->mirror = mirror;
	page->intent = feed_new(page, FEED_INTENT, NULL, mirror);
	page->facts = feed_new(page, FEED_FACTS, NULL, mirror);
}

/* --- watches */

static void watch_clear(struct watch *watch)
{
	feed_free(watch->feed);
	tail_free(watch->tail);
	strv_free(watch->words);
	free(watch->key);
}

static struct watch *watch_find(const struct page *page, const char *key)
{
	for (size_t i = 0; i < page->n_watches; i++)
		if (streq(page->watches[i].key, key))
			return &page->watches[i];
	return NULL;
}

static bool key_is_valid(const char *key)
{
	_cleanup_(strv_freep) char **words = strv_split(key, "/");
	const struct topic *topic = words ? topics_find(words[0]) : NULL;
	const size_t count = words ? strv_count(words + 1) : 0;

	for (size_t i = 1; i <= count; i++)
		if (!name_valid(words[i]) && int_parse(words[i], 0, INT64_MAX, &(int64_t){ 0 }) < 0)
			return false;
	if (topic)
		return count >= topic->min && count <= topic->max;
	return words && ((streq(words[0], "deploys") && count == 1) || tail_has_key(words));
}

static void watch_add(struct page *page, const char *key)
{
	struct watch *watch = array_add(page->watches, page->n_watches);
	char **words = strv_split(key, "/");

	*watch = (struct watch){ .key = xstrdup(key), .words = words };
	watch->topic = topics_find(words[0]);
	watch->due_usec = watch->topic ? boot_now_usec() : NEVER;
	if (streq(words[0], "deploys"))
		watch->feed = feed_new(page, FEED_DEPLOYS, words[1], false);
	else if (!watch->topic)
		watch->tail = tail_new(page, words);
}

bool page_watch(struct page *page, char *const *keys)
{
	size_t kept = 0;

	for (size_t i = 0; keys && keys[i]; i++)
		if (i == WATCHES_MAX || !key_is_valid(keys[i]))
			return false;
	for (size_t i = 0; i < page->n_watches; i++)
		if (strv_contains(keys, page->watches[i].key))
			page->watches[kept++] = page->watches[i];
		else
			watch_clear(&page->watches[i]);
	page->n_watches = kept;
	for (; keys && *keys; keys++)
		if (!watch_find(page, *keys))
			watch_add(page, *keys);
	return true;
}

/* --- pages */

static void page_free(void *userdata)
{
	struct page *page = userdata;

	LIST_REMOVE(page, entry);
	page_watch(page, NULL);
	free(page->watches);
	feed_free(page->intent);
	feed_free(page->facts);
	bus_subscription_free(page->reach);
	timer_free(page->beat);
	strv_free(page->machines);
	map_clear(&page->removals, free);
	free(page->id);
	free(page);
}

void pages_open(struct pages *pages, struct ployzctl *ctl, json_t *settings,
		struct web_request *request)
{
	_cleanup_free_ char *reach = subject_make(SUBJECT_REACH, ctl->local, NULL);
	struct page *page = xmalloc(sizeof(*page));

	*page = (struct page){ .ctl = ctl, .request = request, .id = id_new() };
	LIST_INSERT_HEAD(pages, page, entry);
	web_stream(request, "application/x-ndjson", page_free, page);
	page_send(page, json_pack("{s:s, s:s, s:s, s:s?, s:O}", "type", "hello", "page", page->id,
				  "machine", ctl->local, "operator", ctl->context.operator_,
				  "settings", settings));
	page->beat = timer_new(ctl->loop, on_beat, page);
	timer_arm(page->beat, BEAT_USEC);
	/* Without this subscription, the topic `status` reports the machine a few seconds later. */
	bus_subscribe(ctl->bus, reach, on_reach, page, &page->reach);
	follow_log(page, false);
}

void pages_close(struct pages *pages)
{
	struct page *page = LIST_FIRST(pages), *next = NULL;

	for (; page; page = next) {
		next = LIST_NEXT(page, entry);
		web_abandon(page->request);
		page_free(page);
	}
}

struct page *pages_find(const struct pages *pages, const char *id)
{
	struct page *page = NULL;

	LIST_FOREACH (page, pages, entry)
		if (streq(page->id, id))
			break;
	return page;
}

/* --- gathering */

static void deliver(struct page *page, struct watch *watch, json_t *value,
		    const struct failure *failure)
{
	const uint64_t interval_usec = value ? watch->topic->interval_usec : RETRY_USEC;
	const json_t *mirror = json_object_get(value, "mirror");
	json_t *event =
		json_pack("{s:s, s:s, s:O*}", "type", "topic", "key", watch->key, "value", value);

	if (!value) {
		json_object_set_new(event, "error", json_utf8(failure->message));
		json_object_set_new(event, "next", json_utf8(failure->hint));
	}
	page_send(page, event);
	if (interval_usec)
		watch->due_usec = MIN2(watch->due_usec, boot_now_usec() + interval_usec);
	if (mirror && json_is_true(mirror) != page->mirror)
		follow_log(page, json_is_true(mirror));
}

/* The loop runs during the requests, so the page may close or watch something else meanwhile. */
static int gather(struct pages *pages, struct page *page, struct watch *watch)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *id = xstrdup(page->id), *key = xstrdup(watch->key);
	_cleanup_(strv_freep) char **words = strv_copy(watch->words);
	_cleanup_json_ json_t *value = NULL;

	watch->due_usec = NEVER;
	if (watch->topic->gather(page->ctl, words + 1, &value, &failure) == -EINTR)
		return -EINTR;
	page = pages_find(pages, id);
	watch = page ? watch_find(page, key) : NULL;
	if (watch)
		deliver(page, watch, value, &failure);
	return 0;
}

int pages_gather(void *userdata, uint64_t *ret_usec)
{
	struct pages *pages = userdata;
	const uint64_t now_usec = boot_now_usec();
	struct page *page = NULL, *owner = NULL;
	struct watch *first = NULL;

	LIST_FOREACH (page, pages, entry)
		for (size_t i = 0; i < page->n_watches; i++)
			if (page->watches[i].due_usec < (first ? first->due_usec : NEVER)) {
				first = &page->watches[i];
				owner = page;
			}
	if (first && first->due_usec <= now_usec) {
		*ret_usec = 0;
		return gather(pages, owner, first);
	}
	*ret_usec = first ? first->due_usec - now_usec : NEVER;
	return 0;
}
