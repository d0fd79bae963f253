/* Checks this machine's replicas for damage that no mirror shows.
 *
 * A replica has lost entries if it is the leader, and delivers fewer than it counts. A replica of a
 * stream without mirrors has also lost entries if another one has more of them up to the same
 * sequence, or if a majority has another size. */
#include "meshd/integrity/integrity.h"
#include "meshd/meshd.h"
#include "meshd/tracker/tracker.h"

#define REPEAT_USEC 3000000ull
/* Consecutive attempts that must find a loss, because entries expire at slightly different times on
 * each store. */
#define CONFIRMATIONS 3
#define ATTEMPTS_MAX 10 /* while a stream changes, or a store does not answer */

struct scrubbed {
	struct scrub *scrub;
	struct recount *recount;
	int64_t sequence, messages; /* of this machine's replica, before the reading */
	bool unreadable;	    /* according to the reading of this attempt */
	bool unanswered;	    /* that reading has no result */
	bool judged;
	unsigned findings; /* consecutive attempts that have found a loss */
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
		recount_free(scrub->streams[i].recount);
	batch_free(scrub->batch);
	bus_free(scrub->system);
	timer_free(scrub->timer);
	free(scrub);
}

/* Asks each store for the state of its replicas, with this machine's store first in the batch.
 * Sends no request if there is only one store. */
static void ask_stores(struct scrub *scrub, loop_fn then)
{
	const struct quorum *quorum = scrub->meshd->tracker->note->current;
	const struct seat *own = quorum_seat(quorum, scrub->meshd->machine);
	const size_t first = own ? (size_t)(own - quorum->seats) : 0;

	batch_free(scrub->batch);
	scrub->batch = batch_new(scrub->meshd, then, scrub);
	for (size_t i = 0; quorum->n_seats > 1 && i < quorum->n_seats; i++) {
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

/* Whether a majority agrees on another size than this replica's. Sizes are compared because the
 * count stays equal when a subject's last entry is lost and the previous entry reappears. */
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
	return is_outvoted(scrub, id);
}

static const json_t *own_answer(const struct scrub *scrub)
{
	return scrub->batch->count ? scrub->batch->items[0]->json : NULL;
}

static bool has_changed(const struct scrub *scrub, enum streams_id id)
{
	const struct scrubbed *own = &scrub->streams[id];
	const char *name = streams_rows[id].name;

	return own->sequence < 0 || own->sequence != replicas_sequence(own_answer(scrub), name) ||
	       own->messages != replicas_state(own_answer(scrub), name, "messages");
}

/* Returns whether the stream needs another attempt. */
static bool judge(struct scrub *scrub, enum streams_id id)
{
	struct meshd *meshd = scrub->meshd;
	struct scrubbed *own = &scrub->streams[id];
	const bool replicated = repair_is_replicated(meshd);
	const bool compares = replicated && !streams_rows[id].mirrored && !own->unreadable;

	if ((!replicated && own->unanswered) || (compares && has_changed(scrub, id)))
		return true;
	if (own->unreadable || (compares && has_lost(scrub, id)))
		own->findings++;
	else
		own->findings = 0;
	if (own->findings && own->findings < CONFIRMATIONS)
		return true;
	if (!replicated)
		repair_note_recount(meshd, id, own->findings > 0);
	else if (own->findings)
		repair_mark(meshd, streams_rows[id].name, meshd->machine);
	return own->unanswered && !own->findings;
}

static bool may_run(const struct meshd *meshd)
{
	return meshd->marker && repair_has_stable_seat(meshd);
}

static void on_counted_again(void *userdata)
{
	struct scrub *scrub = userdata;
	bool again = false;

	for (enum streams_id id = 0; may_run(scrub->meshd) && id < STREAMS_COUNT; id++) {
		struct scrubbed *own = &scrub->streams[id];

		own->judged = own->judged || !judge(scrub, id);
		again |= !own->judged;
	}
	if (again && ++scrub->attempts < ATTEMPTS_MAX)
		timer_arm(scrub->timer, REPEAT_USEC);
	else
		scrub_free(scrub->meshd->tracker);
}

static void on_recounted(enum recount_result result, const char *leader, void *userdata)
{
	struct scrubbed *own = userdata;
	struct scrub *scrub = own->scrub;

	own->unanswered = result == RECOUNT_UNKNOWN;
	own->unreadable =
		result == RECOUNT_DAMAGED && (!leader || streq(leader, scrub->meshd->machine));
	recount_free(steal(own->recount));
	if (--scrub->left == 0)
		ask_stores(scrub, on_counted_again);
}

static void on_counted(void *userdata)
{
	struct scrub *scrub = userdata;
	struct meshd *meshd = scrub->meshd;

	for (enum streams_id id = 0; id < STREAMS_COUNT; id++) {
		struct scrubbed *own = &scrub->streams[id];
		const char *name = streams_rows[id].name, *leader = meshd->poll->store[id].leader;

		own->scrub = scrub;
		own->sequence = replicas_sequence(own_answer(scrub), name);
		own->messages = replicas_state(own_answer(scrub), name, "messages");
		own->unreadable = own->unanswered = false;
		if (own->judged || (repair_is_replicated(meshd) && !streq(leader, meshd->machine)))
			continue;
		own->recount = recount_start(meshd, id, on_recounted, own);
		scrub->left++;
	}
	if (!scrub->left)
		ask_stores(scrub, on_counted_again);
}

/* Begins an attempt. Blocks for at most 1 s. Without a connection the requests fail, and the
 * attempt is repeated. */
static void attempt(void *userdata)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct scrub *scrub = userdata;

	if (!scrub->system && repair_is_replicated(scrub->meshd) &&
	    operations_connect(scrub->meshd, USER_SYSTEM, &scrub->system, &failure) < 0)
		log_debug("cannot check the replicas: %s; retrying", failure.message);
	ask_stores(scrub, on_counted);
}

void scrub_polled(struct tracker *tracker)
{
	struct meshd *meshd = tracker->meshd;

	if (!may_run(meshd) || tracker->scrub || tracker->scrubbed == meshd->audits.count)
		return;
	tracker->scrubbed = meshd->audits.count;
	tracker->scrub = xcalloc(1, sizeof(*tracker->scrub));
	tracker->scrub->meshd = meshd;
	tracker->scrub->timer = timer_new(meshd->loop, attempt, tracker->scrub);
	timer_arm(tracker->scrub->timer, 0);
}
