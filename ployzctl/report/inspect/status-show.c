/* Prints the full report of `ployzctl status`, as text or JSON. */
#include <inttypes.h>

#include "lib/model/cluster/store.h"
#include "lib/model/recovery/offsite.h"
#include "lib/model/rules/ancestry.h"
#include "ployzctl/core/older.h"
#include "ployzctl/report/inspect/inspect.h"

/* --- intent */

static void print_members(const struct status *status)
{
	static const char *const heading[] = { "  MACHINE", "LIFE-CYCLE", "REGION", "ZONE",
					       "SUBNET",    "VERSION",	  "AGE",    NULL };
	const struct snapshot *snapshot = status->snapshot;
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	table.optional = "SUBNET,AGE,ZONE,REGION";
	for (size_t i = 0; i < snapshot->n_members; i++) {
		const struct member *member = snapshot->members[i];
		const struct machine_facts *facts = snapshot_machine_facts(snapshot, member->id);
		_cleanup_free_ char *age = age_of(member->since, status->now_usec);
		_cleanup_free_ char *id = xasprintf("  %s", member->id);

		table_row(&table, id, life_cycle_names[member->life_cycle], member->region,
			  member->zone, member->subnet, facts ? facts->version : NULL, age);
	}
	table_print(&table);
}

static void add_namespace(const struct status *status, const struct head *head, struct table *table)
{
	_cleanup_free_ char *age = age_of(head->at, status->now_usec);
	_cleanup_free_ char *ns = xasprintf("  %s", head->ns);
	_cleanup_free_ char *revision = xasprintf("%lld", (long long)head->revision);
	const char *open = head->open ? head->open->deploy : NULL;

	for (size_t i = 0; i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];
		const struct tally tally =
			readiness_service(&status->workload, head, service, NULL);
		_cleanup_free_ char *ready = xasprintf("%zu/%zu", tally.ready, tally.wanted);

		table_row(table, ns, revision, service->name, ready, head->operator_, age, open);
	}
	if (!head->n_services && open)
		table_row(table, ns, revision, NULL, NULL, head->operator_, age, open);
}

static void print_intent(const struct status *status)
{
	static const char *const heading[] = { "  NAMESPACE", "REVISION", "SERVICE",	 "READY",
					       "WHO",	      "AGE",	  "OPEN-DEPLOY", NULL };
	const struct snapshot *snapshot = status->snapshot;
	_cleanup_free_ char *applied = watermark_text(&snapshot->applied);
	_cleanup_(table_clear) struct table table = { 0 };

	terminal_line(stdout, "INTENT (%s, read from %s)", applied,
		      snapshot->mirror ? "this machine's local mirrors" : "the store");
	print_members(status);
	table_init(&table, heading);
	table.optional = "WHO,AGE,REVISION";
	for (size_t i = 0; i < snapshot->n_heads; i++)
		add_namespace(status, snapshot->heads[i].head, &table);
	if (!table_is_empty(&table))
		table_print(&table);
}

/* --- store usage */

static void print_streams(const struct store_usage *usage)
{
	static const char *const heading[] = { "  STREAM", "BYTES",    "LIMIT",
					       "USED",	   "MESSAGES", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	table_init(&table, heading);
	for (size_t i = 0; i < usage->n_streams; i++) {
		const struct stream_usage *stream = &usage->streams[i];
		_cleanup_free_ char *name = xasprintf("  %s", stream->stream);
		_cleanup_free_ char *bytes = size_human(stream->bytes);
		_cleanup_free_ char *limit =
			stream->max_bytes ? size_human(stream->max_bytes) : NULL;
		_cleanup_free_ char *used =
			stream->max_bytes ? xasprintf("%" PRIu64 " %%",
						      stream->bytes * 100 / stream->max_bytes)
					  : NULL;
		_cleanup_free_ char *messages = xasprintf("%" PRId64, stream->messages);

		table_row(&table, name, bytes, limit, used, messages);
	}
	table_print(&table);
}

static void print_seats(const struct status *status)
{
	_cleanup_free_ char *text = status_store_summary(status);
	_cleanup_free_ char *offsite = status_offsite_summary(status);

	if (text)
		terminal_line(stdout, "  %s", text);
	if (offsite)
		terminal_line(stdout, "  %s", offsite);
}

static void print_store(const struct status *status)
{
	static const char *const heading[] = { "  NAMESPACE", "BYTES", "MESSAGES", NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	terminal_newline(stdout);
	terminal_line(stdout, "STORE (sizes reported by meshd on machine %s)",
		      status->ctl->machine);
	print_seats(status);
	if (!status->usage) {
		terminal_line(stdout, "  unreadable: %s",
			      status->usage_error ? status->usage_error : "-");
		return;
	}
	print_streams(status->usage);
	table_init(&table, heading);
	for (size_t i = 0; i < status->usage->n_namespaces; i++) {
		const struct namespace_usage *ns = &status->usage->namespaces[i];
		_cleanup_free_ char *name = xasprintf("  %s", ns->ns);
		_cleanup_free_ char *bytes = size_human(ns->bytes);
		_cleanup_free_ char *messages = xasprintf("%" PRId64, ns->messages);

		table_row(&table, name, bytes, messages);
	}
	if (!table_is_empty(&table))
		table_print(&table);
}

/* --- status */

static void print_deploys(const struct status *status)
{
	static const char *const heading[] = { "  DEPLOY", "NAMESPACE", "PHASE", "REVISION",
					       "WHO",	   "MACHINE",	"AGE",	 NULL };
	const struct records *records = status->records;
	size_t n = records ? records->count : 0;
	size_t first = n > STATUS_DEPLOYS ? n - STATUS_DEPLOYS : 0;
	_cleanup_(table_clear) struct table table = { 0 };

	terminal_newline(stdout);
	terminal_line(stdout, "STATUS (deploys as recorded by leased)");
	table_init(&table, heading);
	table.optional = "MACHINE,WHO,REVISION";
	for (size_t i = 0; i < n; i++) {
		const struct deploy *deploy = records->items[i];
		_cleanup_free_ char *age = age_of(deploy->at, status->now_usec);
		_cleanup_free_ char *id = xasprintf("  %s", deploy->deploy);
		_cleanup_free_ char *revision =
			deploy->revision ? xasprintf("%lld", (long long)deploy->revision) : NULL;
		bool ended = deploy_phase_is_end((enum deploy_phase)deploy->phase) &&
			     deploy->phase != DEPLOY_UNKNOWN &&
			     deploy->phase != DEPLOY_CLEANUP_PENDING;

		/* Running deploys, pending clean-ups and unknown outcomes are shown regardless of
		 * age. */
		if (i >= first || !ended)
			table_row(&table, id, deploy->ns, deploy_phase_names[deploy->phase],
				  revision, deploy->operator_, deploy->machine, age);
	}
	if (!records)
		terminal_line(stdout, "  unreadable: %s",
			      status->records_error ? status->records_error : "-");
	else if (table_is_empty(&table))
		terminal_line(stdout, "  none");
	else
		table_print(&table);
}

/* --- observation */

static char *applied_text(const json_t *log)
{
	const json_t *applied = json_object_get(log, "applied");
	struct watermark watermark;

	if (codec_decode(&watermark_schema, applied, CODEC_LENIENT, &watermark, NULL) < 0)
		return NULL;
	return watermark_text(&watermark);
}

/* Summarises a daemon's state for one table cell. */
static char *observed_text(const struct observed *observed)
{
	const json_t *log = json_object_get(observed->answer, "log");
	_cleanup_(problem_list_freep) struct problem_list *list = status_reported(observed);
	_cleanup_free_ char *applied = applied_text(log);

	if (!observed->answer)
		return xstrdup(observed->error);
	if (list && list->n_problems)
		return xasprintf("%zu problem%s", list->n_problems,
				 list->n_problems == 1 ? "" : "s");
	return applied ? xasprintf("applied %s", applied) : xstrdup("answers");
}

static void print_leases(const struct status *status)
{
	size_t held = 0;

	if (status->leases_error) {
		terminal_line(stdout, "  leases unreadable: %s", status->leases_error);
		return;
	}
	for (size_t i = 0; status->leases && i < status->leases->n_leases; i++) {
		const struct lease *lease = &status->leases->leases[i].lease;
		_cleanup_free_ char *age = age_of(lease->since, status->now_usec);

		if (lease->state != LEASE_HELD)
			continue;
		held++;
		terminal_line(stdout,
			      "  lease of %s: held by %s on machine %s for %s %s, acquired %s ago",
			      lease->ns, lease->operator_ ? lease->operator_ : "-",
			      lease->machine ? lease->machine : "-",
			      lease->verb ? lease->verb : "deploy",
			      lease->deploy ? lease->deploy : "-", age ? age : "-");
	}
	if (!held && status->snapshot->mirror)
		terminal_line(stdout, "  leases: unknown, because the store is unreachable");
	else if (!held)
		terminal_line(stdout, "  leases: none held");
}

static void print_standbys(const struct status *status)
{
	for (size_t i = 0; i < status->workload.n_standbys; i++) {
		const struct standby *standby = &status->workload.standbys[i];
		_cleanup_free_ char *age =
			standby->copy->capture
				? age_of(standby->copy->capture->taken, status->now_usec)
				: NULL;

		if (ancestry_is_standby(readiness_record(&status->workload, standby->copy),
					standby->copy))
			terminal_line(stdout,
				      "  standby of volume %s/%s: on machine %s, taken %s ago",
				      standby->copy->ns, standby->copy->volume, standby->machine,
				      age ? age : "-");
	}
}

static void print_observation(const struct status *status)
{
	static const char *const heading[] = { "  MACHINE", "DAEMON", "VERSION",
					       "OBSERVED",  "AFTER",  NULL };
	_cleanup_(table_clear) struct table table = { 0 };

	terminal_newline(stdout);
	terminal_line(stdout, "OBSERVATION (queried just now via machine %s)",
		      status->ctl->machine);
	table_init(&table, heading);
	table.optional = "AFTER,VERSION";
	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *observed = &status->observed[i];
		_cleanup_free_ char *text = observed_text(observed);
		_cleanup_free_ char *machine = xasprintf("  %s", observed->machine);
		_cleanup_free_ char *took = xasprintf("%lld ms", (long long)observed->took_ms);

		table_row(&table, machine, observed->daemon, observed->version, text, took);
	}
	table_print(&table);
	print_leases(status);
	print_standbys(status);
}

void status_print(const struct status *status, const struct problem_list *problems)
{
	_cleanup_(groups_clear) struct problem_groups groups = groups_make(problems, NULL);

	print_intent(status);
	print_store(status);
	print_deploys(status);
	print_observation(status);
	status_list_problems(status, &groups);
}

/* --- JSON */

static json_t *intent_json(const struct snapshot *snapshot)
{
	json_t *heads = json_array(), *members = json_array(), *facts = json_array(),
	       *instances = json_array();

	for (size_t i = 0; i < snapshot->n_heads; i++)
		json_array_append_new(heads, codec_encode(&head_schema, snapshot->heads[i].head));
	for (size_t i = 0; i < snapshot->n_members; i++)
		json_array_append_new(members, codec_encode(&member_schema, snapshot->members[i]));
	for (size_t i = 0; i < snapshot->n_machine_facts; i++)
		json_array_append_new(
			facts, codec_encode(&machine_facts_schema, snapshot->machine_facts[i]));
	for (size_t i = 0; i < snapshot->n_instances; i++)
		json_array_append_new(instances,
				      codec_encode(&instances_schema, snapshot->instances[i].list));
	return json_pack("{s:o, s:b, s:o, s:o, s:o, s:o}", "applied",
			 codec_encode(&watermark_schema, &snapshot->applied), "mirror",
			 snapshot->mirror, "namespaces", heads, "members", members, "machine_facts",
			 facts, "instances", instances);
}

static json_t *observation_json(const struct status *status)
{
	json_t *list = json_array();

	for (size_t i = 0; i < status->n_observed; i++) {
		const struct observed *observed = &status->observed[i];

		json_array_append_new(list,
				      json_pack("{s:s, s:s, s:s*, s:s*, s:O*, s:I}", "machine",
						observed->machine, "daemon", observed->daemon,
						"version", observed->version, "error",
						observed->error, "status", observed->answer,
						"took_ms", (json_int_t)observed->took_ms));
	}
	return list;
}

static json_t *routes_json(const struct status *status)
{
	json_t *list = json_array();

	for (size_t i = 0; i < status->n_routes; i++) {
		json_t *json = status->routes[i].list
				       ? codec_encode(&route_list_schema, status->routes[i].list)
				       : json_object();

		json_object_set_new(json, "machine", json_string(status->routes[i].machine));
		json_array_append_new(list, json);
	}
	return list;
}

static json_t *machines_json(const struct snapshot *snapshot)
{
	json_t *list = json_array();

	for (size_t i = 0; i < snapshot->n_members; i++) {
		const struct member *member = snapshot->members[i];

		json_array_append_new(
			list, older_machine(member, snapshot_machine_facts(snapshot, member->id)));
	}
	return list;
}

static json_t *all_readiness_json(const struct status *status)
{
	json_t *list = json_array();

	for (size_t i = 0; i < status->snapshot->n_heads; i++)
		readiness_json(&status->workload, status->snapshot->heads[i].head, list);
	return list;
}

static void add_schedules(const struct status *status, json_t *json)
{
	_cleanup_(strv_freep) char **names = schedules_names(&status->timetable);

	if (names)
		json_object_set_new(json, "schedules", json_array());
	for (char **name = names; name && *name; name++)
		json_array_append_new(
			json_object_get(json, "schedules"),
			status_schedule_json(map_get(&status->timetable.rows, *name)));
}

static void add_notes(const struct status *status, json_t *json)
{
	_cleanup_(problem_list_clear) struct problem_list notes = { NULL, 0 };

	status_site_notes(status, &notes);
	if (notes.n_problems)
		json_object_set_new(json, "notes", problem_list_json(&notes));
}

json_t *status_json(const struct status *status, const struct problem_list *problems)
{
	json_t *intent = intent_json(status->snapshot);
	json_t *deploys = json_array(), *json;

	for (size_t i = 0; status->records && i < status->records->count; i++)
		json_array_append_new(deploys,
				      codec_encode(&deploy_schema, status->records->items[i]));
	json = json_pack("{s:o, s:o, s:o, s:o, s:o}", "problems", problem_list_json(problems),
			 "intent", intent, "deploys", deploys, "observation",
			 observation_json(status), "routes", routes_json(status));
	if (status->usage)
		json_object_set_new(json, "store",
				    codec_encode(&store_usage_schema, status->usage));
	if (status->leases)
		json_object_update_new(json, codec_encode(&lease_list_schema, status->leases));
	add_schedules(status, json);
	add_notes(status, json);
	workload_ports_json(&status->workload, NULL, json);
	if (status->offsite)
		json_object_set_new(json, "offsite",
				    codec_encode(&offsite_state_schema, status->offsite));
	json_object_set_new(json, "readiness", all_readiness_json(status));
	json_object_set_new(json, "whole", json_boolean(!problems->n_problems));
	json_object_set_new(intent, "machines", machines_json(status->snapshot));
	return older_fields(json);
}
