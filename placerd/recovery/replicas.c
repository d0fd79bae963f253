/* Replicas (pure): finds the commands that start the slots of lost machines on other ones. `heal`
 * is preferred, because it leaves those machines as they are if they return. */
#include "placerd/recovery/recovery.h"

static int64_t count_missing(const struct scenario *scenario, const struct namespace_view *view)
{
	int64_t count = 0;

	for (size_t i = 0; i < view->head->n_services; i++)
		count += scenario_missing(scenario, view, &view->head->services[i]);
	return count;
}

static bool can_plan(const struct scenario *scenario, const struct namespace_view *view)
{
	return view->manifest && count_missing(scenario, view);
}

static int64_t count_starts(const struct plan *plan)
{
	int64_t count = 0;

	for (size_t i = 0; !plan->n_refusals && i < plan->n_slots; i++)
		count += plan->slots[i].action == SLOT_START ||
			 plan->slots[i].action == SLOT_REPLACE;
	return count;
}

static struct plan *plan_leaving(const struct scenario *scenario, const struct namespace_view *view,
				 char **machines, bool heal)
{
	struct relocation relocation = { .slot = -1, .from = machines, .heal = heal };

	return scenario_plan(scenario, view, &(struct plan_request){ .relocation = &relocation });
}

/* A drain also starts what must not run twice, and what leaves data in its image's VOLUME. */
static bool needs_drain(const struct scenario *scenario, char **machines)
{
	const size_t unreached = scenario->n_machines - scenario_answering(scenario);

	if (!liveness_may_heal(unreached, scenario->n_machines))
		return true;
	for (size_t i = 0; i < scenario->n_namespaces; i++) {
		const struct namespace_view *view = &scenario->namespaces[i];
		_cleanup_(plan_freep) struct plan *heal = NULL, *drain = NULL;

		if (!can_plan(scenario, view))
			continue;
		heal = plan_leaving(scenario, view, machines, true);
		if (count_starts(heal) >= count_missing(scenario, view))
			continue;
		drain = plan_leaving(scenario, view, machines, false);
		if (count_starts(drain) > count_starts(heal))
			return true;
	}
	return false;
}

/* Returns whether an instance starts. */
static bool leave(struct scenario *scenario, char **machines, bool heal)
{
	bool started = false;

	for (size_t i = 0; i < scenario->n_namespaces; i++) {
		struct namespace_view *view = &scenario->namespaces[i];
		_cleanup_(plan_freep) struct plan *plan = NULL;

		if (!can_plan(scenario, view))
			continue;
		plan = plan_leaving(scenario, view, machines, heal);
		scenario_explain(scenario, plan);
		if (!count_starts(plan))
			continue;
		scenario_commit(scenario, view, plan, NULL);
		started = true;
	}
	return started;
}

static void leave_members(struct scenario *scenario)
{
	_cleanup_(strv_freep) char **machines = NULL;

	for (char *const *machine = scenario->lost; *machine; machine++)
		if (scenario_machine(scenario, *machine))
			strv_push(&machines, xstrdup(*machine));
	if (!machines)
		return;
	if (!needs_drain(scenario, machines)) {
		if (leave(scenario, machines, true))
			scenario_command(scenario, "heal --unreachable-for 0s");
		return;
	}
	for (char **machine = machines; *machine; machine++)
		if (leave(scenario, (char *[]){ *machine, NULL }, false))
			scenario_command(scenario, "machine drain %s", *machine);
}

/* Only a deploy replaces the slots of a removed machine, and those with a shared or an adopted
 * volume. */
void replicas_recover(struct scenario *scenario)
{
	leave_members(scenario);
	for (size_t i = 0; i < scenario->n_namespaces; i++) {
		struct namespace_view *view = &scenario->namespaces[i];
		_cleanup_(plan_freep) struct plan *plan = NULL;

		if (!can_plan(scenario, view))
			continue;
		plan = scenario_plan(scenario, view, &(struct plan_request){ .manifest = NULL });
		scenario_explain(scenario, plan);
		if (!count_starts(plan) || plan_fresh_volume(plan))
			continue;
		scenario_command(scenario, "rollback %s --current", plan->ns);
		scenario_commit(scenario, view, plan, NULL);
	}
}
