/* Loads a stream's snapshot into this machine's next-generation store, reports that store's
 * state, and flushes its files to disk. */
#include "meshd/meshd.h"
#include "meshd/quorum/quorum.h"

#include "lib/daemon/flush.h"
#include "meshd/tracker/tracker.h"

static const struct codec_field load_request_fields[] = {
	FIELD(struct load_request, config, CODEC_CUSTOM, .custom = &verbatim_custom,
	      .flags = CODEC_REQUIRED),
	FIELD(struct load_request, saved, CODEC_POINTER, .schema = &saved_stream_schema),
	FIELD_END,
};
const struct codec_schema load_request_schema = SCHEMA(load_request);

struct loading {
	struct meshd *meshd;
	struct direct_call *call;
	const struct load_request *load;
	const char *stream;
	struct bus *store;
	int fd;
	int64_t size; /* bytes received */
	struct direct_request *reading;
	struct bus_request *request;
	struct snapshot_copy *copy;
};

/* Only the coordinator may load data into a store, and only while that store is not in use yet. */
static bool is_permitted(struct tracker *tracker, struct direct_call *call)
{
	if (streq(direct_call_machine(call), tracker->note->coordinator) &&
	    tracker_served(tracker) == tracker->note->next && tracker_server_runs(tracker))
		return true;
	direct_call_refuse(call, "no store of the next generation is running");
	return false;
}

static void loading_free(void *userdata)
{
	struct loading *loading = userdata;

	direct_cancel(loading->reading);
	bus_request_cancelp(&loading->request);
	snapshot_copy_free(loading->copy);
	bus_free(loading->store);
	if (loading->fd >= 0)
		close(loading->fd);
	free(loading);
}

static void on_restored(const struct failure *failure, json_t *state, void *userdata)
{
	struct loading *loading = userdata;
	const struct stream_view view = {
		.stream = (char *)loading->stream,
		.sequence = json_integer_value(json_object_get(state, "last_seq")),
		.messages = json_integer_value(json_object_get(state, "messages")),
	};

	direct_call_end(loading->call, failure, &view);
}

/* Reports a failure that occurred before the restore began; the request may safely be repeated. */
static void fail_early(struct loading *loading, const struct failure *failure)
{
	struct failure early = *failure;

	early.code = FAILURE_NOT_READY;
	direct_call_end(loading->call, &early, NULL);
}

static void on_created(const struct failure *failure, void *userdata)
{
	struct loading *loading = userdata;

	loading->request = NULL;
	if (failure)
		fail_early(loading, failure);
	else
		on_restored(NULL, NULL, loading);
}

static void create_stream(struct loading *loading)
{
	const struct load_request *load = loading->load;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (operations_connect(loading->meshd, USER_ADMIN, &loading->store, &failure) < 0)
		fail_early(loading, &failure);
	else if (load->saved)
		loading->copy =
			snapshot_restore(loading->store, STORE_DOMAIN, load->config,
					 load->saved->state, loading->fd, on_restored, loading);
	else
		stream_manage(loading->store, STORE_DOMAIN, STREAM_CREATE, loading->stream,
			      load->config, on_created, loading, &loading->request);
}

static void read_more(struct loading *loading);

static int write_chunk(struct loading *loading, const char *text)
{
	size_t size;
	_cleanup_free_ void *bytes = saved_decode(text, &size);

	if (!bytes)
		return -EBADMSG;
	loading->size += (int64_t)size;
	return fd_write(loading->fd, bytes, size);
}

static void on_chunk(const struct failure *failure, void *answer, void *userdata)
{
	_cleanup_(saved_chunk_freep) struct saved_chunk *chunk = answer;
	struct loading *loading = userdata;
	int r = failure ? 0 : write_chunk(loading, chunk->data);

	loading->reading = NULL;
	if (failure)
		fail_early(loading, failure);
	else if (r < 0)
		direct_call_refuse(loading->call, "cannot write the snapshot of %s: %s",
				   loading->stream, strerror(-r));
	else
		read_more(loading);
}

static void read_more(struct loading *loading)
{
	struct tracker *tracker = loading->meshd->tracker;
	const struct saved_stream *saved = loading->load->saved;

	if (saved && loading->size < saved->size)
		loading->reading = direct_ask(
			tracker->direct, saved->machine, DIRECT_READ,
			&(struct read_request){ .id = saved->id, .offset = loading->size },
			PROBE_USEC, on_chunk, loading);
	else if (is_permitted(tracker, loading->call))
		create_stream(loading);
}

void load_serve(struct meshd *meshd, struct direct_call *call, const void *request)
{
	const struct load_request *load = request;
	const struct streams_row *row =
		streams_find(json_string_value(json_object_get(load->config, "name")));
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct loading *loading;

	if (!is_permitted(meshd->tracker, call))
		return;
	if (!row) {
		direct_call_refuse(call, "the request does not name one of the store's streams");
		return;
	}
	loading = xmalloc(sizeof(*loading));
	*loading = (struct loading){
		.meshd = meshd,
		.call = call,
		.load = load,
		.stream = row->name,
		.fd = snapshot_file(meshd->config->daemon.state, &failure),
	};
	direct_call_own(call, loading_free, loading);
	if (loading->fd < 0)
		direct_call_end(call, &failure, NULL);
	else
		read_more(loading);
}

/* --- inspecting */

static const struct codec_field load_report_fields[] = {
	FIELD(struct load_report, syncs, CODEC_BOOL),
	FIELD_LIST(struct load_report, streams, n_streams, CODEC_LIST, &stream_view_schema),
	FIELD_END,
};
const struct codec_schema load_report_schema = SCHEMA(load_report);

struct inspection {
	struct direct_call *call;
	struct bus *store;
	struct batch *batch;
};

static void inspection_free(void *userdata)
{
	struct inspection *inspection = userdata;

	batch_free(inspection->batch);
	bus_free(inspection->store);
	free(inspection);
}

static void on_inspected(void *userdata)
{
	struct inspection *inspection = userdata;
	const json_t *jsz = inspection->batch->items[0]->json;
	_cleanup_(load_report_freep) struct load_report *report = codec_new(&load_report_schema);

	report->syncs = replicas_syncs(jsz);
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		int64_t sequence = replicas_sequence(jsz, streams_rows[i].name);

		if (sequence >= 0)
			*array_add(report->streams, report->n_streams) = (struct stream_view){
				.stream = xstrdup(streams_rows[i].name),
				.sequence = sequence,
			};
	}
	direct_call_end(inspection->call, batch_failure(inspection->batch), report);
}

void load_serve_inspect(struct meshd *meshd, struct direct_call *call, _unused_ const void *request)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct inspection *inspection;

	if (!is_permitted(meshd->tracker, call))
		return;
	inspection = xcalloc(1, sizeof(*inspection));
	inspection->call = call;
	direct_call_own(call, inspection_free, inspection);
	if (operations_connect(meshd, USER_SYSTEM, &inspection->store, &failure) < 0) {
		direct_call_end(call, &failure, NULL);
		return;
	}
	inspection->batch = batch_new(meshd, on_inspected, inspection);
	batch_request(inspection->batch, inspection->store, SYSTEM_JSZ, NULL, replicas_request());
}

/* --- flushing */

/* nats-server does not sync the files of a restored stream, and meshd cannot open them. meshd
 * therefore syncs their file system. */

static void on_flushed(int error, void *call)
{
	if (error)
		direct_call_refuse(call, "cannot flush the store to disk: %s", strerror(-error));
	else
		direct_call_end(call, NULL, NULL);
}

static void release_flush(void *flush)
{
	flush_free(flush);
}

/* After a power cut, the server may have lost some of the entries that it received. */
static bool is_uninterrupted(const struct tracker *tracker, struct direct_call *call)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (tracker->note->next->generation != tracker->inherited)
		return true;
	failure_set(&failure, FAILURE_STALE, NULL,
		    "meshd was restarted during the migration, so the store may have lost entries");
	direct_call_end(call, &failure, NULL);
	return false;
}

void load_serve_flush(struct meshd *meshd, struct direct_call *call, _unused_ const void *request)
{
	struct flush *flush = NULL;
	int r;

	if (!is_permitted(meshd->tracker, call) || !is_uninterrupted(meshd->tracker, call))
		return;
	r = flush_start(meshd->loop, meshd->config->store_data, on_flushed, call, &flush);
	if (r < 0)
		on_flushed(r, call);
	else
		direct_call_own(call, release_flush, flush);
}
