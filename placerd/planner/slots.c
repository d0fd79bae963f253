/* Slots (pure): decides which slots of a service are kept, replaced, started or removed. */
#include "placerd/planner/addresses.h"
#include "placerd/planner/choose.h"
#include "placerd/planner/relocation.h"
#include "placerd/planner/stuck.h"

#include "lib/model/rules/mounts.h"

static bool is_global(const struct service *service)
{
	return service->replicas == REPLICAS_GLOBAL;
}

static size_t count_planned(const struct placing *placing)
{
	const struct plan *plan = placing->planning->plan;
	size_t count = 0;

	for (size_t i = 0; i < plan->n_slots; i++)
		count += plan->slots[i].action != SLOT_REMOVE &&
			 streq(plan->slots[i].service, placing->service->name);
	return count;
}

static bool is_planned_on(const struct placing *placing, const char *machine)
{
	const struct plan *plan = placing->planning->plan;

	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].action != SLOT_REMOVE &&
		    streq(plan->slots[i].machine, machine) &&
		    streq(plan->slots[i].service, placing->service->name))
			return true;
	return false;
}

/* Whether some machine may run the service, if it has room for it. */
static bool has_machine(const struct placing *placing)
{
	for (size_t i = 0; i < placing->planning->n_hosts; i++)
		if (filter_host(placing, &placing->planning->hosts[i], false, NULL) == FILTER_COUNT)
			return true;
	return false;
}

static void stay_global(struct placing *placing, const struct slot *slot)
{
	const struct host *host = host_find(placing->planning, slot->machine);
	_cleanup_free_ char *why = NULL, *unfit = NULL;

	if (filter_host(placing, host, false, &unfit) == FILTER_COUNT) {
		if (!slots_stay_one(placing, slot))
			hint_refuse(placing, slot->slot);
	} else if (stuck_has_written(placing, slot)) {
		stuck_plan(placing, slot);
	} else if (has_machine(placing)) {
		why = xasprintf("machine %s can no longer run the service: %s", slot->machine,
				unfit);
		remove_slot(placing->planning, placing->service->name, slot, why);
	}
}

void slots_stay(struct placing *placing)
{
	const size_t refusals = placing->planning->plan->n_refusals;

	for (size_t i = 0; i < placing->n_kept; i++) {
		/* If an invalid head repeats a slot number, only the first slot is used. */
		if (plan_has(placing, placing->kept[i]->slot))
			continue;
		if (is_global(placing->service))
			stay_global(placing, placing->kept[i]);
		else
			slots_stay_one(placing, placing->kept[i]);
	}
	bystanders_drop_refusals(placing, refusals);
}

/* Returns why the slot moves to another machine; owned by the caller. */
static char *why_moved(struct placing *placing, const struct slot *slot)
{
	const struct host *host = host_find(placing->planning, slot->machine);
	_cleanup_free_ char *unfit = NULL;
	char *lost = lost_machine(placing->planning, slot->machine);

	if (lost)
		return lost;
	filter_host(placing, host, true, &unfit);
	return xasprintf("cannot stay on machine %s: %s", slot->machine,
			 unfit ? unfit : "the old and the new instance do not fit there together");
}

static void place(struct placing *placing, int64_t number, const struct slot *slot,
		  struct host *host, const char *choice)
{
	const char *shared = volume_shared(placing);
	_cleanup_free_ char *moved = slot ? why_moved(placing, slot) : NULL;
	const char *fresh = placing->head ? "new slot" : "new service";
	/* The rows of the other slots show the changes to a new one. */
	const bool is_shown = !slot && placing->head && placing->head->n_slots;
	_cleanup_free_ char *cause =
		is_shown ? xstrdup(fresh) : slots_with_changes(placing, moved ?: fresh);
	_cleanup_free_ char *why = xasprintf("%s; %s", cause, choice);

	if (slot && shared && !streq(slot->machine, host->view->member->id))
		plan_warn(placing->planning, WARNING_SLOT_LEAVES_DATA,
			  OBJECT_OF(placing->service->name, NUMBER_TEXT(number), shared), NEXT_NONE,
			  "slot %lld of service %s leaves the data of the shared volume %s on "
			  "machine %s, and gets the volume of machine %s",
			  (long long)number, placing->service->name, shared, slot->machine,
			  host->view->member->id);
	slots_start(placing, number, slot, host, why);
}

static bool is_kept_on(const struct placing *placing, const char *machine)
{
	for (size_t i = 0; i < placing->n_kept; i++)
		if (streq(placing->kept[i]->machine, machine) &&
		    !plan_has(placing, placing->kept[i]->slot))
			return true;
	return false;
}

/* A machine is skipped with a warning if it is ineligible only because of its state, its
 * capacity, the image or a port. */
bool slots_place_global(struct placing *placing)
{
	struct planning *planning = placing->planning;
	int64_t number = 0;
	bool any = false;

	for (size_t i = 0; i < planning->n_hosts; i++) {
		struct host *host = &planning->hosts[i];
		_cleanup_free_ char *why = NULL;
		enum filter filter;

		/* Also skip a machine whose kept slot is not in the plan: a refusal has already
		 * been recorded for that slot. */
		if (is_planned_on(placing, host->view->member->id) ||
		    is_kept_on(placing, host->view->member->id)) {
			any = true;
			continue;
		}
		filter = filter_host(placing, host, true, &why);
		if (filter >= FILTER_OBSTACLE && filter != FILTER_COUNT)
			plan_warn(planning, WARNING_SERVICE_SKIPS_MACHINE,
				  OBJECT_OF(placing->service->name, host->view->member->id),
				  NEXT_NONE, "service %s gets no instance on machine %s: %s",
				  placing->service->name, host->view->member->id, why);
		if (filter != FILTER_COUNT ||
		    (planning->input->relocation && !quota_admits(placing, host->view->member->id)))
			continue;
		while (plan_has(placing, number))
			number++;
		place(placing, number, NULL, host, "one on each eligible machine");
		any = true;
	}
	return any;
}

/* A global service that no machine is eligible for keeps the slots that it has. */
static void place_global(struct placing *placing)
{
	const struct head_service *head = placing->head;

	if (!head || !head->n_slots || has_machine(placing)) {
		for (size_t i = 0; i < placing->n_lost; i++)
			if (!plan_has(placing, placing->lost[i]->slot) &&
			    stuck_is_held(placing, placing->lost[i]))
				stuck_plan(placing, placing->lost[i]);
		if (!slots_place_global(placing))
			hint_refuse(placing, -1);
		return;
	}
	for (size_t i = 0; i < head->n_slots; i++)
		if (!plan_has(placing, head->slots[i].slot) &&
		    !stuck_plan(placing, &head->slots[i]))
			return;
}

/* If the slot can neither be placed nor stay, adds a refusal and returns false. */
static bool place_slot(struct placing *placing, int64_t number, const struct slot *slot)
{
	_cleanup_free_ char *choice = NULL;
	const bool stays = slot && (paths_bind(placing, slot) || stuck_is_held(placing, slot) ||
				    stuck_has_written(placing, slot));
	struct host *host = stays ? NULL : choose_host(placing, &choice);

	if (!host && slot)
		return stuck_plan(placing, slot);
	if (!host) {
		hint_refuse(placing, number);
		return false;
	}
	place(placing, number, slot, host, choice);
	return true;
}

/* Places the kept slots that must move, then the slots on unavailable machines, then new slots with
 * the lowest free numbers. */
static void place_replicas(struct placing *placing)
{
	int64_t replicas = placing->service->replicas, number = 0;
	int64_t missing = replicas - (int64_t)count_planned(placing);

	for (size_t i = 0; missing && i < placing->n_kept; i++) {
		if (plan_has(placing, placing->kept[i]->slot))
			continue;
		if (!place_slot(placing, placing->kept[i]->slot, placing->kept[i]))
			return;
		missing--;
	}
	for (size_t i = 0; missing && i < placing->n_lost; i++) {
		if (plan_has(placing, placing->lost[i]->slot))
			continue;
		if (!place_slot(placing, placing->lost[i]->slot, placing->lost[i]))
			return;
		missing--;
	}
	for (; missing; missing--) {
		while (plan_has(placing, number))
			number++;
		if (!place_slot(placing, number, NULL))
			return;
	}
}

void slots_place(struct placing *placing)
{
	const size_t refusals = placing->planning->plan->n_refusals;

	if (is_global(placing->service))
		place_global(placing);
	else
		place_replicas(placing);
	bystanders_drop_refusals(placing, refusals);
	for (size_t i = 0; i < placing->n_lost; i++)
		if (!plan_keeps(placing->planning->plan, placing->lost[i]->instance))
			give_up(placing->planning, placing->service->name, placing->lost[i]);
}

/* Whether a service that has run once is replaced together with one that it follows. That needs an
 * operator's order, which neither a heal nor the restart after another deploy is. In a failover or
 * a restore, reruns.c decides. */
static bool repeats_once(const struct planning *planning)
{
	const struct plan_input *input = planning->input;

	if (!input->relocation)
		return !input->n_fills && !input->failover;
	for (size_t i = 0; i < planning->n_placings; i++)
		if (relocation_restarts(input->relocation, planning->placings[i].service->name) &&
		    followers_are_pending(&planning->placings[i]))
			return false;
	return !input->relocation->heal && !input->relocation->yields;
}

/* Turns the plan's row `at`, which keeps a slot, into a replacement on the same machine. */
static void replace_kept(struct placing *placing, size_t at, const char *other)
{
	struct planning *planning = placing->planning;
	struct plan *plan = planning->plan;
	const struct relocation *relocation = planning->input->relocation;
	struct plan_slot kept = plan->slots[at];
	const struct slot *slot = head_instance(planning->input->head, kept.instance, NULL);
	struct host *host = host_find(planning, kept.machine);
	_cleanup_free_ char *obstacle = lost_machine(planning, kept.machine);
	_cleanup_free_ char *down = slot_down(planning, slot);
	_cleanup_free_ char *why =
		strv_contains(placing->service->follow_addresses, other)
			? xasprintf("the addresses of service %s change", other)
			: xasprintf("the instances of service %s change (`replace_with`)", other);

	if (planning->input->failover &&
	    pairs_get(&planning->input->failover->skipped, kept.service))
		return;
	/* A machine that shuts down starts the instance again at its next boot. */
	if (!obstacle && relocation && relocation->shutdown &&
	    strv_contains(relocation->from, kept.machine))
		return;
	if (obstacle) {
		plan_warn(planning, WARNING_SLOT_NOT_FOLLOWING,
			  OBJECT_OF(kept.service, NUMBER_TEXT(kept.slot)),
			  next_step_new("run `ployzctl restart %s/%s` when the machine is back",
					plan->ns, kept.service),
			  "cannot replace slot %lld of service %s together with service %s: %s",
			  (long long)kept.slot, kept.service, other, obstacle);
		return;
	}
	/* A job that has finished uses no address any more. */
	if (!down && (!placing->service->once || !repeats_once(planning)) &&
	    host_instance(host, slot->instance)->finished)
		return;
	if (followers_defer(placing, host_instance(host, slot->instance)))
		return;
	placing->tolerated = host;
	host_unclaim(host, plan->ns, placing->service);
	if (slots_replace_here(placing, host, slot, host_instance(host, slot->instance), why)) {
		plan->slots[at] = plan->slots[--plan->n_slots];
		/* A drain must still report the slot that it cannot move. */
		if (!down) {
			plan->slots[at].stays = steal(kept.stays);
			plan->slots[at].stays_hint = steal(kept.stays_hint);
		}
		codec_clear(&plan_slot_schema, &kept);
	} else {
		filter_host(placing, host, true, &obstacle);
		plan_refuse(planning, xasprintf("services.%s.replace_with", kept.service),
			    "remove that obstacle, or move the slot to another machine",
			    "cannot replace slot %lld of service %s on machine %s together with "
			    "service %s: %s",
			    (long long)kept.slot, kept.service, kept.machine, other, obstacle);
	}
	placing->tolerated = NULL;
}

/* A replacement can cause further ones, so the search repeats. */
void slots_replace_with(struct planning *planning)
{
	_cleanup_free_ bool *done = xcalloc(planning->n_placings + 1, sizeof(*done));
	const struct plan *plan = planning->plan;
	bool found = planning->input->head && !plan->n_refusals;
	const bool same_data = found && !addresses_data_changes(planning);

	for (size_t i = 0; same_data && i < planning->n_placings; i++)
		addresses_keep(&planning->placings[i]);
	while (found) {
		found = false;
		for (size_t i = 0; i < planning->n_placings; i++) {
			struct placing *placing = &planning->placings[i];
			const char *other =
				done[i] ? NULL
					: plan_replaces_with(plan, planning->input->head,
							     placing->service);

			if (!other)
				continue;
			found = done[i] = true;
			for (size_t j = 0; j < plan->n_slots; j++)
				if (plan->slots[j].action == SLOT_KEEP &&
				    streq(plan->slots[j].service, placing->service->name))
					replace_kept(placing, j, other);
			if (same_data)
				addresses_keep(placing);
		}
	}
}

static void remove_with_service(struct planning *planning, const char *service,
				const struct slot *slot, const char *why)
{
	struct plan *plan = planning->plan;

	if (give_up(planning, service, slot))
		return;
	remove_slot(planning, service, slot, why);
	service_warn_image_data(NULL, &plan->slots[plan->n_slots - 1],
				host_instance(host_find(planning, slot->machine), slot->instance),
				plan);
}

void slots_remove_services(struct planning *planning)
{
	const struct plan_input *input = planning->input;
	bool all = !input->manifest->n_services; /* if so, plan.c adds a single warning */

	for (size_t i = 0; input->head && i < input->head->n_services; i++) {
		const struct head_service *service = &input->head->services[i];

		if (manifest_service(input->manifest, service->name))
			continue;
		if (!all)
			plan_warn(planning, WARNING_SERVICE_REMOVED, OBJECT_OF(service->name),
				  NEXT_NONE,
				  "service %s is not in the manifest: it will be removed, along "
				  "with its %zu instance%s",
				  service->name, service->n_slots,
				  service->n_slots == 1 ? "" : "s");
		for (size_t j = 0; j < service->n_slots; j++)
			remove_with_service(planning, service->name, &service->slots[j],
					    all ? "everything is removed"
						: "the service is not in the manifest");
	}
}
