/* Snapshots of the store's streams, and the requests that transfer snapshots through meshd. */
#include "lib/model/cluster/backup.h"

#include <sodium.h>

#include "lib/base/str.h"

#define SAVED_MAX_BYTES (1536ll << 20) /* maximum size of a store */
/* The limit leaves room for further generations after a restore. */
#define GENERATION_MAX (EPOCH_MAX / 2)

static void verbatim_copy(void *to, const void *from)
{
	*(json_t **)to = json_incref(*(json_t *const *)from);
}

static int verbatim_decode(const struct codec_value *value, void *at)
{
	*(json_t **)at = json_incref((json_t *)value->json);
	return 0;
}

static json_t *verbatim_encode(const void *at)
{
	return json_incref(*(json_t *const *)at);
}

static void verbatim_free(void *at)
{
	json_decrefp(at);
}

const struct codec_custom verbatim_custom = {
	.type = "any",
	.json_schema = "{}",
	.decode = verbatim_decode,
	.encode = verbatim_encode,
	.copy = verbatim_copy,
	.free = verbatim_free,
};

static const struct codec_field save_request_fields[] = {
	FIELD(struct save_request, stream, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct save_request, mirror, CODEC_BOOL),
	FIELD_END,
};
const struct codec_schema save_request_schema = SCHEMA(save_request);

static const struct codec_field saved_stream_fields[] = {
	FIELD(struct saved_stream, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct saved_stream, id, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct saved_stream, size, CODEC_INT, .max = SAVED_MAX_BYTES),
	FIELD(struct saved_stream, state, CODEC_CUSTOM, .custom = &verbatim_custom,
	      .flags = CODEC_REQUIRED),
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

static const struct codec_field backup_origin_fields[] = {
	FIELD(struct backup_origin, cluster, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct backup_origin, store, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "id of the store"),
	FIELD(struct backup_origin, generation, CODEC_INT, .max = GENERATION_MAX),
	FIELD(struct backup_origin, machine, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct backup_origin, version, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct backup_origin, since, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct backup_origin, generation_since, CODEC_STRING,
	      .note = "when the machine first saw this generation"),
	FIELD(struct backup_origin, configuration, CODEC_STRING, .note = "the text of ployz.conf"),
	FIELD_END,
};
const struct codec_schema backup_origin_schema = SCHEMA(backup_origin);

static const struct codec_field backup_record_fields[] = {
	FIELD(struct backup_record, subject, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct backup_record, value, CODEC_CUSTOM, .custom = &verbatim_custom,
	      .flags = CODEC_REQUIRED),
	FIELD_END,
};
const struct codec_schema backup_record_schema = SCHEMA(backup_record);

static const struct codec_field upload_request_fields[] = {
	FIELD(struct upload_request, upload, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "random id shared by all parts"),
	FIELD(struct upload_request, part, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .max = NAME_LENGTH_MAX, .note = "name of a stream, or " UPLOAD_RECORDS),
	FIELD(struct upload_request, offset, CODEC_INT, .max = SAVED_MAX_BYTES),
	FIELD(struct upload_request, data, CODEC_STRING, .note = "base64"),
	FIELD(struct upload_request, state, CODEC_CUSTOM, .custom = &verbatim_custom,
	      .note = "state of the stream; sent only in the last request of a part"),
	FIELD_KEY(struct upload_request, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR),
	FIELD_END,
};
const struct codec_schema upload_request_schema = SCHEMA(upload_request);

static const struct codec_field backup_ref_fields[] = {
	FIELD(struct backup_ref, cluster, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct backup_ref, store, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "id of the store"),
	FIELD(struct backup_ref, generation, CODEC_INT, .max = GENERATION_MAX),
	FIELD(struct backup_ref, upload, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_END,
};
const struct codec_schema backup_ref_schema = SCHEMA(backup_ref);

int64_t saved_number(const struct saved_stream *saved, const char *key)
{
	return saved ? json_integer_value(json_object_get(saved->state, key)) : 0;
}

char *saved_encode(const void *bytes, size_t size)
{
	return base64_text(bytes, size);
}

void *saved_decode(const char *data, size_t *ret_size)
{
	size_t length = strlen(data);
	_cleanup_free_ unsigned char *bytes = xmalloc(length + 1);

	if (!length || sodium_base642bin(bytes, length, data, length, NULL, ret_size, NULL,
					 sodium_base64_VARIANT_ORIGINAL) != 0)
		return NULL;
	return steal(bytes);
}
