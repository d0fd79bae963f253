/* Saved: snapshots of streams in unnamed files, kept until another machine has read them. */
#include "meshd/meshd.h"

#include <sodium.h>
#include <unistd.h>

#define CHUNK_BYTES (512u * 1024)

static const struct codec_field save_request_fields[] = {
	FIELD(struct save_request, stream, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct save_request, mirror, CODEC_BOOL),
	FIELD_END,
};
const struct codec_schema save_request_schema = SCHEMA(save_request);

static const struct codec_field saved_stream_fields[] = {
	FIELD(struct saved_stream, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct saved_stream, id, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct saved_stream, size, CODEC_INT, .max = FILE_STORE_MAX_BYTES),
	FIELD(struct saved_stream, state, CODEC_JSON, .flags = CODEC_REQUIRED),
	FIELD_END,
};
const struct codec_schema saved_stream_schema = SCHEMA(saved_stream);

static const struct codec_field read_request_fields[] = {
	FIELD(struct read_request, id, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct read_request, offset, CODEC_INT),
	FIELD_END,
};
const struct codec_schema read_request_schema = SCHEMA(read_request);

static const struct codec_field saved_chunk_fields[] = {
	FIELD(struct saved_chunk, data, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_END,
};
const struct codec_schema saved_chunk_schema = SCHEMA(saved_chunk);

struct saved {
	struct seating *seating;
	char *key, *id;
	int fd;
	struct timer *expiry;
	struct snapshot_copy *copy; /* NULL: it is complete */
	struct direct_call *call;   /* that waits for it, or NULL */
};

static void saved_free(void *userdata)
{
	struct saved *saved = userdata;

	if (saved->call) {
		direct_call_own(saved->call, NULL, NULL);
		direct_call_refuse(saved->call, "the snapshot was cancelled");
	}
	map_remove(&saved->seating->saved, saved->key);
	snapshot_copy_free(saved->copy);
	timer_free(saved->expiry);
	close(saved->fd);
	free(saved->key);
	free(saved->id);
	free(saved);
}

void saved_free_all(struct seating *seating)
{
	for (struct map_item *i = NULL; (i = map_next(&seating->saved, i));)
		saved_free(i->value);
	map_clear(&seating->saved, NULL);
}

/* Each machine has at most one snapshot of a stream here: a new one replaces it. */
static struct saved *saved_new(struct seating *seating, const char *machine, const char *stream,
			       int fd)
{
	struct saved *saved = xcalloc(1, sizeof(*saved));

	saved->seating = seating;
	saved->key = xasprintf("%s %s", machine, stream);
	saved->id = id_new();
	saved->fd = fd;
	saved->expiry = timer_new(seating->meshd->loop, saved_free, saved);
	timer_arm(saved->expiry, 2 * TRANSFER_USEC);
	if (map_get(&seating->saved, saved->key))
		saved_free(map_get(&seating->saved, saved->key));
	map_put(&seating->saved, saved->key, saved);
	return saved;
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
	const struct saved_stream answer = {
		.machine = (char *)saved->seating->meshd->machine,
		.id = saved->id,
		.size = lseek(saved->fd, 0, SEEK_END),
		.state = state,
	};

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
	int fd;

	if (!row || (save->mirror && !row->mirrored)) {
		direct_call_refuse(call, "stream %.64s does not exist", save->stream);
		return;
	}
	fd = snapshot_file(meshd->config->daemon.state, &failure);
	if (fd < 0) {
		direct_call_end(call, &failure, NULL);
		return;
	}
	saved = saved_new(meshd->seating, direct_call_machine(call), row->name, fd);
	saved->call = call;
	saved->copy = snapshot_save(meshd->bus, save->mirror ? meshd->machine : STORE_DOMAIN,
				    row->name, fd, on_saved, saved);
	direct_call_own(call, on_cancelled, saved);
}

static struct saved *find_saved(const struct seating *seating, const char *id)
{
	for (struct map_item *i = NULL; (i = map_next(&seating->saved, i));)
		if (streq(((struct saved *)i->value)->id, id))
			return i->value;
	return NULL;
}

void saved_serve_read(struct meshd *meshd, struct direct_call *call, const void *request)
{
	const size_t room = sodium_base64_ENCODED_LEN(CHUNK_BYTES, sodium_base64_VARIANT_ORIGINAL);
	const struct read_request *read = request;
	const struct saved *saved = find_saved(meshd->seating, read->id);
	_cleanup_free_ unsigned char *bytes = xmalloc(CHUNK_BYTES);
	_cleanup_free_ char *text = xmalloc(room);
	ssize_t size = saved ? pread(saved->fd, bytes, CHUNK_BYTES, read->offset) : 0;

	if (size <= 0) {
		direct_call_refuse(call, "cannot read the snapshot: %s",
				   size < 0 ? strerror(errno)
				   : saved  ? "it is truncated"
					    : "it has expired");
		return;
	}
	sodium_bin2base64(text, room, bytes, (size_t)size, sodium_base64_VARIANT_ORIGINAL);
	direct_call_end(call, NULL, &(struct saved_chunk){ .data = text });
}
