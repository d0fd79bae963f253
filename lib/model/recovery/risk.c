/* Schemas of the request for planned recoveries, and of its answer. */
#include "lib/model/recovery/risk.h"

#include "lib/base/previous-release.h"

#include "lib/model/namespace/published.h"

const char *const risk_copy_names[] = { "none", "standby", "backup", "snapshot", "old-copy", NULL };

static const struct codec_field risk_request_fields[] = {
	FIELD(struct risk_request, machines, CODEC_STRV,
	      .note = "those that are lost together; none: each member by itself"),
	FIELD(struct risk_request, protection, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "only the problems of protected volumes are wanted"),
	FIELD(struct risk_request, removed, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the machines are removed before the recovery"),
	FIELD(struct risk_request, absent, CODEC_STRV, .note = "members that are not asked"),
	FIELD(struct risk_request, stores, CODEC_STRV, .note = "the machines of the quorum"),
	FIELD(struct risk_request, offsite, CODEC_POINTER, .schema = &offsite_state_schema),
	FIELD(struct risk_request, deploys, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the deploys of the failover are wanted"),
	FIELD(struct risk_request, skipped, CODEC_PAIRS, .flags = CODEC_OMIT,
	      .note = "NAMESPACE/SERVICE of what the failover leaves out, with the reasons"),
	FIELD(struct risk_request, leave_paths, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "a service whose volume is filled may leave its host paths behind"),
	FIELD(struct risk_request, finished, CODEC_STRV,
	      .note = "the instances on silent machines that have finished"),
	FIELD(struct risk_request, namespaces, CODEC_STRV,
	      .note = "with protection, only these are read; none: all"),
	FIELD_END,
};
const struct codec_schema risk_request_schema =
	SCHEMA(risk_request, .after_encode = previous_add_to_risk_request);

#define COUNT_FIELD(member, ...) \
	FIELD(struct risk_service, member, CODEC_INT, .max = INT32_MAX, __VA_ARGS__)

static const struct codec_field risk_service_fields[] = {
	FIELD_KEY(struct risk_service, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct risk_service, service, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct risk_service, routes, CODEC_STRV, .note = "they stop if no replica is left"),
	FIELD_LIST(struct risk_service, ports, n_ports, CODEC_LIST, &published_port_schema,
		   .note = "its published ports after the commands"),
	COUNT_FIELD(replicas, .note = "as committed"),
	COUNT_FIELD(left, .note = "replicas that serve after the loss"),
	COUNT_FIELD(recovered, .note = "replicas after the commands"),
	FIELD(struct risk_service, needs, CODEC_STRING,
	      .note = "a service that it depends on, and that stops"),
	FIELD(struct risk_service, reason, CODEC_STRING,
	      .note = "why replicas are missing after the commands"),
	FIELD_END,
};
const struct codec_schema risk_service_schema = SCHEMA(risk_service);

static const struct codec_field risk_volume_fields[] = {
	FIELD_KEY(struct risk_volume, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct risk_volume, volume, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct risk_volume, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct risk_volume, copy, CODEC_ENUM, .names = risk_copy_names,
	      .note = "the newest copy that can be used"),
	FIELD(struct risk_volume, to, CODEC_NAME, .note = "has the volume after the commands"),
	FIELD(struct risk_volume, taken, CODEC_STRING, .note = "the time of that copy's data"),
	FIELD(struct risk_volume, refused, CODEC_STRV,
	      .note = "why each newer copy cannot be used"),
	FIELD(struct risk_volume, discarded, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the copy has writes that a restore or failover has discarded"),
	FIELD_END,
};
const struct codec_schema risk_volume_schema = SCHEMA(risk_volume);

static const struct codec_field risk_deploy_fields[] = {
	FIELD_KEY(struct risk_deploy, ns, "namespace", CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct risk_deploy, revision, CODEC_INT, .note = "on which it is based"),
	FIELD(struct risk_deploy, manifest, CODEC_POINTER, .schema = &manifest_schema,
	      .note = "absent: the committed one"),
	FIELD_LIST(struct risk_deploy, fills, n_fills, CODEC_LIST, &fill_schema),
	FIELD(struct risk_deploy, terms, CODEC_STRUCT, .flags = CODEC_REQUIRED,
	      .schema = &failover_terms_schema),
	FIELD(struct risk_deploy, images, CODEC_STRV,
	      .note = "the services that need their image from the backup"),
	FIELD_END,
};
const struct codec_schema risk_deploy_schema = SCHEMA(risk_deploy);

static const struct codec_field risk_loss_fields[] = {
	FIELD(struct risk_loss, machines, CODEC_STRV, .flags = CODEC_REQUIRED),
	FIELD(struct risk_loss, changes, CODEC_BOOL, .note = "the store keeps its quorum"),
	FIELD_LIST(struct risk_loss, services, n_services, CODEC_LIST, &risk_service_schema),
	FIELD_LIST(struct risk_loss, volumes, n_volumes, CODEC_LIST, &risk_volume_schema),
	FIELD_LIST(struct risk_loss, unused, n_unused, CODEC_LIST, &risk_volume_schema,
		   .flags = CODEC_OMIT,
		   .note = "volumes that no service mounts; the commands leave them"),
	FIELD_LIST(struct risk_loss, deploys, n_deploys, CODEC_LIST, &risk_deploy_schema,
		   .flags = CODEC_OMIT, .note = "only on request"),
	FIELD(struct risk_loss, notes, CODEC_STRV,
	      .note = "what else the failover changes or risks"),
	FIELD(struct risk_loss, uncopied, CODEC_STRV,
	      .note = "what else exists only on these machines"),
	FIELD(struct risk_loss, pulled, CODEC_STRV, .flags = CODEC_OMIT,
	      .note = "NAMESPACE/SERVICE of those whose image only a registry would have"),
	FIELD(struct risk_loss, commands, CODEC_STRV, .note = "of the recovery, in their order"),
	FIELD(struct risk_loss, complete, CODEC_BOOL,
	      .note = "the commands bring every service and its volumes back"),
	FIELD_END,
};
const struct codec_schema risk_loss_schema = SCHEMA(risk_loss);

static const struct codec_field risk_fields[] = {
	FIELD_LIST(struct risk, losses, n_losses, CODEC_LIST, &risk_loss_schema),
	FIELD(struct risk, silent, CODEC_STRV, .note = "members that do not answer now"),
	{ .key = "problems",
	  .type = CODEC_LIST,
	  .offset = offsetof(struct risk, found.problems),
	  .count_offset = offsetof(struct risk, found.n_problems),
	  .schema = &problem_schema,
	  .note = "protection that would not work" },
	FIELD(struct risk, measuring, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the size of a volume is not known yet"),
	FIELD_END,
};
const struct codec_schema risk_schema = SCHEMA(risk);
