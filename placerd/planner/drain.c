/* Drain (pure): plans how a namespace leaves some machines. What cannot move stays, with the
 * reason; it never refuses the plan. */
#include "lib/model/rules/bound.h"
#include "placerd/planner/choose.h"
#include "placerd/planner/relocation.h"
#include "placerd/planner/stuck.h"

static bool is_drained(const struct planning *planning, const char *machine)
{
	return strv_contains(planning->input->relocation->from, machine);
}

/* Keeps the service's slots on the drained machines that are not in the plan yet. Returns their
 * number. */
static size_t keep_drained(struct placing *placing, const char *stays, const char *hint)
{
	size_t count = 0;

	for (size_t i = 0; i < placing->head->n_slots; i++) {
		const struct slot *slot = &placing->head->slots[i];

		if (!is_drained(placing->planning, slot->machine) || plan_has(placing, slot->slot))
			continue;
		stuck_keep(placing, slot, stays, hint);
		count++;
	}
	return count;
}

/* --- volumes */

/* Returns the names of the volumes on drained machines, or NULL. The caller frees them. */
static char **drained_volumes(const struct move *move, const char **ret_machine)
{
	char **names = NULL;

	for (size_t i = 0; i < move->n_volumes; i++)
		if (is_drained(move->planning, move->volumes[i]->machine)) {
			strv_push(&names, xstrdup(move->volumes[i]->name));
			*ret_machine = move->volumes[i]->machine;
		}
	return names;
}

static bool may_move(const struct relocation *relocation, char *const *names)
{
	for (; relocation->only && *names; names++)
		if (!strv_contains(relocation->only, *names))
			return false;
	return relocation->volumes;
}

/* Moves the volumes with their services, or keeps them all. */
static void drain_together(const struct move *move)
{
	const char *from = NULL;
	_cleanup_(strv_freep) char **names = drained_volumes(move, &from);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *list = NULL, *joined = NULL, *why = NULL, *hint = NULL;
	struct host *to;
	size_t kept = 0;

	if (!names)
		return;
	to = move_choose(move, &failure);
	for (size_t i = 0; to && i < move->n_services; i++) {
		const struct placing *placing = move->services[i];

		if (!placing->path)
			continue;
		failure_clear(&failure);
		failure.message = volume_explain_path(placing, placing->path, &failure.hint);
		to = NULL;
	}
	if (to && may_move(move->planning->input->relocation, names)) {
		why = xasprintf("leaves machine %s with its volumes", from);
		move_plan(move, to, why);
		return;
	}
	list = strv_join(names, ", ");
	joined = strv_join(names, ",");
	why = xasprintf("volume%s %s %s on machine %s%s%s", names[1] ? "s" : "", list,
			names[1] ? "are" : "is", from,
			to ? "" : " and cannot move: ", to ? "" : failure.message);
	hint = to ? xasprintf("run `ployzctl machine drain %s --all`", from) : steal(failure.hint);
	for (size_t i = 0; i < move->n_services; i++)
		kept += keep_drained(move->services[i], why, hint);
	if (!kept)
		plan_warn(move->planning, WARNING_VOLUME_STAYS, OBJECT_OF(joined, from),
			  next_of_hint(hint), "%s", why);
}

static bool has_volume(const struct move *move, const struct head_volume *record)
{
	for (size_t i = 0; i < move->n_volumes; i++)
		if (move->volumes[i] == record)
			return true;
	return false;
}

/* Handles a record that no service uses as an exclusive or colocated volume. */
static void drain_unused(struct planning *planning, const struct head_volume *record)
{
	const struct move move = {
		.planning = planning, .volumes = &record, .n_volumes = 1, .slot = -1
	};

	/* Beside another record of its name, the volume holds data that no service will use. */
	if (record->mode != VOLUME_SHARED && (record == volume_home(planning, record->name) ||
					      volume_is_ambiguous(planning, record->name)))
		drain_together(&move);
	else
		plan_warn(planning, WARNING_VOLUME_STAYS, OBJECT_OF(record->name, record->machine),
			  next_step_new("once no slot there mounts it, run `ployzctl volume rm "
					"%s/%s --on %s` to delete it",
					planning->plan->ns, record->name, record->machine),
			  "volume %s stays on machine %s, because %s", record->name,
			  record->machine,
			  record->mode == VOLUME_SHARED
				  ? "it is shared"
				  : "another machine has a volume of that name");
}

static void drain_volumes(struct planning *planning)
{
	_cleanup_free_ bool *seen = xcalloc(planning->n_placings + 1, sizeof(*seen));
	_cleanup_(move_clear) struct move all = { .planning = planning };
	const struct head_volume *record;

	for (size_t i = 0; i < planning->n_placings; i++) {
		_cleanup_(move_clear) struct move move = move_of(&planning->placings[i]);

		if (seen[i])
			continue;
		for (size_t j = 0; j < move.n_services; j++)
			seen[move.services[j] - planning->placings] = true;
		for (size_t j = 0; j < move.n_volumes; j++)
			*array_add(all.volumes, all.n_volumes) = move.volumes[j];
		drain_together(&move);
	}
	for (size_t i = 0; (record = head_volume_at(planning->input->head, i)); i++)
		if (is_drained(planning, record->machine) && !has_volume(&all, record))
			drain_unused(planning, record);
}

/* --- slots */

/* Returns why the slot must not start on another machine, or NULL. The caller owns both results. */
static char *loses_data(struct placing *placing, char **ret_hint)
{
	_cleanup_(move_clear) struct move move = move_of(placing);
	const char *shared = volume_shared(placing),
		   *path = placing->path ?: service_written_path(placing->service);

	if (path && !shared && !move.unrecorded)
		return volume_explain_path(placing, path, ret_hint);
	if (!shared && !move.unrecorded)
		return NULL;
	*ret_hint = shared ? hint_redeploy(placing->planning,
					   "to start the slot on another machine, with that "
					   "machine's volume, which may be empty")
			   : hint_removed_volume(placing->planning, move.unrecorded);
	return shared ? xasprintf("the shared volume %s does not move with it", shared)
		      : xasprintf("volume %s has been removed", move.unrecorded);
}

/* Whether the service runs only on the drained machines, and a heal does not move it. */
static bool stays_down(const struct placing *placing)
{
	if (placing->service->once || placing->service->schedule || !placing->head->n_slots)
		return false;
	for (size_t i = 0; i < placing->head->n_slots; i++)
		if (!is_drained(placing->planning, placing->head->slots[i].machine))
			return false;
	return volume_binding(placing) || service_stays_bound(placing->service) ||
	       placing->service->update == UPDATE_STOP_FIRST;
}

/* A move restarts the dependents of a service. One that stops first still serves now, but may not
 * start again while another of its dependencies is down. Returns that reason, or NULL. */
static char *endangers_dependent(const struct placing *placing)
{
	const struct planning *planning = placing->planning;

	for (size_t i = 0; !stays_down(placing) && i < planning->n_placings; i++) {
		const struct placing *dependent = &planning->placings[i];
		char *const *names = dependent->service->depends_on;

		if (dependent->update != UPDATE_STOP_FIRST || dependent->service->once ||
		    dependent->service->schedule || !dependent->head->n_slots ||
		    stays_down(dependent) || !strv_contains(names, placing->service->name))
			continue;
		for (; *names; names++)
			if (stays_down(plan_placing(planning, *names)))
				return xasprintf(
					"service %s would have to stop, and may not start again "
					"without service %s",
					dependent->service->name, *names);
	}
	return NULL;
}

/* Returns why a heal keeps a slot wherever it could go, or NULL. The caller owns both results. */
static char *heal_keeps(const struct placing *placing, const struct slot *slot, char **ret_hint)
{
	const struct relocation *relocation = placing->planning->input->relocation;
	const struct service *service = placing->service;
	const struct host *from = host_find(placing->planning, slot->machine);
	char *held = NULL;

	if (from && from->view->probe && !relocation->shutdown) {
		*ret_hint = xstrdup("run `ployzctl machine rtt`");
		return xstrdup("the machine answers");
	}
	if (service->once || strv_contains(relocation->finished, slot->instance)) {
		*ret_hint = xasprintf("if the machine does not return, run `ployzctl failover %s`",
				      slot->machine);
		return xstrdup("it has finished, and must not run again");
	}
	held = held_why(placing, slot, ret_hint) ?: held_image_data(placing, slot, ret_hint);
	if (held)
		return held;
	if (service->replicas == REPLICAS_GLOBAL) {
		*ret_hint =
			xasprintf("if the machine does not return, run `ployzctl machine drain %s`",
				  slot->machine);
		return xstrdup("the service is global, so the slot belongs to its machine");
	}
	held = endangers_dependent(placing);
	if (held) {
		*ret_hint = xasprintf("if the machine does not return, run `ployzctl failover %s`",
				      slot->machine);
		return held;
	}
	if (!relocation->only || strv_contains(relocation->only, service->name))
		return NULL;
	*ret_hint = xstrdup("run `ployzctl heal`");
	return xstrdup("other services are healed first");
}

/* Returns why only an operator may move the slot to `to`, or NULL. The caller owns both results. */
static char *needs_order(const struct placing *placing, const struct slot *slot,
			 const struct host *to, char **ret_hint)
{
	const struct service *service = placing->service;
	_cleanup_free_ char *bond = service_stays_bound(service) ? service_bond(service) : NULL;

	if (!bond && service->update != UPDATE_STOP_FIRST)
		return NULL;
	*ret_hint = xasprintf("if the machine is off, run `ployzctl migrate %s/%s/%lld --to %s`",
			      placing->planning->plan->ns, service->name, (long long)slot->slot,
			      to->view->member->id);
	if (bond)
		return xasprintf("%s binds the service to its machine", bond);
	return xstrdup("the service has `update: stop-first`, and its instance may still run");
}

static void drain_slot(struct placing *placing, const struct slot *slot)
{
	_cleanup_free_ char *hint = NULL, *choice = NULL, *why = loses_data(placing, &hint);
	struct host *to = why ? NULL : choose_host(placing, &choice);
	const struct relocation *relocation = placing->planning->input->relocation;

	if (!why)
		why = (relocation->heal ? heal_keeps : held_written)(placing, slot, &hint);
	if (!why && relocation->heal && to)
		why = needs_order(placing, slot, to, &hint);
	if (to && !why) {
		if (relocation->shutdown) {
			placing->update = UPDATE_START_FIRST;
			placing->why_update =
				"the old instance serves until its machine shuts down";
		}
		why = xasprintf("leaves machine %s; %s", slot->machine, choice);
		move_slot(placing, slot, to, why);
		return;
	}
	if (!why)
		why = hint_explain(placing, &hint);
	stuck_keep(placing, slot, why, hint);
}

static bool keeps_a_slot(const struct placing *placing)
{
	const struct plan *plan = placing->planning->plan;

	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].action != SLOT_REMOVE &&
		    streq(plan->slots[i].service, placing->service->name))
			return true;
	return false;
}

/* The last slot of a global service is not removed, but moves or stays like any other. So does one
 * with data in its image's VOLUME. */
static void drain_service(struct placing *placing)
{
	struct planning *planning = placing->planning;
	const char *name = placing->service->name;

	for (size_t i = 0; i < placing->head->n_slots; i++) {
		const struct slot *slot = &placing->head->slots[i];
		_cleanup_free_ char *written = held_written(placing, slot, nullptr);

		if (plan_has(placing, slot->slot))
			continue;
		if (placing->service->replicas != REPLICAS_GLOBAL || !keeps_a_slot(placing) ||
		    planning->input->relocation->heal || written)
			drain_slot(placing, slot);
		else if (!give_up(planning, name, slot))
			remove_slot(planning, name, slot,
				    "the service is global, and the machine is draining");
	}
}

static void keep_others(struct placing *placing)
{
	for (size_t i = 0; i < placing->head->n_slots; i++)
		if (!is_drained(placing->planning, placing->head->slots[i].machine))
			stuck_keep_one(placing, &placing->head->slots[i]);
}

void drain_plan(struct planning *planning)
{
	/* Volumes are placed first, because all their services must fit on one machine. */
	drain_volumes(planning);
	for (size_t i = 0; i < planning->n_placings; i++) {
		keep_others(&planning->placings[i]);
		drain_service(&planning->placings[i]);
	}
}
