/* Validates the mounts, files and options of a service's container (pure). */
#include "lib/model/manifest/manifest-container.h"

#include <ctype.h>

#include "lib/base/address.h"
#include "lib/base/str.h"
#include "lib/model/manifest/cdi.h"
#include "lib/model/manifest/file-owners.h"
#include "lib/model/manifest/path.h"
#include "lib/model/manifest/targets.h"

#define RESERVED_LABELS "ployz."
#define IMAGE_MAX 512 /* longer than any valid image reference */
#define WORD_BYTES "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-"
#define IMAGE_BYTES WORD_BYTES "/:@+"
#define WORD_MAX 253
#define ALIASES_MAX 32
#define CPU_LIMIT_MIN 0.01 /* the kernel's smallest quota */

/* --- mounts and files */

/* Takes ownership of `path`, the path of the field. */
static void check_file_path(struct check *c, char *path, const char *file)
{
	_cleanup_free_ char *owned = path;
	const char *error = file_path_error(file);

	if (error)
		refuse(c, steal(owned), "'%s' %s", file, error);
}

/* Validates `owner` and `perm`. Takes ownership of `path`, the path of their parent object. */
static void check_access(struct check *c, char *path, const char *owner, const char *perm)
{
	_cleanup_free_ char *parent = path;
	int64_t uid, gid;

	if (owner && owner_parse(owner, &uid, &gid) < 0)
		refuse(c, xasprintf("%s.owner", parent),
		       "must be uid:gid with numeric ids, not '%s'", owner);
	if (perm && (strlen(perm) < 3 || strlen(perm) > 4 || perm[strspn(perm, "01234567")]))
		refuse(c, xasprintf("%s.perm", parent),
		       "must be an octal mode such as \"0750\", not '%s'", perm);
}

static void check_mount(struct check *c, const struct service *s, size_t i)
{
	const struct mount *m = &s->mounts[i];
	uint64_t bytes;

	if (!!m->volume + !!m->tmpfs + !!m->bind != 1)
		refuse(c, AT(s, "mounts[%zu]", i),
		       "must have exactly one of volume, tmpfs or bind");
	if (m->volume && !manifest_volume(c->manifest, m->volume))
		refuse(c, AT(s, "mounts[%zu].volume", i),
		       "there is no volume '%s' in the manifest's volumes", m->volume);
	if (m->tmpfs && (size_parse(m->tmpfs, &bytes) < 0 || !bytes))
		refuse(c, AT(s, "mounts[%zu].tmpfs", i), "must be a size such as 64M, not '%s'",
		       m->tmpfs);
	if (m->bind && !streq(m->bind, "/"))
		check_file_path(c, AT(s, "mounts[%zu].bind", i), m->bind);
	check_file_path(c, AT(s, "mounts[%zu].target", i), m->target);
	if (m->tmpfs)
		check_access(c, AT(s, "mounts[%zu]", i), m->owner, m->perm);
	else if (m->owner || m->perm || m->exec)
		refuse(c, AT(s, "mounts[%zu]", i),
		       "only a tmpfs can have owner, perm or exec; for a volume, set owner and "
		       "perm under `volumes`");
}

void manifest_check_volume(struct check *c, const struct volume *v)
{
	check_access(c, xasprintf("volumes.%s", v->name), v->owner, v->perm);
	if (v->snapshot != SNAPSHOT_NEVER && v->mode == VOLUME_SHARED)
		refuse(c, xasprintf("volumes.%s.snapshot", v->name),
		       "a shared volume has no snapshots, because each machine has its own data");
	if (v->keep_snapshots && v->snapshot == SNAPSHOT_NEVER)
		refuse(c, xasprintf("volumes.%s.keep_snapshots", v->name),
		       "has no effect without `snapshot: before-deploy`");
}

static void check_target(struct check *c, const struct service *s, const struct target *target)
{
	const struct target *parent = target->parent;
	bool same = streq(target->path, parent->path);
	char *path;

	if (!same && (!parent->file || parent->file->directory))
		return;
	path = target->file ? AT(s, "files.%s", target->text)
			    : AT(s, "mounts[%zu].target", target->index);
	if (!same)
		refuse(c, path, "'%s' is nested under the file '%s'", target->text, parent->text);
	else if (!parent->file)
		refuse(c, path, "'%s' is already the target of mounts[%zu]", target->text,
		       parent->index);
	else
		refuse(c, path, "'%s' is the same path as the file '%s'", target->text,
		       parent->text);
}

/* --- options */

/* The image name becomes part of a URL path in the engine's API, so a name such as
 * `../containers/other` must be refused. */
static bool image_valid(const char *image)
{
	static const char *const excluded[] = { "/.", "//", ":/" };
	const char *port = image + strcspn(image, ":/");

	/* Podman would read `docker-archive:srv/a.tar` as a file on the machine. */
	if (*port == ':' && strchr(port, '/') && port[1 + strspn(port + 1, "0123456789")] != '/')
		return false;
	for (size_t i = 0; i < ARRAY_SIZE(excluded); i++)
		if (strstr(image, excluded[i]))
			return false;
	return isalnum((unsigned char)image[0]) && strlen(image) <= IMAGE_MAX &&
	       !image[strspn(image, IMAGE_BYTES)];
}

static void check_file_owners(struct check *c, const struct service *s)
{
	for (size_t i = 0; i < s->file_owners.count; i++) {
		const struct pair *entry = &s->file_owners.items[i];
		struct file_owner owner;

		if (!settings_get(&s->files, entry->key))
			refuse(c, AT(s, "file_owners.%s", entry->key),
			       "is not a path of the service's `files`");
		else if (file_owner_parse(entry->value, &owner) < 0)
			refuse(c, AT(s, "file_owners.%s", entry->key),
			       "must be uid:gid or uid:gid:mode, such as \"999:999:0400\", not "
			       "'%s'",
			       entry->value);
	}
}

static void check_texts(struct check *c, const struct service *s)
{
	check_file_owners(c, s);
	for (size_t i = 0; i < s->env.count; i++)
		if (!*s->env.items[i].key || strchr(s->env.items[i].key, '='))
			refuse(c, AT(s, "env.%s", s->env.items[i].key),
			       "a variable's name must not be empty or contain =");
	for (size_t i = 0; i < s->files.count; i++)
		check_file_path(c, AT(s, "files.%s", s->files.items[i].key), s->files.items[i].key);
	if (s->hostname &&
	    (!hostname_valid(s->hostname) || s->hostname[0] == '*' || strlen(s->hostname) > 63))
		refuse(c, AT_KEY(s, "hostname"), "'%s' is not a host name", s->hostname);
	/* agentd recognises its containers by these labels. */
	for (size_t i = 0; i < s->labels.count; i++)
		if (str_starts(s->labels.items[i].key, RESERVED_LABELS))
			refuse(c, AT(s, "labels.%s", s->labels.items[i].key),
			       "labels that begin with " RESERVED_LABELS " are reserved");
	if (s->entrypoint && !*s->entrypoint && s->command && !*s->command)
		refuse(c, AT_KEY(s, "command"), "must not be empty if entrypoint is empty");
	if (!image_valid(s->image))
		refuse(c, AT_KEY(s, "image"), "'%.80s' is not a valid image name", s->image);
}

static bool is_word(const char *text, size_t length)
{
	return length > 0 && length <= WORD_MAX && strspn(text, WORD_BYTES) == length;
}

static bool word_valid(_unused_ const struct service *s, const char *text)
{
	return is_word(text, strlen(text));
}

static bool host_valid(_unused_ const struct service *s, const char *text)
{
	const char *colon = strchr(text, ':');

	return colon && is_word(text, (size_t)(colon - text)) &&
	       (streq(colon + 1, "host-gateway") || ip_family(colon + 1) != AF_UNSPEC);
}

static bool device_valid(_unused_ const struct service *s, const char *text)
{
	_cleanup_(strv_freep) char **parts = strv_split(text, ":");
	_cleanup_free_ char *joined = strv_join(parts, ":");
	size_t count = strv_count(parts);

	if (cdi_name_valid(text))
		return true;
	if (count < 1 || count > 3 || !streq(joined, text))
		return false;
	for (const char *p = count == 3 ? parts[2] : ""; *p; p++)
		if (!strchr("rwm", *p) || strchr(p + 1, *p))
			return false;
	return !file_path_error(parts[0]) && (count == 1 || !file_path_error(parts[1]));
}

static bool variable_valid(const struct service *s, const char *text)
{
	return !strpbrk(text, "$)") && settings_get(&s->env, text);
}

static bool created_path_valid(const struct service *s, const char *text)
{
	return service_binds(s, text) && !strchr(text, ':');
}

static bool excluded_path_valid(_unused_ const struct service *s, const char *text)
{
	return text[0] == '/';
}

static void check_items(struct check *c, const struct service *s)
{
	const struct {
		const char *key;
		char **items;
		size_t max;
		bool (*valid)(const struct service *s, const char *text);
		const char *form;
	} lists[] = {
		{ "aliases", s->aliases, ALIASES_MAX, word_valid,
		  "a name of 1 to 253 letters, digits, _, - and dots" },
		{ "compose_networks", s->compose_networks, MANIFEST_MAX_LIST, word_valid,
		  "a name of 1 to 253 letters, digits, _, - and dots" },
		{ "group_add", s->group_add, MANIFEST_MAX_LIST, word_valid,
		  "the name or number of a group" },
		{ "extra_hosts", s->extra_hosts, MANIFEST_MAX_LIST, host_valid,
		  "NAME:ADDRESS, such as db:192.0.2.1, db:2001:db8::1 or db:host-gateway" },
		{ "devices", s->devices, MANIFEST_MAX_LIST, device_valid,
		  "HOST[:CONTAINER[:PERMISSIONS]], such as /dev/sdb:/dev/disk:rwm, or a CDI name, "
		  "such as nvidia.com/gpu=all" },
		{ "expand", s->expand, MANIFEST_MAX_LIST, variable_valid,
		  "a key of `env` without $ or )" },
		{ "create_paths", s->create_paths, MANIFEST_MAX_LIST, created_path_valid,
		  "the `bind` of one of the service's mounts, without a colon" },
		{ "backup_exclude", s->backup_exclude, MANIFEST_MAX_LIST, excluded_path_valid,
		  "an absolute path in the container" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(lists); i++) {
		size_t count = strv_count(lists[i].items);

		if (count > lists[i].max)
			refuse(c, AT(s, "%s", lists[i].key), "must have at most %zu items",
			       lists[i].max);
		for (size_t j = 0; j < MIN2(count, lists[i].max); j++)
			if (!lists[i].valid(s, lists[i].items[j]))
				refuse(c, AT(s, "%s[%zu]", lists[i].key, j), "'%s' is not %s",
				       lists[i].items[j], lists[i].form);
	}
}

static void check_limits(struct check *c, const struct service *s)
{
	const struct resources *r = &s->resources;

	if (r->cpu_limit > 0 && r->cpu_limit < r->cpus)
		refuse(c, AT_KEY(s, "resources.cpu_limit"),
		       "must not be below the reservation in `cpus`");
	else if (r->cpu_limit > 0 && r->cpu_limit < CPU_LIMIT_MIN)
		refuse(c, AT_KEY(s, "resources.cpu_limit"), "must be at least %g", CPU_LIMIT_MIN);
	if (r->memory_limit && r->memory_limit < r->memory)
		refuse(c, AT_KEY(s, "resources.memory_limit"),
		       "must not be below the reservation in `memory`");
}

static void check_network(struct check *c, const struct service *s)
{
	if (s->network != NETWORK_OPEN && s->host_network)
		refuse(c, AT_KEY(s, "network"),
		       "cannot be combined with `host_network`; omit one of them");
	else if (s->network == NETWORK_NONE && s->n_ports)
		refuse(c, AT_KEY(s, "ports"),
		       "a service with `network: none` cannot have ports; omit one of the keys");
}

void manifest_check_container(struct check *c, const struct service *s)
{
	_cleanup_(targets_free) struct target_list targets = targets_of(s);

	check_texts(c, s);
	check_items(c, s);
	check_limits(c, s);
	check_network(c, s);
	if (s->working_dir && s->working_dir[0] != '/')
		refuse(c, AT_KEY(s, "working_dir"), "'%s' is not an absolute path", s->working_dir);
	for (size_t i = 0; i < s->n_mounts; i++)
		check_mount(c, s, i);
	for (size_t i = 0; i < targets.count; i++)
		if (targets.items[i].parent)
			check_target(c, s, &targets.items[i]);
}
