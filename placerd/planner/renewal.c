/* Renewal (pure): plans the volumes that a deploy gives a new copy, because they get other data or
 * another driver, and those of which it takes a snapshot. */
#include "placerd/planner/planner.h"

#include "lib/model/rules/mounts.h"

static int driver_of(const struct head_volume *record)
{
	return record->driver == VOLUME_AUTO ? VOLUME_DIR : record->driver;
}

static struct plan_volume *add_row(struct planning *planning, const char *name,
				   const struct head_volume *record, const char *machine)
{
	const struct volume *volume = manifest_volume(planning->input->manifest, name);
	struct plan_volume *row = array_add(planning->plan->volumes, planning->plan->n_volumes);
	_cleanup_free_ char *lost = record ? lost_machine(planning, record->machine) : NULL;

	*row = (struct plan_volume){
		.name = xstrdup(name),
		.machine = xstrdup(machine),
		.mode = volume	 ? volume->mode
			: record ? record->mode
				 : VOLUME_EXCLUSIVE,
		.driver = volume && volume->driver ? volume->driver
			  : record		   ? driver_of(record)
						   : VOLUME_AUTO,
		.generation = record ? record->generation : 1,
		.from = xstrdup(record ? record->machine : NULL),
		.from_lost = lost,
	};
	if (record && row->driver != driver_of(record))
		row->from_driver = driver_of(record);
	return row;
}

/* Returns why the volume cannot get a new copy on `machine`, or NULL. The caller owns it. */
static char *obstacle(const struct planning *planning, const char *name, const char *machine)
{
	const struct volume *volume = manifest_volume(planning->input->manifest, name);
	const struct head_volume *record = volume_home(planning, name);

	if (!volume && !record)
		return xstrdup("the namespace has no such volume");
	if ((volume ? volume->mode : record->mode) == VOLUME_SHARED)
		return xstrdup("it is shared, so each machine has its own");
	if (record && record->uncommitted)
		return xasprintf("it is from deploy %s, which has not committed",
				 record->uncommitted);
	if (volume_is_ambiguous(planning, name))
		return xstrdup("it is on several machines");
	return lost_machine(planning, machine);
}

static void plan_fill(struct planning *planning, const struct fill *fill)
{
	_cleanup_free_ char *why = obstacle(planning, fill->volume, fill->machine);

	struct plan_volume *row;

	if (!why)
		why = lost_machine(planning, fill->from);
	if (why) {
		plan_refuse(planning, NULL, "run `ployzctl volume ls` to see the copies",
			    "cannot copy the data of volume %s: %s", fill->volume, why);
		return;
	}
	row = add_row(planning, fill->volume, volume_home(planning, fill->volume), fill->machine);
	row->fill = codec_copy(&fill_schema, fill);
	if (row->driver == VOLUME_AUTO)
		row->driver = fill->driver ? fill->driver : VOLUME_DIR;
}

static const struct plan_volume *renewed(const struct plan *plan, const char *name)
{
	for (size_t i = 0; i < plan->n_volumes; i++)
		if (streq(plan->volumes[i].name, name) &&
		    (plan->volumes[i].fill || plan->volumes[i].from))
			return &plan->volumes[i];
	return NULL;
}

static void plan_conversion(struct planning *planning, const struct volume *volume)
{
	const struct head_volume *record = volume_home(planning, volume->name);
	_cleanup_free_ char *why = NULL, *hint = NULL;

	if (!record || renewed(planning->plan, volume->name) || volume->driver == VOLUME_AUTO ||
	    volume->driver == VOLUME_ZFS || volume->driver == driver_of(record))
		return;
	why = obstacle(planning, volume->name, record->machine);
	if (!why) {
		add_row(planning, volume->name, record, record->machine);
		return;
	}
	hint = xasprintf("set `driver` to %s, or use a volume with a different name",
			 volume_driver_names[driver_of(record)]);
	plan_refuse(planning, xasprintf("volumes.%s.driver", volume->name), hint,
		    "cannot convert volume %s to the driver %s: %s", volume->name,
		    volume_driver_names[volume->driver], why);
}

/* Returns a volume of the service that gets a new copy, or NULL. */
static const struct plan_volume *renewed_mount(const struct placing *placing)
{
	for (size_t i = 0; i < placing->service->n_mounts; i++) {
		const struct plan_volume *row =
			renewed(placing->planning->plan, placing->service->mounts[i].volume);

		if (row)
			return row;
	}
	return NULL;
}

bool renewal_fails_over(const struct placing *placing)
{
	const struct plan_volume *row = renewed_mount(placing);

	return row && row->fill && row->from_lost;
}

void renewal_plan(struct planning *planning)
{
	const struct plan_input *input = planning->input;

	for (size_t i = 0; i < input->n_fills; i++)
		if (!renewed(planning->plan, input->fills[i].volume))
			plan_fill(planning, &input->fills[i]);
	for (size_t i = 0; i < input->manifest->n_volumes; i++)
		plan_conversion(planning, &input->manifest->volumes[i]);
	for (size_t i = 0; i < planning->n_placings; i++) {
		struct placing *placing = &planning->placings[i];

		if (!renewed_mount(placing))
			continue;
		placing->update = UPDATE_STOP_FIRST;
		placing->why_update = "its volume gets a new copy";
	}
}

/* Without the committed manifest, any instance may be a writer. */
static size_t count_writers(const struct plan_input *input, const char *volume)
{
	size_t count = 0;

	for (size_t i = 0; i < input->head->n_services; i++) {
		const struct head_service *committed = &input->head->services[i];
		const struct service *service =
			input->before ? manifest_service(input->before, committed->name) : NULL;

		if (!service || service_writes(service, volume))
			count += committed->n_slots;
	}
	return count;
}

/* agentd knows the mode with which it has created an instance. A kept instance would therefore run,
 * and restart, beside the former writers until the clean-up. */
static char *sole_writer_reason(const struct placing *placing)
{
	const struct plan_input *input = placing->planning->input;

	for (size_t i = 0; input->head && i < placing->service->n_mounts; i++) {
		const char *volume = placing->service->mounts[i].volume;
		const struct head_volume *record = head_volume(input->head, volume, NULL);

		if (record && record->mode != VOLUME_EXCLUSIVE &&
		    service_writes_exclusive(input->manifest, placing->service, volume) &&
		    count_writers(input, volume) > 1)
			return xasprintf("volume %s becomes exclusive", volume);
	}
	return NULL;
}

char *renewal_reason(const struct placing *placing)
{
	const struct plan_volume *row = renewed_mount(placing);

	if (placing->planning->input->relocation)
		return NULL;
	if (!row)
		return sole_writer_reason(placing);
	if (row->fill && !row->fill->snapshot && row->fill->epoch)
		return xasprintf("volume %s gets the data of an old copy", row->name);
	if (row->fill)
		return xasprintf("volume %s gets the data of %s", row->name,
				 row->fill->snapshot ? fill_snapshot_text(row->fill)
						     : "another namespace");
	return xasprintf("volume %s is converted to the driver %s", row->name,
			 volume_driver_names[row->driver]);
}

void renewal_check(const struct placing *placing)
{
	const struct plan *plan = placing->planning->plan;
	const struct plan_volume *row = renewed_mount(placing);

	for (size_t i = 0; row && i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];

		if (!streq(slot->service, placing->service->name) || slot->action != SLOT_KEEP)
			continue;
		plan_refuse(placing->planning, xasprintf("services.%s", slot->service),
			    slot->stays_hint,
			    "cannot start service %s on the new copy of volume %s: %s",
			    slot->service, row->name, slot->stays ? slot->stays : slot->why);
		return;
	}
}

static bool wants_snapshot(const struct manifest *manifest, const char *name)
{
	const struct volume *volume = manifest_volume(manifest, name);

	return volume && volume->snapshot == SNAPSHOT_BEFORE_DEPLOY;
}

/* Whether the plan pins the committed images, and changes at most numbers of replicas. Its snapshot
 * would push out one from before a change of the code. */
static bool only_scales(const struct planning *planning)
{
	const struct plan *plan = planning->plan;

	for (size_t i = 0; i < plan->differences.count; i++)
		if (!streq(plan->differences.items[i].field, "replicas"))
			return false;
	for (size_t i = 0; i < planning->n_placings; i++) {
		const struct placing *placing = &planning->placings[i];

		if (placing->service->replicas && !(placing->pinned && placing->head &&
						    streq(placing->pinned, placing->head->digest)))
			return false;
	}
	return plan->compared;
}

/* Nothing can change the data of a machine that is away, so the other services need not wait. */
void renewal_snapshots(struct planning *planning)
{
	const struct plan_input *input = planning->input;

	if (!planning->plan->changes || input->relocation || input->n_fills || input->failover ||
	    only_scales(planning))
		return;
	for (size_t i = 0; i < planning->plan->n_volumes; i++) {
		struct plan_volume *row = &planning->plan->volumes[i];
		_cleanup_free_ char *lost = lost_machine(planning, row->machine);

		if (row->new_ || row->uncommitted || row->mode == VOLUME_SHARED ||
		    !wants_snapshot(input->manifest, row->name) ||
		    !streq(volume_home(planning, row->name)->machine, row->machine))
			continue;
		row->snapshot = !lost;
		if (lost)
			plan_warn(planning, WARNING_SNAPSHOT_SKIPPED, OBJECT_OF(row->name),
				  NEXT_NONE, "volume %s gets no snapshot: %s", row->name, lost);
	}
}
