/* Local (pure): keeps together the services that are bound to their machine. They were usually
 * written for one host, and may reach each other through its loopback address or its files. */
#include "placerd/planner/planner.h"

#include "lib/model/rules/bound.h"

#define NEXT_PLACEMENT "`placement: {machines: [%s]}` (in a Compose file, under `x-ployz`)"

static bool is_local(const struct placing *placing)
{
	return placing->service->replicas == 1 && service_is_bound(placing->service) &&
	       !privileges_unlimited(placing->planning->plan->ns);
}

static bool has_loopback_port(const struct service *service)
{
	for (size_t i = 0; i < service->n_publish; i++) {
		const char *address = service->publish[i].address;

		if (address && (str_starts(address, "127.") || streq(address, "::1")))
			return true;
	}
	return false;
}

/* Whether one of the two may reach the other on the loopback address. */
static bool may_connect(const struct service *a, const struct service *b)
{
	return (a->host_network && (b->host_network || has_loopback_port(b))) ||
	       (b->host_network && has_loopback_port(a));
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

/* Returns the machine (borrowed) of a local service's row or, while it has no row, the only machine
 * that it can get. Otherwise returns NULL. */
static const char *machine_of(const struct placing *placing)
{
	const struct planning *planning = placing->planning;
	const struct plan_slot *row = row_of(placing);
	const char *machine = NULL;

	if (row || !is_local(placing))
		return row ? row->machine : NULL;
	for (size_t i = 0; i < planning->n_hosts; i++) {
		if (filter_host(placing, &planning->hosts[i], false, NULL) != FILTER_COUNT)
			continue;
		if (machine)
			return NULL;
		machine = planning->hosts[i].view->member->id;
	}
	return machine;
}

/* Returns the local service (borrowed) that this one should run beside, or NULL. */
static const struct placing *partner_of(const struct placing *placing)
{
	const struct planning *planning = placing->planning;
	const struct placing *first = NULL;

	for (size_t i = 0; is_local(placing) && i < planning->n_placings; i++) {
		const struct placing *other = &planning->placings[i];

		/* Two services with the same port must be apart. */
		if (other == placing || services_share_port(placing->service, other->service) ||
		    !machine_of(other))
			continue;
		if (may_connect(placing->service, other->service))
			return other;
		if (!first)
			first = other;
	}
	return first;
}

const char *local_partner(const struct placing *placing)
{
	const struct placing *partner = partner_of(placing);

	return partner ? machine_of(partner) : NULL;
}

/* paths_warn() covers a path that a service writes to. */
void local_warn_choice(const struct placing *placing, const struct host *host)
{
	const char *id = host->view->member->id;

	if (is_local(placing) && !placing->path && !filter_has_placement(placing->service))
		plan_warn(placing->planning, WARNING_MACHINE_ARBITRARY,
			  OBJECT_OF(placing->service->name, id),
			  next_step_new("choose with " NEXT_PLACEMENT, id),
			  "service %s uses the ports, devices or files of machine %s, one of "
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
	for (size_t i = planning->n_placings; i-- > 0;) {
		const struct placing *placing = &planning->placings[i];
		const struct placing *first = partner_of(placing);
		const struct plan_slot *row = row_of(placing), *home = first ? row_of(first) : NULL;

		if (!row || !home || streq(row->machine, home->machine) ||
		    volume_shared_path(placing, first->service) ||
		    (!arrives(placing, row) && !arrives(first, home)) ||
		    (filter_has_placement(placing->service) &&
		     filter_has_placement(first->service)))
			continue;
		plan_warn(planning, WARNING_SERVICES_APART, OBJECT_OF(home->service, row->service),
			  next_step_new("if they belong on one machine, give both " NEXT_PLACEMENT,
					home->machine),
			  "services %s and %s both use the ports, devices or files of their "
			  "machine, but run on %s and %s",
			  home->service, row->service, home->machine, row->machine);
		return;
	}
}
