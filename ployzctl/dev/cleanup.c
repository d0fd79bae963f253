/* Removes the runtime files of `ployzctl dev` and of its container engine. */
#include <fnmatch.h>
#include <ftw.h>
#include <mntent.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <unistd.h>

#include "ployzctl/dev/dev.h"

#define MOUNTS "/proc/self/mounts"
#define STREAM_CONFIG_MAX (64u << 10) /* size limit for meta.inf, a stream's configuration */

/* Files to remove from <dir>/run. They are listed by name, because other programs may also use the
 * directory. The servers' configuration files contain passwords. */
static const char *const rendered[] = { "operator.conf",
					"notify",
					"nats.conf",
					"store/store.conf",
					"store.env",
					"store",
					"haproxy.cfg",
					"haproxy-routes.map",
					"haproxy.sock",
					"haproxy-master.sock",
					"docker.sock",
					"dockerd.pid",
					"haproxy-relay.sock",
					"haproxy-log.sock",
					"restart/nats",
					"restart/store",
					"restart",
					"remotes/remotes.conf",
					"remotes",
					"migration.pid",
					"volume.sock" };

/* dockerd and containerd create these paths regardless of their configured directories. */
static const char *const engine_paths[] = { "/run/containerd/s", "/run/containerd",
					    "/run/docker/plugins", "/run/docker" };

DEFINE_CLEANUP(FILE, endmntent);

bool dev_has_cgroups(void)
{
	_cleanup_(endmntentp) FILE *mounts = setmntent(MOUNTS, "r");
	const struct mntent *mount;
	bool found = false;

	while (mounts && !found && (mount = getmntent(mounts)))
		found = str_starts(mount->mnt_type, "cgroup");
	return found;
}

static void note(struct dev *dev, char *path)
{
	if (access(path, F_OK) < 0)
		strv_push(&dev->leftovers, path);
	else
		free(path);
}

void dev_cleanup_note(struct dev *dev)
{
	_cleanup_(endmntentp) FILE *mounts = setmntent(MOUNTS, "r");
	const struct mntent *mount;

	for (size_t i = 0; i < ARRAY_SIZE(engine_paths); i++)
		note(dev, xstrdup(engine_paths[i]));
	while (mounts && (mount = getmntent(mounts)))
		if (streq(mount->mnt_type, "cgroup") || streq(mount->mnt_type, "cgroup2"))
			note(dev, xasprintf("%s/docker", mount->mnt_dir));
}

/* A dockerd that exits before it is ready leaves its data directory mounted on itself. */
static void unmount_below(const char *directory)
{
	_cleanup_(strv_freep) char **found = NULL;
	_cleanup_(endmntentp) FILE *mounts = setmntent(MOUNTS, "r");
	const struct mntent *mount;
	size_t n = strlen(directory);

	while (mounts && (mount = getmntent(mounts)))
		if (str_starts(mount->mnt_dir, directory) &&
		    (!mount->mnt_dir[n] || mount->mnt_dir[n] == '/'))
			strv_push(&found, xstrdup(mount->mnt_dir));
	/* Unmount in reverse order, because a later mount may be nested in an earlier one. */
	for (n = strv_count(found); found && n > 0; n--)
		if (umount2(found[n - 1], MNT_DETACH) < 0)
			log_debug("cannot unmount %s: %s", found[n - 1], strerror(errno));
}

static int remove_one(const char *path, _unused_ const struct stat *st, _unused_ int kind,
		      _unused_ struct FTW *where)
{
	/* If a file cannot be removed, it and its directory are left in place. */
	if (remove(path) < 0)
		log_debug("cannot remove %s: %s", path, strerror(errno));
	return 0;
}

void dev_remove_tree(const char *path)
{
	nftw(path, remove_one, 16, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
}

static int remove_consumer(const char *path, const struct stat *st, int kind, struct FTW *where)
{
	if (fnmatch("*/jetstream/*/streams/*/obs/*", path, 0) != 0)
		return 0;
	return remove_one(path, st, kind, where);
}

static int remove_damaged_mirror(const char *path, _unused_ const struct stat *st, int kind,
				 _unused_ struct FTW *where)
{
	_cleanup_free_ char *meta = NULL, *config = NULL;

	if (kind != FTW_D || fnmatch("*/jetstream/*/streams/*", path, 0) != 0)
		return FTW_CONTINUE;
	meta = xasprintf("%s/meta.inf", path);
	if (file_read(meta, STREAM_CONFIG_MAX, &config, NULL) == 0 &&
	    strstr(config, "\"subjects\":["))
		dev_remove_tree(path);
	return FTW_SKIP_SUBTREE;
}

void dev_prepare_server(const char *server, void *userdata)
{
	const struct dev *dev = userdata;
	_cleanup_free_ char *data = xasprintf("%s/state/%s", dev->dir, server);

	nftw(data, remove_consumer, 16, FTW_DEPTH | FTW_PHYS);
	if (streq(server, "bus"))
		nftw(data, remove_damaged_mirror, 16, FTW_PHYS | FTW_ACTIONRETVAL);
}

int dev_make_directory(struct dev *dev, const char *path)
{
	for (const char *end = path; *end;) {
		_cleanup_free_ char *part = NULL;

		end = strchrnul(end + 1, '/');
		part = xstrndup(path, (size_t)(end - path));
		if (mkdir(part, 0755) == 0)
			strv_push(&dev->made, steal(part));
		else if (errno != EEXIST)
			return -errno;
	}
	return 0;
}

/* Keeps any directory in which another program has created a file. */
void dev_cleanup_made(const struct dev *dev)
{
	for (size_t n = strv_count(dev->made); n > 0; n--)
		if (remove(dev->made[n - 1]) < 0)
			log_debug("cannot remove %s: %s", dev->made[n - 1], strerror(errno));
}

void dev_cleanup_run(const struct dev *dev)
{
	_cleanup_free_ char *engine = NULL, *data = NULL, *link = NULL;

	if (!dev->run)
		return;
	for (size_t i = 0; i < ARRAY_SIZE(rendered); i++) {
		_cleanup_free_ char *path = xasprintf("%s/%s", dev->run, rendered[i]);

		remove(path);
	}
	engine = xasprintf("%s/engine", dev->run);
	data = xasprintf("%s/engine", dev->dir);
	if (dev->engine_own) {
		unmount_below(data);
		unmount_below(engine);
		dev_remove_tree(engine);
	}
	/* Containers that are still running keep their mounted secrets; agentd decrypts the secrets
	 * again before it restarts a container. */
	if (dev->secrets)
		dev_remove_tree(dev->secrets);
	/* rmdir leaves directories that are not empty. */
	for (char **path = dev->leftovers; path && *path; path++)
		rmdir(*path);
	link = xasprintf("%s/run", dev->dir);
	if (rmdir(dev->run) == 0 && !streq(link, dev->run))
		unlink(link);
}
