/* Keeps snapshots of streams in unnamed files until they have been read. */
#include "meshd/integrity/integrity.h"
#include "meshd/meshd.h"
#include "meshd/quorum/quorum.h"

#include <unistd.h>

#define KEEP_USEC (2 * TRANSFER_USEC)

void saved_free(void *userdata)
{
	struct saved *saved = userdata;

	if (saved->call) {
		direct_call_own(saved->call, NULL, NULL);
		direct_call_refuse(saved->call, "the snapshot was cancelled");
	}
	if (saved->bus_call)
		bus_call_failf(saved->bus_call, FAILURE_FAILED, "repeat the command",
			       "cannot back up the store: the snapshot was cancelled");
	map_remove(&saved->tracker->saved, saved->key);
	recount_free(saved->recount);
	snapshot_copy_free(saved->copy);
	timer_free(saved->expiry);
	close(saved->fd);
	json_decref(saved->state);
	free(saved->key);
	free(saved->id);
	free(saved);
}

void saved_free_all(struct tracker *tracker)
{
	for (struct map_item *i = NULL; (i = map_next(&tracker->saved, i));)
		saved_free(i->value);
	map_clear(&tracker->saved, NULL);
}

struct saved *saved_new(struct tracker *tracker, const char *owner, const char *stream,
			struct failure *failure)
{
	int fd = snapshot_file(tracker->meshd->config->daemon.state, failure);
	struct saved *saved;

	if (fd < 0)
		return NULL;
	saved = xcalloc(1, sizeof(*saved));
	saved->tracker = tracker;
	saved->key = xasprintf("%s %s", owner, stream);
	saved->id = id_new();
	saved->fd = fd;
	saved->expiry = timer_new(tracker->meshd->loop, saved_free, saved);
	timer_arm(saved->expiry, KEEP_USEC);
	if (map_get(&tracker->saved, saved->key))
		saved_free(map_get(&tracker->saved, saved->key));
	map_put(&tracker->saved, saved->key, saved);
	return saved;
}

struct saved *saved_get(const struct tracker *tracker, const char *owner, const char *stream)
{
	_cleanup_free_ char *key = xasprintf("%s %s", owner, stream);

	return map_get(&tracker->saved, key);
}

void saved_renew(struct tracker *tracker)
{
	for (struct map_item *i = NULL; (i = map_next(&tracker->saved, i));)
		timer_arm(((struct saved *)i->value)->expiry, KEEP_USEC);
}

struct saved_stream saved_describe(const struct saved *saved, json_t *state)
{
	return (struct saved_stream){
		.machine = (char *)saved->tracker->meshd->machine,
		.id = saved->id,
		.size = lseek(saved->fd, 0, SEEK_END),
		.state = state,
	};
}

static void on_cancelled(void *userdata)
{
	struct saved *saved = userdata;

	saved->call = NULL;
	saved_free(saved);
}

static void on_saved(const struct failure *failure, json_t *state, void *userdata)
{
	struct saved *saved = userdata;
	const struct saved_stream answer = saved_describe(saved, state);

	snapshot_copy_free(steal(saved->copy));
	direct_call_own(saved->call, NULL, NULL);
	direct_call_end(steal(saved->call), failure, &answer);
	if (failure)
		saved_free(saved);
}

void saved_serve_save(struct meshd *meshd, struct direct_call *call, const void *request)
{
	const struct save_request *save = request;
	const struct streams_row *row = streams_find(save->stream);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct saved *saved;

	if (!row || (save->mirror && !row->mirrored)) {
		direct_call_refuse(call, "stream %.64s does not exist", save->stream);
		return;
	}
	if (!save->mirror && !streq(direct_call_machine(call), meshd->machine)) {
		direct_call_refuse(
			call, "other machines may request snapshots only of the local mirrors");
		return;
	}
	saved = saved_new(meshd->tracker, direct_call_machine(call), row->name, &failure);
	if (!saved) {
		direct_call_end(call, &failure, NULL);
		return;
	}
	saved->call = call;
	saved->copy = snapshot_save(meshd->bus, save->mirror ? meshd->machine : STORE_DOMAIN,
				    row->name, saved->fd, on_saved, saved);
	direct_call_own(call, on_cancelled, saved);
}

static struct saved *find_saved(const struct tracker *tracker, const char *id)
{
	for (struct map_item *i = NULL; (i = map_next(&tracker->saved, i));)
		if (streq(((struct saved *)i->value)->id, id))
			return i->value;
	return NULL;
}

char *saved_read(const struct tracker *tracker, const struct read_request *request,
		 struct failure *failure)
{
	const struct saved *saved = find_saved(tracker, request->id);
	_cleanup_free_ unsigned char *bytes = xmalloc(SAVED_CHUNK_BYTES);
	ssize_t size = saved ? pread(saved->fd, bytes, SAVED_CHUNK_BYTES, request->offset) : 0;

	if (size > 0)
		return saved_encode(bytes, (size_t)size);
	failure_set(failure, FAILURE_REFUSED, "repeat the command", "cannot read the snapshot: %s",
		    size < 0 ? strerror(errno)
		    : saved  ? "it is truncated"
			     : "it has expired, or a later one has replaced it");
	return NULL;
}

void saved_serve_read(struct meshd *meshd, struct direct_call *call, const void *request)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *data = saved_read(meshd->tracker, request, &failure);

	direct_call_end(call, data ? NULL : &failure, &(struct saved_chunk){ .data = data });
}
