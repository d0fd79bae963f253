/* Schemas of leased.records. */
#include "lib/model/namespace/record-index.h"

static const struct codec_field record_index_request_fields[] = {
	FIELD(struct record_index_request, history, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "also list the recent deploys that have ended"),
	FIELD_KEY(struct record_index_request, ns, "namespace", CODEC_STRING,
		  .note = "list only the history of this namespace"),
	FIELD(struct record_index_request, releases, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "also list each namespace's last release, if it has failed"),
	FIELD(struct record_index_request, counts, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "fill `settled`"),
	FIELD_END,
};
const struct codec_schema record_index_request_schema = SCHEMA(record_index_request);

static const struct codec_field record_position_fields[] = {
	FIELD(struct record_position, sequence, CODEC_INT, .note = "in PLOYZ_STATUS"),
	FIELD_END,
};
static const struct codec_schema record_position_schema = SCHEMA(record_position);

static const struct codec_field record_count_fields[] = {
	FIELD_KEY(struct record_count, ns, "namespace", CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct record_count, phase, CODEC_ENUM, .names = deploy_phase_names),
	FIELD(struct record_count, count, CODEC_INT),
	FIELD(struct record_count, at, CODEC_STRING, .note = "of the last record"),
	FIELD_END,
};
static const struct codec_schema record_count_schema = SCHEMA(record_count);

static const struct codec_field record_index_fields[] = {
	FIELD(struct record_index, generation, CODEC_INT, .note = "of the store"),
	FIELD(struct record_index, through, CODEC_INT,
	      .note = "the last sequence of PLOYZ_STATUS that the index covers"),
	FIELD_LIST(struct record_index, records, n_records, CODEC_LIST, &record_position_schema),
	FIELD_LIST(struct record_index, settled, n_settled, CODEC_LIST, &record_count_schema),
	FIELD_END,
};
const struct codec_schema record_index_schema = SCHEMA(record_index);

bool record_is_settled(const struct deploy *record)
{
	return record->phase == DEPLOY_DONE || deploy_has_failed(record);
}
