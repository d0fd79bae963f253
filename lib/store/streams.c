/* Defines the limits of each stream and builds its JetStream configuration (pure). */
#include "lib/store/streams.h"

#include <stdlib.h>

#include "lib/base/str.h"
#include "lib/bus/subjects.h"
#include "lib/codec/codec.h"
#include "lib/model/cluster/secret.h"

#define HEALTH "$HEALTH."

/* The ordered consumers of standard NATS clients request this inactivity threshold, and fail if the
 * stream's limit is lower. */
#define MIRROR_INACTIVE_USEC (5ull * 60 * 1000000)
#define DAY_USEC (24ull * 3600 * 1000000)

const struct streams_row streams_rows[STREAMS_COUNT] = {
	[STREAMS_INTENT] = { STREAM_INTENT, INTENT_ALL, 256, 256ull << 20, 0, false, true,
			     .max_entry = 1ull << 20 },
	/* Readers use only the last entry of each subject. The earlier entries let a disconnected
	 * local mirror catch up: a mirror stalls if the store drops an entry before the mirror has
	 * received it. */
	[STREAMS_FACTS] = { STREAM_FACTS, FACTS_ALL, 16, 256ull << 20, 0, false, true,
			    .max_entry = 2ull << 20 },
	[STREAMS_MANIFESTS] = { STREAM_MANIFESTS, MANIFESTS_ALL, 64, 256ull << 20, 0, false, true,
				.max_entry = 1ull << 20 },
	/* Each entry contains all retained versions; earlier entries are kept only so that mirrors
	 * can catch up. */
	[STREAMS_SECRETS] = { STREAM_SECRETS, SECRETS_ALL, 16, 256ull << 20, 0, false, true,
			      .max_entry = SECRET_ENTRY_MAX },
	[STREAMS_STATUS] = { STREAM_STATUS, STATUS_ALL, 1, 128ull << 20, 90 * DAY_USEC, true, false,
			     .max_entry = 1ull << 20 },
	[STREAMS_LEASES] = { "KV_" BUCKET_LEASES, "$KV." BUCKET_LEASES ".>", 1, 16ull << 20, 0,
			     false, false, .max_entry = 16ull << 10 },
};

/* Settings shared by the store and the mirrors. Rollup headers are forbidden: permissions do not
 * cover headers, and `Nats-Rollup: all` on one subject would erase a whole stream. */
static json_t *common(const struct streams_row *row, uint64_t inactive_usec)
{
	json_t *config = json_pack("{s:s, s:s, s:s, s:b, s:b, s:b}", "name", row->name, "storage",
				   "file", "retention", "limits", "deny_delete", 1, "deny_purge", 1,
				   "allow_rollup_hdrs", 0);

	json_object_set_new(
		config, "consumer_limits",
		json_pack("{s:I}", "inactive_threshold", (json_int_t)inactive_usec * 1000));
	if (row->per_subject)
		json_object_set_new(config, "max_msgs_per_subject", json_integer(row->per_subject));
	return config;
}

json_t *streams_config(enum streams_id id, int replicas, int64_t generation, const char *store)
{
	const struct streams_row *row = &streams_rows[id];
	_cleanup_free_ char *subject = subject_to_store(row->subject);
	json_t *config = common(row, STREAMS_INACTIVE_USEC);

	json_object_set_new(config, "subjects", json_pack("[s]", subject));
	json_object_set_new(config, "max_bytes", json_integer((json_int_t)row->max_bytes));
	if (row->max_entry)
		json_object_set_new(config, "max_msg_size",
				    json_integer((json_int_t)row->max_entry));
	json_object_set_new(config, "discard", json_string(row->discard_old ? "old" : "new"));
	json_object_set_new(config, "num_replicas", json_integer(replicas));
	json_object_set_new(config, "allow_direct", json_false());
	if (row->max_age_usec)
		json_object_set_new(config, "max_age",
				    json_integer((json_int_t)row->max_age_usec * 1000));
	streams_mark(config, generation, store);
	return config;
}

void streams_mark(json_t *config, int64_t generation, const char *store)
{
	_cleanup_free_ char *number = xasprintf("%lld", (long long)generation);
	json_t *metadata = json_object_get(config, "metadata");

	if (!metadata) {
		metadata = json_object();
		json_object_set_new(config, "metadata", metadata);
	}
	json_object_set_new(metadata, STREAMS_GENERATION, json_string(number));
	json_object_set_new(metadata, STREAMS_STORE, json_string(store));
}

json_t *streams_mirror_config(enum streams_id id)
{
	const struct streams_row *row = &streams_rows[id];
	json_t *config = common(row, MIRROR_INACTIVE_USEC);

	json_object_set_new(config, "num_replicas", json_integer(1));
	json_object_set_new(config, "mirror",
			    json_pack("{s:s, s:{s:s, s:s}}", "name", row->name, "external", "api",
				      "$JS." STORE_DOMAIN ".API", "deliver", ""));
	return config;
}

static const char *metadata_get(const json_t *info, const char *key)
{
	const json_t *config = json_object_get(info, "config");

	return json_string_value(json_object_get(json_object_get(config, "metadata"), key));
}

int64_t streams_generation(const json_t *info)
{
	const char *text = metadata_get(info, STREAMS_GENERATION);
	int64_t generation;

	return text && int_parse(text, 1, EPOCH_MAX, &generation) == 0 ? generation : 0;
}

const char *streams_store(const json_t *info)
{
	return metadata_get(info, STREAMS_STORE);
}

const char *streams_reread(const json_t *info)
{
	const char *value = metadata_get(info, STREAMS_REREAD);

	return value ? value : "";
}

bool streams_is_updated(const json_t *info)
{
	return metadata_get(info, STREAMS_UPDATED) != NULL;
}

const struct streams_row *streams_find(const char *name)
{
	for (size_t i = 0; i < STREAMS_COUNT; i++)
		if (streq(streams_rows[i].name, name))
			return &streams_rows[i];
	return NULL;
}

bool stream_alarm(uint64_t bytes, uint64_t max_bytes)
{
	return max_bytes && bytes >= max_bytes / 100 * STREAM_ALARM_PERCENT;
}

char *streams_paused_subject(enum streams_id id)
{
	_cleanup_free_ char *subject = xasprintf(PAUSED_PREFIX "%s", streams_rows[id].name);

	return subject_to_store(subject);
}

void streams_pause(json_t *config, enum streams_id id, bool paused)
{
	_cleanup_free_ char *subject =
		paused ? streams_paused_subject(id) : subject_to_store(streams_rows[id].subject);

	json_object_set_new(config, "subjects", json_pack("[s]", subject));
}

bool streams_is_paused(const json_t *config)
{
	const char *subject =
		json_string_value(json_array_get(json_object_get(config, "subjects"), 0));

	return subject && str_starts(subject_from_store(subject), PAUSED_PREFIX);
}

char *stream_health_subject(const char *domain)
{
	return xasprintf(HEALTH "%s", domain);
}
