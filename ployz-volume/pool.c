/* Creates, sends, receives and destroys the subvolumes of a btrfs pool, which is mounted as the
 * sandbox's volume. */
#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/btrfs_tree.h>
#include <linux/capability.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "ployz-volume/ployz-volume.h"

#define RECEIVER (CAN_WRITE | CAN(SYS_ADMIN) | CAN(SYS_CHROOT))

static int open_at(int parent, const char *name)
{
	return openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

/* A failure shows in the first use of the descriptor. */
static int open_pool(void)
{
	return open_at(AT_FDCWD, SANDBOX_VOLUME);
}

/* --- subvolumes; these functions return 0 or a negative errno */

static int command(int parent, unsigned long request, const char *name)
{
	struct btrfs_ioctl_vol_args args = { 0 };

	snprintf(args.name, sizeof(args.name), "%s", name);
	return ioctl(parent, request, &args) < 0 ? -errno : 0;
}

static int create(int parent, const char *name)
{
	mode_t mask = umask(022);
	int r = command(parent, BTRFS_IOC_SUBVOL_CREATE, name);

	umask(mask);
	return r == -EEXIST ? 0 : r;
}

static int destroy(int parent, const char *name)
{
	int r = command(parent, BTRFS_IOC_SNAP_DESTROY, name);

	return r == -ENOENT ? 0 : r;
}

static int snapshot(int from, const char *original, int to, const char *name, bool writable)
{
	_cleanup_close_ int fd = open_at(from, original);
	struct btrfs_ioctl_vol_args_v2 args = { .fd = fd,
						.flags = writable ? 0 : BTRFS_SUBVOL_RDONLY };

	snprintf(args.name, sizeof(args.name), "%s", name);
	return fd < 0 || ioctl(to, BTRFS_IOC_SNAP_CREATE_V2, &args) < 0 ? -errno : 0;
}

/* Calls `fn` for the entries of a directory whose names begin with `prefix`. */
static int each_entry(int parent, const char *prefix, int (*fn)(int parent, const char *name))
{
	_cleanup_(closedirp) DIR *dir = fdopendir(open_at(parent, "."));
	int r = dir ? 0 : -errno;

	for (const struct dirent *entry; r == 0 && dir && (entry = readdir(dir));)
		if (str_starts(entry->d_name, prefix) && !streq(entry->d_name, ".") &&
		    !streq(entry->d_name, ".."))
			r = fn(parent, entry->d_name);
	return r;
}

/* The lock waits for a job that is being ended. */
static int destroy_passes(int pool, const char *name)
{
	_cleanup_close_ int fd = open_at(pool, name);

	if (fd < 0 || flock(fd, LOCK_EX) < 0)
		return errno == ENOENT ? 0 : -errno;
	return each_entry(fd, "", destroy) ?: destroy(pool, name);
}

/* --- jobs */

/* Without quotas, the file system has no limit to remove. */
static int finish_copy(const struct volume_job *job, int pool, struct failure *failure)
{
	_cleanup_close_ int fd = open_at(pool, job->name);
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

int pool_subvolume(const struct work *work, struct failure *failure)
{
	const struct volume_job *job = work->job;
	_cleanup_close_ int pool = open_pool();
	int r = job->create ? create(pool, job->name) : 0;

	if (r == 0 && job->create && fsync(pool) < 0)
		r = -errno;
	return r < 0 ? fail_errno(failure, -r, "create a subvolume")
		     : finish_copy(job, pool, failure);
}

int pool_snapshot(const struct work *work, struct failure *failure)
{
	const struct volume_job *job = work->job;
	_cleanup_close_ int pool = open_pool();
	int r = snapshot(pool, job->source, pool, job->name, true);

	return r < 0 ? fail_errno(failure, -r, "take a snapshot of %s", job->source)
		     : finish_copy(job, pool, failure);
}

int pool_destroy(const struct work *work, struct failure *failure)
{
	_cleanup_close_ int pool = open_pool();
	int r = destroy(pool, work->job->name);

	/* The engine's volume, which is removed next, is the only sign of the subvolume. */
	if (r == 0 && syncfs(pool) < 0)
		r = -errno;
	return r < 0 ? fail_errno(failure, -r, "destroy subvolume %s", work->job->name) : 0;
}

int pool_forget(const struct work *work, struct failure *failure)
{
	_cleanup_free_ char *prefix =
		xasprintf(STREAM_PASSES_PREFIX "%s", work->job->listing ?: "");
	_cleanup_close_ int pool = open_pool();
	int r = each_entry(pool, prefix, destroy_passes);

	return r < 0 ? fail_errno(failure, -r, "destroy the snapshots of a move") : 0;
}

/* --- streams */

struct passes {
	int pool, fd;
	char *name;	   /* of `fd` in the pool */
	char *this, *last; /* names of the snapshots in `fd` */
};

static void passes_clear(struct passes *passes)
{
	closep(&passes->pool);
	closep(&passes->fd);
	free(passes->name);
	free(passes->this);
	free(passes->last);
}

/* Also destroys what a failed attempt at this pass has left. */
static int passes_open(const struct work *work, struct passes *passes, struct failure *failure)
{
	const struct volume_job *job = work->job;
	int r;

	*passes = (struct passes){
		.pool = open_pool(),
		.fd = -1,
		.name = xasprintf(STREAM_PASSES_PREFIX "%s", job->listing),
		.this = xasprintf("%lld", (long long)job->pass),
		.last = xasprintf("%lld", (long long)job->pass - 1),
	};
	r = create(passes->pool, passes->name);
	if (r == 0) {
		passes->fd = open_at(passes->pool, passes->name);
		r = passes->fd < 0 || flock(passes->fd, LOCK_EX) < 0
			    ? -errno
			    : destroy(passes->fd, passes->this);
	}
	return r < 0 ? fail_errno(failure, -r, "prepare the pass") : 0;
}

/* Returns 0 or a negative errno. */
static int send_snapshot(const struct passes *passes, bool first, int stream)
{
	_cleanup_close_ int fd = open_at(passes->fd, passes->this);
	_cleanup_close_ int last = first ? -1 : open_at(passes->fd, passes->last);
	struct btrfs_ioctl_ino_lookup_args parent = { .objectid = BTRFS_FIRST_FREE_OBJECTID };
	struct btrfs_ioctl_send_args args = { .send_fd = stream };

	if (fd < 0 || (!first && (last < 0 || ioctl(last, BTRFS_IOC_INO_LOOKUP, &parent) < 0)))
		return -errno;
	args.parent_root = parent.treeid;
	return ioctl(fd, BTRFS_IOC_SEND, &args) < 0 ? -errno : 0;
}

/* The receiver closes the stream when it has read all of it. */
int pool_send(const struct work *work, struct failure *failure)
{
	_cleanup_(passes_clear) struct passes passes;
	int r = passes_open(work, &passes, failure);

	if (r < 0)
		return r;
	r = snapshot(passes.pool, work->job->name, passes.fd, passes.this, false);
	if (r < 0)
		return fail_errno(failure, -r, "take a snapshot");
	r = send_snapshot(&passes, work->job->pass == 1, work->stream)
		    ?: stream_finish(work->stream);
	return r < 0 ? fail_errno(failure, -r, "send the snapshot") : 0;
}

int pool_receive(const struct work *work, struct failure *failure)
{
	_cleanup_(passes_clear) struct passes passes;
	_cleanup_free_ char *path = NULL;
	int r = passes_open(work, &passes, failure);

	if (r < 0)
		return r;
	path = xasprintf(SANDBOX_VOLUME "/%s", passes.name);
	r = program_run(
		PROGRAM_BTRFS,
		(char *[]){ "btrfs", "receive", "-q", "-e", "--chroot", "-m", path, path, NULL },
		RECEIVER, work->stream, -1, failure);
	if (r < 0)
		return r;
	work->report->stream_ended = true;
	shutdown(work->stream, SHUT_WR);
	r = destroy(passes.pool, work->job->name)
		    ?: snapshot(passes.fd, passes.this, passes.pool, work->job->name, true);
	return r < 0 ? fail_errno(failure, -r, "replace the copy")
		     : finish_copy(work->job, passes.pool, failure);
}
