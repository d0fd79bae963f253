/* Schemas of reachability reports and peer lists. */
#include "lib/model/cluster/mesh.h"

static const struct codec_field reachable_machine_fields[] = {
	FIELD(struct reachable_machine, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct reachable_machine, reachable, CODEC_BOOL),
	FIELD(struct reachable_machine, stopping, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "it has announced a shutdown"),
	FIELD(struct reachable_machine, rtt_usec, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "round-trip time of the last echo request, in microseconds"),
	FIELD_END,
};
static const struct codec_schema reachable_machine_schema = {
	.name = "reachable_machine",
	.size = sizeof(struct reachable_machine),
	.fields = reachable_machine_fields,
};

static const struct codec_field reachability_fields[] = {
	FIELD_LIST(struct reachability, machines, n_machines, CODEC_LIST, &reachable_machine_schema,
		   .note = "all machines in the mesh except the observer"),
	FIELD_END,
};
const struct codec_schema reachability_schema = {
	.name = "reachability",
	.size = sizeof(struct reachability),
	.fields = reachability_fields,
};

static const struct codec_field peer_endpoint_fields[] = {
	FIELD(struct peer_endpoint, machine, CODEC_NAME, .flags = CODEC_REQUIRED,
	      .note = "id or name"),
	FIELD(struct peer_endpoint, endpoint, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .note = "address[:port]"),
	FIELD_END,
};
const struct codec_schema peer_endpoint_schema = SCHEMA(peer_endpoint);

static const struct codec_field peers_request_fields[] = {
	FIELD(struct peers_request, machine, CODEC_NAME, .note = "absent: all"),
	FIELD(struct peers_request, machines, CODEC_STRV, .flags = CODEC_OMIT,
	      .note = "only these"),
	FIELD_END,
};
const struct codec_schema peers_request_schema = {
	.name = "peers_request",
	.size = sizeof(struct peers_request),
	.fields = peers_request_fields,
};

static const struct codec_field peer_view_fields[] = {
	FIELD(struct peer_view, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct peer_view, name, CODEC_STRING),
	FIELD(struct peer_view, overlay, CODEC_STRING, .note = "IPv6 address in the mesh"),
	FIELD(struct peer_view, endpoint, CODEC_STRING,
	      .note = "current WireGuard endpoint, as address:port"),
	FIELD(struct peer_view, handshake, CODEC_STRING,
	      .note = "time of the last handshake; absent: none yet"),
	FIELD(struct peer_view, reachable, CODEC_BOOL),
	FIELD(struct peer_view, rtt_usec, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "round-trip time of the last echo request, in microseconds"),
	FIELD(struct peer_view, silent_usec, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "microseconds since the peer last answered; absent if the peer is reachable"),
	FIELD(struct peer_view, received, CODEC_SIZE),
	FIELD(struct peer_view, sent, CODEC_SIZE),
	FIELD_END,
};
static const struct codec_schema peer_view_schema = {
	.name = "peer_view",
	.size = sizeof(struct peer_view),
	.fields = peer_view_fields,
};

static const struct codec_field peer_list_fields[] = {
	FIELD_LIST(struct peer_list, peers, n_peers, CODEC_LIST, &peer_view_schema),
	FIELD_END,
};
const struct codec_schema peer_list_schema = {
	.name = "peer_list",
	.size = sizeof(struct peer_list),
	.fields = peer_list_fields,
};
