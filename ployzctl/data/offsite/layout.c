/* Fits the namespaces of a backup to the machines of this cluster (pure). A manifest changes only
 * where it could not be deployed otherwise, and the plan names each change. */
#include "lib/model/rules/reduction.h"
#include "ployzctl/data/offsite/restore.h"

/* Returns the member (borrowed) if it can take volumes and instances now, or NULL. */
static const struct member *usable(const struct layout *layout, size_t index)
{
	return restore_placement_is_usable(&layout->machines[index])
		       ? layout->machines[index].member
		       : NULL;
}

/* Returns the index of the member with this id or name, or the number of machines. */
static size_t index_of(const struct layout *layout, const char *machine)
{
	const struct member *member = snapshot_member(layout->inventory->snapshot, machine);
	size_t index = 0;

	while (index < layout->inventory->n_machines &&
	       !(member && streq(layout->inventory->machines[index].id, member->id)))
		index++;
	return index;
}

static const struct member *usable_named(const struct layout *layout, const char *machine)
{
	const size_t index = index_of(layout, machine);

	return index < layout->inventory->n_machines ? usable(layout, index) : NULL;
}

/* --- which machine takes the place of which */

static const char *least_mapped(const struct layout *layout)
{
	const char *best = NULL;
	size_t least = SIZE_MAX;

	for (size_t i = 0; i < layout->inventory->n_machines; i++) {
		const struct member *member = usable(layout, i);
		size_t count = 0;

		for (size_t j = 0; member && j < layout->map.count; j++)
			count += streq(layout->map.items[j].value, member->id);
		if (member && count < least) {
			best = member->id;
			least = count;
		}
	}
	return best;
}

static int take_chosen(struct layout *layout, char *const *former, struct failure *failure)
{
	_cleanup_free_ char *names = strv_join(former, ", ");
	_cleanup_free_ char *hint = xasprintf("name one of these: %s", names);

	for (size_t i = 0; i < layout->chosen.count; i++) {
		const struct pair *pair = &layout->chosen.items[i];
		const struct member *member = usable_named(layout, pair->value);

		if (!strv_contains(former, pair->key))
			return failure_set(failure, FAILURE_INVALID, hint,
					   "cannot map machine %s: the backup has no such machine",
					   pair->key);
		if (!member)
			return failure_set(
				failure, FAILURE_INVALID, "run `ployzctl machine ls`",
				"cannot map machine %s: %s is not an active machine that "
				"answers",
				pair->key, pair->value);
		pairs_add(&layout->map, pair->key, member->id);
	}
	return 0;
}

int layout_begin(struct layout *layout, const struct catalogue *catalogue, struct failure *failure)
{
	const struct inventory *inventory = layout->inventory;
	_cleanup_(strv_freep) char **former = NULL;

	layout->machines = xcalloc(inventory->n_machines + 1, sizeof(*layout->machines));
	for (size_t i = 0; i < inventory->n_machines; i++)
		layout->machines[i] = (struct copy_holder){
			.member = snapshot_member(inventory->snapshot, inventory->machines[i].id),
			.listed = inventory->machines[i].listed,
		};
	if (!least_mapped(layout))
		return failure_set(failure, FAILURE_UNREACHABLE, NEXT_STATUS,
				   "cannot restore: no active machine answers");
	for (size_t i = 0; i < catalogue->records.count; i++) {
		_cleanup_(member_freep) struct member *member =
			record_decode(&catalogue->records.items[i], SUBJECT_MEMBER);

		if (member)
			pairs_add(&layout->names, member->id, member_name(member));
		if (member && member->life_cycle != MACHINE_REMOVED)
			strv_push_unique(&former, xstrdup(member_name(member)));
	}
	strv_sort(former);
	if (take_chosen(layout, former, failure) < 0)
		return -EINVAL;
	for (char **name = former; name && *name; name++)
		if (!pairs_get(&layout->map, *name) && usable_named(layout, *name))
			pairs_add(&layout->map, *name, usable_named(layout, *name)->id);
	for (char **name = former; name && *name; name++)
		if (!pairs_get(&layout->map, *name))
			pairs_add(&layout->map, *name, least_mapped(layout));
	return 0;
}

static const char *former_name(const struct layout *layout, const char *machine)
{
	return pairs_get(&layout->names, machine) ?: machine;
}

const char *layout_successor(const struct layout *layout, const char *machine)
{
	const char *id = pairs_get(&layout->map, former_name(layout, machine));

	return id ? member_name(snapshot_member(layout->inventory->snapshot, id)) : NULL;
}

void layout_clear(struct layout *layout)
{
	pairs_free(&layout->names);
	pairs_free(&layout->chosen);
	pairs_free(&layout->map);
	free(layout->machines);
	free(layout->taken);
}

/* --- placements */

static size_t count_admitted(const struct layout *layout, const struct placement *placement)
{
	size_t count = 0;

	for (size_t i = 0; i < layout->inventory->n_machines; i++)
		count += usable(layout, i) && copy_ranking_admits(placement, usable(layout, i));
	return count;
}

/* Replaces the machines in the service's placement with their successors. Keeps a current member,
 * even a silent one, if the placement admits a usable machine and --map does not name the
 * member. */
static void map_machines(const struct layout *layout, struct restoration *restoration,
			 struct service *service)
{
	struct placement *placement = &service->placement;
	const bool served = count_admitted(layout, placement);
	_cleanup_(strv_freep) char **before = steal(placement->machines);

	for (char **machine = before; machine && *machine; machine++) {
		const char *name = former_name(layout, *machine);
		const char *successor = layout_successor(layout, *machine);

		if (served && !pairs_get(&layout->chosen, name) &&
		    index_of(layout, *machine) < layout->inventory->n_machines)
			successor = *machine;
		if (successor)
			strv_push_unique(&placement->machines, xstrdup(successor));
		if (!successor)
			strv_push(&restoration->notes,
				  xasprintf("service %s no longer names machine %s", service->name,
					    name));
		else if (!streq(successor, *machine) && !streq(successor, name))
			strv_push(&restoration->notes,
				  xasprintf("service %s is placed on machine %s instead of %s",
					    service->name, successor, name));
	}
}

static void note_dropped(struct restoration *restoration, const struct service *service,
			 const char *key)
{
	strv_push(&restoration->notes,
		  xasprintf("service %s loses the %s of its placement: no active "
			    "machine that answers has them",
			    service->name, key));
}

/* Drops the placement's labels, regions and zones, in that order, if no usable machine satisfies
 * the key together with the keys that were kept. */
static void drop_unmet(const struct layout *layout, struct restoration *restoration,
		       struct service *service)
{
	struct placement *placement = &service->placement;
	struct placement kept = { .machines = placement->machines, .labels = placement->labels };

	if (kept.labels.count && !count_admitted(layout, &kept)) {
		pairs_free(&placement->labels);
		note_dropped(restoration, service, "labels");
	}
	kept.labels = placement->labels;
	kept.regions = placement->regions;
	if (kept.regions && !count_admitted(layout, &kept)) {
		strv_free(steal(placement->regions));
		note_dropped(restoration, service, "regions");
	}
	if (placement->zones && !count_admitted(layout, placement)) {
		strv_free(steal(placement->zones));
		note_dropped(restoration, service, "zones");
	}
}

static void fit_service(const struct layout *layout, struct restoration *restoration,
			struct service *service)
{
	int64_t machines = 0;

	map_machines(layout, restoration, service);
	drop_unmet(layout, restoration, service);
	machines = (int64_t)count_admitted(layout, &service->placement);
	if ((service->n_publish || service->host_network) && service->replicas > machines)
		reduction_apply(&(struct reduction){ .replicas = machines }, service,
				&restoration->notes);
}

/* --- volumes */

/* Returns the successor of the volume's former machine, or NULL. The restore of a single volume has
 * a preference only with --map, so that the volume goes where `risk` has predicted. */
static const char *preferred_machine(const struct layout *layout,
				     const struct restoration *restoration, const char *volume)
{
	const struct head_volume *record = head_volume(restoration->saved->head, volume, NULL);
	const char *former = record ? former_name(layout, record->machine) : NULL;

	if (!former || (restoration->volume && !pairs_get(&layout->chosen, former)))
		return NULL;
	return pairs_get(&layout->map, former);
}

static void take_fill(const struct layout *layout, struct restoration *restoration,
		      const struct restore_placement_fill *chosen)
{
	const struct snapshot *snapshot = layout->inventory->snapshot;
	struct restored_volume *volume = NULL;

	for (size_t i = 0; i < restoration->n_volumes; i++)
		if (streq(restoration->volumes[i].name, chosen->fill.volume))
			volume = &restoration->volumes[i];
	if (!volume) {
		volume = array_add(restoration->volumes, restoration->n_volumes);
		*volume = (struct restored_volume){ .name = xstrdup(chosen->fill.volume),
						    .source = chosen->source,
						    .label = xstrdup(chosen->fill.snapshot),
						    .arrival = ARRIVAL_SNAPSHOT };
	}
	volume->machine = snapshot_member(snapshot, chosen->fill.machine)->id;
	volume->from = snapshot_member(snapshot, chosen->fill.from)->id;
	volume->pooled = chosen->fill.driver == VOLUME_BTRFS;
	volume->present |= chosen->present;
}

static void take_placement(struct layout *layout, struct restoration *restoration,
			   struct restore_placement *placement)
{
	manifest_free(restoration->manifest);
	restoration->manifest = steal(placement->manifest);
	restoration->plan = steal(placement->plan);
	for (size_t i = 0; i < placement->n_fills; i++)
		take_fill(layout, restoration, &placement->fills[i]);
	for (char **note = placement->notes; note && *note; note++)
		strv_push(&restoration->notes, xstrdup(*note));
	free(layout->taken);
	layout->taken = steal(placement->taken);
}

int layout_place(struct layout *layout, struct restoration *restoration,
		 restore_placement_plan_fn *plan, void *userdata, struct failure *failure)
{
	_cleanup_free_ struct restore_data_backup *backups =
		xcalloc(restoration->n_volumes + 1, sizeof(*backups));
	_cleanup_(restore_placement_clear) struct restore_placement placement = { 0 };
	const struct restore_placement_input input = {
		.head = restoration->head,
		.manifest = restoration->manifest,
		.volume = restoration->volume,
		.backups = backups,
		.n_backups = restoration->n_volumes,
		.machines = layout->machines,
		.n_machines = layout->inventory->n_machines,
		.taken = layout->taken,
		.plan = plan,
		.userdata = userdata,
	};
	struct lineage *lineage = restoration->lineage;
	int r = 0;

	for (size_t i = 0; !restoration->volume && i < restoration->manifest->n_services; i++)
		fit_service(layout, restoration, &restoration->manifest->services[i]);
	if (lineage && lineage->machine) {
		_cleanup_free_ char *former = steal(lineage->machine);

		lineage->machine = xstrdup(pairs_get(&layout->map, former_name(layout, former)));
	}
	for (size_t i = 0; i < restoration->n_volumes; i++) {
		const struct restored_volume *volume = &restoration->volumes[i];

		backups[i] = (struct restore_data_backup){
			.volume = volume->name,
			.bytes = volume->present ? 0 : volume->part->bytes,
			.inodes = volume->present ? 0 : volume->part->inodes,
			.snapshot = volume->arrival == ARRIVAL_SNAPSHOT ? volume->label : NULL,
			.preferred = preferred_machine(layout, restoration, volume->name),
			.imported = volume->arrival == ARRIVAL_IMPORT,
		};
	}
	r = restore_placement_choose(&input, &placement, failure);
	if (r < 0 && !placement.plan)
		return r;
	failure_clear(failure);
	take_placement(layout, restoration, &placement);
	return 0;
}

char **layout_hosts(const struct layout *layout, const struct restoration *restoration,
		    const struct service *service)
{
	char **hosts = NULL;

	for (size_t i = 0; !hosts && i < restoration->n_volumes; i++)
		if (service_mounts(service, restoration->volumes[i].name))
			strv_push(&hosts, xstrdup(restoration->volumes[i].machine));
	if (hosts)
		return hosts;
	for (size_t i = 0; i < layout->inventory->n_machines; i++)
		if (usable(layout, i) &&
		    copy_ranking_admits(&service->placement, usable(layout, i)))
			strv_push(&hosts, xstrdup(layout->inventory->machines[i].id));
	return hosts;
}
