/* Container mounts (pure): names the engine's volumes, and builds the list of a container's mounts.
 */
#include "agentd/engine/engine.h"

#include <inttypes.h>

#include "agentd/engine/resolver.h"
#include "lib/model/manifest/targets.h"
#include "lib/model/rules/mounts.h"

#define SECOND_TARGETS "/.ployz-volumes"

/* In format 1, volume b-c of namespace a and volume c of namespace a-b had the same name. That name
 * belongs to the volumes that were recorded with it, and otherwise to the longest namespace. */
static bool has_old_name(char *const *migrated, const char *ns, const char *volume)
{
	_cleanup_free_ char *own = xasprintf("%s.%s", ns, volume);
	_cleanup_free_ char *old = xasprintf("%s-%s", ns, volume);

	if (!strv_contains(migrated, ns))
		return false;
	if (strv_contains(migrated, own))
		return true;
	for (; *migrated; migrated++) {
		size_t length = strcspn(*migrated, ".");
		const char *rest = *migrated + length;

		if (strncmp(old, *migrated, length) == 0 && old[length] == '-' &&
		    (*rest ? streq(rest + 1, old + length + 1) : length > strlen(ns)))
			return false;
	}
	return true;
}

char *container_volume(char *const *migrated, const char *ns, const char *volume,
		       int64_t generation)
{
	if (generation != 1)
		return xasprintf("ployz.%s.%s.%lld", ns, volume, (long long)generation);
	if (has_old_name(migrated, ns, volume))
		return xasprintf("ployz-%s-%s", ns, volume);
	/* Neither part can contain a dot, so the name is unique. */
	return xasprintf("ployz.%s.%s", ns, volume);
}

/* Fills *ret if `name` is the name of this copy. */
static bool take_copy(char *const *migrated, const char *name, const char *ns, const char *volume,
		      int64_t generation, struct volume_copy *ret)
{
	_cleanup_free_ char *own = container_volume(migrated, ns, volume, generation);

	if (!name_valid(ns) || !name_valid(volume) || !streq(own, name))
		return false;
	ret->ns = xstrdup(ns);
	ret->volume = xstrdup(volume);
	ret->generation = generation;
	return true;
}

bool container_volume_parse(char *const *migrated, const char *name, struct volume_copy *ret)
{
	_cleanup_(strv_freep) char **parts = strv_split(name, ".");
	int64_t generation = 1;

	if (strv_count(parts) >= 3)
		return (!parts[3] || int_parse(parts[3], 1, INT64_MAX, &generation) == 0) &&
		       take_copy(migrated, name, parts[1], parts[2], generation, ret);
	for (char *const *ns = migrated; ns && *ns; ns++) {
		_cleanup_free_ char *prefix = xasprintf("ployz-%s-", *ns);

		if (str_starts(name, prefix) &&
		    take_copy(migrated, name, *ns, name + strlen(prefix), 1, ret))
			return true;
	}
	return false;
}

static int add_tmpfs(const struct service *service, const struct mount *mount,
		     const struct container_context *context, json_t *tmpfs,
		     struct failure *failure)
{
	_cleanup_(strbuf_clear) struct strbuf options = STRBUF_INIT;
	uint64_t bytes = 0;
	int64_t uid, gid;

	/* Podman has no uid or gid mount options. Its `U` option makes the container's user the
	 * owner. */
	if (mount->owner && context->podman && !streq(mount->owner, service->user))
		return failure_set(failure, FAILURE_REFUSED,
				   "set `owner` and `user` to the same uid:gid, or omit `owner`",
				   "cannot mount a tmpfs at %s: Podman supports only an `owner` "
				   "that equals the service's `user`",
				   mount->target);
	/* container_permit() has checked the size and the owner. */
	size_parse(mount->tmpfs, &bytes);
	strbuf_printf(&options, "%s,size=%" PRIu64 ",%s", mount->readonly ? "ro" : "rw", bytes,
		      mount->exec ? "exec" : "noexec");
	if (mount->perm)
		strbuf_printf(&options, ",mode=%s", mount->perm);
	if (mount->owner && context->podman)
		strbuf_puts(&options, ",U");
	else if (mount->owner && owner_parse(mount->owner, &uid, &gid) == 0)
		strbuf_printf(&options, ",uid=%" PRId64 ",gid=%" PRId64, uid, gid);
	json_object_set_new(tmpfs, mount->target, json_string(options.text));
	return 0;
}

/* Whenever Docker creates a container with an empty volume, it copies the content, owner and mode
 * of the image's directory to the volume. That copy must not overwrite the owner and mode set by
 * ownership.c. */
static bool may_copy(const struct volume_set *volumes, const struct mount *mount)
{
	const struct volume *volume = volume_set_get(volumes, mount->volume);

	return strv_contains(volumes->created, mount->volume) &&
	       !strv_contains(volumes->filled, mount->volume) &&
	       !(mount->readonly && (volume->owner || volume->perm));
}

static void add_file(json_t *mounts, const char *source, const char *target)
{
	json_array_append_new(mounts, json_pack("{s:s, s:s, s:s, s:b}", "Type", "bind", "Source",
						source, "Target", target, "ReadOnly", 1));
}

/* A directory holds the files below it, except secrets, which must stay on their tmpfs. */
static void add_files(const struct target_list *targets, const struct container_context *context,
		      json_t *mounts)
{
	for (size_t i = 0; i < targets->count; i++) {
		const struct target *target = &targets->items[i];
		_cleanup_free_ char *path = NULL,
				    *linked = xasprintf(TARGETS_SECRET, target->index);

		if (!target->file || (target->root && !target->file->secret))
			continue;
		path = xasprintf("%s/%zu", target->file->secret ? context->secrets : context->files,
				 target->index);
		add_file(mounts, path, target->root ? linked : target->text);
	}
}

static char *second_target(const struct service *service, const struct target_list *targets,
			   size_t index)
{
	const struct mount *mount = &service->mounts[index];
	bool enclosed = service->read_only;

	for (size_t i = 0; i < targets->count; i++)
		enclosed |= targets->items[i].text == mount->target && targets->items[i].root;
	return enclosed && mount->volume && !mount->readonly
		       ? xasprintf(SECOND_TARGETS "/%zu", index)
		       : NULL;
}

char *container_second_target(const struct service *service, size_t index)
{
	_cleanup_(targets_free) struct target_list targets = targets_of(service);

	return second_target(service, &targets, index);
}

/* Docker 29.7 changes the owner of a volume only through a writable parent directory. A volume that
 * has none is also mounted in a minimal tmpfs. */
static void add_second_target(const struct service *service, const struct target_list *targets,
			      size_t index, const char *name, json_t *mounts)
{
	_cleanup_free_ char *target = second_target(service, targets, index);
	const json_t *first = json_object_get(json_array_get(mounts, 0), "Target");

	if (!target)
		return;
	if (!streq(json_string_value(first), SECOND_TARGETS))
		json_array_insert_new(mounts, 0,
				      json_pack("{s:s, s:s, s:{s:i, s:i}}", "Type", "tmpfs",
						"Target", SECOND_TARGETS, "TmpfsOptions",
						"SizeBytes", 4096, "Mode", 0500));
	json_array_append_new(mounts,
			      json_pack("{s:s, s:s, s:s, s:{s:b}}", "Type", "volume", "Source",
					name, "Target", target, "VolumeOptions", "NoCopy", 1));
}

/* The file is writable, like the engine's own. */
static void add_own_file(const struct service *service, const char *source, const char *target,
			 json_t *mounts)
{
	if (!service_mounts_path(service, target))
		json_array_append_new(mounts, json_pack("{s:s, s:s, s:s, s:b}", "Type", "bind",
							"Source", source, "Target", target,
							"ReadOnly", service->read_only));
}

static void add_name_file(const struct service *service, const struct container_context *context,
			  const char *name, json_t *mounts)
{
	_cleanup_free_ char *source = xasprintf("%s/%s", context->files, name);
	_cleanup_free_ char *target = xasprintf("/etc/%s", name);

	add_own_file(service, source, target, mounts);
}

/* Podman ignores NoCopy, and has that option only in a syntax that cannot express every target.
 * Returns false for such a target. */
static bool add_uncopied(json_t *host, const char *name, const struct mount *mount)
{
	if (strchr(mount->target, ':'))
		return false;
	if (!json_object_get(host, "Binds"))
		json_object_set_new(host, "Binds", json_array());
	json_array_append_new(json_object_get(host, "Binds"),
			      json_sprintf("%s:%s:nocopy,%s", name, mount->target,
					   mount->readonly ? "ro" : "rw"));
	return true;
}

void container_add_volume(json_t *body, const char *name, const char *target, bool podman)
{
	json_t *host = json_object_get(body, "HostConfig");

	if (podman && add_uncopied(host, name, &(const struct mount){ .target = (char *)target }))
		return;
	json_array_append_new(json_object_get(host, "Mounts"),
			      json_pack("{s:s, s:s, s:s, s:{s:b}}", "Type", "volume", "Source",
					name, "Target", target, "VolumeOptions", "NoCopy", 1));
}

int container_set_mounts(const struct service *service, const char *ns,
			 const struct volume_set *volumes, const struct container_context *context,
			 json_t *host, struct failure *failure)
{
	_cleanup_(targets_free) struct target_list targets = targets_of(service);
	json_t *mounts = json_array(), *tmpfs = json_object();

	json_object_set_new(host, "Mounts", mounts);
	json_object_set_new(host, "Tmpfs", tmpfs);
	for (size_t i = 0; i < service->n_mounts; i++) {
		const struct mount *mount = &service->mounts[i];
		_cleanup_free_ char *name = NULL;

		if (mount->tmpfs) {
			if (add_tmpfs(service, mount, context, tmpfs, failure) < 0)
				return -EINVAL;
			continue;
		}
		name = mount->volume
			       ? container_volume(context->migrated, ns, mount->volume,
						  volume_set_generation(volumes, mount->volume))
			       : xstrdup(mount->bind);
		if (mount->volume && !may_copy(volumes, mount) && context->podman &&
		    add_uncopied(host, name, mount))
			continue;
		json_array_append_new(mounts, json_pack("{s:s, s:s, s:s, s:b}", "Type",
							mount->volume ? "volume" : "bind", "Source",
							name, "Target", mount->target, "ReadOnly",
							mount->readonly));
		if (mount->volume && !may_copy(volumes, mount))
			json_object_set_new(json_array_get(mounts, json_array_size(mounts) - 1),
					    "VolumeOptions", json_pack("{s:b}", "NoCopy", 1));
		if (!context->podman)
			add_second_target(service, &targets, i, name, mounts);
	}
	add_files(&targets, context, mounts);
	/* Replaces Docker's embedded resolver, which resolves the `hostname` of every container on
	 * the network before it asks dnsd. Any namespace could otherwise hijack names such as `db`
	 * or `api.example.com`. */
	if (context->resolver)
		add_own_file(service, context->resolver, RESOLVER_FILE, mounts);
	if (container_hides_hostname(service, context)) {
		add_name_file(service, context, "hostname", mounts);
		add_name_file(service, context, "hosts", mounts);
	}
	return 0;
}
