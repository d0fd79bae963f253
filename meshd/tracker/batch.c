/* Sends several requests to machines and servers at once and waits for all of them. */
#include "meshd/meshd.h"
#include "meshd/tracker/tracker.h"

struct batch *batch_new(struct meshd *meshd, loop_fn done, void *userdata)
{
	struct batch *batch = xcalloc(1, sizeof(*batch));

	batch->meshd = meshd;
	batch->server_usec = STORE_ASK_USEC;
	batch->done = deferred_new(meshd->loop, done, userdata);
	return batch;
}

void batch_free(struct batch *batch)
{
	if (!batch)
		return;
	for (size_t i = 0; i < batch->count; i++) {
		struct batch_item *item = batch->items[i];

		direct_cancel(item->direct);
		bus_request_cancelp(&item->request);
		if (item->answer)
			codec_destroy(item->schema, item->answer);
		json_decref(item->json);
		failure_clear(&item->failure);
		free(item->key);
		free(item);
	}
	deferred_free(batch->done);
	free(batch->items);
	free(batch);
}

void batch_run(struct batch *batch)
{
	if (!batch->left)
		deferred_schedule(batch->done);
}

static struct batch_item *add_item(struct batch *batch, const char *key)
{
	struct batch_item *item = xcalloc(1, sizeof(*item));

	item->batch = batch;
	item->key = xstrdup(key);
	*array_add(batch->items, batch->count) = item;
	return item;
}

static void on_answer(const struct failure *failure, void *answer, void *userdata)
{
	struct batch_item *item = userdata;

	item->direct = NULL;
	item->answer = answer;
	if (failure)
		failure_copy(&item->failure, failure);
	else if (item->verb == DIRECT_SYNC)
		tracker_take(item->batch->meshd->tracker, item->key, answer);
	if (failure && item->verb == DIRECT_SYNC)
		objections_unanswered(item->batch->meshd, item->key);
	item->batch->left--;
	batch_run(item->batch);
}

void batch_ask(struct batch *batch, const char *machine, enum direct_verb verb, const void *body,
	       uint64_t timeout_usec)
{
	struct batch_item *item = add_item(batch, machine);

	batch->left++;
	item->verb = verb;
	item->schema = direct_answer_schema(batch->meshd->tracker->direct, verb);
	item->direct = direct_ask(batch->meshd->tracker->direct, machine, verb, body, timeout_usec,
				  on_answer, item);
}

void batch_sync(struct batch *batch, const char *machine)
{
	_cleanup_(quorum_sync_freep) struct quorum_sync *sync =
		tracker_offer(batch->meshd->tracker, machine);

	batch_ask(batch, machine, DIRECT_SYNC, sync, DIRECT_USEC);
}

static void on_reply(int error, const struct bus_message *reply, void *userdata)
{
	struct batch_item *item = userdata;

	item->request = NULL;
	item->json = snapshot_answer(error, reply, &item->failure);
	if (failure_is_set(&item->failure))
		log_debug("%s: %s", item->key, item->failure.message);
	item->batch->left--;
	batch_run(item->batch);
}

void batch_request(struct batch *batch, struct bus *bus, const char *subject,
		   const struct bus_headers *headers, json_t *body)
{
	struct batch_item *item = add_item(batch, subject);
	_cleanup_free_ char *text = body ? json_text(body) : xstrdup("");

	json_decref(body);
	if (!bus) {
		failure_set(&item->failure, FAILURE_UNREACHABLE, NULL,
			    "the store on machine %s does not answer", batch->meshd->machine);
		return;
	}
	batch->left++;
	bus_request(bus, subject, headers, text, strlen(text), batch->server_usec, on_reply, item,
		    &item->request);
}

const struct failure *batch_failure(const struct batch *batch)
{
	for (size_t i = 0; i < batch->count; i++)
		if (failure_is_set(&batch->items[i]->failure))
			return &batch->items[i]->failure;
	return NULL;
}

void *batch_answer(const struct batch *batch, const char *machine, enum direct_verb verb)
{
	for (size_t i = 0; i < batch->count; i++)
		if (batch->items[i]->verb == verb && streq(batch->items[i]->key, machine))
			return batch->items[i]->answer;
	return NULL;
}

void batch_stream(struct batch *batch, struct bus *bus, const char *verb, enum streams_id id,
		  json_t *body)
{
	_cleanup_free_ char *subject =
		xasprintf("$JS." STORE_DOMAIN ".API.STREAM.%s.%s", verb, streams_rows[id].name);

	batch_request(batch, bus, subject, NULL, body);
}

void batch_streams(struct batch *batch, struct bus *bus)
{
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		batch_stream(batch, bus, "INFO", (enum streams_id)i, NULL);
}

void batch_others(struct batch *batch, void (*ask)(struct batch *batch, const char *machine))
{
	const struct mesh *mesh = batch->meshd->mesh;

	for (struct map_item *i = NULL; mesh && (i = map_next(&mesh->contacts, i));)
		if (tracker_reaches(batch->meshd->tracker, i->key))
			ask(batch, i->key);
}
