/* The schemas of a volume's earlier states. */
#include "lib/model/namespace/timeline.h"

#include "lib/base/str.h"

#define NUMBER(member, note_)                                                          \
	FIELD(struct moment, member, CODEC_INT, .flags = CODEC_OMIT, .max = INT64_MAX, \
	      .note = note_)

static const struct codec_field moment_fields[] = {
	FIELD(struct moment, generation, CODEC_INT, .flags = CODEC_REQUIRED, .min = 1,
	      .max = EPOCH_MAX, .note = "of the standby that had this state"),
	NUMBER(epoch, "of the deploy that took it"),
	NUMBER(revision, "the revision that was committed"),
	NUMBER(bytes, "its disk space"),
	NUMBER(inodes, "its inodes"),
	FIELD(struct moment, taken, CODEC_STRING, .max = 40),
	FIELD(struct moment, until, CODEC_STRING, .max = 40,
	      .note = "when the volume was last found unchanged"),
	NUMBER(undo_bytes, "what is stored for it; absent: a standby has it"),
	FIELD(struct moment, precedes_migration, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it is the last state before a migration"),
	FIELD(struct moment, precedes_emptying, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the volume has then lost more than half of its data"),
	FIELD(struct moment, digest, CODEC_STRING, .max = 64, .note = "not sent"),
	FIELD(struct moment, contents, CODEC_STRING, .max = 64, .note = "not sent"),
	FIELD(struct moment, seed, CODEC_STRING, .max = 16, .note = "not sent"),
	FIELD_END,
};
const struct codec_schema moment_schema = SCHEMA(moment);

static const struct codec_field timeline_fields[] = {
	FIELD_KEY(struct timeline, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct timeline, volume, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_LIST(struct timeline, moments, n_moments, CODEC_LIST, &moment_schema,
		   .note = "the oldest is first"),
	FIELD(struct timeline, ended, CODEC_STRING,
	      .note = "why earlier states were lost before their time"),
	FIELD(struct timeline, ended_at, CODEC_STRING, .max = 40),
	FIELD_END,
};
const struct codec_schema timeline_schema = SCHEMA(timeline);

const struct moment *timeline_find(const struct timeline *timeline, int64_t generation)
{
	for (size_t i = 0; timeline && i < timeline->n_moments; i++)
		if (timeline->moments[i].generation == generation)
			return &timeline->moments[i];
	return nullptr;
}

size_t timeline_count_stored(const struct timeline *timeline)
{
	size_t count = 0;

	while (count + 1 < timeline->n_moments && timeline->moments[count].undo_bytes)
		count++;
	return count;
}
