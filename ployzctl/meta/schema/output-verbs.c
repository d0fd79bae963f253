/* The objects that each verb prints with --json (pure). */
#include "lib/model/cluster/alert.h"
#include "lib/model/cluster/invite.h"
#include "lib/model/cluster/lost.h"
#include "lib/model/cluster/store.h"
#include "lib/model/gateway/pause.h"
#include "lib/model/gateway/tls.h"
#include "lib/model/gateway/traffic.h"
#include "lib/model/gateway/trust.h"
#include "lib/model/manifest/policy.h"
#include "lib/model/namespace/published.h"
#include "lib/model/recovery/risk.h"
#include "ployzctl/app/project/watch.h"
#include "ployzctl/automation/protect/protect.h"
#include "ployzctl/cluster/access/variables.h"
#include "ployzctl/cluster/machines/drain.h"
#include "ployzctl/data/offsite/offsite.h"
#include "ployzctl/data/redeploy/rehearsal.h"
#include "ployzctl/meta/schema/schema.h"
#include "ployzctl/report/inspect/trace.h"
#include "ployzctl/report/overview/overview.h"

/* Defines NAME_output from its rows. */
#define OBJECT(name_, ...)                                                       \
	static const struct codec_schema name_##_output = {                      \
		.name = #name_ "_output",                                        \
		.fields = (const struct codec_field[]){ __VA_ARGS__, FIELD_END } \
	}
#define OF(schema_) .schema = &(schema_)

static const struct codec_custom string_or_null = { .json_schema = "{'type':['string','null']}" };
#define OR_NULL .custom = &string_or_null

/* clang-format off */

/* --- status and instances */

OBJECT(readiness, HAS("namespace", NAME), HAS("service", NAME), HAS("ready", INT),
       HAS("wanted", INT));
OBJECT(run, HAS_ALL(schedule_run_schema), MAY_HAVE("output", STRING));
OBJECT(schedule, HAS_ALL(schedule_record_schema), LACKS("action"), LACKS("nonce"),
       HAS("paused", BOOL), MAY_HAVE("next_s", INT), HAS("runs", LIST, OF(run_output)));
OBJECT(intent, HAS("applied", STRUCT, OF(watermark_schema)), HAS("mirror", BOOL),
       HAS("namespaces", LIST, OF(head_schema)), HAS("members", LIST, OF(member_schema)),
       HAS("machine_facts", LIST, OF(machine_facts_schema)),
       HAS("instances", LIST, OF(instances_schema)));
OBJECT(observation, HAS("machine", NAME), HAS("daemon", NAME), MAY_HAVE("version", STRING),
       MAY_HAVE("error", STRING), HAS("took_ms", INT),
       MAY_HAVE("status", CUSTOM, .custom = &verbatim_custom, .note = "the daemon's answer"));
#define PORTS MAY_HAVE("ports", LIST, OF(published_port_schema))
OBJECT(routes, MAY_HAVE_ALL(route_list_schema), HAS("machine", NAME), PORTS);
OBJECT(status, HAS("problems", LIST, OF(problem_schema)), HAS("intent", STRUCT, OF(intent_output)),
       HAS("deploys", LIST, OF(deploy_schema)), HAS("observation", LIST, OF(observation_output)),
       HAS("routes", LIST, OF(routes_output)), PORTS,
       MAY_HAVE("store", STRUCT, OF(store_usage_schema)),
       MAY_HAVE_ALL(lease_list_schema), MAY_HAVE("schedules", LIST, OF(schedule_output)),
       MAY_HAVE("offsite", STRUCT, OF(offsite_state_schema)),
       HAS("readiness", LIST, OF(readiness_output)),
       MAY_HAVE("notes", LIST, OF(problem_schema), .note = "the routes that are not measured"),
       HAS("whole", BOOL, .note = "there are no problems"));
OBJECT(problem, HAS_ALL(problem_schema), MAY_HAVE("note", BOOL, .note = "it is not a problem"));
OBJECT(instance, HAS_ALL(instance_schema), HAS("state", STRING), HAS("committed", BOOL),
       MAY_HAVE("revision_unknown", BOOL, .note = "the instance may be committed all the same"),
       HAS("machine", NAME));
OBJECT(usage, HAS("kind", STRING, .note = "instance or machine"), HAS("machine", NAME),
       MAY_HAVE("instance", STRING), MAY_HAVE("namespace", NAME), MAY_HAVE("service", NAME),
       MAY_HAVE("slot", INT), MAY_HAVE("cpus", INT), HAS("restarts", INT),
       MAY_HAVE("cpu_percent", REAL), MAY_HAVE("memory_bytes", INT),
       MAY_HAVE("memory_limit_bytes", INT), MAY_HAVE("received_bytes_per_s", INT),
       MAY_HAVE("sent_bytes_per_s", INT));
OBJECT(route_usage, HAS("kind", STRING, .note = "route"), HAS("route", STRING),
       HAS("namespace", NAME), HAS("service", NAME), MAY_HAVE_ALL(route_figures_schema),
 MAY_HAVE("unmeasured", STRING, .note = "how to make it a route that has figures"));
OBJECT(failed_request, HAS("time", STRING), HAS("machine", NAME), HAS_ALL(failed_request_schema));
OBJECT(event, HAS("stream", STRING), HAS("sequence", INT), HAS("time", STRING),
       HAS("subject", STRING),
       HAS("entry", CUSTOM, .custom = &verbatim_custom, .note = "the object of the subject"));
OBJECT(forward, HAS("address", STRING), HAS("local", INT), HAS("port", INT));
OBJECT(page, HAS("url", STRING, .note = "with the token"));

/* --- namespaces, secrets and images */

OBJECT(head, HAS_ALL(head_schema), MAY_HAVE("readiness", LIST, OF(readiness_output)),
       MAY_HAVE_ALL(problem_list_schema), HAS("sequence", INT), MAY_HAVE("abridged", BOOL), PORTS);
OBJECT(difference, HAS("namespace", NAME), HAS("part", STRING), MAY_HAVE("field", STRING),
       MAY_HAVE("from", STRING), MAY_HAVE("to", STRING));
OBJECT(recipient, HAS_ALL(recipient_schema), LACKS("key"));
OBJECT(secret_version, HAS_ALL(secret_version_schema), LACKS("sealed"),
       MAY_HAVE("recipients", LIST, OF(recipient_output)));
OBJECT(secret, HAS_ALL(secret_schema), MAY_HAVE("versions", LIST, OF(secret_version_output)),
       MAY_HAVE("variables", LIST, OF(variable_row_schema)));
OBJECT(image, HAS_ALL(stored_image_schema), HAS("machine", NAME), HAS("state", STRING),
       HAS("needed_by", STRV));
OBJECT(pushed, HAS_ALL(agent_prepared_schema), HAS("machine", NAME));
OBJECT(acme, HAS("directory", STRING), HAS("email", STRING));

/* --- volumes */

OBJECT(copy, HAS("namespace", NAME), HAS("volume", NAME), HAS("machine", NAME),
       HAS("generation", INT), HAS("state", STRING),
       MAY_HAVE("record", STRUCT, OF(head_volume_schema)),
       MAY_HAVE("copy", STRUCT, OF(volume_copy_schema)));
OBJECT(deleted, HAS("deleted", STRUCT, OF(copy_output)));
OBJECT(move, HAS_ALL(volume_move_schema), HAS("outcome", STRING));
OBJECT(state, HAS("at", STRING), HAS("until", STRING), HAS("revision", INT), HAS("machine", NAME),
       MAY_HAVE("snapshot", STRING), HAS("stored_bytes", INT), HAS("discarded", BOOL),
       HAS("precedes_migration", BOOL), HAS("precedes_emptying", BOOL),
       MAY_HAVE("remark", STRING));
OBJECT(volume, HAS("namespace", NAME), HAS("volume", NAME), HAS("copies", LIST, OF(copy_output)),
       HAS("moves", LIST, OF(move_output)), HAS("states", LIST, OF(state_output)));
OBJECT(planned_move, HAS("volume", NAME), HAS("from", NAME), HAS("to", NAME), HAS("bytes", INT),
       HAS("files", INT), HAS("free_bytes", INT), HAS("verified", BOOL), MAY_HAVE("in_place", BOOL), MAY_HAVE("written", BOOL));
OBJECT(moves, HAS("volumes", LIST, OF(planned_move_output)), HAS("pause_ms", INT),
       HAS("busy_pause_ms", INT));
OBJECT(plan, HAS_ALL(plan_schema), MAY_HAVE("moves", STRUCT, OF(moves_output)));

/* --- machines */

OBJECT(member, HAS_ALL(member_schema), MAY_HAVE("features", STRV));
OBJECT(peers, HAS_ALL(peer_list_schema), HAS("machine", NAME));
OBJECT(endpoint, HAS("machine", NAME), HAS("endpoint", STRING));
OBJECT(drained_machine, HAS_ALL(member_schema), MAY_HAVE_ALL(drain_tally_schema));
OBJECT(drained_region, HAS_ALL(region_schema), MAY_HAVE_ALL(drain_tally_schema));
OBJECT(rebalanced, MAY_HAVE("plans", LIST, OF(plan_schema)), MAY_HAVE_ALL(drain_tally_schema));
OBJECT(healed, HAS_ALL(rebalanced_output), HAS("unreachable", STRV), HAS("swept", STRV), HAS("completed", STRV),
       MAY_HAVE("copied", STRV));
OBJECT(invitation, HAS("token", STRING), HAS("lifetime", DURATION));
OBJECT(steps, HAS("steps", STRV));
OBJECT(host, HAS("host", STRING), MAY_HAVE("machine", NAME), MAY_HAVE("stage", STRING),
       HAS("result", STRING), MAY_HAVE("error", STRING));
OBJECT(init, HAS("cluster", NAME), HAS("enabled", STRV), HAS("engine", STRING));
OBJECT(join, HAS_ALL(init_output), MAY_HAVE("cluster", NAME), MAY_HAVE("machine", NAME),
       HAS("name", STRING), MAY_HAVE("subnet", STRING), HAS("issuer", NAME), HAS("machines", INT),
       MAY_HAVE("nats_version", STRING));
OBJECT(uninit, MAY_HAVE("cluster", NAME), HAS("changed", BOOL));
OBJECT(context, HAS("name", STRING), HAS("current", BOOL), MAY_HAVE("operator", STRING),
       MAY_HAVE("hosts", STRV));

/* --- backups and alerts */

OBJECT(backup_key, HAS("public_key", STRING));
OBJECT(offsite, HAS("repository", STRING), HAS("recovery_file", CUSTOM, OR_NULL),
       HAS("keep", STRING), HAS("schedule", STRING), HAS("paused", BOOL));
OBJECT(backup, HAS("backup", INT), HAS("time", STRING), HAS("cluster", CUSTOM, OR_NULL),
       HAS("state", STRING), HAS("bytes", INT), HAS("namespaces", STRV), HAS("failed", STRV),
       HAS("flawed", STRV), HAS("lost", STRV), HAS("skipped", STRV), HAS("volumes", STRV), HAS("images", STRV),
       HAS("catalogue", CUSTOM, OR_NULL), MAY_HAVE("id", STRING), MAY_HAVE("foreign", BOOL),
       MAY_HAVE("outside", STRV));
OBJECT(verified, HAS("namespace", NAME), HAS("backup", INT), HAS("time", STRING),
       HAS("bytes", INT), HAS("intact", BOOL));
OBJECT(restored_volume, HAS("volume", NAME), HAS("machine", CUSTOM, OR_NULL), HAS("bytes", INT),
       HAS("replaces", BOOL));
OBJECT(restored, HAS("namespace", NAME), HAS("backup", INT), HAS("time", CUSTOM, OR_NULL),
       HAS("restored", BOOL), HAS("volumes", LIST, OF(restored_volume_output)),
       HAS("notes", STRV));
OBJECT(alert, HAS_ALL(alert_schema), HAS("state", STRING), MAY_HAVE_ALL(alert_delivery_schema));
OBJECT(delivery, HAS_ALL(alert_delivery_schema), HAS("machine", NAME));

/* --- the program */

OBJECT(subject, HAS("subject", STRING), HAS("kind", STRING), HAS("object", STRING),
       MAY_HAVE("answer", STRING), MAY_HAVE("owner", STRING), MAY_HAVE("askers", STRING),
       HAS("note", STRING));
OBJECT(field, HAS("key", STRING), HAS("type", STRING), MAY_HAVE("required", BOOL),
       MAY_HAVE("note", STRING));
OBJECT(fields, HAS("schema", STRING), HAS("fields", LIST, OF(field_output)));
OBJECT(reference, HAS("table", STRING), HAS("group", STRING), HAS("name", STRING),
       MAY_HAVE("form", STRING), MAY_HAVE("default", STRING), HAS("text", STRING));
OBJECT(json_schema_name, HAS("name", STRING));
OBJECT(json_schema, HAS("$schema", STRING));
OBJECT(version, HAS("version", STRING));

/* clang-format on */

/* A verb that follows a rollout prints its events, and then its record. */
#define ROLLOUT &progress_schema, &deploy_schema
/* With --dry-run, it prints the plan instead. */
#define PLANNED &plan_output, ROLLOUT
#define QUORUM &quorum_plan_schema, &quorum_change_schema
#define NO_JSON { 0 }

const struct output outputs[] = {
	{ "status", { &status_output } },
	{ "describe", { &overview_schema } },
	{ "ps", { &instance_output } },
	{ "top", { &usage_output, &route_usage_output } },
	{ "logs", { &progress_schema, &failed_request_output } },
	{ "plan", { &plan_output, &rehearsal_schema } },
	{ "deploy", { PLANNED, &watch_result_schema, &rehearsal_schema } },
	{ "rollback", { PLANNED } },
	{ "restart", { PLANNED } },
	{ "scale", { PLANNED } },
	{ "exec", NO_JSON },
	{ "run", NO_JSON },
	{ "schedule job", NO_JSON },
	{ "cp", NO_JSON },
	{ "port-forward", { &forward_output } },
	{ "ui", { &page_output } },
	{ "doctor", { &problem_output } },
	{ "events", { &event_output } },
	{ "metrics", NO_JSON },
	{ "mcp", NO_JSON },

	{ "ns ls", { &head_output } },
	{ "ns show", { &head_output } },
	{ "ns history", { &head_output } },
	{ "ns manifest", { &manifest_schema } },
	{ "ns policy", { &policy_schema } },
	{ "ns rm", { ROLLOUT, &deleted_output } },
	{ "convert", { &manifest_schema } },
	{ "diff", { &difference_output } },
	{ "deploy ls", { &deploy_schema } },
	{ "deploy show", { &deploy_schema } },
	{ "deploy attach", { ROLLOUT } },
	{ "deploy cancel", { ROLLOUT } },
	{ "deploy sweep", { ROLLOUT } },
	{ "lease ls", { &lease_view_schema } },
	{ "lease show", { &lease_view_schema } },
	{ "lease break", { &lease_view_schema } },

	{ "secret set", { &secret_stored_schema } },
	{ "secret ls", { &secret_output } },
	{ "secret seal", { &secret_seal_schema } },
	{ "secret rm", { &secret_stored_schema } },
	{ "registry login", { &secret_stored_schema } },
	{ "registry logout", { &secret_stored_schema } },
	{ "registry ls", { &secret_output } },
	{ "image ls", { &image_output } },
	{ "image prune", { &image_output } },
	{ "image push", { &pushed_output } },

	{ "route ls", { &routes_output } },
	{ "route trace", { &trace_schema } },
	{ "route pause", { &pause_change_schema } },
	{ "route resume", { &pause_change_schema } },
	{ "route trust", { &route_trust_schema } },
	{ "acme set", { &acme_output } },
	{ "cert ls", { &cert_view_schema } },
	{ "cert renew", NO_JSON },
	{ "cert ca", { &cert_ca_schema } },
	{ "cert rotate", NO_JSON },
	{ "dns query", { &resolved_schema } },

	{ "volume ls", { &copy_output } },
	{ "volume show", { &volume_output } },
	{ "volume snapshot", { ROLLOUT } },
	{ "volume restore", { ROLLOUT } },
	{ "volume accept", { ROLLOUT } },
	{ "volume standby", { ROLLOUT } },
	{ "volume export", NO_JSON },
	{ "volume import", { ROLLOUT } },
	{ "volume adopt", { ROLLOUT } },
	{ "volume prune", { ROLLOUT, &deleted_output } },
	{ "volume rm", { ROLLOUT, &deleted_output } },
	{ "migrate", { PLANNED } },
	{ "branch", { PLANNED, &deleted_output } },
	{ "promote", { PLANNED } },

	{ "machine ls", { &member_output } },
	{ "machine inspect", { &member_schema, &machine_facts_schema } },
	{ "machine rtt", { &peers_output } },
	{ "machine label", { &member_schema } },
	{ "machine rename", { &member_schema } },
	{ "machine endpoint", { &endpoint_output } },
	{ "machine drain", { &drained_machine_output } },
	{ "machine standby", { &member_schema } },
	{ "machine activate", { &member_schema } },
	{ "machine rm", { QUORUM, &member_schema } },
	{ "rebalance", { &rebalanced_output } },
	{ "risk", { &risk_schema } },
	{ "failover", { ROLLOUT, &quorum_plan_schema, &risk_loss_schema } },
	{ "heal", { &healed_output } },
	{ "region ls", { &region_schema } },
	{ "region set", { &drained_region_output } },
	{ "region rm", { &region_schema } },

	{ "init", { &steps_output, &init_output, &host_output } },
	{ "machine add", { &host_output } },
	{ "machine invite", { &invitation_output } },
	{ "join", { &steps_output, &join_output } },
	{ "upgrade plan", { &quorum_plan_schema } },
	{ "upgrade run", { &host_output } },
	{ "uninit", { &steps_output, &uninit_output } },

	{ "context add", { &context_output } },
	{ "context ls", { &context_output } },
	{ "context use", { &context_output } },
	{ "context rm", { &context_output } },
	{ "context serve", NO_JSON },
	{ "operator add", { &operator_record_schema } },
	{ "operator grant", { &operator_record_schema, &secret_seal_schema } },
	{ "operator ls", { &operator_record_schema } },
	{ "operator rm", { &operator_record_schema } },
	{ "operator rotate", { &password_change_schema } },
	{ "operator prune", { &operator_record_schema } },
	{ "token ls", { &invite_schema } },
	{ "token rm", { &invite_schema } },

	{ "quorum show", { &quorum_plan_schema } },
	{ "quorum plan", { &quorum_plan_schema } },
	{ "quorum set", { QUORUM } },
	{ "quorum replace", { QUORUM } },
	{ "quorum step-down", { QUORUM } },
	{ "store usage", { &store_usage_schema } },
	{ "store compact", { &store_compacted_schema } },
	{ "store accept", { &store_accepted_schema } },
	{ "store repair", { &quorum_plan_schema } },
	{ "store dismiss", { &lost_report_schema } },
	{ "backup", { &backup_origin_schema } },
	{ "backup key", { &backup_key_output } },
	{ "backup show", { &backup_origin_schema } },
	{ "restore", { &backup_origin_schema, QUORUM } },
	{ "recover", { QUORUM } },

	{ "protect",
	  { &protect_list_schema, &run_output, &offsite_output, &alert_schema, &deleted_output } },
	{ "schedule add", { &schedule_output } },
	{ "schedule ls", { &schedule_output } },
	{ "schedule show", { &schedule_output } },
	{ "schedule run", { &run_output } },
	{ "schedule pause", { &schedule_ref_schema } },
	{ "schedule resume", { &schedule_ref_schema } },
	{ "schedule rm", { &schedule_ref_schema } },
	{ "offsite set", { &offsite_output } },
	{ "offsite backup", { ROLLOUT, &backup_output } },
	{ "offsite ls", { &backup_output } },
	{ "offsite choose", { NULL } },
	{ "offsite verify", { &verified_output } },
	{ "offsite restore", { ROLLOUT, &deleted_output, &restored_output } },
	{ "offsite task", { &task_answer_schema } },
	{ "alert add", { &alert_schema } },
	{ "alert ls", { &alert_output } },
	{ "alert test", { &delivery_output } },
	{ "alert rm", { &alert_schema } },
	{ "alert check", { &alert_memory_schema } },

	{ "dev", NO_JSON },
	{ "dev boot", NO_JSON },
	{ "dev mesh", NO_JSON },
	{ "dev cut", NO_JSON },
	{ "dev loss", NO_JSON },
	{ "dev delay", NO_JSON },
	{ "dev pause", NO_JSON },
	{ "dev resume", NO_JSON },
	{ "dev heal", NO_JSON },
	{ "dev kill", NO_JSON },
	{ "dev start", NO_JSON },

	{ "complete", NO_JSON },
	{ "schema",
	  { &subject_output, &fields_output, &reference_output, &json_schema_name_output,
	    &json_schema_output } },
	{ "version", { &version_output } },
	{ "help", NO_JSON },

	{ 0 },
};
