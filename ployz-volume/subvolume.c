/* Creates, snapshots and destroys btrfs subvolumes. */
#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/btrfs_tree.h>
#include <sys/ioctl.h>

#include "ployz-volume/ployz-volume.h"

int subvolume_open(int parent, const char *name)
{
	return openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

bool subvolume_is_root(const struct stat *st)
{
	return S_ISDIR(st->st_mode) && st->st_ino == BTRFS_FIRST_FREE_OBJECTID;
}

static int command(int parent, unsigned long request, const char *name)
{
	struct btrfs_ioctl_vol_args args = { 0 };

	snprintf(args.name, sizeof(args.name), "%s", name);
	return ioctl(parent, request, &args) < 0 ? -errno : 0;
}

int subvolume_create(int parent, const char *name)
{
	const mode_t mask = umask(S_IWGRP | S_IWOTH);
	const int r = command(parent, BTRFS_IOC_SUBVOL_CREATE, name);

	umask(mask);
	return r == -EEXIST ? 0 : r;
}

int subvolume_each(int parent, const char *prefix, int (*fn)(int parent, const char *name))
{
	_cleanup_(closedirp) DIR *dir = fdopendir(subvolume_open(parent, "."));
	int r = dir ? 0 : -errno;

	for (const struct dirent *entry = NULL; r == 0 && dir && (entry = readdir(dir));)
		if (str_starts(entry->d_name, prefix) && !streq(entry->d_name, ".") &&
		    !streq(entry->d_name, ".."))
			r = fn(parent, entry->d_name);
	return r;
}

/* --- destruction */

static int destroy_within(int parent, const char *name)
{
	_cleanup_close_ int fd = -1;
	struct stat st;

	if (fstatat(parent, name, &st, AT_SYMLINK_NOFOLLOW) < 0)
		return -errno;
	if (subvolume_is_root(&st))
		return subvolume_destroy(parent, name);
	if (!S_ISDIR(st.st_mode))
		return 0;
	fd = subvolume_open(parent, name);
	return fd < 0 ? -errno : subvolume_each(fd, "", destroy_within);
}

/* A container can create subvolumes, also read-only ones, from which nothing can be removed. */
int subvolume_destroy(int parent, const char *name)
{
	_cleanup_close_ int fd = -1;
	int r = command(parent, BTRFS_IOC_SNAP_DESTROY, name);

	if (r != -ENOTEMPTY)
		return r == -ENOENT ? 0 : r;
	fd = subvolume_open(parent, name);
	if (fd < 0 || ioctl(fd, BTRFS_IOC_SUBVOL_SETFLAGS, &(uint64_t){ 0 }) < 0)
		return -errno;
	r = subvolume_each(fd, "", destroy_within);
	return r < 0 ? r : command(parent, BTRFS_IOC_SNAP_DESTROY, name);
}

/* --- snapshots */

int subvolume_snapshot(int from, const char *original, int to, const char *name, bool writable)
{
	_cleanup_close_ int fd = subvolume_open(from, original);
	struct btrfs_ioctl_vol_args_v2 args = { .fd = fd,
						.flags = writable ? 0 : BTRFS_SUBVOL_RDONLY };

	snprintf(args.name, sizeof(args.name), "%s", name);
	return fd < 0 || ioctl(to, BTRFS_IOC_SNAP_CREATE_V2, &args) < 0 ? -errno : 0;
}

int subvolume_refuse_nested(const char *path, struct failure *failure)
{
	return failure_set(failure, FAILURE_REFUSED, "replace it with an ordinary directory",
			   "cannot copy %.600s: it is a nested subvolume, whose files a snapshot "
			   "would lack",
			   path);
}

static int visit(const struct scan_entry *entry, _unused_ void *userdata, struct failure *failure)
{
	if (streq(entry->path, ".") || !subvolume_is_root(&entry->st))
		return 0;
	return subvolume_refuse_nested(entry->path, failure);
}

/* The kernel lists the nested subvolumes at once; only their names need a scan. */
static int refuse_nested(int pool, const char *volume, struct failure *failure)
{
	_cleanup_close_ int fd = subvolume_open(pool, volume);
	_cleanup_free_ char *path = xasprintf(SANDBOX_VOLUME "/%s", volume);
	struct btrfs_ioctl_get_subvol_rootref_args nested = { 0 };

	if (fd < 0 || (ioctl(fd, BTRFS_IOC_GET_SUBVOL_ROOTREF, &nested) < 0 && errno != EOVERFLOW))
		return fail_errno(failure, errno, "take a snapshot of %s", volume);
	if (nested.num_items && scan_tree(path, visit, NULL, failure) == 0)
		subvolume_refuse_nested("a directory", failure);
	return nested.num_items ? -EOPNOTSUPP : 0;
}

/* The service runs, and may create or remove a subvolume at any moment. */
int subvolume_capture(int pool, const char *volume, int to, const char *name, bool writable,
		      struct failure *failure)
{
	int r = refuse_nested(pool, volume, failure);

	if (r < 0)
		return r;
	r = subvolume_snapshot(pool, volume, to, name, writable);
	if (r < 0)
		return fail_errno(failure, -r, "take a snapshot of %s", volume);
	return refuse_nested(pool, volume, failure);
}

/* Without quotas, the file system has no limit to remove. */
int subvolume_limit(const struct volume_job *job, int pool, struct failure *failure)
{
	_cleanup_close_ int fd = subvolume_open(pool, job->name);
	struct btrfs_ioctl_qgroup_limit_args args = {
		.lim = { .flags = BTRFS_QGROUP_LIMIT_MAX_RFER,
			 .max_rfer = job->quota ? job->quota : UINT64_MAX },
	};
	_cleanup_free_ char *hint = xasprintf(
		"run `btrfs quota enable %s` on that machine, or omit `quota`", job->path);

	if (fd < 0)
		return fail_errno(failure, errno, "open %s/%s", job->path, job->name);
	if (ioctl(fd, BTRFS_IOC_QGROUP_LIMIT, &args) == 0 || (errno == ENOTCONN && !job->quota))
		return 0;
	if (errno == ENOTCONN)
		return failure_set(failure, FAILURE_REFUSED, hint,
				   "the file system of the pool has no quotas");
	return fail_errno(failure, errno, "set the quota");
}
