/* Finds out whether the leader of a stream counts entries that it cannot read.
 *
 * Such an entry may be an old one that no mirror can vouch for. It still makes every copy of the
 * stream unusable, so it would spoil a backup or a migration. */
#include "meshd/integrity/integrity.h"
#include "meshd/meshd.h"

#define READING_USEC 20000000ull

struct recount {
	struct meshd *meshd;
	enum streams_id id;
	int64_t delivered, last_delivered;
	bool complete;
	struct stream_follow *follow;
	struct timer *limit;
	struct bus_request *request;
	recount_fn fn;
	void *userdata;
};

void recount_free(struct recount *recount)
{
	if (!recount)
		return;
	stream_follow_free(recount->follow);
	timer_free(recount->limit);
	bus_request_cancelp(&recount->request);
	free(recount);
}

/* Reports damage if the leader counts more entries up to the last delivered one than were
 * delivered. Those entries existed during the whole reading, so the result also holds for a
 * changing stream or a partial reading. */
static void on_info(const struct failure *failure, const json_t *info, void *userdata)
{
	struct recount *recount = userdata;
	const json_t *state = json_object_get(info, "state");
	const int64_t counted = json_integer_value(json_object_get(state, "messages"));
	const int64_t later =
		json_integer_value(json_object_get(state, "last_seq")) - recount->last_delivered;
	_cleanup_(stream_view_freep) struct stream_view *view = codec_new(&stream_view_schema);
	enum recount_result result =
		recount->complete && !failure ? RECOUNT_INTACT : RECOUNT_UNKNOWN;

	recount->request = NULL;
	replicas_read(json_object_get(info, "cluster"), recount->meshd->tracker->note->current,
		      view);
	if (later >= 0 && counted - later > recount->delivered)
		result = RECOUNT_DAMAGED;
	recount->fn(result, view->leader, recount->userdata);
}

static void end_reading(void *userdata)
{
	struct recount *recount = userdata;

	stream_follow_free(steal(recount->follow));
	timer_disarm(recount->limit);
	stream_info(recount->meshd->bus, STORE_DOMAIN, streams_rows[recount->id].name,
		    STORE_ASK_USEC, on_info, recount, &recount->request);
}

static void on_entry(const struct stream_entry *entry, void *userdata)
{
	struct recount *recount = userdata;

	recount->delivered++;
	recount->last_delivered = (int64_t)entry->sequence;
}

/* The entries at the end that were not delivered count as unreadable too. */
static void on_live(uint64_t sequence, void *userdata)
{
	struct recount *recount = userdata;

	recount->last_delivered = MAX2(recount->last_delivered, (int64_t)sequence);
	recount->complete = true;
	end_reading(recount);
}

static void on_lost(_unused_ const struct failure *why, void *userdata)
{
	end_reading(userdata);
}

struct recount *recount_start(struct meshd *meshd, enum streams_id id, recount_fn fn,
			      void *userdata)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	const struct stream_follow_options options = { .domain = STORE_DOMAIN,
						       .stream = streams_rows[id].name,
						       .from = STREAM_FROM_ALL,
						       .once = true,
						       .headers_only = true };
	struct recount *recount = xmalloc(sizeof(*recount));

	*recount = (struct recount){ .meshd = meshd, .id = id, .fn = fn, .userdata = userdata };
	recount->limit = timer_new(meshd->loop, end_reading, recount);
	timer_arm(recount->limit, READING_USEC);
	recount->follow = stream_follow_new(meshd->bus, &options, &ops, recount);
	return recount;
}
