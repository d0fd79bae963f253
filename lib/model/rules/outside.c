/* Decides which data outside named volumes counts, and words its next steps (pure decision). */
#include "lib/model/rules/outside.h"

#include "lib/base/base.h"

static bool is_volatile(const char *path)
{
	static const char *const TOPS[] = { "/dev", "/proc",	"/sys",
					    "/run", "/var/run", "/tmp/.X11-unix" };

	for (size_t i = 0; i < ARRAY_SIZE(TOPS); i++)
		if (mount_path_is_within(path, TOPS[i]))
			return !mount_path_is_within(path, "/run/media");
	return false;
}

bool outside_is_host_data(const struct mount *mount)
{
	const char *suffix = mount->bind ? strrchr(mount->bind, '.') : nullptr;

	return mount->bind && !mount->readonly && !is_volatile(mount->bind) &&
	       !streq(suffix, ".sock") && !streq(suffix, ".socket");
}

const char *outside_host_path(const struct service *service)
{
	for (size_t i = 0; i < service->n_mounts; i++)
		if (outside_is_host_data(&service->mounts[i]))
			return service->mounts[i].bind;
	return nullptr;
}

bool outside_is_current(const struct head *head, const struct volume_copy *copy)
{
	const struct head_service *service =
		copy->service ? head_service(head, copy->service) : nullptr;

	return copy->target && streq(copy->ns, head->ns) &&
	       (copy->state != COPY_REPLACED || (service && !service->n_slots));
}

char *outside_volume_name(const char *service, const char *name)
{
	return xasprintf("%.30s-%s", service, name);
}

/* A global service has other data on each machine, so no single volume can replace that. */
char *outside_image_step(const struct outside_image *data, const char *alternative)
{
	const struct service *service = data->service;
	_cleanup_free_ char *volume = outside_volume_name(service->name, data->name);
	_cleanup_free_ char *target = str_line(data->target);
	_cleanup_free_ char *activate =
		data->is_drained ? xasprintf("`ployzctl machine activate %s`, ", data->machine)
				 : nullptr;
	_cleanup_free_ char *stop = service->replicas ? xasprintf("`ployzctl scale %s/%s=0` and ",
								  data->ns, service->name)
						      : nullptr;

	if (service->replicas == REPLICAS_GLOBAL)
		return xstrdup(alternative);
	return xasprintf(
		"to make it a volume, run %s%s`ployzctl volume "
		"adopt %s/%s --on %s --from %s`, then mount volume %s at %s and deploy%s; %s",
		activate ?: "", stop ?: "", data->ns, volume, data->machine, data->name, volume,
		target, service->replicas > 1 ? " with one replica" : "", alternative);
}

/* --- backups */

bool outside_is_declined(const struct service *service, const char *target)
{
	for (char **path = service->backup_exclude; path && *path; path++)
		if (mount_path_is_within(target, *path) && mount_path_is_within(*path, target))
			return true;
	return false;
}

static char *decline_step(const struct service *service, const char *target)
{
	_cleanup_free_ char *before = strv_join(service->backup_exclude, ", ");

	return xasprintf("to back up without it, give service %s `backup_exclude: [%s%s%s]` (in a "
			 "Compose file, under `x-ployz`) and deploy",
			 service->name, before, *before ? ", " : "", target);
}

void outside_add_image(struct pairs *gaps, const struct outside_image *data)
{
	_cleanup_free_ char *target = str_line(data->target);
	_cleanup_free_ char *what = nullptr, *decline = nullptr, *step = nullptr;

	if (!data->service || service_mounts_path(data->service, data->target) ||
	    outside_is_declined(data->service, data->target))
		return;
	what = xasprintf("the image's VOLUME %s of service %s/%s", target, data->ns,
			 data->service->name);
	decline = decline_step(data->service, target);
	step = outside_image_step(data, decline);
	if (!pairs_get(gaps, what))
		pairs_add(gaps, what, step);
}

/* All services that mount the path get the same steps, and so the same volume. */
static char *path_step(const struct head *head, const struct manifest *manifest,
		       const struct service *service, const struct mount *mount)
{
	const struct head_service *committed = head_service(head, service->name);
	const char *machine =
		committed && committed->n_slots ? committed->slots[0].machine : "MACHINE";
	_cleanup_free_ char *decline = decline_step(service, mount->target);
	_cleanup_free_ char *hash = hash_hex(mount->bind, strlen(mount->bind));
	_cleanup_free_ char *path = str_quote(mount->bind);
	_cleanup_(strbuf_clear) struct strbuf users = STRBUF_INIT;

	if (service->replicas == REPLICAS_GLOBAL)
		return steal(decline);
	for (size_t i = 0; i < manifest->n_services; i++)
		if (service_binds(&manifest->services[i], mount->bind))
			strbuf_printf(&users, " %s/%s=0", head->ns, manifest->services[i].name);
	return xasprintf(
		"to make that directory a volume, run `ployzctl scale%s` and `ployzctl "
		"volume import %s/path-%.6s -f %s --on %s` on machine %s, then mount volume "
		"path-%.6s in its place and deploy; %s",
		users.text, head->ns, hash, path, machine, machine, hash, decline);
}

/* No backup has a shared volume. A service that only reads it adds no data to it. */
static bool writes_shared(const struct manifest *manifest, const struct mount *mount)
{
	const struct volume *volume =
		mount->volume ? manifest_volume(manifest, mount->volume) : nullptr;

	return volume && volume->mode == VOLUME_SHARED && volume->backup && !mount->readonly;
}

/* A colocated volume would end a global service on all machines but one. */
static char *shared_step(const struct service *service, const struct mount *mount)
{
	_cleanup_free_ char *decline = decline_step(service, mount->target);

	if (service->replicas == REPLICAS_GLOBAL)
		return steal(decline);
	return xasprintf("to save it, give volume %s `mode: colocated` and deploy; %s",
			 mount->volume, decline);
}

void outside_add_paths(struct pairs *gaps, const struct head *head, const struct manifest *manifest)
{
	for (size_t i = 0; i < manifest->n_services; i++)
		for (size_t j = 0; j < manifest->services[i].n_mounts; j++) {
			const struct service *service = &manifest->services[i];
			const struct mount *mount = &service->mounts[j];
			const bool shared = writes_shared(manifest, mount);
			_cleanup_free_ char *what = nullptr, *step = nullptr;

			if ((!shared && !outside_is_host_data(mount)) ||
			    outside_is_declined(service, mount->target))
				continue;
			what = xasprintf("%s %s of service %s/%s",
					 shared ? "the shared volume" : "host path",
					 shared ? mount->volume : mount->bind, head->ns,
					 service->name);
			step = shared ? shared_step(service, mount)
				      : path_step(head, manifest, service, mount);
			if (!pairs_get(gaps, what))
				pairs_add(gaps, what, step);
		}
}
