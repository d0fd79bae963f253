/* The schemas of the question which layers a machine has. */
#include "lib/model/transfer/layers.h"

#define LAYERS_FIELD(type) \
	FIELD(type, layers, CODEC_STRV, .note = "digests without compression, lowest first")

static const struct codec_field layers_query_fields[] = {
	LAYERS_FIELD(struct layers_query),
	FIELD_END,
};
const struct codec_schema layers_query_schema = SCHEMA(layers_query);

static const struct codec_field own_layers_query_fields[] = {
	FIELD_KEY(struct own_layers_query, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	LAYERS_FIELD(struct own_layers_query),
	FIELD_END,
};
const struct codec_schema own_layers_query_schema = SCHEMA(own_layers_query);

static const struct codec_field layers_found_fields[] = {
	FIELD(struct layers_found, base, CODEC_STRING,
	      .note = "id of the image that shares the most layers"),
	FIELD(struct layers_found, count, CODEC_INT, .max = INT32_MAX,
	      .note = "number of those layers, from the lowest"),
	FIELD(struct layers_found, arch, CODEC_STRING, .note = "of the machine"),
	FIELD_END,
};
const struct codec_schema layers_found_schema = SCHEMA(layers_found);
