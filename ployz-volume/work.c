/* The steps of each kind of job. */
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/vfs.h>

#include "lib/daemon/disk.h"
#include "ployz-volume/undo.h"

/* The first version of XFS's geometry, whose header is not among those of the kernel. */
struct xfs_geometry {
	uint32_t sizes[8];
	uint64_t counts[4];
	uint32_t other[7], flags, more[3];
};
#define XFS_GEOMETRY _IOR('X', 100, struct xfs_geometry)
#define XFS_HAS_REFLINK (1u << 20)

static bool has_reflinks(void)
{
	_cleanup_close_ int fd = open(SANDBOX_VOLUME, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	struct xfs_geometry geometry;
	struct statfs fs;

	if (fd < 0 || fstatfs(fd, &fs) < 0)
		return false;
	return fs.f_type == BTRFS_SUPER_MAGIC ||
	       (fs.f_type == XFS_SUPER_MAGIC && ioctl(fd, XFS_GEOMETRY, &geometry) == 0 &&
		(geometry.flags & XFS_HAS_REFLINK));
}

/* Waits until an earlier job has stopped writing to the volume. The lock lasts until the exit. */
static int lock_volume(struct failure *failure)
{
	int fd = open(SANDBOX_VOLUME, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0 || flock(fd, LOCK_EX) < 0)
		return fail_errno(failure, errno, "lock the volume");
	return 0;
}

static int run_check(_unused_ const struct work *work, struct failure *failure)
{
	return rsync_check(failure);
}

static int run_measure(const struct work *work, struct failure *failure)
{
	_cleanup_(survey_clear) struct survey survey = { 0 };
	int r = survey_tree(&TREE_AT(SANDBOX_VOLUME), NULL, &survey, failure);

	if (r < 0)
		return r;
	/* No freeze reads the busy files of a tracked volume, so no sample is taken from them. */
	if (work->report->tracking == TRACKING_ON)
		free(steal(survey.largest_busy));
	work->report->read_ms = forecast_read_ms(&survey);
	work->report->total_bytes = survey.disk_bytes;
	work->report->files = survey.files;
	work->report->links = survey.links;
	work->report->reflink = has_reflinks();
	r = survey_refuse(&survey, failure);
	if (r < 0)
		return r;
	r = work_refuse_memory(failure);
	work->report->in_memory = r < 0 && failure->code == FAILURE_REFUSED;
	return r;
}

static void report_inodes(const struct disk *disk, struct report *report)
{
	report->disk_inodes = disk_inodes(disk);
	report->free_inodes = report->disk_inodes ? (int64_t)disk->free_inodes : 0;
}

static int run_disk(const struct work *work, struct failure *failure)
{
	struct report *report = work->report;
	struct disk disk;
	const int r = disk_read(SANDBOX_VOLUME, &disk);

	if (r < 0)
		return fail_errno(failure, -r, "examine the volume's file system");
	report->done_bytes = (int64_t)disk.used_bytes;
	report->total_bytes = (int64_t)disk.free_bytes;
	report_inodes(&disk, report);
	return 0;
}

static int run_sync(_unused_ const struct work *work, struct failure *failure)
{
	_cleanup_close_ int directory = open(SANDBOX_VOLUME, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (directory < 0 || fsync(directory) < 0)
		return fail_errno(failure, errno, "sync the directory");
	return 0;
}

static int run_receive(const struct work *work, struct failure *failure)
{
	_cleanup_(reception_freep) struct reception *reception = NULL;
	int r = lock_volume(failure);

	if (r == 0)
		r = blocks_receive(work, &reception, failure);
	if (r == 0 && reception_needs_rsync(reception))
		r = rsync_receive(work, failure);
	if (r == VERDICT_ABANDONED && !reception_is_final(reception))
		r = work_excuse_abandoned(work, failure);
	work->report->stream_ended = true;
	shutdown(work->stream, SHUT_WR);
	if (r == 0)
		r = work_sync_volume(failure);
	return r == 0 ? blocks_settle(reception, failure) : r;
}

static int run_copy(const struct work *work, struct failure *failure)
{
	return lock_volume(failure) ?: clone_copy(work, failure);
}

static int run_reflink(const struct work *work, struct failure *failure)
{
	return lock_volume(failure) ?: clone_share(work, failure);
}

static int run_rebuild(const struct work *work, struct failure *failure)
{
	return lock_volume(failure) ?: rebuild_run(work, failure);
}

static int run_import(const struct work *work, struct failure *failure)
{
	int r = lock_volume(failure) ?: tar_import(work, failure);

	return r < 0 ? r : work_sync_volume(failure);
}

static int run_forget(const struct work *work, struct failure *failure)
{
	_cleanup_free_ char *audit = xasprintf("%s" AUDIT_SUFFIX, work->job->listing);
	_cleanup_free_ char *digest = xasprintf("%s" DIGEST_SUFFIX, work->job->listing);
	int r = sums_forget(work->state, work->job->listing);

	/* These two are of no use without the sums, and expire if they stay. */
	unlinkat(work->state, audit, 0);
	unlinkat(work->state, digest, 0);
	if (r < 0)
		return fail_errno(failure, -r, "remove the sums of listing %s", work->job->listing);
	return listing_forget(work->state, work->job->listing, failure);
}

/* Reports the disk of the absolute path, or of its nearest parent that exists. */
static void report_room(const char *path, struct report *report)
{
	_cleanup_free_ char *parent = xstrdup(path);
	struct disk disk = { 0 };
	struct statfs fs;
	int r = 0;

	report->total_bytes = -1;
	while ((r = disk_read(parent[0] ? parent : "/", &disk)) < 0) {
		char *slash = strrchr(parent, '/');

		if (r != -ENOENT || !slash)
			return;
		*slash = '\0';
	}
	report->total_bytes = (int64_t)disk.free_bytes;
	report->disk_bytes = disk_size(&disk);
	report_inodes(&disk, report);
	report->reflink = statfs(parent[0] ? parent : "/", &fs) == 0 &&
			  (fs.f_type == XFS_SUPER_MAGIC || fs.f_type == BTRFS_SUPER_MAGIC);
}

/* Returns at least 1 for a usable pool, and otherwise 0. */
static int64_t pool_bytes(const char *path)
{
	struct statfs fs;

	if (statfs(path, &fs) < 0 || fs.f_type != BTRFS_SUPER_MAGIC)
		return 0;
	return MAX2((int64_t)fs.f_bavail * fs.f_frsize, 1);
}

/* The digest of a check is "UID:GID OCTAL-MODE" of its directory, which need not exist. */
static void report_access(const char *path, struct report *report)
{
	struct stat st;

	if (stat(path, &st) == 0)
		snprintf(report->digest, sizeof(report->digest), "%u:%u %o", st.st_uid, st.st_gid,
			 st.st_mode & ALLPERMS);
}

enum {
	PATH = 1,
	WRITES = 2,
	SOURCE = 4,
	LISTING = 8,
	STREAM = 16,
	RSYNC = 32,
	NAME = 64,
	DEVICE = 128,
	BASIS = 256, /* it may have one, as `source` */
	OUTPUT = 512,
};

static const struct {
	int (*run)(const struct work *work, struct failure *failure);
	unsigned needs;
} kinds[] = {
	[JOB_CHECK] = { run_check, RSYNC },
	[JOB_MEASURE] = { run_measure, PATH | DEVICE },
	[JOB_SEND] = { work_send, PATH | LISTING | STREAM | RSYNC },
	[JOB_RECEIVE] = { run_receive, PATH | WRITES | STREAM | RSYNC | BASIS },
	[JOB_DIGEST] = { work_digest_run, PATH },
	[JOB_COPY] = { run_copy, PATH | WRITES | SOURCE },
	[JOB_FORGET] = { run_forget, LISTING },
	[JOB_REFLINK] = { run_reflink, PATH | WRITES | SOURCE },
	[JOB_EXPORT] = { tar_export, PATH | STREAM },
	[JOB_IMPORT] = { run_import, PATH | WRITES | STREAM },
	[JOB_FILES] = { files_count, PATH },
	[JOB_DISK] = { run_disk, PATH },
	[JOB_SWAP] = { partial_swap, PATH | WRITES | NAME },
	[JOB_SYNC] = { run_sync, PATH },
	[JOB_TRACK] = { tracker_run, PATH | WRITES | DEVICE },
	[JOB_AUDIT] = { auditor_run, PATH | LISTING | DEVICE },
	[JOB_STAMP] = { stamp_run, PATH | NAME },
	[JOB_UNDO_MAKE] = { undo_make, PATH | SOURCE | NAME | OUTPUT },
	[JOB_UNDO_MERGE] = { undo_merge, NAME | OUTPUT },
	[JOB_UNDO_TIDY] = { undo_tidy, NAME },
	[JOB_REBUILD] = { run_rebuild, PATH | WRITES | NAME | BASIS },
	[JOB_SUBVOLUME] = { pool_subvolume, PATH | WRITES | NAME },
	[JOB_SNAPSHOT] = { pool_snapshot, PATH | WRITES | NAME },
	[JOB_DESTROY] = { pool_destroy, PATH | WRITES | NAME },
	[JOB_STREAM_SEND] = { stream_send, PATH | WRITES | NAME | LISTING | STREAM },
	[JOB_STREAM_RECEIVE] = { stream_receive, PATH | WRITES | NAME | LISTING | STREAM },
	[JOB_STREAM_FORGET] = { stream_forget, PATH | WRITES },
};

static bool is_file_name(const char *name)
{
	return name && name[0] && name[0] != '.' && !strchr(name, '/');
}

/* Returns what the job lacks, or NULL. */
static const char *missing(const struct work *work, unsigned needs)
{
	const struct volume_job *job = work->job;

	if ((needs & PATH) && (!job->path || job->path[0] != '/'))
		return "an absolute path";
	if ((needs & SOURCE) && (!job->source || job->source[0] != '/'))
		return "an absolute source";
	if (((needs & LISTING) || job->listing) && !is_file_name(job->listing))
		return "a file name for its listing";
	if (((needs & NAME) && !is_file_name(job->name)) ||
	    ((job->kind == JOB_STREAM_FORGET || job->kind == JOB_AUDIT) && job->name &&
	     !is_file_name(job->name)) ||
	    (job->standby && !is_file_name(job->standby)) ||
	    ((job->kind == JOB_SNAPSHOT || job->kind == JOB_SWAP) && !is_file_name(job->source)))
		return "the name of a subvolume";
	if (((needs & OUTPUT) && !is_file_name(job->output)) ||
	    (job->source_listing && !is_file_name(job->source_listing)))
		return "file names";
	for (char **undo = job->undos; undo && *undo; undo++)
		if (!is_file_name(*undo))
			return "file names";
	if ((needs & STREAM) && work->stream < 0)
		return "a stream";
	return job->rate < 0 ? "a rate that is not negative" : NULL;
}

int work_run(struct work *work, struct failure *failure)
{
	const struct volume_job *job = work->job;
	unsigned needs = kinds[job->kind].needs;
	const char *lacks = missing(work, needs);
	const struct sandbox sandbox = {
		.scratch = work->config->state,
		.volume = needs & PATH ? job->path : NULL,
		.writable = needs & WRITES,
		.source = needs & SOURCE ? job->source : NULL,
		.basis = needs & BASIS ? job->source : NULL,
		.rsync = needs & RSYNC ? work->config->rsync : NULL,
	};
	static struct device device;
	static struct throttle throttle = { .device = &device };

	if (lacks)
		return failure_set(failure, FAILURE_INVALID, NULL, "cannot run job %s: it needs %s",
				   job_kind_names[job->kind], lacks);
	if (job->kind == JOB_CHECK && job->path) {
		report_room(job->path, work->report);
		report_access(job->path, work->report);
	}
	if (job->kind == JOB_CHECK && job->source)
		work->report->done_bytes = pool_bytes(job->source);
	if (job->kind >= JOB_SUBVOLUME && !pool_bytes(job->path))
		return failure_set(failure, FAILURE_REFUSED, NEXT_POOL,
				   "the pool %s is not a directory on a mounted btrfs", job->path);
	if (sandbox.rsync && access(sandbox.rsync, X_OK) < 0)
		return failure_set(failure, FAILURE_FAILED, "run `apt-get install rsync`",
				   "rsync is not installed");
	work->state = open(work->config->state, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (work->state < 0)
		return fail_errno(failure, errno, "open %s", work->config->state);
	listing_expire(work->state);
	if ((needs & DEVICE) || ((needs & PATH) && job->tracked)) {
		work->report->tracking = device_open(&device, job->path, work->state);
		work->device = &device;
		throttle.waited_usec = &work->report->waited_usec;
		work->throttle = device.counters < 0 ? NULL : &throttle;
	}
	return sandbox_enter(&sandbox, failure) ?: kinds[job->kind].run(work, failure);
}
