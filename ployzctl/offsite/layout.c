/* Fits the namespaces of a backup to the machines of this cluster (pure). A manifest changes only
 * where it could not be deployed otherwise, and the plan names each change. */
#include "lib/model/salvage.h"
#include "ployzctl/offsite/restore.h"

/* As for a move: a machine needs this much space beyond the data, and a twentieth of its size. */
#define SPARE_BYTES (64ll << 20)
#define SPARE_DIVISOR 20

/* Returns the member (borrowed) if it can take volumes and instances now, or NULL. */
static const struct member *usable(const struct layout *layout, size_t index)
{
	const struct inventory_machine *machine = &layout->inventory->machines[index];
	const struct member *member = snapshot_member(layout->inventory->snapshot, machine->id);

	return machine->listed && member->life_cycle == MACHINE_ACTIVE ? member : NULL;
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

	layout->room = xcalloc(inventory->n_machines + 1, sizeof(*layout->room));
	for (size_t i = 0; i < inventory->n_machines; i++)
		if (inventory->machines[i].listed)
			layout->room[i] = inventory->machines[i].listed->free_bytes < 0
						  ? INT64_MAX
						  : inventory->machines[i].listed->free_bytes;
	if (!least_mapped(layout))
		return failure_set(failure, FAILURE_UNREACHABLE, NEXT_STATUS,
				   "cannot restore: no active machine answers");
	for (size_t i = 0; i < catalogue->records.count; i++) {
		_cleanup_(member_freep) struct member *member =
			catalogue_record(&catalogue->records.items[i], SUBJECT_MEMBER);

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
	free(layout->room);
}

/* --- placements */

static size_t count_admitted(const struct layout *layout, const struct placement *placement)
{
	size_t count = 0;

	for (size_t i = 0; i < layout->inventory->n_machines; i++)
		count += usable(layout, i) && salvage_admits(placement, usable(layout, i));
	return count;
}

/* A member that is only away keeps its place while another one of the list can serve. */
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

/* Each key stays if a machine satisfies it together with those that have stayed before it. */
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
	if ((service->n_publish || service->host_network) && service->replicas > machines) {
		strv_push(
			&restoration->notes,
			xasprintf("service %s gets %lld of its %lld replicas: each needs the ports "
				  "of a machine",
				  service->name, (long long)machines,
				  (long long)service->replicas));
		service->replicas = machines;
	}
}

/* --- volumes; those that services join are a group, and need one machine */

static char **group_of(const struct manifest *manifest, const char *volume)
{
	char **group = NULL;

	for (size_t i = 0; !group && i < manifest->n_services; i++)
		if (service_mounts(&manifest->services[i], volume))
			group = salvage_group(manifest, &manifest->services[i]);
	strv_push_unique(&group, xstrdup(volume));
	return group;
}

static bool mounts_group(const struct service *service, char *const *group)
{
	for (; *group; group++)
		if (service_mounts(service, *group))
			return true;
	return false;
}

/* A snapshot is copied once more by the deploy. */
static int64_t need_of(const struct restoration *restoration, char *const *group)
{
	int64_t bytes = 0;

	for (size_t i = 0; i < restoration->saved->n_volumes; i++) {
		const struct restored_volume *volume = &restoration->volumes[i];

		if (strv_contains(group, volume->part->name))
			bytes += volume->part->bytes *
				 (!volume->present + (volume->arrival == ARRIVAL_SNAPSHOT));
	}
	return bytes ? bytes + bytes / SPARE_DIVISOR : 0;
}

/* Returns the index of a machine that answers and has a volume of the group, or its snapshot from
 * an earlier attempt; otherwise the number of machines. */
static size_t present_home(const struct layout *layout, const struct restoration *restoration,
			   char *const *group)
{
	const struct inventory *inventory = layout->inventory;

	for (char *const *name = group; restoration->head && *name; name++) {
		const struct head_volume *record = head_volume(restoration->head, *name, NULL);
		const size_t index = record ? index_of(layout, record->machine) : SIZE_MAX;

		if (index < inventory->n_machines && inventory->machines[index].listed)
			return index;
	}
	for (size_t i = 0; i < restoration->saved->n_volumes; i++)
		if (restoration->volumes[i].present &&
		    strv_contains(group, restoration->volumes[i].part->name))
			return index_of(layout, restoration->volumes[i].machine);
	return inventory->n_machines;
}

static bool suits(const struct restoration *restoration, char *const *group,
		  const struct member *member)
{
	for (size_t i = 0; i < restoration->manifest->n_services; i++) {
		const struct service *service = &restoration->manifest->services[i];

		if (mounts_group(service, group) && !salvage_admits(&service->placement, member))
			return false;
	}
	return true;
}

/* Prefers the placements, then a machine that can take the data, then the successor of the
 * former machine. */
static size_t best_home(const struct layout *layout, const struct restoration *restoration,
			char *const *group, const char *former)
{
	const char *successor = layout_successor(layout, former);
	const int64_t need = need_of(restoration, group);
	size_t best = layout->inventory->n_machines;
	int best_rank = -1;

	for (size_t i = 0; i < layout->inventory->n_machines; i++) {
		const struct member *member = usable(layout, i);
		int rank = 0;

		if (!member)
			continue;
		rank = 4 * suits(restoration, group, member) +
		       2 * (layout->room[i] - SPARE_BYTES >= need &&
			    !layout->inventory->machines[i].listed->problem) +
		       streq(member_name(member), successor);
		if (rank > best_rank ||
		    (rank == best_rank && layout->room[i] > layout->room[best])) {
			best = i;
			best_rank = rank;
		}
	}
	return best;
}

static void follow_volumes(const struct layout *layout, struct restoration *restoration,
			   char *const *group, size_t home)
{
	const struct inventory_machine *machine = &layout->inventory->machines[home];
	const struct member *member = snapshot_member(layout->inventory->snapshot, machine->id);
	struct manifest *manifest = restoration->manifest;

	for (size_t i = 0; i < manifest->n_services; i++) {
		struct service *service = &manifest->services[i];

		if (!mounts_group(service, group) || salvage_admits(&service->placement, member))
			continue;
		codec_clear(&placement_schema, &service->placement);
		codec_init(&placement_schema, &service->placement);
		strv_push(&service->placement.machines, xstrdup(member_name(member)));
		strv_push(&restoration->notes,
			  xasprintf("service %s is placed on machine %s, with its volume",
				    service->name, member_name(member)));
	}
	for (size_t i = 0; i < manifest->n_volumes; i++) {
		struct volume *volume = &manifest->volumes[i];

		if (volume->driver != VOLUME_BTRFS || machine->listed->pool_bytes > 0 ||
		    !strv_contains(group, volume->name))
			continue;
		volume->driver = VOLUME_AUTO;
		volume->quota = 0;
		strv_push(
			&restoration->notes,
			xasprintf("volume %s becomes a plain directory without a quota: machine %s "
				  "has no btrfs pool",
				  volume->name, member_name(member)));
	}
}

static int place_group(struct layout *layout, struct restoration *restoration, char *const *group,
		       const char *first, struct failure *failure)
{
	const struct inventory *inventory = layout->inventory;
	const struct head_volume *former = head_volume(restoration->saved->head, first, NULL);
	const int64_t need = need_of(restoration, group);
	const struct volume_listed *listed = NULL;
	size_t home = present_home(layout, restoration, group);

	if (home == inventory->n_machines)
		home = best_home(layout, restoration, group, former ? former->machine : "");
	listed = inventory->machines[home].listed;
	if (need && listed->problem)
		return failure_set(failure, FAILURE_REFUSED, listed->hint,
				   "cannot restore volume %s/%s: on machine %s, %s",
				   restoration->ns, first, inventory->machines[home].id,
				   listed->problem);
	if (need && layout->room[home] - SPARE_BYTES < need) {
		_cleanup_free_ char *needed = size_human((uint64_t)(need + SPARE_BYTES));
		_cleanup_free_ char *left = size_human((uint64_t)layout->room[home]);

		return failure_set(
			failure, FAILURE_REFUSED,
			"free up space there, or add a machine with a larger disk",
			"cannot restore volume %s/%s: machine %s needs %s of disk space for "
			"it, but has %s",
			restoration->ns, first, inventory->machines[home].id, needed, left);
	}
	layout->room[home] -= need;
	for (size_t i = 0; i < restoration->saved->n_volumes; i++) {
		struct restored_volume *volume = &restoration->volumes[i];

		if (!volume->machine && strv_contains(group, volume->part->name))
			volume->machine = inventory->machines[home].id;
	}
	follow_volumes(layout, restoration, group, home);
	return 0;
}

int layout_place(struct layout *layout, struct restoration *restoration, struct failure *failure)
{
	_cleanup_(strv_freep) char **placed = NULL;
	struct lineage *lineage = restoration->lineage;
	int r = 0;

	for (size_t i = 0; i < restoration->manifest->n_services; i++)
		fit_service(layout, restoration, &restoration->manifest->services[i]);
	if (lineage && lineage->machine) {
		_cleanup_free_ char *former = steal(lineage->machine);

		lineage->machine = xstrdup(pairs_get(&layout->map, former_name(layout, former)));
	}
	for (size_t i = 0; r == 0 && i < restoration->saved->n_volumes; i++) {
		const char *name = restoration->volumes[i].part->name;
		_cleanup_(strv_freep) char **group = group_of(restoration->manifest, name);

		if (strv_contains(placed, name))
			continue;
		r = place_group(layout, restoration, group, name, failure);
		for (char **member = group; *member; member++)
			strv_push(&placed, xstrdup(*member));
	}
	return r;
}

char **layout_hosts(const struct layout *layout, const struct restoration *restoration,
		    const struct service *service)
{
	char **hosts = NULL;

	for (size_t i = 0; !hosts && i < restoration->saved->n_volumes; i++)
		if (service_mounts(service, restoration->volumes[i].part->name))
			strv_push(&hosts, xstrdup(restoration->volumes[i].machine));
	if (hosts)
		return hosts;
	for (size_t i = 0; i < layout->inventory->n_machines; i++)
		if (usable(layout, i) && salvage_admits(&service->placement, usable(layout, i)))
			strv_push(&hosts, xstrdup(layout->inventory->machines[i].id));
	return hosts;
}
