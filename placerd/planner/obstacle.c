/* Obstacle (pure): what a machine's agentd or kernel cannot do for a service. */
#include "placerd/planner/planner.h"

#include "lib/model/manifest/cdi.h"

static bool concerns(const struct obstacle *obstacle, const struct service *service)
{
	if (obstacle->scope != OBSTACLE_SECRET_FILES)
		return obstacle->scope == OBSTACLE_ALL || service_secret(service, NULL);
	for (size_t i = 0; i < service->files.count; i++)
		if (service->files.items[i].secret)
			return true;
	return false;
}

/* Returns a tmpfs whose `owner` the machine's engine cannot set, or NULL. */
static const struct mount *foreign_tmpfs(const struct service *service, const struct probe *probe)
{
	if (!probe->engine_version || !str_starts(probe->engine_version, "podman"))
		return NULL;
	for (size_t i = 0; i < service->n_mounts; i++) {
		const struct mount *mount = &service->mounts[i];

		if (mount->tmpfs && mount->owner && !streq(mount->owner, service->user))
			return mount;
	}
	return NULL;
}

/* Returns a CDI device that the machine lacks, or NULL. */
static const char *missing_device(const struct service *service, const struct probe *probe)
{
	for (char **device = service->devices; device && *device; device++)
		if (cdi_name_valid(*device) && !strv_contains(probe->devices, *device))
			return *device;
	return NULL;
}

static char *refuse_device(const char *device, const struct host *host, char **ret_hint)
{
	const struct probe *probe = host->view->probe;
	_cleanup_free_ char *joined =
		strv_count(probe->devices) ? strv_join(probe->devices, ", ") : NULL;

	if (ret_hint)
		*ret_hint = xasprintf(
			"on machine %s, describe the device in a file in /etc/cdi that all users "
			"can read%s, and use Podman 5.4, Docker 28.2 or a later version; Docker's "
			"daemon.json must not turn `features.cdi` off, and with Docker 25 to 28.1 "
			"must turn it on",
			host->view->member->id,
			str_starts(device, "nvidia.com/")
				? " (`nvidia-ctk cdi generate --output=/etc/cdi/nvidia.yaml` there)"
				: "");
	if (!joined)
		return xasprintf("it has no device %s", device);
	return xasprintf("it has no device %s, only %.200s", device, joined);
}

char *obstacle_find(const struct placing *placing, const struct host *host, char **ret_hint)
{
	const struct probe *probe = host->view->probe;
	const struct mount *tmpfs = foreign_tmpfs(placing->service, probe);
	const char *device = missing_device(placing->service, probe);

	for (size_t i = 0; i < probe->n_obstacles; i++) {
		const struct obstacle *obstacle = &probe->obstacles[i];

		if (!concerns(obstacle, placing->service))
			continue;
		if (ret_hint)
			*ret_hint = xasprintf("on machine %s, %s", host->view->member->id,
					      obstacle->hint);
		return xstrdup(obstacle->reason);
	}
	if (device)
		return refuse_device(device, host, ret_hint);
	if (!tmpfs)
		return NULL;
	if (ret_hint)
		*ret_hint = xstrdup("set `owner` and `user` to the same uid:gid, or omit `owner`");
	return xasprintf("for the tmpfs at %s, Podman supports only an `owner` that equals the "
			 "service's `user`",
			 tmpfs->target);
}

static void warn_limit(const struct placing *placing, const char *key)
{
	const struct plan *plan = placing->planning->plan;
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_free_ char *list = NULL;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];
		const struct host *host;

		if (slot->action == SLOT_REMOVE || !streq(slot->service, placing->service->name))
			continue;
		host = host_find(placing->planning, slot->machine);
		if (host && host->view->probe && strv_contains(host->view->probe->unenforced, key))
			strv_push_unique(&machines, xstrdup(slot->machine));
	}
	if (!machines)
		return;
	list = strv_join(machines, ", ");
	plan_warn(placing->planning, WARNING_LIMIT_UNENFORCED,
		  OBJECT_OF(placing->service->name, key), NEXT_NONE,
		  "service %s: `resources.%s` is not enforced on machine%s %s: the kernel lacks "
		  "the cgroup controller for it",
		  placing->service->name, key, machines[1] ? "s" : "", list);
}

void obstacle_warn(const struct placing *placing)
{
	const struct resources *resources = &placing->service->resources;

	if (resources->memory || resources->memory_limit)
		warn_limit(placing, "memory");
	if (resources->cpus > 0 || resources->cpu_limit > 0)
		warn_limit(placing, "cpus");
	if (resources->pids != RESOURCES_PIDS)
		warn_limit(placing, "pids");
}
