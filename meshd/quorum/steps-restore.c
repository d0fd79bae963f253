/* Steps of a restore: a recovery whose source is a backup that an operator has uploaded. */
#include "meshd/quorum/change.h"

#include <unistd.h>

/* Limits per attempt. The store fsyncs each entry and must acknowledge all of them within
 * STORE_ASK_USEC. */
#define RECORDS_MAX 64
#define RECORDS_MAX_BYTES BUS_PAYLOAD_MAX

static enum step_result lacks(struct change *change, const char *part)
{
	step_wait(change, "the upload of %s is incomplete or has expired", part);
	return STEP_FAILED;
}

/* The leases start empty, as after a recovery: the old leases belong to an earlier generation. */
static enum step_result take_uploads(struct change *change)
{
	for (size_t i = 0; i < STREAMS_COUNT; i++) {
		const struct saved *saved =
			backup_uploaded(change->tracker, change->order, streams_rows[i].name);
		struct saved_stream stream;

		if (i == STREAMS_LEASES)
			continue;
		if (!saved)
			return lacks(change, streams_rows[i].name);
		stream = saved_describe(saved, saved->state);
		change->streams[i].saved = codec_copy(&saved_stream_schema, &stream);
	}
	return STEP_DONE;
}

static bool append_line(struct change *change, const char *line, size_t size)
{
	_cleanup_(backup_record_freep) struct backup_record *record = NULL;
	_cleanup_free_ char *subject = NULL;
	int r = codec_parse(&backup_record_schema, line, size, CODEC_LENIENT, (void **)&record,
			    NULL);

	if (r < 0)
		return false;
	subject = subject_to_store(record->subject);
	batch_request(change->batch, step_admin(change), subject, NULL, steal(record->value));
	return true;
}

/* A repeated attempt may append the same records twice. This is harmless, because each record holds
 * the complete state of its subject and the store has no other writer yet. */
static void ask_amend(struct change *change)
{
	const struct saved *saved = backup_uploaded(change->tracker, change->order, UPLOAD_RECORDS);
	_cleanup_free_ char *text = xmalloc(RECORDS_MAX_BYTES);
	ssize_t size = saved ? pread(saved->fd, text, RECORDS_MAX_BYTES, change->amended) : 0;

	change->amending = 0;
	while (change->amending < size && change->batch->count < RECORDS_MAX) {
		const char *line = text + change->amending;
		const char *end = memchr(line, '\n', (size_t)(size - change->amending));

		if (!end || !append_line(change, line, (size_t)(end - line)))
			return;
		change->amending = end + 1 - text;
	}
}

static enum step_result judge_amended(struct change *change)
{
	const struct saved *saved = backup_uploaded(change->tracker, change->order, UPLOAD_RECORDS);

	if (step_answered(change) != STEP_DONE)
		return STEP_REPEAT;
	change->amended += change->amending;
	if (saved && change->amended == saved_describe(saved, NULL).size)
		return STEP_DONE;
	return change->amending ? step_wait(change, "the store is writing the records too slowly")
				: lacks(change, "the records");
}

const struct step step_uploads = {
	.name = "uploads",
	.what = "check the upload",
	.judge = take_uploads,
	.limit_usec = STEP_USEC,
};
const struct step step_amend = {
	.name = "amend",
	.what = "update machines, operators and secrets",
	.ask = ask_amend,
	.judge = judge_amended,
	.limit_usec = TRANSFER_USEC,
};
