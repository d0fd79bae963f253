/* Paths (pure): keeps services on the machine that has the data in their host paths. */
#include "placerd/relocation.h"

const char *paths_shared(const struct placing *placing, const struct service *other)
{
	if (privileges_unlimited(placing->planning->plan->ns) ||
	    placing->service->replicas == REPLICAS_GLOBAL || other->replicas == REPLICAS_GLOBAL)
		return NULL;
	return services_shared_path(placing->service, other);
}

static const char *shared_with_any(const struct placing *placing, const struct manifest *manifest)
{
	const char *path = NULL;

	for (size_t i = 0; !path && i < manifest->n_services; i++)
		path = paths_shared(placing, &manifest->services[i]);
	return path;
}

void paths_find(struct planning *planning)
{
	for (size_t i = 0; i < planning->n_placings; i++) {
		struct placing *placing = &planning->placings[i];

		placing->path = shared_with_any(placing, planning->input->manifest);
		planning->has_paths |= placing->path != NULL;
	}
}

bool paths_bind(const struct placing *placing, const struct slot *slot)
{
	return placing->path && stuck_placement_holds(placing, slot);
}

char *paths_explain(const struct placing *placing, const char *path, char **ret_hint)
{
	*ret_hint = xasprintf("copy it, then run `ployzctl migrate %s/%s --to MACHINE`",
			      placing->planning->plan->ns, placing->service->name);
	return xasprintf("the host path %s does not move with it", path);
}

static bool has_placement(const struct service *service)
{
	const struct placement *p = &service->placement;

	return p->machines || p->regions || p->zones || p->labels.count;
}

/* Whether the service will have slots, but none on this machine. */
static bool is_elsewhere(const struct placing *placing, const struct host *host)
{
	const struct plan *plan = placing->planning->plan;
	bool placed = false;

	if (!placing->service->replicas)
		return false;
	for (size_t i = 0; i < plan->n_slots; i++) {
		if (plan->slots[i].action == SLOT_REMOVE ||
		    !streq(plan->slots[i].service, placing->service->name))
			continue;
		if (streq(plan->slots[i].machine, host->view->member->id))
			return false;
		placed = true;
	}
	if (!placed && placing->head && placing->head->n_slots &&
	    paths_bind(placing, placing->head->slots))
		return !streq(placing->head->slots->machine, host->view->member->id);
	return placed || filter_host(placing, host, false, NULL) != FILTER_COUNT;
}

/* Returns a service that the deploy removes, and that leaves the data on another machine. */
static const char *predecessor_elsewhere(const struct placing *placing, const struct host *host)
{
	const struct plan_input *input = placing->planning->input;

	for (size_t i = 0; input->before && i < input->before->n_services; i++) {
		const struct service *old = &input->before->services[i];
		const struct head_service *head =
			paths_shared(placing, old) ? head_service(input->head, old->name) : NULL;

		if (head && head->n_slots && !manifest_service(input->manifest, old->name) &&
		    !streq(head->slots->machine, host->view->member->id))
			return old->name;
	}
	return NULL;
}

const char *paths_apart(struct placing *placing, const struct host *host)
{
	_cleanup_(move_clear) struct move group = { .planning = NULL };
	const char *apart = NULL;

	if (placing->planning->has_paths)
		group = move_of(placing);
	for (size_t i = 0; !apart && i < group.n_services; i++) {
		const struct placing *other = group.services[i];

		/* A `placement` spreads the replicas, for a path on a network file system. */
		if (other->path && (other != placing || !has_placement(other->service)) &&
		    is_elsewhere(other, host))
			return other->service->name;
		apart = predecessor_elsewhere(other, host);
	}
	return apart;
}

void paths_warn(struct placing *placing, const struct host *host, bool arbitrary)
{
	const char *name = placing->service->name, *id = host->view->member->id;
	const char *apart = placing->path ? paths_apart(placing, host) : NULL;

	if (apart)
		strv_push_unique(
			&placing->planning->plan->warnings,
			xasprintf("service %s gets the host path %s of machine %s, but service %s "
				  "has its data on another machine; give them the same `placement`",
				  name, placing->path, id, apart));
	else if (placing->path && arbitrary && !has_placement(placing->service))
		plan_warn(placing->planning,
			  "service %s gets the host path %s of machine %s, one of several eligible "
			  "machines; choose with `placement: {machines: [%s]}` (in a Compose file, "
			  "under `x-ployz`)",
			  name, placing->path, id, id);
}
