/* Checks this machine's replicas of the streams that have no mirrors against the other stores.
 *
 * A replica has lost entries if another one has more of them up to the same sequence, if a majority
 * has another size, or if it is the leader and delivers fewer than it counts. */
#include "meshd/meshd.h"
#include "meshd/quorum/quorum.h"

#define REPEAT_USEC 3000000ull
/* Entries also expire, at slightly different times on each store. */
#define CONFIRMATIONS 3
#define ATTEMPTS_MAX 10 /* while a stream changes, or a store does not answer */

struct scrubbed {
	struct scrub *scrub;
	struct stream_follow *follow;
	int64_t sequence, messages; /* of this machine's replica, before the reading */
	int64_t delivered;	    /* -1: the stream was not read */
	unsigned findings;	    /* consecutive attempts that have found a loss */
};
struct scrub {
	struct meshd *meshd;
	struct bus *system;
	struct batch *batch;
	struct scrubbed streams[STREAMS_COUNT];
	size_t left; /* readings */
	unsigned attempts;
	struct timer *timer;
};

void scrub_free(struct tracker *tracker)
{
	struct scrub *scrub = steal(tracker->scrub);

	if (!scrub)
		return;
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		stream_follow_free(scrub->streams[i].follow);
	batch_free(scrub->batch);
	bus_free(scrub->system);
	timer_free(scrub->timer);
	free(scrub);
}

/* The first answer is that of this machine's store. */
static void ask_stores(struct scrub *scrub, loop_fn then)
{
	const struct quorum *quorum = scrub->meshd->tracker->note->current;
	const struct seat *own = quorum_seat(quorum, scrub->meshd->machine);
	const size_t first = own ? (size_t)(own - quorum->seats) : 0;

	batch_free(scrub->batch);
	scrub->batch = batch_new(scrub->meshd, then, scrub);
	for (size_t i = 0; i < quorum->n_seats; i++) {
		const struct seat *seat = &quorum->seats[(first + i) % quorum->n_seats];
		_cleanup_free_ char *server = replicas_server(seat);
		json_t *request = replicas_request();

		json_object_set_new(request, "server_name", json_string(server));
		batch_request(scrub->batch, scrub->system, SYSTEM_JSZ, NULL, request);
	}
	batch_run(scrub->batch);
}

/* Returns how many stores have the sequence of this machine's replica, and the size of store `of`.
 */
static size_t count_alike(const struct scrub *scrub, enum streams_id id, size_t of)
{
	struct batch_item *const *stores = scrub->batch->items;
	const char *name = streams_rows[id].name;
	size_t count = 0;

	for (size_t i = 0; i < scrub->batch->count; i++)
		count += replicas_sequence(stores[i]->json, name) == scrub->streams[id].sequence &&
			 replicas_state(stores[i]->json, name, "bytes") ==
				 replicas_state(stores[of]->json, name, "bytes");
	return count;
}

/* If the last entry of a subject is cut off, the one before it comes back, and only the size
 * differs. */
static bool is_outvoted(const struct scrub *scrub, enum streams_id id)
{
	const size_t half = scrub->batch->count / 2;

	for (size_t i = 1; i < scrub->batch->count; i++)
		if (count_alike(scrub, id, i) > half)
			return count_alike(scrub, id, 0) <= half;
	return false;
}

static bool has_lost(const struct scrub *scrub, enum streams_id id)
{
	const struct scrubbed *own = &scrub->streams[id];
	const char *name = streams_rows[id].name;

	for (size_t i = 1; i < scrub->batch->count; i++) {
		const json_t *other = scrub->batch->items[i]->json;

		if (replicas_sequence(other, name) == own->sequence &&
		    replicas_state(other, name, "messages") > own->messages)
			return true;
	}
	return is_outvoted(scrub, id) || (own->delivered >= 0 && own->delivered < own->messages);
}

/* Returns whether the stream needs another attempt. */
static bool judge(struct scrub *scrub, enum streams_id id)
{
	struct scrubbed *own = &scrub->streams[id];
	const json_t *jsz = scrub->batch->items[0]->json;
	const char *name = streams_rows[id].name;

	if (own->sequence < 0 || own->sequence != replicas_sequence(jsz, name) ||
	    own->messages != replicas_state(jsz, name, "messages"))
		return true;
	own->findings = has_lost(scrub, id) ? own->findings + 1 : 0;
	if (own->findings >= CONFIRMATIONS)
		repair_mark(scrub->meshd, name, scrub->meshd->machine);
	return own->findings && own->findings < CONFIRMATIONS;
}

static void on_counted_again(void *userdata)
{
	struct scrub *scrub = userdata;
	bool again = false;

	for (enum streams_id id = 0; id < STREAMS_COUNT; id++)
		if (!streams_rows[id].mirrored && repair_is_replicated(scrub->meshd))
			again |= judge(scrub, id);
	if (again && ++scrub->attempts < ATTEMPTS_MAX)
		timer_arm(scrub->timer, REPEAT_USEC);
	else
		scrub_free(scrub->meshd->tracker);
}

static void on_entry(_unused_ const struct stream_entry *entry, void *userdata)
{
	((struct scrubbed *)userdata)->delivered++;
}

static void on_live(_unused_ uint64_t sequence, void *userdata)
{
	struct scrubbed *own = userdata;

	stream_follow_free(steal(own->follow));
	if (--own->scrub->left == 0)
		ask_stores(own->scrub, on_counted_again);
}

static void on_lost(_unused_ const struct failure *why, void *userdata)
{
	((struct scrubbed *)userdata)->delivered = -1;
	on_live(0, userdata);
}

static void on_counted(void *userdata)
{
	static const struct stream_follow_ops ops = { .entry = on_entry,
						      .live = on_live,
						      .lost = on_lost };
	struct scrub *scrub = userdata;
	const struct meshd *meshd = scrub->meshd;
	const json_t *jsz = scrub->batch->items[0]->json;

	for (enum streams_id id = 0; id < STREAMS_COUNT; id++) {
		struct scrubbed *own = &scrub->streams[id];
		const struct stream_follow_options options = { .domain = STORE_DOMAIN,
							       .stream = streams_rows[id].name,
							       .from = STREAM_FROM_ALL,
							       .once = true,
							       .headers_only = true };

		own->scrub = scrub;
		own->sequence = replicas_sequence(jsz, options.stream);
		own->messages = replicas_state(jsz, options.stream, "messages");
		own->delivered = -1;
		if (streams_rows[id].mirrored ||
		    !streq(meshd->poll->store[id].leader, meshd->machine))
			continue;
		own->delivered = 0;
		own->follow = stream_follow_new(meshd->bus, &options, &ops, own);
		scrub->left++;
	}
	if (!scrub->left)
		ask_stores(scrub, on_counted_again);
}

/* Blocks for at most 1 s. Without a connection the requests fail, and the attempt is repeated. */
static void attempt(void *userdata)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct scrub *scrub = userdata;

	if (!scrub->system &&
	    operations_connect(scrub->meshd, USER_SYSTEM, &scrub->system, &failure) < 0)
		log_debug("cannot check the replicas: %s; retrying", failure.message);
	ask_stores(scrub, on_counted);
}

void scrub_polled(struct tracker *tracker)
{
	struct meshd *meshd = tracker->meshd;

	if (!repair_is_replicated(meshd) || tracker->scrub ||
	    tracker->scrubbed == meshd->audits.count)
		return;
	tracker->scrubbed = meshd->audits.count;
	tracker->scrub = xcalloc(1, sizeof(*tracker->scrub));
	tracker->scrub->meshd = meshd;
	tracker->scrub->timer = timer_new(meshd->loop, attempt, tracker->scrub);
	timer_arm(tracker->scrub->timer, 0);
}
