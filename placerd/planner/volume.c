/* Volume (pure): binds slots to the machines that hold their volumes. */
#include "placerd/planner/planner.h"

#include "lib/model/namespace/takeover.h"
#include "lib/model/rules/mounts.h"

static const struct volume *mounted(const struct planning *planning, const struct mount *mount)
{
	return mount->volume ? manifest_volume(planning->input->manifest, mount->volume) : NULL;
}

static const struct head_volume *recorded(const struct planning *planning, const char *volume,
					  const char *machine)
{
	const struct head *head = planning->input->head;

	return head ? head_volume(head, volume, machine) : NULL;
}

/* Whether the volume's data is on this machine. Beside a committed volume, the one that a failed
 * deploy has left on another machine lacks the data. The head lists committed volumes first. */
static bool has_data(const struct planning *planning, const char *volume, const char *machine)
{
	const struct head_volume *record = recorded(planning, volume, machine);

	return record && (!record->uncommitted || recorded(planning, volume, NULL)->uncommitted);
}

bool volume_binds(const struct planning *planning, const struct mount *mount)
{
	const struct volume *volume = mounted(planning, mount);

	return volume && volume->mode != VOLUME_SHARED;
}

/* A previously shared volume has several records. Returns the one that committed slots have used
 * since, or NULL. */
static const struct head_volume *in_use(const struct planning *planning, const char *name)
{
	const struct manifest *before = planning->input->before;
	const struct volume *volume = before ? manifest_volume(before, name) : NULL;

	for (size_t i = 0; volume && volume->mode != VOLUME_SHARED && i < before->n_services; i++) {
		const struct service *service = &before->services[i];
		const struct head_service *head =
			head_service(planning->input->head, service->name);

		for (size_t j = 0; head && head->n_slots && j < service->n_mounts; j++)
			if (streq(service->mounts[j].volume, name) &&
			    has_data(planning, name, head->slots[0].machine))
				return recorded(planning, name, head->slots[0].machine);
	}
	return NULL;
}

const struct head_volume *volume_home(const struct planning *planning, const char *name)
{
	const struct head_volume *record = in_use(planning, name);

	return record ? record : recorded(planning, name, NULL);
}

bool volume_is_ambiguous(const struct planning *planning, const char *name)
{
	const struct head *head = planning->input->head;
	size_t count = 0;

	for (size_t i = 0; head && i < head->n_volumes; i++)
		count += streq(head->volumes[i].name, name) &&
			 head->volumes[i].mode != VOLUME_SHARED;
	return count > 1 && !in_use(planning, name);
}

const struct head_volume *volume_mounted(const struct planning *planning, const struct mount *mount)
{
	return volume_binds(planning, mount) ? volume_home(planning, mount->volume) : NULL;
}

const struct head_volume *volume_binding(const struct placing *placing)
{
	const struct head_volume *first = NULL;

	for (size_t i = 0; i < placing->service->n_mounts; i++) {
		const struct head_volume *record =
			volume_mounted(placing->planning, &placing->service->mounts[i]);
		_cleanup_free_ char *lost =
			record ? lost_machine(placing->planning, record->machine) : NULL;

		if (lost)
			return record;
		first = first ? first : record;
	}
	return first;
}

const char *volume_shared(const struct placing *placing)
{
	for (size_t i = 0; i < placing->service->n_mounts; i++) {
		const struct mount *mount = &placing->service->mounts[i];

		if (mount->volume && !volume_binds(placing->planning, mount))
			return mount->volume;
	}
	return NULL;
}

/* Returns the plan's entry for a volume that is on `machine` or leaves it (on any machine if that
 * is NULL), or NULL if there is no such entry. */
static const struct plan_volume *planned(const struct planning *planning, const char *volume,
					 const char *machine)
{
	const struct plan *plan = planning->plan;

	for (size_t i = 0; i < plan->n_volumes; i++)
		if (streq(plan->volumes[i].name, volume) &&
		    (!machine || streq(plan->volumes[i].machine, machine) ||
		     streq(plan->volumes[i].from, machine)))
			return &plan->volumes[i];
	return NULL;
}

static char *located(const struct planning *planning, const char *volume, const char *machine)
{
	return xasprintf("volume %s is on machine %s%s", volume, machine,
			 host_find(planning, machine) ? "" : ", which is not a member");
}

static const char *machine_of(const struct planning *planning, const char *volume)
{
	const struct plan_volume *row = planned(planning, volume, NULL);
	const struct head_volume *record = row ? NULL : volume_home(planning, volume);

	return row ? row->machine : record ? record->machine : NULL;
}

/* A service needs all its volumes on one machine. Returns a volume that has a machine and is linked
 * to this new one through such services, or NULL. */
static const char *placed_neighbour(const struct planning *planning, const char *volume,
				    struct map *seen)
{
	const struct manifest *manifest = planning->input->manifest;
	const char *found = NULL;

	if (map_put(seen, volume, seen))
		return NULL;
	if (machine_of(planning, volume))
		return volume;
	for (size_t i = 0; !found && i < manifest->n_services; i++) {
		const struct service *service = &manifest->services[i];

		if (!service->replicas || !service_mounts(service, volume))
			continue;
		for (size_t j = 0; !found && j < service->n_mounts; j++)
			if (volume_binds(planning, &service->mounts[j]))
				found = placed_neighbour(planning, service->mounts[j].volume, seen);
	}
	return found;
}

static char *neighbour_elsewhere(const struct planning *planning, const char *volume,
				 const char *machine, struct map *seen)
{
	const char *other = placed_neighbour(planning, volume, seen);

	if (!other || streq(machine_of(planning, other), machine) ||
	    (!planned(planning, other, NULL) && has_data(planning, other, machine)))
		return NULL;
	return located(planning, other, machine_of(planning, other));
}

char *volume_elsewhere(const struct placing *placing, const char *machine)
{
	const struct planning *planning = placing->planning;
	_cleanup_(map_clear_borrowed) struct map seen = MAP_INIT;
	char *why = NULL;

	for (size_t i = 0; !why && i < placing->service->n_mounts; i++) {
		const struct volume *volume = mounted(planning, &placing->service->mounts[i]);
		const struct head_volume *record;
		const struct plan_volume *row;

		if (!volume || volume->mode == VOLUME_SHARED)
			continue;
		row = planned(planning, volume->name, NULL);
		if (row && !streq(row->machine, machine))
			return located(planning, volume->name, row->machine);
		record = row ? NULL : in_use(planning, volume->name);
		if (record && !streq(record->machine, machine))
			return located(planning, volume->name, record->machine);
		/* A previously shared volume exists on several machines, any of which is
		 * eligible at first. */
		record = row ? NULL : recorded(planning, volume->name, NULL);
		if (record && !has_data(planning, volume->name, machine))
			return located(planning, volume->name, record->machine);
		if (!row && !record)
			why = neighbour_elsewhere(planning, volume->name, machine, &seen);
	}
	return why;
}

bool volume_needs_pool(const struct placing *placing)
{
	for (size_t i = 0; i < placing->service->n_mounts; i++) {
		const struct volume *volume =
			mounted(placing->planning, &placing->service->mounts[i]);
		const struct plan_volume *row =
			volume ? planned(placing->planning, volume->name, NULL) : NULL;
		const struct head_volume *record =
			volume ? recorded(placing->planning, volume->name, NULL) : NULL;

		if (row	     ? row->driver == VOLUME_BTRFS
		    : record ? record->driver == VOLUME_BTRFS
			     : volume && volume->driver == VOLUME_BTRFS)
			return true;
	}
	return false;
}

size_t volumes_recorded(const struct placing *placing, const char *machine)
{
	const struct service *service = placing->service;
	size_t count = 0;

	for (size_t i = 0; i < service->n_mounts; i++)
		count += service->mounts[i].volume &&
			 has_data(placing->planning, service->mounts[i].volume, machine);
	return count;
}

static void add_row(struct planning *planning, const struct volume *volume,
		    const struct head_volume *record, const char *machine)
{
	*array_add(planning->plan->volumes, planning->plan->n_volumes) = (struct plan_volume){
		.name = xstrdup(volume->name),
		.machine = xstrdup(machine),
		.mode = volume->mode,
		/* Record the resolved driver, because the meaning of `auto` may change. */
		.driver = record			  ? record->driver
			  : volume->driver == VOLUME_AUTO ? VOLUME_DIR
							  : volume->driver,
		.generation = record ? record->generation : 1,
		.new_ = !record,
		.uncommitted = xstrdup(record ? record->uncommitted : NULL),
	};
}

void volume_move(struct planning *planning, const struct head_volume *record, const char *to)
{
	*array_add(planning->plan->volumes, planning->plan->n_volumes) = (struct plan_volume){
		.name = xstrdup(record->name),
		.machine = xstrdup(to),
		.mode = record->mode,
		.driver = record->driver,
		.generation = record->generation,
		.from = xstrdup(record->machine),
	};
}

char **volumes_settle(struct placing *placing, const char *machine)
{
	struct planning *planning = placing->planning;
	char *const *chosen = placing->service->placement.machines;
	char **created = NULL;

	for (size_t i = 0; i < placing->service->n_mounts; i++) {
		const struct volume *volume = mounted(planning, &placing->service->mounts[i]);
		const struct head_volume *record;

		if (!volume || planned(planning, volume->name, machine))
			continue;
		record = recorded(planning, volume->name, machine);
		add_row(planning, volume, record, machine);
		if (volume->mode != VOLUME_SHARED && volume_is_ambiguous(planning, volume->name) &&
		    (!chosen || !chosen[0] || chosen[1]))
			plan_warn(planning, WARNING_VOLUME_AMBIGUOUS,
				  OBJECT_OF(volume->name, placing->service->name),
				  next_step_new("choose with `placement`"),
				  "volume %s is on several machines, and service %s gets the data "
				  "on machine %s, which may not be the newest",
				  volume->name, placing->service->name, machine);
		if (!record)
			strv_push(&created, xstrdup(volume->name));
	}
	return created;
}

static int compare_rows(const void *a, const void *b)
{
	const struct plan_volume *x = a, *y = b;
	int by_name = strcmp(x->name, y->name);

	return by_name ? by_name : strcmp(x->machine, y->machine);
}

/* A mounted volume stays in the plan for every machine that holds it, even a machine without a
 * slot. */
void volumes_plan(struct planning *planning)
{
	const struct manifest *manifest = planning->input->manifest;
	const struct head *head = planning->input->head;
	struct plan *plan = planning->plan;

	for (size_t i = 0; i < manifest->n_services; i++)
		for (size_t j = 0; j < manifest->services[i].n_mounts; j++) {
			const struct volume *volume =
				mounted(planning, &manifest->services[i].mounts[j]);
			const struct head_volume *record;

			for (size_t k = 0; volume && head && (record = head_volume_at(head, k));
			     k++)
				if (streq(record->name, volume->name) &&
				    !planned(planning, volume->name, record->machine))
					add_row(planning, volume, record, record->machine);
		}
	if (plan->n_volumes)
		qsort(plan->volumes, plan->n_volumes, sizeof(*plan->volumes), compare_rows);
}

bool volumes_change(const struct planning *planning)
{
	const struct plan *plan = planning->plan;

	for (size_t i = 0; i < plan->n_volumes; i++)
		if (plan->volumes[i].new_ || plan->volumes[i].from || plan->volumes[i].fill)
			return true;
	return false;
}

static void check_driver(struct planning *planning, const struct volume *volume)
{
	if (volume->driver == VOLUME_ZFS)
		plan_refuse(
			planning, xasprintf("volumes.%s.driver", volume->name),
			"use `btrfs` for snapshots without a pause, or `dir` (a plain directory), "
			"which also works on a ZFS file system",
			"cannot use volume driver zfs: no machine supports it");
}

static void check_quota(struct planning *planning, const struct volume *volume)
{
	if (volume->quota && volume->driver != VOLUME_BTRFS)
		plan_refuse(planning, xasprintf("volumes.%s.quota", volume->name),
			    "omit `quota`, or set `driver: btrfs`",
			    "a volume that is a plain directory cannot have a quota");
}

/* An exclusive volume allows only one writer, so it cannot be written by several instances of a
 * service or by two services. */
static void check_writers(struct planning *planning, const struct volume *volume)
{
	const struct manifest *manifest = planning->input->manifest;
	const char *writer = NULL;

	if (volume->mode != VOLUME_EXCLUSIVE)
		return;
	for (size_t i = 0; i < manifest->n_services; i++) {
		const struct service *service = &manifest->services[i];

		for (size_t j = 0; j < service->n_mounts; j++) {
			if (!streq(service->mounts[j].volume, volume->name) ||
			    service->mounts[j].readonly)
				continue;
			if (service->replicas > 1 || service->replicas == REPLICAS_GLOBAL)
				plan_refuse(
					planning, xasprintf("services.%s.replicas", service->name),
					"set `replicas: 1`, or set the volume's mode to "
					"colocated (all instances on one machine) or shared (a "
					"separate volume on each machine)",
					"volume %s is exclusive and allows only one writer, but "
					"service %s would have several instances",
					volume->name, service->name);
			else if (writer && !streq(writer, service->name))
				plan_refuse(planning,
					    xasprintf("services.%s.mounts[%zu]", service->name, j),
					    "mount the volume read-only in one of the services, or "
					    "set its mode to colocated",
					    "volume %s is exclusive and allows only one writer, "
					    "but service %s already mounts it read-write",
					    volume->name, writer);
			writer = service->name;
		}
	}
}

/* The rows come before the slots, which then go to that machine. */
static void plan_takeover(struct planning *planning, const struct takeover *takeover)
{
	const struct head *head = planning->input->head;
	struct plan *plan = planning->plan;

	if (head && head->n_services)
		plan_refuse(planning, NULL, NEXT_REPEAT,
			    "cannot take over the Compose project: namespace %s has services",
			    plan->ns);
	for (size_t i = 0; i < takeover->sources.count; i++) {
		const struct pair *source = &takeover->sources.items[i];
		const struct volume *volume =
			manifest_volume(planning->input->manifest, source->key);
		_cleanup_free_ char *hint =
			xasprintf("either may be newer; keep the cluster's data with "
				  "--no-take-over, or delete it with `ployzctl volume rm %s/%s`",
				  plan->ns, source->key);

		if (recorded(planning, source->key, NULL)) {
			plan_refuse(
				planning, NULL, hint,
				"cannot take the data of %s: the cluster already has a volume %s",
				source->value, source->key);
		} else if (volume) {
			add_row(planning, volume, NULL, takeover->machine);
			plan->volumes[plan->n_volumes - 1].source = xstrdup(source->value);
		}
	}
}

void volumes_check(struct planning *planning)
{
	const struct manifest *manifest = planning->input->manifest;
	const struct manifest *before = planning->input->before;
	const struct head *head = planning->input->head;

	if (planning->input->takeover)
		plan_takeover(planning, planning->input->takeover);
	for (size_t i = 0; i < manifest->n_volumes; i++) {
		check_driver(planning, &manifest->volumes[i]);
		check_quota(planning, &manifest->volumes[i]);
		check_writers(planning, &manifest->volumes[i]);
	}
	for (size_t i = 0; before && i < before->n_volumes; i++) {
		const char *name = before->volumes[i].name;
		const struct head_volume *record = recorded(planning, name, NULL);

		if (!manifest_volume(manifest, name) && record)
			plan_warn(planning, WARNING_VOLUME_UNLISTED,
				  OBJECT_OF(name, record->machine), NEXT_NONE,
				  "volume %s is no longer in the manifest: its data stays on "
				  "machine %s",
				  name, record->machine);
	}
	for (size_t i = 0; head && i < head->n_uncommitted; i++)
		if (!manifest_volume(manifest, head->uncommitted[i].name))
			plan_warn(
				planning, WARNING_VOLUME_UNLISTED,
				OBJECT_OF(head->uncommitted[i].name, head->uncommitted[i].machine),
				NEXT_NONE,
				"volume %s of deploy %s, which has not committed, is not in the "
				"manifest: its data stays on machine %s",
				head->uncommitted[i].name, head->uncommitted[i].uncommitted,
				head->uncommitted[i].machine);
}

const char *volume_shared_path(const struct placing *placing, const struct service *other)
{
	return services_binding_path(placing->planning->plan->ns, placing->service, other);
}

char *volume_explain_path(const struct placing *placing, const char *path, char **ret_hint)
{
	*ret_hint = xasprintf("copy it, then run `ployzctl migrate %s/%s --to MACHINE "
			      "--leave-paths`",
			      placing->planning->plan->ns, placing->service->name);
	return xasprintf("the host path %s does not move with it", path);
}
