/* The quorum, which is the set of machines that run the store, and the requests that change it. */
#include "lib/model/cluster/quorum.h"

#include "lib/base/str.h"
#include "lib/model/cluster/machine.h"
#include "lib/model/cluster/nats-version.h"
#include "lib/base/previous-release.h"

const char *const quorum_verb_names[] = {
	[QUORUM_SHOW] = "show",
	[QUORUM_SET] = "set",
	[QUORUM_REPLACE] = "replace",
	[QUORUM_VACATE] = "vacate",
	[QUORUM_STEP_DOWN] = "step-down",
	[QUORUM_RECOVER] = "recover",
	NULL,
};
const char *const quorum_method_names[] = {
	[METHOD_MIGRATION] = "migration",
	[METHOD_SEATS] = "seats",
	[METHOD_STEP_DOWN] = "step-down",
	[METHOD_RECOVERY] = "recovery",
	NULL,
};

static const struct codec_field seat_fields[] = {
	FIELD(struct seat, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct seat, id, CODEC_NAME,
	      .note = "random id used in the names of the seat's server and data directory"),
	FIELD(struct seat, public_key, CODEC_STRING, .note = "WireGuard public key, base64"),
	FIELD(struct seat, endpoints, CODEC_STRV),
	FIELD(struct seat, leaving, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD_END,
};
const struct codec_schema seat_schema = SCHEMA(seat);

static int quorum_check(const void *object, struct failure *failure)
{
	const struct quorum *quorum = object;

	if (quorum->n_seats > (size_t)2 * QUORUM_MAX)
		return failure_set(failure, FAILURE_INVALID, NULL, "has more than %d seats",
				   2 * QUORUM_MAX);
	for (size_t i = 0; i < quorum->n_seats; i++) {
		const struct seat *seat = &quorum->seats[i];
		_cleanup_free_ char *overlay = overlay_of_key(seat->public_key);

		if (quorum_seat(quorum, seat->machine) != seat)
			return failure_set(failure, FAILURE_INVALID, NULL,
					   "machine %s has two seats", seat->machine);
		if (!overlay && (seat->public_key || quorum->n_seats > 1))
			return failure_set(failure, FAILURE_INVALID, NULL,
					   "machine %s has no valid WireGuard public key",
					   seat->machine);
	}
	return 0;
}

static const struct codec_field quorum_fields[] = {
	FIELD(struct quorum, store, CODEC_STRING, .note = "id of the store"),
	FIELD(struct quorum, generation, CODEC_INT, .max = EPOCH_MAX,
	      .note = "store generation created by the last migration"),
	FIELD(struct quorum, revision, CODEC_INT, .max = EPOCH_MAX),
	FIELD(struct quorum, cluster, CODEC_NAME, .note = "id of the last store migration"),
	FIELD_LIST(struct quorum, seats, n_seats, CODEC_LIST, &seat_schema),
	FIELD(struct quorum, unfinished, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "seats are being added or removed"),
	FIELD(struct quorum, password, CODEC_NAME,
	      .note = "password for the store links; never sent on the bus"),
	FIELD_KEY(struct quorum, operator_, "operator", CODEC_NAME,
		  .note = "operator who signed the quorum"),
	FIELD(struct quorum, signature, CODEC_STRING),
	FIELD_END,
};
const struct codec_schema quorum_schema = {
	.name = "quorum",
	.size = sizeof(struct quorum),
	.fields = quorum_fields,
	.check = quorum_check,
};

static const struct codec_field replica_view_fields[] = {
	FIELD(struct replica_view, machine, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct replica_view, current, CODEC_BOOL),
	FIELD(struct replica_view, lag, CODEC_INT,
	      .note = "number of operations by which the replica lags behind the leader"),
	FIELD(struct replica_view, silent_usec, CODEC_INT, .flags = CODEC_OMIT, .min = -1,
	      .max = INT64_MAX, .initial = -1,
	      .note = "time since the replica last answered the leader; -1: unknown"),
	FIELD_END,
};
static const struct codec_schema replica_view_schema = SCHEMA(replica_view);

static const struct codec_field stream_view_fields[] = {
	FIELD(struct stream_view, stream, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct stream_view, sequence, CODEC_INT),
	FIELD(struct stream_view, messages, CODEC_INT),
	FIELD(struct stream_view, leader, CODEC_STRING),
	FIELD_LIST(struct stream_view, replicas, n_replicas, CODEC_LIST, &replica_view_schema),
	FIELD_END,
};
const struct codec_schema stream_view_schema = SCHEMA(stream_view);

static const struct codec_field mirror_view_fields[] = {
	FIELD(struct mirror_view, stream, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct mirror_view, generation, CODEC_INT, .max = EPOCH_MAX),
	FIELD(struct mirror_view, sequence, CODEC_INT),
	FIELD(struct mirror_view, time_usec, CODEC_INT, .note = "time of the last entry"),
	FIELD(struct mirror_view, seen, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "last entry that the machine has seen, if the mirror lacks it"),
	FIELD(struct mirror_view, damaged, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the mirror has lost entries"),
	FIELD(struct mirror_view, continued, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "a store that has gone back in time still has its last entry"),
	FIELD_END,
};
static const struct codec_schema mirror_view_schema = SCHEMA(mirror_view);

static const struct codec_field entry_name_fields[] = {
	FIELD(struct entry_name, sequence, CODEC_INT),
	FIELD(struct entry_name, subject, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD_END,
};
static const struct codec_schema entry_name_schema = SCHEMA(entry_name);

static const struct codec_field store_probe_fields[] = {
	FIELD(struct store_probe, version, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .max = NAME_LENGTH_MAX),
	FIELD(struct store_probe, store_version, CODEC_STRING,
	      .note = "of the nats-server that runs its store"),
	FIELD(struct store_probe, nats_version, CODEC_STRING, .flags = CODEC_REQUIRED,
	      .max = NAME_LENGTH_MAX),
	FIELD(struct store_probe, room, CODEC_SIZE, .note = "disk space available to a store"),
	FIELD(struct store_probe, generation, CODEC_INT, .max = EPOCH_MAX,
	      .note = "highest store generation known to the machine"),
	FIELD(struct store_probe, usable, CODEC_BOOL, .note = "the machine can use the store"),
	FIELD(struct store_probe, damaged, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the store has lost entries"),
	FIELD(struct store_probe, contradicts, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the machine has evidence of that loss"),
	FIELD(struct store_probe, reverted, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "the store has gone back in time, and the machine's mirrors have not"),
	FIELD(struct store_probe, silent_usec, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "time since the store last answered"),
	FIELD(struct store_probe, unreached, CODEC_STRV, .flags = CODEC_OMIT,
	      .note = "machines whose echoes have stopped"),
	FIELD_LIST(struct store_probe, mirrors, n_mirrors, CODEC_LIST, &mirror_view_schema),
	FIELD_LIST(struct store_probe, recent, n_recent, CODEC_LIST, &entry_name_schema),
	FIELD_END,
};
const struct codec_schema store_probe_schema =
	SCHEMA(store_probe, .after_encode = previous_add_features);

static const struct codec_field probed_machine_fields[] = {
	FIELD(struct probed_machine, machine, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct probed_machine, name, CODEC_STRING, .flags = CODEC_REQUIRED),
	FIELD(struct probed_machine, region, CODEC_STRING),
	FIELD(struct probed_machine, zone, CODEC_STRING),
	FIELD(struct probed_machine, closed, CODEC_BOOL, .flags = CODEC_OMIT,
	      .note = "its region is draining or disabled"),
	FIELD(struct probed_machine, life_cycle, CODEC_ENUM, .names = life_cycle_names),
	FIELD(struct probed_machine, rtt_usec, CODEC_INT),
	FIELD(struct probed_machine, probe, CODEC_POINTER, .schema = &store_probe_schema,
	      .note = "absent if the machine does not answer"),
	FIELD(struct probed_machine, unfit, CODEC_STRING,
	      .note = "why the machine is not eligible for a seat"),
	FIELD_END,
};
static const struct codec_schema probed_machine_schema = SCHEMA(probed_machine);

static const struct codec_field quorum_request_fields[] = {
	FIELD(struct quorum_request, verb, CODEC_ENUM, .names = quorum_verb_names),
	FIELD(struct quorum_request, count, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "number of stores"),
	FIELD(struct quorum_request, machine, CODEC_NAME, .note = "id or name"),
	FIELD(struct quorum_request, with, CODEC_STRV,
	      .note = "if set, only these machines may be given a seat"),
	FIELD(struct quorum_request, force, CODEC_BOOL, .flags = CODEC_OMIT),
	FIELD(struct quorum_request, backup, CODEC_POINTER, .schema = &backup_ref_schema,
	      .note = "backup to use instead of the mirrors"),
	FIELD_END,
};
const struct codec_schema quorum_request_schema = SCHEMA(quorum_request);

static const struct codec_field quorum_order_fields[] = {
	FIELD(struct quorum_order, id, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct quorum_order, method, CODEC_ENUM, .flags = CODEC_REQUIRED,
	      .names = quorum_method_names),
	FIELD(struct quorum_order, coordinator, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct quorum_order, revision, CODEC_INT,
	      .note = "revision of the quorum on which the plan is based"),
	FIELD(struct quorum_order, next, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &quorum_schema),
	FIELD(struct quorum_order, machine, CODEC_NAME,
	      .note = "machine that gives up its Raft leadership"),
	FIELD(struct quorum_order, sources, CODEC_PAIRS,
	      .note = "for each stream, the machine whose mirror is used"),
	FIELD(struct quorum_order, backup, CODEC_POINTER, .schema = &backup_ref_schema,
	      .note = "backup to use instead of the mirrors"),
	FIELD_KEY(struct quorum_order, operator_, "operator", CODEC_STRING,
		  .max = TEXT_MAX_OPERATOR),
	FIELD_END,
};
const struct codec_schema quorum_order_schema = SCHEMA(quorum_order);

static const struct codec_field quorum_change_fields[] = {
	FIELD(struct quorum_change, id, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct quorum_change, method, CODEC_ENUM, .names = quorum_method_names),
	FIELD(struct quorum_change, coordinator, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_KEY(struct quorum_change, operator_, "operator", CODEC_STRING),
	FIELD(struct quorum_change, since, CODEC_STRING),
	FIELD(struct quorum_change, steps, CODEC_STRV, .note = "steps that have begun"),
	FIELD(struct quorum_change, ended, CODEC_BOOL),
	FIELD(struct quorum_change, error, CODEC_STRING),
	FIELD(struct quorum_change, hint, CODEC_STRING),
	FIELD(struct quorum_change, code, CODEC_ENUM, .flags = CODEC_OMIT,
	      .names = failure_code_names),
	FIELD(struct quorum_change, paused_ms, CODEC_INT, .flags = CODEC_OMIT,
	      .note = "how long the store was paused"),
	FIELD_END,
};
const struct codec_schema quorum_change_schema = SCHEMA(quorum_change);

static const struct codec_field change_ref_fields[] = {
	FIELD(struct change_ref, coordinator, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD(struct change_ref, id, CODEC_NAME, .flags = CODEC_REQUIRED),
	FIELD_END,
};
const struct codec_schema change_ref_schema = SCHEMA(change_ref);

static const struct codec_field quorum_plan_fields[] = {
	FIELD(struct quorum_plan, cluster, CODEC_STRING, .note = "name of the cluster"),
	FIELD(struct quorum_plan, store, CODEC_STRING, .note = "id of the store"),
	FIELD(struct quorum_plan, current, CODEC_POINTER, .flags = CODEC_REQUIRED,
	      .schema = &quorum_schema),
	FIELD_LIST(struct quorum_plan, machines, n_machines, CODEC_LIST, &probed_machine_schema),
	FIELD_LIST(struct quorum_plan, streams, n_streams, CODEC_LIST, &stream_view_schema),
	FIELD(struct quorum_plan, running, CODEC_POINTER, .schema = &change_ref_schema,
	      .note = "the quorum change in progress"),
	FIELD(struct quorum_plan, order, CODEC_POINTER, .schema = &quorum_order_schema,
	      .note = "the change to execute; absent if no change is needed"),
	FIELD_END,
};
const struct codec_schema quorum_plan_schema = SCHEMA(quorum_plan);

const struct seat *quorum_seat(const struct quorum *quorum, const char *machine)
{
	for (size_t i = 0; quorum && i < quorum->n_seats; i++)
		if (streq(quorum->seats[i].machine, machine))
			return &quorum->seats[i];
	return NULL;
}

size_t quorum_size(const struct quorum *quorum)
{
	size_t size = 0;

	for (size_t i = 0; i < quorum->n_seats; i++)
		size += !quorum->seats[i].leaving;
	return size;
}

char *quorum_machines(const struct quorum *quorum)
{
	struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; i < quorum->n_seats; i++)
		if (!quorum->seats[i].leaving)
			strbuf_printf(&text, "%s%s", text.size ? ", " : "",
				      quorum->seats[i].machine);
	return strbuf_steal(&text);
}

int quorum_compare(const struct quorum *a, const struct quorum *b)
{
	if (a->generation != b->generation)
		return a->generation < b->generation ? -1 : 1;
	return (a->revision > b->revision) - (a->revision < b->revision);
}

char *quorum_text(const struct quorum *quorum)
{
	struct quorum public = *quorum;
	_cleanup_json_ json_t *json = NULL;
	_cleanup_free_ char *text = NULL;

	public.password = public.signature = NULL;
	json = codec_encode(&quorum_schema, &public);
	text = json_sorted(json);
	return xasprintf("ployz quorum 1\n%s", text);
}

struct probed_machine *quorum_plan_machine(const struct quorum_plan *plan, const char *machine)
{
	struct probed_machine *named = NULL;

	for (size_t i = 0; i < plan->n_machines; i++) {
		if (streq(plan->machines[i].machine, machine))
			return &plan->machines[i];
		if (streq(plan->machines[i].name, machine))
			named = &plan->machines[i];
	}
	return named;
}

const struct mirror_view *probed_machine_mirror(const struct probed_machine *view,
						const char *stream)
{
	for (size_t i = 0; view && view->probe && i < view->probe->n_mirrors; i++)
		if (streq(view->probe->mirrors[i].stream, stream))
			return &view->probe->mirrors[i];
	return NULL;
}

const struct replica_view *stream_view_replica(const struct stream_view *view, const char *machine)
{
	for (size_t i = 0; i < view->n_replicas; i++)
		if (streq(view->replicas[i].machine, machine))
			return &view->replicas[i];
	return NULL;
}

char *stream_view_problem(const struct stream_view *view, const struct quorum *quorum)
{
	if (!view->leader)
		return xasprintf("%s has no leader", view->stream);
	for (size_t i = 0; i < quorum->n_seats; i++) {
		const struct seat *seat = &quorum->seats[i];
		const struct replica_view *replica = stream_view_replica(view, seat->machine);

		if (!seat->leaving && (!replica || !replica->current))
			return xasprintf("the replica of %s on machine %s is %s", view->stream,
					 seat->machine, replica ? "not current" : "missing");
	}
	return NULL;
}

bool probed_machine_has_lost_history(const struct probed_machine *view, const char *stream)
{
	const struct mirror_view *mirror = probed_machine_mirror(view, stream);

	return mirror && view->probe->reverted && !mirror->continued;
}

/* A mirror that agrees with a damaged store may have been copied from it. */
static bool is_fresher(const struct probed_machine *one, const struct probed_machine *other,
		       const char *stream)
{
	const struct mirror_view *a = probed_machine_mirror(one, stream);
	const struct mirror_view *b = probed_machine_mirror(other, stream);

	if (!a || !b)
		return a;
	if (a->generation != b->generation)
		return a->generation > b->generation;
	if (probed_machine_has_lost_history(one, stream) !=
	    probed_machine_has_lost_history(other, stream))
		return probed_machine_has_lost_history(one, stream);
	if (a->sequence != b->sequence)
		return a->sequence > b->sequence;
	if (a->damaged != b->damaged)
		return b->damaged;
	return one->probe->contradicts && !other->probe->contradicts;
}

const struct probed_machine *quorum_plan_freshest(const struct quorum_plan *plan,
						  const char *stream,
						  const struct probed_machine *preferred)
{
	const struct probed_machine *best = preferred;

	for (size_t i = 0; i < plan->n_machines; i++)
		if (is_fresher(&plan->machines[i], best, stream))
			best = &plan->machines[i];
	return best;
}

bool store_probe_is_mixed(const struct store_probe *probe)
{
	return probe && probe->store_version &&
	       !nats_same_series(probe->store_version, probe->nats_version);
}

char *probed_machine_obstacle(const struct probed_machine *view)
{
	if (view->life_cycle != MACHINE_ACTIVE && view->life_cycle != MACHINE_STANDBY &&
	    view->life_cycle != MACHINE_JOINING)
		return xasprintf("is %s", life_cycle_names[view->life_cycle]);
	if (view->closed)
		return xasprintf("is in region %s, which is draining or disabled", view->region);
	if (view->probe && view->probe->room < FILE_STORE_MAX_BYTES)
		return xasprintf("has less than %llu MiB of free disk space",
				 FILE_STORE_MAX_BYTES >> 20);
	return NULL;
}
