/* Sends and receives the passes between two btrfs pools.
 *
 * Each side keeps the snapshots of a listing's passes in one subvolume. After a standby, that
 * subvolume stays as a base, with only its last snapshot, from which the next refresh starts. */
#include <fcntl.h>
#include <linux/btrfs.h>
#include <linux/btrfs_tree.h>
#include <linux/capability.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/socket.h>

#include "ployz-volume/ployz-volume.h"

#define RECEIVER (CAN_WRITE | CAN(SYS_ADMIN) | CAN(SYS_CHROOT))
/* The volume, BASE_SEPARATOR and the standby's machine follow it. */
#define BASE_PREFIX ".base."
#define BASE_SEPARATOR "@"
#define BASE_SNAPSHOT "0" /* the parent of pass 1 */
/* Asks the receiver which snapshot its base was received from. A stream of btrfs begins with `b`.
 */
#define QUESTION '?'

struct uuid {
	uint8_t bytes[BTRFS_UUID_SIZE];
};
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

static char *base_name(const char *volume, const char *standby)
{
	return xasprintf(BASE_PREFIX "%s" BASE_SEPARATOR "%s", volume, standby);
}

/* --- the end of a copy; these functions return 0 or a negative errno */

/* The lock waits for a job that is being ended. */
static int destroy_passes(int pool, const char *name)
{
	_cleanup_close_ int fd = subvolume_open(pool, name);

	if (fd < 0 || flock(fd, LOCK_EX) < 0)
		return errno == ENOENT ? 0 : -errno;
	return subvolume_destroy(pool, name);
}

int stream_drop_bases(int pool, const char *volume)
{
	_cleanup_free_ char *prefix = base_name(volume, "");

	return subvolume_each(pool, prefix, destroy_passes);
}

static int destroy_orphan(int pool, const char *name)
{
	const char *start = name + strlen(BASE_PREFIX);
	_cleanup_free_ char *volume = xstrndup(start, strcspn(start, BASE_SEPARATOR));

	return faccessat(pool, volume, F_OK, 0) < 0 && errno == ENOENT ? destroy_passes(pool, name)
								       : 0;
}

static int destroy_unless_base(int passes, const char *name)
{
	return streq(name, BASE_SNAPSHOT) ? 0 : subvolume_destroy(passes, name);
}

/* The volume may have been destroyed meanwhile, together with the bases that it had then. */
static int keep_base(int pool, const char *passes, const struct volume_job *job)
{
	_cleanup_free_ char *base = base_name(job->name, job->standby);
	_cleanup_free_ char *last = xasprintf("%lld", (long long)job->pass - 1);
	_cleanup_close_ int fd = subvolume_open(pool, passes);
	int r = fd < 0 || flock(fd, LOCK_EX) < 0 ? -errno : destroy_passes(pool, base);

	if (r == 0)
		r = subvolume_destroy(fd, BASE_SNAPSHOT);
	if (r == 0 &&
	    (renameat(fd, last, fd, BASE_SNAPSHOT) < 0 || renameat(pool, passes, pool, base) < 0))
		r = -errno;
	if (r == 0)
		r = subvolume_each(fd, "", destroy_unless_base);
	flock(fd, LOCK_UN);
	return r < 0 ? r : destroy_orphan(pool, base);
}

static int forget(int pool, const struct volume_job *job)
{
	_cleanup_free_ char *passes =
		xasprintf(STREAM_PASSES_PREFIX "%s", job->listing ? job->listing : "");
	int kept = 0, r = 0;

	if (job->name && !job->listing)
		return stream_drop_bases(pool, job->name);
	if (job->name && job->standby)
		kept = keep_base(pool, passes, job);
	r = subvolume_each(pool, passes, destroy_passes);
	if (r == 0 && !job->listing)
		r = subvolume_each(pool, BASE_PREFIX, destroy_orphan);
	return r < 0 ? r : kept;
}

int stream_forget(const struct work *work, struct failure *failure)
{
	_cleanup_close_ int pool = subvolume_open(AT_FDCWD, SANDBOX_VOLUME);
	const int r = forget(pool, work->job);

	return r < 0 ? fail_errno(failure, -r, "destroy the snapshots of a move") : 0;
}

/* --- passes */

/* Takes over the base of `volume`, which may be NULL. Also destroys what a failed attempt at this
 * pass has left. */
static int passes_open(const struct volume_job *job, const char *volume, struct passes *passes,
		       struct failure *failure)
{
	_cleanup_free_ char *base = volume && job->standby ? base_name(volume, job->standby) : NULL;
	int r = 0;

	*passes = (struct passes){
		.pool = subvolume_open(AT_FDCWD, SANDBOX_VOLUME),
		.fd = -1,
		.name = xasprintf(STREAM_PASSES_PREFIX "%s", job->listing),
		.this = xasprintf("%lld", (long long)job->pass),
		.last = xasprintf("%lld", (long long)job->pass - 1),
	};
	if (!base || job->pass > 1 ||
	    renameat2(passes->pool, base, passes->pool, passes->name, RENAME_NOREPLACE) < 0)
		r = subvolume_create(passes->pool, passes->name);
	if (r == 0) {
		passes->fd = subvolume_open(passes->pool, passes->name);
		r = passes->fd < 0 || flock(passes->fd, LOCK_EX) < 0
			    ? -errno
			    : subvolume_destroy(passes->fd, passes->this);
	}
	return r < 0 ? fail_errno(failure, -r, "prepare the pass") : 0;
}

/* Returns false if there is no base. This ioctl may return 1 when it succeeds. */
static bool describe_base(const struct passes *passes, struct btrfs_ioctl_get_subvol_info_args *ret)
{
	_cleanup_close_ int fd = subvolume_open(passes->fd, BASE_SNAPSHOT);

	return fd >= 0 && ioctl(fd, BTRFS_IOC_GET_SUBVOL_INFO, ret) >= 0 &&
	       (ret->flags & BTRFS_ROOT_SUBVOL_RDONLY);
}

/* Returns 1 if the receiver has a copy of this side's base, 0 if not, or a negative errno. */
static int ask_base(const struct passes *passes, int stream)
{
	struct btrfs_ioctl_get_subvol_info_args ours = { 0 };
	struct uuid theirs;
	int r = 0;

	if (!describe_base(passes, &ours))
		return 0;
	r = fd_write(stream, &(char){ QUESTION }, 1);
	if (r < 0)
		return r;
	if (recv(stream, &theirs, sizeof(theirs), MSG_WAITALL) != sizeof(theirs))
		return -ECONNRESET;
	return memcmp(theirs.bytes, ours.uuid, sizeof(theirs)) == 0;
}

/* Returns 0 or a negative errno. */
static int answer_base(const struct passes *passes, int stream)
{
	struct btrfs_ioctl_get_subvol_info_args ours = { 0 };
	struct uuid origin = { { 0 } };
	char first = 0;

	if (recv(stream, &first, 1, MSG_PEEK) != 1 || first != QUESTION)
		return 0;
	if (recv(stream, &first, 1, 0) < 0)
		return -errno;
	if (describe_base(passes, &ours))
		memcpy(origin.bytes, ours.received_uuid, sizeof(origin));
	return fd_write(stream, &origin, sizeof(origin));
}

/* Returns 0 or a negative errno. */
static int send_snapshot(const struct passes *passes, bool incremental, int stream)
{
	_cleanup_close_ int fd = subvolume_open(passes->fd, passes->this);
	_cleanup_close_ int last = incremental ? subvolume_open(passes->fd, passes->last) : -1;
	struct btrfs_ioctl_ino_lookup_args parent = { .objectid = BTRFS_FIRST_FREE_OBJECTID };
	struct btrfs_ioctl_send_args args = { .send_fd = stream };

	if (fd < 0 || (incremental && (last < 0 || ioctl(last, BTRFS_IOC_INO_LOOKUP, &parent) < 0)))
		return -errno;
	args.parent_root = parent.treeid;
	return ioctl(fd, BTRFS_IOC_SEND, &args) < 0 ? -errno : stream_finish(stream);
}

/* The receiver closes the stream when it has read all of it. */
int stream_send(const struct work *work, struct failure *failure)
{
	const struct volume_job *job = work->job;
	_cleanup_(passes_clear) struct passes passes = { .pool = -1, .fd = -1 };
	int r = passes_open(job, job->name, &passes, failure);

	if (r == 0)
		r = subvolume_capture(passes.pool, job->name, passes.fd, passes.this, false,
				      failure);
	if (r < 0)
		return r;
	/* The kernel writes the stream, so only the kernel can limit its rate. */
	if (job->rate && setsockopt(work->stream, SOL_SOCKET, SO_MAX_PACING_RATE, &job->rate,
				    sizeof(job->rate)) < 0)
		return fail_errno(failure, errno, "limit the rate");
	r = job->pass > 1 ? 1 : ask_base(&passes, work->stream);
	if (r >= 0)
		r = send_snapshot(&passes, r, work->stream);
	return r < 0 ? fail_errno(failure, -r, "send the snapshot") : 0;
}

int stream_receive(const struct work *work, struct failure *failure)
{
	const struct volume_job *job = work->job;
	_cleanup_(passes_clear) struct passes passes = { .pool = -1, .fd = -1 };
	_cleanup_free_ char *path = NULL;
	int r = passes_open(job, job->source, &passes, failure);

	if (r < 0)
		return r;
	r = answer_base(&passes, work->stream);
	if (r < 0)
		return fail_errno(failure, -r, "write to the stream");
	path = xasprintf(SANDBOX_VOLUME "/%s", passes.name);
	r = program_run(
		PROGRAM_BTRFS,
		(char *[]){ "btrfs", "receive", "-q", "-e", "--chroot", "-m", path, path, NULL },
		RECEIVER, work->stream, -1, failure);
	if (r < 0)
		return r;
	work->report->stream_ended = true;
	shutdown(work->stream, SHUT_WR);
	r = subvolume_destroy(passes.pool, job->name);
	if (r == 0)
		r = subvolume_snapshot(passes.fd, passes.this, passes.pool, job->name, true);
	return r < 0 ? fail_errno(failure, -r, "replace the copy")
		     : subvolume_limit(job, passes.pool, failure);
}
