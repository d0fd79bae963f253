/* Rebuilds a local mirror from a snapshot of the store's stream.
 *
 * In nats-server 2.10, a mirror checks each entry's compare-and-set header against its own content.
 * If the mirror lacks an earlier entry that the stream has dropped, the mirror stops permanently at
 * that point. A mirror of a non-empty stream is therefore restored from a snapshot, after which it
 * follows the stream again. The old mirror is deleted only after the snapshot is complete. */
#include "meshd/store/store.h"
#include "meshd/meshd.h"

#include <sodium.h>
#include <unistd.h>

struct rebuilding {
	struct meshd *meshd;
	enum streams_id id;
	int fd;
	json_t *config; /* the mirror's config, with the generation from before the snapshot */
	json_t *state;	/* the snapshot's StreamState */
	struct snapshot_copy *copy;
	struct bus_request *request;
};

void rebuild_free(struct meshd *meshd)
{
	struct rebuilding *rebuilding = steal(meshd->rebuilding);

	if (!rebuilding)
		return;
	snapshot_copy_free(rebuilding->copy);
	bus_request_cancelp(&rebuilding->request);
	if (rebuilding->fd >= 0)
		close(rebuilding->fd);
	json_decref(rebuilding->config);
	json_decref(rebuilding->state);
	free(rebuilding);
}

/* nats-server makes one snapshot of a stream at a time and refuses concurrent requests. After a
 * migration all machines request one at once, so their retries must be spread out. */
static uint64_t retry_usec(void)
{
	crypto_prepare();
	return WATCH_ERROR_USEC / 4 + randombytes_uniform(WATCH_ERROR_USEC);
}

static void finish(const struct failure *failure, _unused_ json_t *state, void *userdata)
{
	struct rebuilding *rebuilding = userdata;
	struct meshd *meshd = rebuilding->meshd;
	const char *name = streams_rows[rebuilding->id].name;

	meshd->bus_too_old = failure && failure->code == FAILURE_INVALID;
	if (failure)
		log_warning("cannot rebuild the local mirror of %s: %s; retrying", name,
			    failure->message);
	else
		log_info("rebuilt the local mirror of %s from the store", name);
	if (!failure)
		meshd->audits.holes[rebuilding->id] = false;
	rebuild_free(meshd);
	/* Cancel a poll that may have seen the mirror as absent; its result would trigger another
	 * rebuild. */
	if (!failure)
		poll_cancel(steal(meshd->polling));
	poll_within(meshd, failure ? retry_usec() : 0);
}

static void on_deleted(const struct failure *failure, void *userdata)
{
	struct rebuilding *rebuilding = userdata;
	const struct meshd *meshd = rebuilding->meshd;

	rebuilding->request = NULL;
	if (failure && failure->code != FAILURE_NOT_FOUND)
		finish(failure, NULL, rebuilding);
	else
		rebuilding->copy =
			snapshot_restore(meshd->bus, meshd->machine, rebuilding->config,
					 rebuilding->state, rebuilding->fd, finish, rebuilding);
}

static void on_saved(const struct failure *failure, json_t *state, void *userdata)
{
	struct rebuilding *rebuilding = userdata;

	snapshot_copy_free(steal(rebuilding->copy));
	if (failure) {
		finish(failure, NULL, rebuilding);
		return;
	}
	rebuilding->state = json_incref(state);
	stream_manage(rebuilding->meshd->bus, rebuilding->meshd->machine, STREAM_DELETE,
		      streams_rows[rebuilding->id].name, NULL, on_deleted, rebuilding,
		      &rebuilding->request);
}

void rebuild_start(struct meshd *meshd, enum streams_id id)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct rebuilding *rebuilding = xcalloc(1, sizeof(*rebuilding));

	meshd->rebuilding = rebuilding;
	rebuilding->meshd = meshd;
	rebuilding->id = id;
	rebuilding->config = operations_mirror_config(meshd, id);
	rebuilding->fd = snapshot_file(meshd->config->daemon.state, &failure);
	if (rebuilding->fd < 0)
		finish(&failure, NULL, rebuilding);
	else
		rebuilding->copy = snapshot_save(meshd->bus, STORE_DOMAIN, streams_rows[id].name,
						 rebuilding->fd, on_saved, rebuilding);
}

bool rebuild_is_of(const struct meshd *meshd, enum streams_id id)
{
	return meshd->rebuilding && meshd->rebuilding->id == id;
}
