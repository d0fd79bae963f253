/* Addresses (pure decision): decides which replacements take over the address of the old instance,
 * and so get its clients before the commit. */
#include "placerd/planner/addresses.h"

#include "lib/model/rules/mounts.h"
#include "placerd/planner/hazards.h"

static bool has_mount(const struct service *service, const struct mount *mount)
{
	for (size_t i = 0; i < service->n_mounts; i++)
		if (streq(service->mounts[i].target, mount->target) &&
		    streq(service->mounts[i].volume, mount->volume) &&
		    streq(service->mounts[i].bind, mount->bind))
			return true;
	return false;
}

static bool has_writable_mounts_of(const struct service *service, const struct service *other)
{
	for (size_t i = 0; i < other->n_mounts; i++)
		if (!other->mounts[i].readonly && !other->mounts[i].tmpfs &&
		    !has_mount(service, &other->mounts[i]))
			return false;
	return true;
}

/* Whether the old instance, if it is resumed, finds what the new one has written. */
static bool writes_same_data(const struct placing *placing, const struct plan_slot *row)
{
	_cleanup_(strv_freep) char **paths =
		service_unmounted(placing->service, hazards_image(placing, row));
	_cleanup_(strv_freep) char **old_paths =
		service_unmounted(placing->before, hazards_old_image(placing, row));

	for (char **path = paths; path && *path; path++)
		if (!strv_contains(old_paths, *path))
			return false;
	return has_writable_mounts_of(placing->before, placing->service) &&
	       has_writable_mounts_of(placing->service, placing->before);
}

static bool starts_on_other_data(const struct placing *placing, const struct plan_slot *row)
{
	if (placing->before && row->old && !row->from)
		return !writes_same_data(placing, row);
	if (placing->before && !row->from)
		return !has_writable_mounts_of(placing->before, placing->service);
	return !has_writable_mounts_of(&(struct service){ 0 }, placing->service);
}

/* Any new instance can pass a write on to another one, whose data a failed deploy would give up. */
bool addresses_data_changes(const struct planning *planning)
{
	const struct plan *plan = planning->plan;

	for (size_t i = 0; i < plan->n_volumes; i++)
		if (plan->volumes[i].from || plan->volumes[i].fill)
			return true;
	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *row = &plan->slots[i];

		if ((row->action == SLOT_START || row->action == SLOT_REPLACE) &&
		    starts_on_other_data(plan_placing(planning, row->service), row))
			return true;
	}
	return false;
}

static bool may_keep(const struct placing *placing, const struct plan_slot *row)
{
	const struct service *service = placing->service;
	const struct instance *old = hazards_old_instance(placing->planning, row);

	if (row->update != UPDATE_STOP_FIRST || row->from || !old || !old->address ||
	    !instance_holds_address(old) || old->finished || !placing->before)
		return false;
	/* The packet filter has one set of rules for an address. */
	return service_has_address(service) && service->network == placing->before->network &&
	       !service->once && !service->schedule;
}

void addresses_keep(const struct placing *placing)
{
	const struct plan *plan = placing->planning->plan;

	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].action == SLOT_REPLACE &&
		    streq(plan->slots[i].service, placing->service->name))
			plan->slots[i].keeps_address = may_keep(placing, &plan->slots[i]);
}
