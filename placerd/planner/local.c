/* Local (pure): keeps together the services that use their machine itself, through a port on its
 * loopback address or through a host path. They were usually written for one host. */
#include "placerd/planner/planner.h"

#define NEXT_PLACEMENT "`placement: {machines: [%s]}` (in a Compose file, under `x-ployz`)"

static bool is_local(const struct placing *placing)
{
	const struct service *service = placing->service;

	if (service->replicas != 1 || privileges_unlimited(placing->planning->plan->ns))
		return false;
	for (size_t i = 0; i < service->n_publish; i++) {
		const char *address = service->publish[i].address;

		if (address && (str_starts(address, "127.") || streq(address, "::1")))
			return true;
	}
	for (size_t i = 0; i < service->n_mounts; i++)
		if (service->mounts[i].bind)
			return true;
	return false;
}

/* Returns the row of a local service's only slot, or NULL. */
static const struct plan_slot *row_of(const struct placing *placing)
{
	const struct plan *plan = placing->planning->plan;

	if (!is_local(placing))
		return NULL;
	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].action != SLOT_REMOVE &&
		    streq(plan->slots[i].service, placing->service->name))
			return &plan->slots[i];
	return NULL;
}

const char *local_partner(const struct placing *placing)
{
	const struct planning *planning = placing->planning;

	if (!is_local(placing))
		return NULL;
	for (size_t i = 0; i < planning->n_placings; i++) {
		const struct plan_slot *row = row_of(&planning->placings[i]);

		if (row)
			return row->machine;
	}
	return NULL;
}

/* paths_warn() covers a path that a service writes to. */
void local_warn_choice(const struct placing *placing, const struct host *host)
{
	const char *id = host->view->member->id;

	if (is_local(placing) && !placing->path && !filter_has_placement(placing->service))
		plan_warn(placing->planning, WARNING_MACHINE_ARBITRARY,
			  OBJECT_OF(placing->service->name, id),
			  next_step_new("choose with " NEXT_PLACEMENT, id),
			  "service %s uses the loopback address or the files of machine %s, one of "
			  "several eligible machines",
			  placing->service->name, id);
}

static bool arrives(const struct placing *placing, const struct plan_slot *row)
{
	return !placing->head || !placing->head->n_slots ||
	       !streq(placing->head->slots->machine, row->machine);
}

/* paths_warn() covers the services that share a path. */
void local_warn_apart(struct planning *planning)
{
	const struct placing *first = NULL;
	const struct plan_slot *home = NULL;

	for (size_t i = 0; i < planning->n_placings; i++) {
		const struct placing *placing = &planning->placings[i];
		const struct plan_slot *row = row_of(placing);

		if (row && !home) {
			first = placing;
			home = row;
		}
		if (!row || streq(row->machine, home->machine) ||
		    volume_shared_path(placing, first->service) ||
		    (!arrives(placing, row) && !arrives(first, home)) ||
		    (filter_has_placement(placing->service) &&
		     filter_has_placement(first->service)))
			continue;
		plan_warn(planning, WARNING_SERVICES_APART, OBJECT_OF(home->service, row->service),
			  next_step_new("if they belong on one machine, give both " NEXT_PLACEMENT,
					home->machine),
			  "services %s and %s both use the loopback address or the files of their "
			  "machine, but run on %s and %s",
			  home->service, row->service, home->machine, row->machine);
		return;
	}
}
