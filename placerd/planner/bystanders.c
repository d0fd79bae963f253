/* Bystanders (pure): keeps a failover or a deploy with fills from restarting the services that it
 * does not change, and from failing because of them. */
#include "placerd/planner/reruns.h"
#include "placerd/planner/relocation.h"
#include "placerd/planner/stuck.h"

#include "lib/model/namespace/assumption.h"

static bool has_its_volumes(const struct placing *placing)
{
	for (size_t i = 0; i < placing->service->n_mounts; i++) {
		const char *volume = placing->service->mounts[i].volume;

		if (volume && !head_volume(placing->planning->input->head, volume, NULL))
			return false;
	}
	return true;
}

static bool is_bystander(const struct placing *placing)
{
	_cleanup_free_ char *renewal = NULL;

	if (!diff_is_committed(placing) ||
	    placing->service->replicas != placing->before->replicas ||
	    !filter_same_placement(placing) || !has_its_volumes(placing))
		return false;
	renewal = renewal_reason(placing);
	return !renewal;
}

/* Returns the volume (borrowed) of a slot that is down on that volume's machine, or NULL. The
 * volume may be lost too. */
static const char *stalled_volume(const struct placing *placing, const struct slot *slot)
{
	const struct head_volume *record = volume_binding(placing);
	_cleanup_free_ char *down = slot_down(placing->planning, slot);

	return down && record && streq(record->machine, slot->machine) ? record->name : NULL;
}

/* Returns a service (borrowed) with such a slot that others may need to become ready, or NULL. */
static const char *find_stalled(const struct planning *planning)
{
	for (size_t i = 0; i < planning->n_placings; i++) {
		const struct placing *placing = &planning->placings[i];

		if (!placing->bystander || placing->service->once || placing->service->schedule)
			continue;
		for (size_t j = 0; j < placing->head->n_slots; j++)
			if (stalled_volume(placing, &placing->head->slots[j]))
				return placing->service->name;
	}
	return NULL;
}

static void leave_down(struct placing *placing, const struct slot *slot, const char *why,
		       const char *hint)
{
	stuck_keep(placing, slot, why, hint);
	plan_warn(placing->planning, WARNING_SLOT_STAYS,
		  OBJECT_OF(placing->service->name, NUMBER_TEXT(slot->slot)), NEXT_NONE,
		  "slot %lld of service %s stays on machine %s and may not be running: %s",
		  (long long)slot->slot, placing->service->name, slot->machine, why);
}

/* Returns why a new instance for a slot that is down could fail the deploy, or NULL. The caller
 * owns the result. A lost slot that cannot move, or is given up, gets none in any case. */
static char *risk_of(const struct placing *placing, const struct slot *slot, const char *stalled)
{
	_cleanup_free_ char *lost = lost_machine(placing->planning, slot->machine);
	const char *volume = stalled_volume(placing, slot);
	const struct assumptions *assumed = placing->planning->input->assumed;

	if (lost && (volume || placing->service->replicas == REPLICAS_GLOBAL ||
		     stuck_is_held(placing, slot)))
		return NULL;
	if (volume)
		return xasprintf("it is down, and its volume %s is not restored", volume);
	if (stalled)
		return xasprintf("it may need service %s, whose volume is not restored yet",
				 stalled);
	/* The pull could fail, or show a VOLUME whose data is on the lost machine. */
	if (!placing->source && placing->reference &&
	    !(assumed && pairs_get(&assumed->images, placing->service->name)))
		return xstrdup("its image is on no machine that answers");
	return NULL;
}

/* The same for a failover, which is repeated without a service that fails it. */
static char *failover_risk(const struct placing *placing, const struct slot *slot, bool needed)
{
	const struct failover_terms *failover = placing->planning->input->failover;
	const char *skipped = pairs_get(&failover->skipped, placing->service->name);
	_cleanup_free_ char *lost = lost_machine(placing->planning, slot->machine);

	if (skipped || strv_contains(failover->machines, slot->machine))
		return xstrdup(skipped);
	if (lost)
		return steal(lost);
	return needed || strv_count(placing->service->depends_on) || reruns_replace(placing)
		       ? NULL
		       : slot_down(placing->planning, slot);
}

static void keep_slots(struct placing *placing, bool needed, const char *stalled)
{
	struct planning *planning = placing->planning;
	_cleanup_free_ char *hint = planning->input->failover
					    ? xstrdup("correct that, and repeat the failover")
					    : hint_redeploy(planning, "to start it");

	for (size_t i = 0; i < placing->head->n_slots; i++) {
		const struct slot *slot = &placing->head->slots[i];
		_cleanup_free_ char *down = slot_down(planning, slot);
		_cleanup_free_ char *risk = NULL;

		if (plan_has(placing, slot->slot))
			continue;
		if (down && planning->input->failover)
			risk = failover_risk(placing, slot, needed);
		else if (down && !needed)
			risk = risk_of(placing, slot, stalled);
		if (risk) {
			leave_down(placing, slot, risk, hint);
		} else if (!down && !reruns_replace(placing)) {
			stuck_keep(placing, slot, NULL, NULL);
			host_claim(host_find(planning, slot->machine), planning->plan->ns,
				   placing->service);
		}
	}
}

void bystanders_plan(struct planning *planning)
{
	_cleanup_(strv_freep) char **needed = NULL;
	const struct failover_terms *failover = planning->input->failover;
	const char *stalled = NULL;

	if (!planning->input->n_fills && !failover)
		return;
	for (size_t i = 0; i < planning->n_placings; i++) {
		struct placing *placing = &planning->placings[i];

		placing->bystander = is_bystander(placing) ||
				     (failover && placing->head &&
				      pairs_get(&failover->skipped, placing->service->name));
		if (!placing->bystander)
			dependencies_add(planning->input->manifest, placing->service, &needed);
	}
	stalled = find_stalled(planning);
	for (size_t i = 0; i < planning->n_placings; i++) {
		struct placing *placing = &planning->placings[i];

		if (placing->bystander)
			keep_slots(placing, strv_contains(needed, placing->service->name), stalled);
	}
}

void bystanders_drop_refusals(struct placing *placing, size_t first)
{
	struct plan *plan = placing->planning->plan;

	if (!placing->bystander || plan->n_refusals == first)
		return;
	for (size_t i = 0; i < placing->head->n_slots; i++)
		if (!plan_has(placing, placing->head->slots[i].slot))
			leave_down(placing, &placing->head->slots[i], plan->refusals[first].message,
				   plan->refusals[first].hint);
	while (plan->n_refusals > first)
		codec_clear(&plan_refusal_schema, &plan->refusals[--plan->n_refusals]);
}
