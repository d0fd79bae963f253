/* Serves ployzctl's requests to download and upload stream snapshots. */
#include "meshd/integrity/integrity.h"
#include "meshd/meshd.h"
#include "meshd/quorum/quorum.h"

#define CONFIGURATION_MAX (64u * 1024)

static void answer_origin(struct bus_call *call, _unused_ void *request, void *userdata)
{
	const struct meshd *meshd = userdata;
	const struct marker *marker = meshd->marker;
	const char *path = meshd->config->daemon.config;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *now = time_format(time_now_usec()), *configuration = NULL;
	int r = file_read(path, CONFIGURATION_MAX, &configuration, NULL);

	if (r < 0 && r != -ENOENT)
		bus_call_failf(call, FAILURE_FAILED, "make the backup on another machine",
			       "cannot read %s: %s", path, strerror(-r));
	else if (require_good_store(meshd, &failure) < 0)
		bus_call_fail(call, &failure);
	else if (!marker->cluster)
		bus_call_failf(call, FAILURE_REFUSED, "make the backup on another machine",
			       "cannot back up the store: machine %s has no cluster name",
			       meshd->name);
	else
		bus_call_ok(call, &(struct backup_origin){
					  .cluster = marker->cluster,
					  .store = marker->store,
					  .generation = marker->generation,
					  .machine = meshd->name,
					  .version = (char *)PLOYZ_VERSION,
					  .since = now,
					  .generation_since = meshd->marker->since,
					  .configuration = configuration,
				  });
}

/* Every backup and every retention begins with this request. */
void backup_serve_origin(struct bus_call *call, _unused_ void *request, void *userdata)
{
	verify_then(userdata, VERIFY_LAST_ENTRIES, call, answer_origin);
}

static void on_saved(const struct failure *failure, json_t *state, void *userdata)
{
	struct saved *saved = userdata;

	snapshot_copy_free(steal(saved->copy));
	if (failure) {
		bus_call_failf(steal(saved->bus_call), (enum failure_code)failure->code,
			       "run `ployzctl status`", "cannot back up the store: %s",
			       failure->message);
		saved_free(saved);
	} else {
		const struct saved_stream answer = saved_describe(saved, state);

		bus_call_ok(steal(saved->bus_call), &answer);
	}
}

static void on_recounted(enum recount_result result, const char *leader, void *userdata)
{
	struct saved *saved = userdata;
	struct meshd *meshd = saved->tracker->meshd;
	const char *name = streams_rows[saved->stream].name;
	const bool replicated = meshd->tracker->note->current->n_seats > 1;
	_cleanup_free_ char *hint = replicated && leader
					    ? xasprintf("run `ployzctl store repair %s`", leader)
					    : xstrdup(NEXT_RECOVER);

	recount_free(steal(saved->recount));
	if (result != RECOUNT_DAMAGED) {
		saved->copy =
			snapshot_save(meshd->bus, STORE_DOMAIN, name, saved->fd, on_saved, saved);
		return;
	}
	if (!replicated && meshd->marker)
		repair_note_recount(meshd, saved->stream, true);
	bus_call_failf(
		steal(saved->bus_call), FAILURE_REFUSED, hint,
		"cannot back up the store: it is damaged, and cannot read some entries of %s",
		name);
	saved_free(saved);
}

static void save_stream(struct bus_call *call, void *request, void *userdata)
{
	struct meshd *meshd = userdata;
	const struct save_request *save = request;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct streams_row *row = streams_find(save->stream);
	struct saved *saved = NULL;

	if (row && !save->mirror)
		saved = saved_new(meshd->tracker, "/backup", save->stream, &failure);
	else
		failure_set(&failure, FAILURE_INVALID, NULL,
			    "cannot save %.64s: it is not a stream of the store", save->stream);
	if (!saved) {
		bus_call_fail(call, &failure);
		return;
	}
	saved->bus_call = call;
	saved->stream = (enum streams_id)(row - streams_rows);
	saved->recount = recount_start(meshd, saved->stream, on_recounted, saved);
}

/* A snapshot copies damaged entries too. PLOYZ_INTENT is the first stream of a backup. */
void backup_serve_save(struct bus_call *call, void *request, void *userdata)
{
	const struct save_request *save = request;

	if (streq(save->stream, STREAM_INTENT))
		verify_then(userdata, VERIFY_ALL_ENTRIES, call, save_stream);
	else
		save_stream(call, request, userdata);
}

void backup_serve_read(struct bus_call *call, void *request, void *userdata)
{
	struct meshd *meshd = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *data = saved_read(meshd->tracker, request, &failure);

	saved_renew(meshd->tracker);
	if (data)
		bus_call_ok(call, &(struct saved_chunk){ .data = data });
	else
		bus_call_fail(call, &failure);
}

/* Only the operator who uploaded a backup can restore it. */
static char *upload_owner(const char *operator_, const char *upload)
{
	return xasprintf("/%s/%s", operator_ ? operator_ : "", upload);
}

const struct saved *backup_uploaded(const struct tracker *tracker, const struct quorum_order *order,
				    const char *part)
{
	_cleanup_free_ char *owner = upload_owner(order->operator_, order->backup->upload);
	const struct saved *saved = saved_get(tracker, owner, part);

	return saved && saved->state ? saved : NULL;
}

static int take_chunk(struct tracker *tracker, const struct upload_request *upload,
		      struct failure *failure)
{
	_cleanup_free_ char *owner = upload_owner(upload->operator_, upload->upload);
	struct saved *saved = saved_get(tracker, owner, upload->part);
	size_t size = 0;
	_cleanup_free_ void *bytes = upload->data ? saved_decode(upload->data, &size) : NULL;
	int r;

	if ((upload->data && !bytes) ||
	    (!streams_find(upload->part) && !streq(upload->part, UPLOAD_RECORDS)))
		return failure_set(failure, FAILURE_INVALID, NULL,
				   "cannot upload %s: it is not part of a backup", upload->part);
	if (!saved)
		saved = saved_new(tracker, owner, upload->part, failure);
	if (!saved)
		return -EIO;
	if (saved->state || saved_describe(saved, NULL).size != upload->offset)
		return failure_set(failure, FAILURE_FAILED, "repeat the command",
				   "cannot upload %s: the upload was interrupted", upload->part);
	r = fd_write(saved->fd, bytes, size);
	if (r < 0) {
		saved_free(saved);
		return failure_set(failure, FAILURE_FAILED, failure_write_hint(r),
				   "cannot upload %s to %s: %s", upload->part,
				   tracker->meshd->config->daemon.state, strerror(-r));
	}
	saved->state = json_incref(upload->state);
	saved_renew(tracker);
	return 0;
}

void backup_serve_upload(struct bus_call *call, void *request, void *userdata)
{
	struct meshd *meshd = userdata;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (take_chunk(meshd->tracker, request, &failure) < 0)
		bus_call_fail(call, &failure);
	else
		bus_call_ok(call, NULL);
}
