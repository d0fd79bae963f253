/* The steps of each kind of job. */
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/vfs.h>

#include "ployz-volume/ployz-volume.h"

static int sync_volume(struct failure *failure)
{
	_cleanup_close_ int fd = open(SANDBOX_VOLUME, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0 || syncfs(fd) < 0)
		return fail_errno(failure, errno, "write the volume to its disk");
	return 0;
}

/* Without writeback, a write through a memory mapping does not change a file's ctime. */
static int refuse_memory(struct failure *failure)
{
	struct statfs fs;

	if (statfs(SANDBOX_VOLUME, &fs) < 0)
		return fail_errno(failure, errno, "examine the volume's file system");
	if (fs.f_type == TMPFS_MAGIC || fs.f_type == RAMFS_MAGIC)
		return failure_set(failure, FAILURE_REFUSED,
				   "keep the data directory of the container engine on a disk",
				   "the volume is on a tmpfs, where changes cannot "
				   "be detected");
	return 0;
}

/* Waits until an earlier job has stopped writing to the volume. The lock lasts until the exit. */
static int lock_volume(struct failure *failure)
{
	int fd = open(SANDBOX_VOLUME, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0 || flock(fd, LOCK_EX) < 0)
		return fail_errno(failure, errno, "lock the volume");
	return 0;
}

static int refuse_obstacle(struct survey *survey, struct failure *failure)
{
	if (!failure_is_set(&survey->obstacle))
		return 0;
	failure_move(failure, &survey->obstacle);
	return -EOPNOTSUPP;
}

static int run_check(_unused_ const struct work *work, struct failure *failure)
{
	return rsync_check(failure);
}

static int run_measure(const struct work *work, struct failure *failure)
{
	_cleanup_(survey_clear) struct survey survey = { 0 };
	int r = survey_tree(SANDBOX_VOLUME, &survey, failure);

	if (r < 0)
		return r;
	work->report->total_bytes = survey.disk_bytes;
	work->report->files = survey.files;
	return refuse_memory(failure) ?: refuse_obstacle(&survey, failure);
}

static int list_changes(const struct work *work, const char *listing, const char *top,
			struct changes *changes, struct failure *failure)
{
	int r = listing_compare(work->state, listing, top, changes, failure);

	work->report->total_bytes = changes->size_bytes;
	work->report->files = changes->files;
	return r;
}

/* The sync lies between the listing and the copy. It write-protects every mapped page, so each
 * write either precedes the copy or sets a ctime that differs from the listed one. */
static int run_send(const struct work *work, struct failure *failure)
{
	_cleanup_(changes_clear) struct changes changes = { 0 };
	int r = refuse_memory(failure);

	if (r == 0)
		r = list_changes(work, work->job->listing, SANDBOX_VOLUME, &changes, failure);
	if (r == 0)
		r = sync_volume(failure);
	if (r == 0)
		r = removal_send(changes.removals, work->stream, failure);
	if (r == 0)
		r = rsync_send(work, &changes, failure);
	return r < 0 ? r : listing_commit(&changes, failure);
}

static int run_receive(const struct work *work, struct failure *failure)
{
	int r = lock_volume(failure);

	if (r == 0)
		r = removal_receive(work->stream, failure);
	if (r == 0)
		r = rsync_receive(work, failure);
	work->report->stream_ended = true;
	shutdown(work->stream, SHUT_WR);
	return r < 0 ? r : sync_volume(failure);
}

static int run_digest(const struct work *work, struct failure *failure)
{
	_cleanup_(survey_clear) struct survey survey = { 0 };
	int r = sync_volume(failure) ?: survey_tree(SANDBOX_VOLUME, &survey, failure);

	if (r < 0)
		return r;
	work->report->total_bytes = survey.size_bytes;
	work->report->files = survey.files;
	memcpy(work->report->digest, survey.digest, sizeof(survey.digest));
	return refuse_obstacle(&survey, failure);
}

static int run_copy(const struct work *work, struct failure *failure)
{
	_cleanup_(changes_clear) struct changes changes = { 0 };
	_cleanup_(survey_clear) struct survey source = { 0 };
	int r = lock_volume(failure);

	if (r == 0)
		r = list_changes(work, NULL, SANDBOX_SOURCE, &changes, failure);
	if (r == 0)
		r = rsync_copy(work, &changes, failure);
	if (r == 0)
		r = run_digest(work, failure);
	if (r == 0)
		r = survey_tree(SANDBOX_SOURCE, &source, failure);
	if (r == 0)
		r = refuse_obstacle(&source, failure);
	if (r == 0 && !streq(source.digest, work->report->digest))
		return failure_set(failure, FAILURE_FAILED,
				   "stop the programs that write to it, and repeat the command",
				   "the copy differs from %s", work->job->source);
	return r;
}

static int run_forget(const struct work *work, struct failure *failure)
{
	return listing_forget(work->state, work->job->listing, failure);
}

/* Returns the free bytes at the absolute path, or at its nearest parent that exists, or -1. */
static int64_t free_bytes(const char *path)
{
	_cleanup_free_ char *parent = xstrdup(path);
	struct statfs fs;

	while (statfs(parent[0] ? parent : "/", &fs) < 0) {
		char *slash = strrchr(parent, '/');

		if (errno != ENOENT || !slash)
			return -1;
		*slash = '\0';
	}
	return (int64_t)fs.f_bavail * fs.f_frsize;
}

enum { PATH = 1, WRITES = 2, SOURCE = 4, LISTING = 8, STREAM = 16, RSYNC = 32 };

static const struct {
	int (*run)(const struct work *work, struct failure *failure);
	unsigned needs;
} kinds[] = {
	[JOB_CHECK] = { run_check, RSYNC },
	[JOB_MEASURE] = { run_measure, PATH },
	[JOB_SEND] = { run_send, PATH | LISTING | STREAM | RSYNC },
	[JOB_RECEIVE] = { run_receive, PATH | WRITES | STREAM | RSYNC },
	[JOB_DIGEST] = { run_digest, PATH },
	[JOB_COPY] = { run_copy, PATH | WRITES | SOURCE | RSYNC },
	[JOB_FORGET] = { run_forget, LISTING },
};

/* Returns what the job lacks, or NULL. */
static const char *missing(const struct work *work, unsigned needs)
{
	const struct volume_job *job = work->job;

	if ((needs & PATH) && (!job->path || job->path[0] != '/'))
		return "an absolute path";
	if ((needs & SOURCE) && (!job->source || job->source[0] != '/'))
		return "an absolute source";
	if ((needs & LISTING) && (!job->listing || !job->listing[0] || job->listing[0] == '.' ||
				  strchr(job->listing, '/')))
		return "a file name for its listing";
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
		.rsync = needs & RSYNC ? work->config->rsync : NULL,
	};

	if (lacks)
		return failure_set(failure, FAILURE_INVALID, NULL, "cannot run job %s: it needs %s",
				   job_kind_names[job->kind], lacks);
	if (job->kind == JOB_CHECK && job->path)
		work->report->total_bytes = free_bytes(job->path);
	if (sandbox.rsync && access(sandbox.rsync, X_OK) < 0)
		return failure_set(failure, FAILURE_FAILED, "run `apt-get install rsync`",
				   "rsync is not installed");
	work->state = open(work->config->state, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (work->state < 0)
		return fail_errno(failure, errno, "open %s", work->config->state);
	listing_expire(work->state);
	return sandbox_enter(&sandbox, failure) ?: kinds[job->kind].run(work, failure);
}
