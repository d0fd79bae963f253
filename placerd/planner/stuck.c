/* Stuck (pure): keeps the slots that cannot move or do not run, so that they do not block the rest
 * of their namespace. */
#include "placerd/planner/relocation.h"
#include "placerd/planner/stuck.h"

void stuck_keep(struct placing *placing, const struct slot *slot, const char *stays,
		const char *hint)
{
	struct plan_slot *row = plan_add(placing->planning, placing->service->name, slot->slot,
					 SLOT_KEEP, slot->machine);

	row->instance = xstrdup(slot->instance);
	row->digest = xstrdup(placing->head->digest);
	row->why = xstrdup(diff_why_kept(placing));
	row->stays = xstrdup(stays);
	row->stays_hint = xstrdup(hint);
}

static char *hint_down(struct placing *placing, const struct slot *slot)
{
	_cleanup_(move_clear) struct move move = move_of(placing);
	const struct planning *planning = placing->planning;
	const struct head_volume *record = volume_binding(placing);
	_cleanup_free_ char *lost = record ? lost_machine(planning, record->machine) : NULL;
	char *hint = NULL;

	if (lost)
		return hint_lost_volume(planning, record);
	if (move.unrecorded)
		return hint_removed_volume(planning, move.unrecorded);
	free(held_why(placing, slot, &hint));
	return hint ?: hint_redeploy(planning, "to replace the instance");
}

void stuck_keep_one(struct placing *placing, const struct slot *slot)
{
	_cleanup_free_ char *down = slot_down(placing->planning, slot);
	_cleanup_free_ char *hint = down ? hint_down(placing, slot) : NULL;

	if (!plan_has(placing, slot->slot))
		stuck_keep(placing, slot, down, hint);
}

void stuck_keep_rest(struct planning *planning)
{
	for (size_t i = 0; i < planning->n_placings; i++) {
		struct placing *placing = &planning->placings[i];

		for (size_t j = 0; j < placing->head->n_slots; j++)
			stuck_keep_one(placing, &placing->head->slots[j]);
	}
}

/* Returns why the service should not be on the machine, as a predicate. The caller frees it. */
static char *state_of(const struct placing *placing, const char *machine)
{
	const struct host *host = host_find(placing->planning, machine);

	if (!host)
		return xstrdup("is not a member");
	if (!host->view->probe)
		return xstrdup(host_absence(host));
	if (!host->view->probe->engine)
		return xstrdup("cannot reach its container engine");
	if (host->view->record_error)
		return xstrdup("has a member record that cannot be decoded");
	switch (filter_host(placing, host, false, NULL)) {
	case FILTER_LIFE_CYCLE:
		return xasprintf("is %s", life_cycle_names[host->view->member->life_cycle]);
	case FILTER_REGION:
		return xasprintf("is in the %s region %s", region_role_names[host->region->role],
				 host->region->name);
	case FILTER_PLACEMENT:
	case FILTER_ARCH:
		return xstrdup("does not match `placement`");
	default:
		return xstrdup("cannot take the service");
	}
}

static char *hint_migrate(struct placing *placing)
{
	_cleanup_(move_clear) struct move move = move_of(placing);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct host *to = move_choose(&move, &failure);

	if (!to)
		return steal(failure.hint);
	return xasprintf("run `ployzctl migrate %s/%s --to %s`", placing->planning->plan->ns,
			 placing->service->name, to->view->member->id);
}

/* Returns why the slot cannot move, and the next step. The caller owns both. */
static char *why_stuck(struct placing *placing, const struct slot *slot, char **ret_hint)
{
	const struct head_volume *record = volume_binding(placing);
	_cleanup_free_ char *state = record ? state_of(placing, record->machine) : NULL;

	if (!record && placing->path)
		return volume_explain_path(placing, placing->path, ret_hint);
	if (stuck_has_written(placing, slot))
		return held_written(placing, slot, ret_hint);
	if (!record && stuck_is_held(placing, slot))
		return held_why(placing, slot, ret_hint);
	if (!record || renewal_fails_over(placing))
		return hint_explain(placing, ret_hint);
	*ret_hint = hint_migrate(placing);
	return xasprintf("volume %s is on machine %s, which %s", record->name, record->machine,
			 state);
}

static bool only_stays(const struct placing *placing)
{
	const struct plan *plan = placing->planning->plan;

	for (size_t i = 0; i < plan->n_slots; i++)
		if (!plan->slots[i].stays && streq(plan->slots[i].service, placing->service->name))
			return false;
	return true;
}

/* Whether the commit would describe the slot's instance correctly. A newer image under the same
 * name is no obstacle if no other slot gets it, because the commit then records the old one. */
static bool is_unchanged(const struct placing *placing, const struct slot *slot)
{
	const struct planning *planning = placing->planning;
	_cleanup_free_ char *hash = service_hash(placing->service, placing->digest);
	_cleanup_free_ char *is = service_hash(placing->service, NULL);
	_cleanup_free_ char *was = placing->before ? service_hash(placing->before, NULL) : NULL;

	if (placing->digest && streq(hash, slot->hash))
		return true;
	if (was ? !streq(was, is) : !planning->same_manifest)
		return false;
	return streq(placing->digest, placing->head->digest) ||
	       (!placing->pinned && only_stays(placing));
}

bool stuck_is_held(const struct placing *placing, const struct slot *slot)
{
	_cleanup_free_ char *why = held_why(placing, slot, NULL);

	return why && is_unchanged(placing, slot) && filter_placement_holds(placing, slot);
}

bool stuck_has_written(const struct placing *placing, const struct slot *slot)
{
	_cleanup_free_ char *why = held_written(placing, slot, nullptr);

	return why && !volume_binding(placing) && filter_placement_holds(placing, slot);
}

static bool has_engine(const struct planning *planning)
{
	for (size_t i = 0; i < planning->n_hosts; i++)
		if (planning->hosts[i].view->probe && planning->hosts[i].view->probe->engine)
			return true;
	return false;
}

static bool keep_lost(struct placing *placing, const struct slot *slot, const char *stays,
		      const char *hint)
{
	if (has_engine(placing->planning) && is_unchanged(placing, slot) &&
	    filter_placement_holds(placing, slot)) {
		stuck_keep(placing, slot, stays, hint);
		return true;
	}
	/* No filter explains this refusal, because every member may be eligible. */
	if (!host_find(placing->planning, slot->machine) && paths_bind(placing, slot) &&
	    !volume_binding(placing))
		plan_refuse(
			placing->planning, nullptr,
			"to start it without that data, create the path on a member, and name "
			"that member in its `placement`",
			"cannot replace slot %lld of service %s: its host path %s is on machine "
			"%s, which is not a member",
			(long long)slot->slot, placing->service->name, placing->path,
			slot->machine);
	else
		hint_refuse(placing, slot->slot);
	return false;
}

static bool keep_reachable(struct placing *placing, const struct slot *slot, const char *stays,
			   const char *hint)
{
	struct plan_slot *row;

	placing->tolerated = host_find(placing->planning, slot->machine);
	row = slots_stay_one(placing, slot);
	if (!row)
		hint_refuse(placing, slot->slot);
	placing->tolerated = NULL;
	if (row && row->action == SLOT_KEEP) {
		row->stays = xstrdup(stays);
		row->stays_hint = xstrdup(hint);
	}
	return row;
}

bool stuck_plan(struct placing *placing, const struct slot *slot)
{
	_cleanup_free_ char *lost = lost_machine(placing->planning, slot->machine);
	_cleanup_free_ char *hint = NULL, *stays = why_stuck(placing, slot, &hint);

	if (!(lost ? keep_lost : keep_reachable)(placing, slot, stays, hint))
		return false;
	plan_warn(placing->planning, WARNING_SLOT_STAYS,
		  OBJECT_OF(placing->service->name, NUMBER_TEXT(slot->slot)), NEXT_NONE,
		  "slot %lld of service %s stays on machine %s%s: %s", (long long)slot->slot,
		  placing->service->name, slot->machine, lost ? " and may not be running" : "",
		  stays);
	return true;
}

/* Whether the service has slots, and all of them stay without running. */
static bool stays_down(const struct planning *planning, const char *service)
{
	bool any = false;

	for (size_t i = 0; i < planning->plan->n_slots; i++) {
		const struct plan_slot *row = &planning->plan->slots[i];
		const struct slot slot = { .machine = row->machine, .instance = row->instance };
		_cleanup_free_ char *down = NULL;

		if (!streq(row->service, service))
			continue;
		down = row->stays ? slot_down(planning, &slot) : NULL;
		if (!down)
			return false;
		any = true;
	}
	return any;
}

static bool starts_process(const struct plan *plan, const char *service)
{
	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].finished && streq(plan->slots[i].service, service))
			return false;
	return plan_starts(plan, service);
}

void stuck_warn(struct planning *planning)
{
	for (size_t i = 0; i < planning->n_placings; i++) {
		const struct service *service = planning->placings[i].service;

		for (char **other = service->depends_on; other && *other; other++)
			if (stays_down(planning, *other) &&
			    starts_process(planning->plan, service->name))
				plan_warn(planning, WARNING_DEPENDENCY_UNCHECKED,
					  OBJECT_OF(service->name, *other), NEXT_NONE,
					  "service %s starts without waiting for service %s, which "
					  "it depends on and which may not be running",
					  service->name, *other);
	}
}
