/* Compares the mounts of a service with those of another service, and with its image. */
#include "lib/model/rules/mounts.h"

#include "lib/base/str.h"
#include "lib/model/manifest/path.h"
#include "lib/model/manifest/privileges.h"

bool mount_path_is_within(const char *path, const char *top)
{
	_cleanup_free_ char *a = path_normalize(path), *b = path_normalize(top);

	return str_starts(a, b);
}

static bool is_same(const char *path, const char *other)
{
	_cleanup_free_ char *a = path_normalize(path), *b = path_normalize(other);

	return streq(a, b);
}

/* Only its name shows that a path on another machine is a socket. */
bool host_path_holds_data(const char *path)
{
	return path && !strstr(path, ".sock");
}

static bool paths_overlap(const char *a, const char *b)
{
	return host_path_holds_data(a) && host_path_holds_data(b) &&
	       (mount_path_is_within(a, b) || mount_path_is_within(b, a));
}

const char *services_shared_path(const struct service *a, const struct service *b)
{
	for (size_t i = 0; i < a->n_mounts; i++)
		for (size_t j = 0; j < b->n_mounts; j++)
			if (!(a->mounts[i].readonly && b->mounts[j].readonly) &&
			    paths_overlap(a->mounts[i].bind, b->mounts[j].bind))
				return a->mounts[i].bind;
	return NULL;
}

const char *services_binding_path(const char *ns, const struct service *a, const struct service *b)
{
	if (privileges_unlimited(ns) || a->replicas == REPLICAS_GLOBAL ||
	    b->replicas == REPLICAS_GLOBAL)
		return NULL;
	return services_shared_path(a, b);
}

bool services_mount(const struct manifest *manifest, const char *volume)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		if (service_mounts(&manifest->services[i], volume))
			return true;
	return false;
}

const char *services_left_path(const struct manifest *manifest, const char *volume)
{
	for (size_t i = 0; manifest && i < manifest->n_services; i++)
		for (size_t j = 0;
		     service_mounts(&manifest->services[i], volume) && j < manifest->n_services;
		     j++) {
			const char *path = services_binding_path(
				manifest->ns, &manifest->services[i], &manifest->services[j]);

			if (path)
				return path;
		}
	return NULL;
}

bool service_writes(const struct service *service, const char *volume)
{
	for (size_t i = 0; volume && i < service->n_mounts; i++)
		if (streq(service->mounts[i].volume, volume) && !service->mounts[i].readonly)
			return true;
	return false;
}

bool service_writes_exclusive(const struct manifest *manifest, const struct service *service,
			      const char *volume)
{
	const struct volume *declared = volume ? manifest_volume(manifest, volume) : NULL;

	return declared && declared->mode == VOLUME_EXCLUSIVE && service_writes(service, volume);
}

bool services_write_together(const struct service *a, const struct service *b)
{
	for (size_t i = 0; i < a->n_mounts; i++)
		for (size_t j = 0; j < b->n_mounts; j++) {
			const struct mount *x = &a->mounts[i], *y = &b->mounts[j];

			if (!x->readonly && !y->readonly &&
			    (x->volume ? streq(x->volume, y->volume)
				       : paths_overlap(x->bind, y->bind)))
				return true;
		}
	return false;
}

/* The engine creates an anonymous volume also below the mount of a parent directory. */
bool service_mounts_path(const struct service *service, const char *path)
{
	for (size_t i = 0; i < service->n_mounts; i++)
		if (is_same(path, service->mounts[i].target))
			return true;
	for (size_t i = 0; i < service->files.count; i++)
		if (is_same(path, service->files.items[i].key))
			return true;
	return false;
}

char **service_unmounted(const struct service *service, const struct image_seen *image)
{
	char **paths = NULL;

	for (char **path = image ? image->volumes : NULL; path && *path; path++)
		if (!service_mounts_path(service, *path))
			strv_push(&paths, str_line(*path));
	return paths;
}

struct warning *service_unmounted_warning(const struct service *service,
					  const struct image_seen *image)
{
	_cleanup_(strv_freep) char **paths = service_unmounted(service, image);
	_cleanup_free_ char *list = NULL;

	if (!paths)
		return NULL;
	list = strv_join(paths, ", ");
	return warning_new(
		WARNING_IMAGE_VOLUME_UNMOUNTED, OBJECT_OF(service->name),
		next_step_new("mount a named volume (in a Compose file, `volumes: [NAME:%s]`)",
			      paths[0]),
		"service %s has no volume for its image's VOLUME %s: data there does not move, and "
		"every snapshot, export, standby and branch lacks it",
		service->name, list);
}

void service_warn_image_data(const struct service *service, const struct plan_slot *row,
			     const struct instance *old, struct plan *plan)
{
	for (size_t i = 0; old && i < old->image_data.count; i++) {
		const struct pair *data = &old->image_data.items[i];
		_cleanup_free_ char *path = str_line(data->key);

		if (row->action == SLOT_REMOVE || row->from ||
		    service_mounts_path(service, data->key))
			plan_add_warning(
				plan,
				warning_new(WARNING_IMAGE_DATA_LEFT,
					    OBJECT_OF(row->service, NUMBER_TEXT(row->slot), path),
					    NEXT_NONE,
					    "service %s, slot %lld, leaves the data in its image's "
					    "VOLUME %s on machine %s, as volume %s/%s, until "
					    "`volume rm` deletes it",
					    row->service, (long long)row->slot, path,
					    row->from ?: row->machine, plan->ns, data->value));
		else if (row->update != UPDATE_STOP_FIRST)
			plan_add_warning(
				plan,
				warning_new(WARNING_IMAGE_DATA_LOST,
					    OBJECT_OF(row->service, NUMBER_TEXT(row->slot), path),
					    next_step_new("omit that to keep the data, or mount a "
							  "tmpfs there if it does not matter"),
					    "service %s, slot %lld, loses the data in its image's "
					    "VOLUME %s, because the manifest specifies `update: "
					    "start-first`",
					    row->service, (long long)row->slot, path));
	}
}
