/* Restart (pure): plans a new instance for each slot of some services, on the same machine. */
#include "placerd/planner/relocation.h"
#include "placerd/planner/stuck.h"

/* A slot restarts where it is, also on a draining machine. */
static void restart_slot(struct placing *placing, const struct slot *slot)
{
	struct planning *planning = placing->planning;
	_cleanup_free_ char *why = lost_machine(planning, slot->machine);
	const bool lost = why;
	const struct head_volume *record = lost ? volume_binding(placing) : NULL;
	_cleanup_free_ char *hint = NULL;

	/* The replicas that remain after a failover must not wait for the dead machine. */
	if (lost && followers_are_pending(placing))
		return;
	if (record && streq(record->machine, slot->machine))
		hint = hint_lost_volume(planning, record);
	else if (lost)
		hint = xstrdup("run `ployzctl doctor`");

	placing->tolerated = host_find(planning, slot->machine);
	if (!lost && !slots_stay_one(placing, slot))
		filter_host(placing, placing->tolerated, true, &why);
	placing->tolerated = NULL;
	if (!plan_has(placing, slot->slot))
		plan_refuse(planning, NULL,
			    hint ?: "remove that obstacle, or move the slot to another machine",
			    "slot %lld of service %s cannot start on machine %s: %s",
			    (long long)slot->slot, placing->service->name, slot->machine,
			    why ?: "the old and the new instance do not fit there together");
}

void restart_plan(struct planning *planning)
{
	for (size_t i = 0; i < planning->n_placings; i++) {
		struct placing *placing = &planning->placings[i];

		if (!relocation_restarts(planning->input->relocation, placing->service->name))
			continue;
		for (size_t j = 0; j < placing->head->n_slots; j++)
			restart_slot(placing, &placing->head->slots[j]);
	}
	stuck_keep_rest(planning);
}
