/* Schemas of dnsd.lookups (pure). */
#include "lib/model/namespace/lookups.h"

static const struct codec_field lookups_request_fields[] = {
	FIELD_KEY(struct lookups_request, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct lookups_request, within_ms, CODEC_INT, .flags = CODEC_REQUIRED,
	      .max = INT64_MAX / 1000,
	      .note = "selects the lookups of this time before the request"),
	FIELD_END,
};
const struct codec_schema lookups_request_schema = SCHEMA(lookups_request);

static const struct codec_field lookups_fields[] = {
	FIELD(struct lookups, hosts, CODEC_STRV),
	FIELD_END,
};
const struct codec_schema lookups_schema = SCHEMA(lookups);
