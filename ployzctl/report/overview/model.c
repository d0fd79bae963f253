/* The schemas of an overview, and access to its lists (pure). */
#include "ployzctl/report/overview/overview.h"

/* overview_abridge() shortens each text to the `max` of its row, in bytes. */
#define WORD_MAX 80
#define PHRASE_MAX 200
#define SENTENCE_MAX 500
#define STEPS_MAX 1200

/* These macros define a row of struct ITEM. */
#define TEXT(member, max_, ...) FIELD(struct ITEM, member, CODEC_STRING, .max = (max_), __VA_ARGS__)
#define WORD(member, ...) TEXT(member, WORD_MAX, __VA_ARGS__)
#define NUMBER(member, ...) FIELD(struct ITEM, member, CODEC_INT, __VA_ARGS__)
#define FLAG(member, ...) FIELD(struct ITEM, member, CODEC_BOOL, .flags = CODEC_OMIT, __VA_ARGS__)
#define NAMESPACE FIELD_KEY(struct ITEM, ns, "namespace", CODEC_STRING, .max = WORD_MAX)
#define OPERATOR FIELD_KEY(struct ITEM, operator_, "operator", CODEC_STRING, .max = WORD_MAX)
#define WHY TEXT(why, PHRASE_MAX, .note = "the operator's text")
#define NEXT TEXT(next, STEPS_MAX, .note = "the next step")
#define REPLICAS                                              \
	NUMBER(replicas), NUMBER(observed_ready),             \
		NUMBER(observed_unknown, .flags = CODEC_OMIT, \
		       .note = "replicas that cannot be observed")

const char *const overview_part_names[] = {
	[PART_UNKNOWN] = "unknown",
	[PART_PROBLEMS] = "problems",
	[PART_OPERATIONS] = "operations",
	[PART_FAILURES] = "failures",
	[PART_MACHINES] = "machines",
	[PART_NAMESPACES] = "namespaces",
	[PART_SERVICES] = "services",
	[PART_ROUTES] = "routes",
	[PART_PORTS] = "ports",
	[PART_VOLUMES] = "volumes",
	[PART_SCHEDULES] = "schedules",
	[PART_CHANGES] = "changes",
	[PART_COUNT] = NULL,
};
const char *const overview_lease_names[] = { "unknown", "free", "held", "expired", NULL };

#define ITEM overview_totals
static const struct codec_field overview_totals_fields[] = {
	NUMBER(problems),
	NUMBER(effects, .flags = CODEC_OMIT, .note = "the problems that have a `cause`"),
	NUMBER(machines),
	NUMBER(observed_machines, .note = "machines of which a daemon answers"),
	NUMBER(namespaces),
	NUMBER(status_failed, .note = "namespaces with a failed deploy and no commit after it"),
	REPLICAS,
	TEXT(observed_store, SENTENCE_MAX, .note = "where the store runs"),
	TEXT(status_offsite, PHRASE_MAX, .note = "the age of the last complete off-site backup"),
	FIELD_END,
};
static const struct codec_schema overview_totals_schema = SCHEMA(overview_totals);
#undef ITEM

#define ITEM overview_gap
static const struct codec_field overview_gap_fields[] = {
	TEXT(what, PHRASE_MAX),
	FIELD_END,
};
static const struct codec_schema overview_gap_schema = SCHEMA(overview_gap);
#undef ITEM

#define ITEM overview_problem
static const struct codec_field overview_problem_fields[] = {
	WORD(kind),
	TEXT(object, SENTENCE_MAX),
	TEXT(what, SENTENCE_MAX),
	WORD(since),
	NEXT,
	NUMBER(alike, .flags = CODEC_OMIT,
	       .note = "in the first problem of a kind: the number of the others"),
	FIELD(struct ITEM, cause, CODEC_POINTER, .schema = &problem_cause_schema,
	      .note = "the problem from which it follows"),
	FIELD_END,
};
static const struct codec_schema overview_problem_schema = SCHEMA(overview_problem);
#undef ITEM

#define ITEM overview_operation
static const struct codec_field overview_operation_fields[] = {
	NAMESPACE,
	WORD(deploy),
	WORD(verb),
	OPERATOR,
	WHY,
	WORD(machine),
	WORD(since),
	WORD(status_phase),
	FIELD(struct ITEM, observed_lease, CODEC_ENUM, .names = overview_lease_names),
	NEXT,
	FIELD_END,
};
static const struct codec_schema overview_operation_schema = SCHEMA(overview_operation);
#undef ITEM

#define ITEM overview_failure
static const struct codec_field overview_failure_fields[] = {
	NAMESPACE,
	WORD(deploy),
	WORD(verb),
	OPERATOR,
	WHY,
	WORD(at),
	TEXT(reason, SENTENCE_MAX),
	NEXT,
	FLAG(has_effects, .note = "it may have restarted or written something"),
	FLAG(has_output, .note = "the output of its containers is kept"),
	FLAG(superseded, .note = "a later deploy of the namespace has committed"),
	FIELD_END,
};
static const struct codec_schema overview_failure_schema = SCHEMA(overview_failure);
#undef ITEM

#define ITEM overview_machines
static const struct codec_field overview_machines_fields[] = {
	WORD(region),
	WORD(role, .note = "of the region"),
	FIELD(struct ITEM, life_cycle, CODEC_ENUM, .names = life_cycle_names),
	WORD(observed_daemons),
	NUMBER(count),
	FIELD(struct ITEM, ids, CODEC_STRV),
	FIELD(struct ITEM, names, CODEC_STRV, .note = "in the order of the ids"),
	FIELD_END,
};
static const struct codec_schema overview_machines_schema = SCHEMA(overview_machines);
#undef ITEM

#define ITEM overview_namespace
static const struct codec_field overview_namespace_fields[] = {
	WORD(name),
	NUMBER(revision),
	WORD(at, .note = "when that revision was committed"),
	NUMBER(services),
	NUMBER(routes),
	NUMBER(volumes),
	WORD(source, .note = "the namespace of which this is a branch"),
	NUMBER(source_revision, .flags = CODEC_OMIT),
	WORD(branched, .note = "when the branch was made"),
	REPLICAS,
	FIELD_END,
};
static const struct codec_schema overview_namespace_schema = SCHEMA(overview_namespace);
#undef ITEM

#define ITEM overview_service
static const struct codec_field overview_service_fields[] = {
	NAMESPACE,
	WORD(name),
	TEXT(image, PHRASE_MAX),
	FLAG(job),
	FIELD_KEY(struct ITEM, n_machines, "machine_count", CODEC_INT),
	FIELD(struct ITEM, machines, CODEC_STRV),
	REPLICAS,
	FIELD_END,
};
static const struct codec_schema overview_service_schema = SCHEMA(overview_service);
#undef ITEM

#define ITEM overview_route
static const struct codec_field overview_route_fields[] = {
	NAMESPACE,
	TEXT(key, PHRASE_MAX),
	WORD(service),
	NUMBER(observed_gateways, .note = "gateways that answer"),
	NUMBER(observed_serving, .note = "those of them that serve the route"),
	WORD(observed_fault, .note = "the state of the route on one of the others"),
	FIELD(struct ITEM, observed_traffic, CODEC_POINTER, .schema = &route_figures_schema,
	      .note = "absent if it is unknown, or outside the operator's scope"),
	FIELD_END,
};
static const struct codec_schema overview_route_schema = SCHEMA(overview_route);
#undef ITEM

#define ITEM overview_port
static const struct codec_field overview_port_fields[] = {
	NAMESPACE,
	WORD(service),
	TEXT(label, PHRASE_MAX, .note = "as in published_port"),
	FLAG(loopback),
	FIELD_KEY(struct ITEM, n_machines, "machine_count", CODEC_INT),
	FIELD(struct ITEM, machines, CODEC_STRV),
	FIELD_END,
};
static const struct codec_schema overview_port_schema = SCHEMA(overview_port);
#undef ITEM

#define ITEM overview_volume
static const struct codec_field overview_volume_fields[] = {
	NAMESPACE,
	WORD(name),
	WORD(machine),
	WORD(observed_state),
	WORD(observed_standby, .note = "the machine with the newest standby"),
	WORD(observed_standby_at),
	FLAG(observed_standby_unknown, .note = "a machine that does not answer may have one"),
	NUMBER(observed_snapshots),
	WORD(observed_snapshot, .note = "the name of the newest"),
	WORD(observed_snapshot_at),
	FLAG(observed_snapshots_unknown, .note = "the volume's machine has not listed its copies"),
	WORD(status_offsite_at, .note = "of the last off-site backup that has the volume"),
	FLAG(status_offsite_unknown),
	FIELD_END,
};
static const struct codec_schema overview_volume_schema = SCHEMA(overview_volume);
#undef ITEM

#define ITEM overview_schedule
static const struct codec_field overview_schedule_fields[] = {
	TEXT(name, PHRASE_MAX),
	TEXT(times, PHRASE_MAX),
	TEXT(command, PHRASE_MAX, .note = "absent for a job"),
	FLAG(paused),
	WORD(due, .note = "the next due time"),
	TEXT(status_run, PHRASE_MAX, .note = "the outcome of the last run"),
	WORD(status_run_at),
	FIELD_END,
};
static const struct codec_schema overview_schedule_schema = SCHEMA(overview_schedule);
#undef ITEM

#define ITEM overview_change
static const struct codec_field overview_change_fields[] = {
	WORD(at), OPERATOR, TEXT(what, PHRASE_MAX), WHY, FIELD_END,
};
static const struct codec_schema overview_change_schema = SCHEMA(overview_change);
#undef ITEM

#define ITEM overview_omission
static const struct codec_field overview_omission_fields[] = {
	FIELD(struct ITEM, part, CODEC_ENUM, .names = overview_part_names),
	NUMBER(count, .note = "items that are left out"),
	NUMBER(urgent, .flags = CODEC_OMIT, .note = "those of them that need attention"),
	FLAG(shortened, .note = "a text or a list in the other items is shortened"),
	TEXT(command, PHRASE_MAX, .note = "shows what is left out"),
	FIELD_END,
};
const struct codec_schema overview_omission_schema = SCHEMA(overview_omission);
#undef ITEM

#define ITEM overview
#define FIRST_LIST 5 /* the row of PART_UNKNOWN */
#define LIST(part, member, item, note_)                                                       \
	[FIRST_LIST + (part)] = FIELD_LIST(struct overview, member, counts[part], CODEC_LIST, \
					   &overview_##item##_schema, .note = (note_))
static const struct codec_field overview_fields[] = {
	WORD(at),
	NAMESPACE,
	FLAG(stale, .note = "the store is unreachable, and intent is from local mirrors"),
	FIELD(struct ITEM, totals, CODEC_STRUCT, .schema = &overview_totals_schema),
	NUMBER(other_problems, .flags = CODEC_OMIT, .note = "the problems of other namespaces"),
	LIST(PART_UNKNOWN, unknown, gap, "what is stale or could not be read"),
	LIST(PART_PROBLEMS, problems, problem, "observation"),
	LIST(PART_OPERATIONS, operations, operation, "intent: open deploys, and held leases"),
	LIST(PART_FAILURES, failures, failure, "status: recent deploys that have failed"),
	LIST(PART_MACHINES, machines, machines, "intent: by region and condition"),
	LIST(PART_NAMESPACES, namespaces, namespace, "intent"),
	LIST(PART_SERVICES, services, service, "intent"),
	LIST(PART_ROUTES, routes, route, "intent"),
	LIST(PART_PORTS, ports, port, "intent: published ports"),
	LIST(PART_VOLUMES, volumes, volume, "intent"),
	LIST(PART_SCHEDULES, schedules, schedule, "intent"),
	LIST(PART_CHANGES, changes, change, "intent: newest first"),
	FIELD_LIST(struct ITEM, left_out, n_left_out, CODEC_LIST, &overview_omission_schema),
	FIELD_END,
};
const struct codec_schema overview_schema = SCHEMA(overview);

/* --- the lists */

const struct codec_schema *overview_item_schema(enum overview_part part)
{
	return overview_fields[FIRST_LIST + part].schema;
}

void *overview_item(const struct overview *overview, enum overview_part part, size_t index)
{
	const struct codec_field *list = &overview_fields[FIRST_LIST + part];
	char *items = NULL;

	memcpy(&items, (const char *)overview + list->offset, sizeof(items));
	return items + index * list->schema->size;
}

void overview_add(struct overview *overview, enum overview_part part, const void *item, bool urgent)
{
	const struct codec_field *list = &overview_fields[FIRST_LIST + part];
	const size_t size = list->schema->size, count = overview->counts[part]++;
	const size_t index = urgent ? overview->urgent[part]++ : count;
	char *items = NULL;

	memcpy(&items, (char *)overview + list->offset, sizeof(items));
	items = array_grow(items, count, size);
	memcpy((char *)overview + list->offset, &items, sizeof(items));
	memmove(items + (index + 1) * size, items + index * size, (count - index) * size);
	memcpy(items + index * size, item, size);
}
