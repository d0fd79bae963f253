/* Left data (pure): finds the data that a slot leaves on a machine that answers. */
#include "placerd/planner/planner.h"

#include "lib/model/rules/outside.h"

bool placing_has_given_image(const struct placing *placing)
{
	const struct pairs *digests = placing->planning->input->digests;

	return digests && pairs_get(digests, placing->service->name);
}

/* The record has the committed mode, so this includes a volume that ceases to be shared. */
static const char *shared_left(const struct placing *placing, const char *machine)
{
	_cleanup_free_ char *lost = lost_machine(placing->planning, machine);

	for (size_t i = 0; !lost && i < placing->service->n_mounts; i++) {
		const char *name = placing->service->mounts[i].volume;
		const struct head_volume *record =
			name ? head_volume(placing->planning->input->head, name, machine) : nullptr;

		if (record && record->mode == VOLUME_SHARED && !record->uncommitted)
			return name;
	}
	return nullptr;
}

/* Whether the slot is removed from a machine that the service's new `placement` excludes. */
static bool is_displaced(const struct placing *placing, const struct plan_slot *row)
{
	return row->action == SLOT_REMOVE && placing->service->replicas &&
	       !filter_placement_holds(placing, &(struct slot){ .machine = row->machine });
}

static void check_move(const struct placing *placing, const struct plan_slot *row)
{
	const struct slot slot = { .machine = row->from ?: row->machine, .instance = row->old };
	const char *path = placing->before ? outside_host_path(placing->before) : nullptr;
	_cleanup_free_ char *written = held_written(placing, &slot, nullptr), *data = nullptr;
	const char *name = written ? "VOLUME" : shared_left(placing, slot.machine);

	if (path && !service_binds(placing->service, path))
		path = nullptr;
	if (path)
		data = xasprintf("of the host path %s", path);
	else if (written)
		data = xstrdup("in its image's VOLUME");
	else if (name)
		data = xasprintf("of the shared volume %s", name);
	if (data)
		plan_add_warning_once(
			placing->planning->plan,
			warning_new(WARNING_MOUNT_LOST, OBJECT_OF(row->service, path ?: name),
				    next_step_new("to keep using that data, let its `placement` "
						  "permit machine %s",
						  slot.machine),
				    "service %s leaves machine %s without the data %s",
				    row->service, slot.machine, data));
}

void left_data_warn(struct planning *planning)
{
	for (size_t i = 0; i < planning->plan->n_slots; i++) {
		const struct plan_slot *row = &planning->plan->slots[i];
		const struct placing *placing = plan_placing(planning, row->service);

		if (placing && (row->from || is_displaced(placing, row)) &&
		    !placing_has_given_image(placing))
			check_move(placing, row);
	}
}
