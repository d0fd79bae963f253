/* The requests that meshd serves.
 *
 * meshd appends intent.member.*, intent.name.*, intent.subnet.*, intent.region.*, intent.operator.*
 * and facts.<own id>. */
#include "meshd/integrity/integrity.h"
#include "meshd/join/join.h"
#include "meshd/meshd.h"
#include "meshd/tracker/tracker.h"

static const struct bus_endpoint verbs[] = {
	{ SUBJECT_STORE_CHECK, verify_serve },
	{ SUBJECT_STORE_USAGE, usage_serve },
	{ SUBJECT_STORE_MANIFEST, manifests_serve },
	{ SUBJECT_STORE_COMPACT, compact_serve },
	{ SUBJECT_STORE_RECLAIM, compact_serve_reclaim },
	{ SUBJECT_STORE_ACCEPT, accept_serve },
	{ SUBJECT_STORE_REPAIR, repair_serve },
	{ SUBJECT_STORE_DISMISS, lost_serve },
	{ SUBJECT_OPERATOR_ADD, operator_add_serve },
	{ SUBJECT_OPERATOR_RM, operator_rm_serve },
	{ SUBJECT_OPERATOR_ROTATE, withdrawals_serve },
	{ SUBJECT_INVITE_RM, withdrawals_serve },
	{ SUBJECT_MACHINE_SET, machine_serve },
	{ SUBJECT_MACHINE_STATE, machine_serve },
	{ SUBJECT_MACHINE_CHECK, machine_serve },
	{ SUBJECT_REGION_SET, machine_serve },
	{ SUBJECT_REGION_RM, machine_serve },
	{ SUBJECT_PEERS, peers_serve },
	{ SUBJECT_ENDPOINT, endpoint_serve },
	{ SUBJECT_INVITE, invite_serve },
	{ SUBJECT_ADMIT, admit_serve },
	{ SUBJECT_QUORUM_PLAN, planning_serve },
	{ SUBJECT_QUORUM_CHANGE, change_serve },
	{ SUBJECT_QUORUM_PROGRESS, planning_serve_progress },
	{ SUBJECT_BACKUP_ORIGIN, backup_serve_origin },
	{ SUBJECT_BACKUP_SAVE, backup_serve_save },
	{ SUBJECT_BACKUP_READ, backup_serve_read },
	{ SUBJECT_BACKUP_UPLOAD, backup_serve_upload },
};

static void on_revoke(struct meshd *meshd, struct direct_call *call, const void *request)
{
	if (revoked_serve(meshd, call, request))
		mesh_judged(meshd->mesh);
}

const struct direct_endpoint direct_endpoints[DIRECT_VERBS] = {
	[DIRECT_SYNC] = { "sync", &quorum_sync_schema, &quorum_sync_schema, tracker_serve },
	[DIRECT_PROBE] = { "probe", &empty_schema, &store_probe_schema, probe_serve },
	[DIRECT_PROGRESS] = { "progress", &change_ref_schema, &quorum_change_schema,
			      change_serve_progress },
	[DIRECT_SAVE] = { "save", &save_request_schema, &saved_stream_schema, saved_serve_save },
	[DIRECT_READ] = { "read", &read_request_schema, &saved_chunk_schema, saved_serve_read },
	[DIRECT_LOAD] = { "load", &load_request_schema, &stream_view_schema, load_serve },
	[DIRECT_INSPECT] = { "inspect", &empty_schema, &load_report_schema, load_serve_inspect },
	[DIRECT_FLUSH] = { "flush", &empty_schema, &empty_schema, load_serve_flush },
	[DIRECT_RESTART] = { "restart", &empty_schema, &empty_schema, tracker_serve_restart },
	[DIRECT_REVOKE] = { "revoke", &member_schema, &empty_schema, on_revoke },
};

static json_t *status(void *userdata)
{
	const struct meshd *meshd = userdata;
	_cleanup_free_ char *now = time_format(time_now_usec());
	json_t *json =
		json_pack("{s:s, s:s, s:s, s:s}", "machine", meshd->machine, "name", meshd->name,
			  "version", PLOYZ_VERSION, "bootstrap", watch_step_text(meshd));

	if (meshd->marker && meshd->marker->cluster)
		json_object_set_new(json, "cluster", json_string(meshd->marker->cluster));
	if (meshd->subnet >= 0) {
		_cleanup_free_ char *subnet = plan_subnet_text(&meshd->pool, meshd->subnet);

		json_object_set_new(json, "subnet", json_string(subnet));
	}
	json_object_set_new(json, "time", json_string(now));
	json_object_set_new(json, "logins", json_integer(logins_applied(meshd->logins)));
	json_object_set_new(json, "unrestricted_keys", logins_unrestricted(meshd->logins));
	json_object_set_new(json, "arriving", invites_arriving(meshd));
	json_object_set_new(json, "nats_versions", servers_versions(meshd));
	json_object_set_new(json, "store", watch_status(meshd));
	json_object_set_new(json, "quorum", tracker_status(meshd->tracker));
	planning_status(meshd->tracker, json_object_get(json, "quorum"));
	if (meshd->mesh)
		json_object_set_new(json, "mesh", mesh_status(meshd->mesh));
	return json;
}

int meshd_serve(struct meshd *meshd)
{
	/* The other changes use require_store_without_objection(), or are a way out of a loss. */
	static const enum subject_id writers[] = { SUBJECT_OPERATOR_ADD, SUBJECT_OPERATOR_RM,
						   SUBJECT_OPERATOR_ROTATE, SUBJECT_INVITE_RM,
						   SUBJECT_COUNT };
	int r;

	meshd->daemon->writers = writers;
	r = daemon_serve(meshd->daemon, verbs, ARRAY_SIZE(verbs), status, meshd);
	meshd->daemon->health_ops = &meshd_health;
	if (meshd->daemon->guard)
		guard_set_local(meshd->daemon->guard, operators_local, meshd);
	return r;
}
