/* Follows one stream, and sends the last entry of each subject to a page. */
#include "lib/model/rules/expiry.h"
#include "ployzctl/client/deploy/deploy.h"
#include "ployzctl/report/ui/ui.h"

#define SUBJECTS_MAX 4

/* These entries have neither the variables of a manifest nor a secret. */
static const struct source {
	const char *name, *stream;
	size_t count;
	enum subject_id subjects[SUBJECTS_MAX];
} sources[] = {
	[FEED_INTENT] = { "intent",
			  STREAM_INTENT,
			  4,
			  { SUBJECT_NAMESPACE, SUBJECT_MEMBER, SUBJECT_REGION, SUBJECT_PAUSE } },
	[FEED_FACTS] = { "facts", STREAM_FACTS, 1, { SUBJECT_INSTANCES } },
	[FEED_DEPLOYS] = { "deploys", STREAM_STATUS, 1, { SUBJECT_DEPLOY_STATUS } },
};

struct feed {
	struct page *page;
	const struct source *source;
	struct stream_follow *follow;
};

static void send_state(const struct feed *feed, const char *state, const char *error)
{
	page_send(feed->page,
		  json_pack("{s:s, s:s, s:s, s:o}", "type", "feed", "feed", feed->source->name,
			    "state", state, "error", json_utf8(error)));
}

static void note_member(struct page *page, const struct member *member)
{
	_cleanup_(strv_freep) char **before = steal(page->machines);

	for (char **id = before; id && *id; id++)
		if (!streq(*id, member->id))
			strv_push(&page->machines, xstrdup(*id));
	if (member_takes_part(member))
		strv_push(&page->machines, xstrdup(member->id));
}

static void note_head(struct page *page, const struct head *head, json_t *value)
{
	int64_t *removal = xmalloc(sizeof(*removal));

	*removal = agent_logs_removal(head);
	free(map_put(&page->removals, head->ns, removal));
	if (expiry_usec(head))
		json_object_set_new(value, "expires", json_utf8(head->lineage->expires));
}

/* Adds what `deploy ls` and `deploy show` derive from the record. */
static void add_derived(json_t *value, const struct deploy *record)
{
	_cleanup_(strv_freep) char **lines = effect_lines(record);

	json_object_set_new(value, "time", json_utf8(deploy_time(record)));
	json_object_set_new(value, "own_phases",
			    json_integer((json_int_t)deploy_own_phases(record)));
	if (lines)
		json_object_set_new(value, "effect_lines", json_strv(lines));
}

/* The topic `status` reports an entry that cannot be decoded. */
static void send_entry(const struct feed *feed, enum subject_id subject,
		       const struct stream_entry *entry)
{
	const struct codec_schema *schema = subjects[subject].request;
	void *object = NULL;
	json_t *value = NULL;

	if (codec_parse(schema, entry->data, entry->size, CODEC_LENIENT, &object, NULL) < 0)
		return;
	value = codec_encode(schema, object);
	if (subject == SUBJECT_MEMBER)
		note_member(feed->page, object);
	if (subject == SUBJECT_NAMESPACE)
		note_head(feed->page, object, value);
	if (subject == SUBJECT_DEPLOY_STATUS)
		add_derived(value, object);
	page_send(feed->page, json_pack("{s:s, s:s, s:s, s:o, s:o}", "type", "entry", "feed",
					feed->source->name, "schema", schema->name, "subject",
					json_utf8(entry->subject), "value", value));
	codec_destroy(schema, object);
}

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	const struct feed *feed = userdata;

	for (size_t i = 0; i < feed->source->count; i++)
		if (subject_match(feed->source->subjects[i], entry->subject, NULL, NULL))
			send_entry(feed, feed->source->subjects[i], entry);
	if (feed->source == &sources[FEED_INTENT] && stream_follow_is_live(feed->follow))
		page_changed(feed->page);
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	send_state(userdata, "live", NULL);
}

static void on_restart(void *userdata)
{
	send_state(userdata, "loading", NULL);
}

static void on_lost(const struct failure *why, void *userdata)
{
	send_state(userdata, "lost", why->message);
}

struct feed *feed_new(struct page *page, enum feed_kind kind, const char *ns, bool mirror)
{
	static const struct stream_follow_ops ops = {
		.entry = on_entry, .live = on_live, .restart = on_restart, .lost = on_lost
	};
	const struct source *source = &sources[kind];
	_cleanup_(strv_freep) char **filters = NULL;
	struct stream_follow_options options = { .domain = mirror ? page->ctl->local : STORE_DOMAIN,
						 .stream = source->stream,
						 .from = STREAM_FROM_LAST_PER_SUBJECT };
	struct feed *feed = xmalloc(sizeof(*feed));

	for (size_t i = 0; i < source->count; i++)
		strv_push(&filters, subject_make(source->subjects[i], ns ?: "*", "*"));
	options.filters = (const char *const *)filters;
	*feed = (struct feed){ .page = page, .source = source };
	feed->follow = stream_follow_new(page->ctl->bus, &options, &ops, feed);
	on_restart(feed);
	return feed;
}

void feed_free(struct feed *feed)
{
	if (feed)
		stream_follow_free(feed->follow);
	free(feed);
}
