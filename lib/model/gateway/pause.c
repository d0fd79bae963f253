/* Schemas of the pause of a namespace's routes. */
#include "lib/model/gateway/pause.h"

#define PAUSE_FIELDS(type)                                                     \
	FIELD_KEY(type, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED), \
		FIELD(type, paused, CODEC_BOOL),                               \
		FIELD(type, message, CODEC_STRING, .max = PAUSE_MESSAGE_MAX,   \
		      .note = "for the maintenance page"),                     \
		FIELD_KEY(type, operator_, "operator", CODEC_STRING, .max = TEXT_MAX_OPERATOR)

static const struct codec_field route_pause_fields[] = {
	PAUSE_FIELDS(struct route_pause),
	FIELD(struct route_pause, at, CODEC_STRING),
	FIELD(struct route_pause, nonce, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema route_pause_schema = SCHEMA(route_pause);

static const struct codec_field pause_change_fields[] = {
	PAUSE_FIELDS(struct pause_change),
	FIELD_END,
};
const struct codec_schema pause_change_schema = SCHEMA(pause_change);
