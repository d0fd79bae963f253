/* Schemas of the requests that inspect and maintain the store. */
#include "lib/model/cluster/store.h"

static const struct codec_field stream_usage_fields[] = {
	FIELD(struct stream_usage, stream, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct stream_usage, bytes, CODEC_SIZE),
	FIELD(struct stream_usage, max_bytes, CODEC_SIZE),
	FIELD(struct stream_usage, messages, CODEC_INT),
	FIELD(struct stream_usage, last_sequence, CODEC_INT),
	FIELD(struct stream_usage, replicas, CODEC_INT),
	FIELD(struct stream_usage, alarm, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the stream has reached 80 % of its limit"),
	FIELD_END,
};
static const struct codec_schema stream_usage_schema = SCHEMA(stream_usage);

static const struct codec_field namespace_usage_fields[] = {
	FIELD_KEY(struct namespace_usage, ns, "namespace", CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct namespace_usage, bytes, CODEC_SIZE, .note = "total over all streams"),
	FIELD(struct namespace_usage, messages, CODEC_INT, .note = "total over all streams"),
	FIELD(struct namespace_usage, routes, CODEC_INT, .flags = CODEC_OMIT),
	FIELD(struct namespace_usage, slots, CODEC_INT, .flags = CODEC_OMIT),
	FIELD_END,
};
static const struct codec_schema namespace_usage_schema = SCHEMA(namespace_usage);

static const struct codec_field store_usage_request_fields[] = {
	FIELD(struct store_usage_request, brief, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "leave out the namespaces, whose sizes need a header of every entry"),
	FIELD(struct store_usage_request, namespaces, CODEC_STRV,
	      .note = "only these are searched for damage; none: all"),
	FIELD_END,
};
const struct codec_schema store_usage_request_schema = SCHEMA(store_usage_request);

static const struct codec_field store_usage_fields[] = {
	FIELD(struct store_usage, generation, CODEC_INT),
	FIELD_LIST(struct store_usage, streams, n_streams, CODEC_LIST, &stream_usage_schema),
	FIELD_LIST(struct store_usage, namespaces, n_namespaces, CODEC_LIST,
		   &namespace_usage_schema),
	FIELD(struct store_usage, error, CODEC_STRING, .note = "the store is damaged"),
	FIELD(struct store_usage, hint, CODEC_STRING, .note = "the next step for `error`"),
	FIELD_END,
};
const struct codec_schema store_usage_schema = SCHEMA(store_usage);

static const struct codec_field store_compact_request_fields[] = {
	FIELD(struct store_compact_request, keep, CODEC_INT, .flags = CODEC_REQUIRED, .min = 1,
	      .max = 256, .note = "number of entries to keep per subject"),
	FIELD_KEY(struct store_compact_request, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR),
	FIELD_END,
};
const struct codec_schema store_compact_request_schema = SCHEMA(store_compact_request);

static const struct codec_field store_reclaim_request_fields[] = {
	FIELD(struct store_reclaim_request, secrets, CODEC_BOOL,
	      .note = "compact only the secrets, however full their stream is"),
	FIELD_END,
};
const struct codec_schema store_reclaim_request_schema = SCHEMA(store_reclaim_request);

static const struct codec_field store_compacted_fields[] = {
	FIELD(struct store_compacted, bytes_before, CODEC_SIZE),
	FIELD(struct store_compacted, bytes_after, CODEC_SIZE),
	FIELD(struct store_compacted, messages_before, CODEC_INT),
	FIELD(struct store_compacted, messages_after, CODEC_INT),
	FIELD(struct store_compacted, nearly_full, CODEC_STRV,
	      .note = "the streams that are still nearly full"),
	FIELD(struct store_compacted, stores, CODEC_STRV,
	      .note = "the machines to ask instead, if this one runs no store"),
	FIELD_END,
};
const struct codec_schema store_compacted_schema = SCHEMA(store_compacted);

static const struct codec_field store_accept_request_fields[] = {
	FIELD_KEY(struct store_accept_request, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR),
	FIELD(struct store_accept_request, why, CODEC_STRING, .max = TEXT_MAX_WHY),
	FIELD(struct store_accept_request, force, CODEC_BOOL,
	      .note = "start a new generation even if meshd finds no error in the store"),
	FIELD_END,
};
const struct codec_schema store_accept_request_schema = SCHEMA(store_accept_request);

static const struct codec_field store_accepted_fields[] = {
	FIELD(struct store_accepted, generation, CODEC_INT, .note = "new generation"),
	FIELD_END,
};
const struct codec_schema store_accepted_schema = SCHEMA(store_accepted);
