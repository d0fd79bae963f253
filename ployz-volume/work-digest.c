/* Writes the volume of a job to its disk, and computes its digest. */
#include <fcntl.h>
#include <inttypes.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/vfs.h>

#include "lib/daemon/disk.h"
#include "ployz-volume/blocks.h"

/* Without writeback, a write through a memory mapping does not change a file's ctime. */
int work_refuse_memory(struct failure *failure)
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

int work_sync_volume(struct failure *failure)
{
	_cleanup_close_ int fd = open(SANDBOX_VOLUME, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0 || syncfs(fd) < 0)
		return fail_errno(failure, errno, "write the volume to its disk");
	return 0;
}

static int digest_tree(const struct work *work, const struct tree *tree, struct sums *sums,
		       struct failure *failure)
{
	_cleanup_(survey_clear) struct survey survey = { 0 };
	struct report *report = work->report;
	int r = survey_tree(tree, sums, &survey, failure);

	if (r < 0)
		return r;
	report->total_bytes = survey.size_bytes;
	report->disk_bytes = survey.disk_bytes;
	report->files = survey.files;
	report->links = survey.links;
	memcpy(report->digest, survey.digest, sizeof(survey.digest));
	memcpy(report->contents, survey.contents, sizeof(survey.contents));
	snprintf(report->suspect, sizeof(report->suspect), "%s", survey.suspect ?: "");
	if (sums)
		snprintf(report->seed, sizeof(report->seed), "%" PRIx64, sums->seed);
	/* Bloated sums are removed, and the next refresh computes new ones. They stay valid if that
	 * fails. */
	if (sums && work->job->listing && sums_are_bloated(sums, &survey))
		sums_forget(work->state, work->job->listing);
	return survey_refuse(&survey, failure);
}

int work_digest(const struct work *work, struct sums *sums, struct failure *failure)
{
	return (work->job->frozen ? 0 : work_sync_volume(failure))
		       ?: digest_tree(work, &TREE_AT(SANDBOX_VOLUME), sums, failure);
}

static int open_kept(const struct work *work, int flags)
{
	_cleanup_free_ char *name = xasprintf("%s" DIGEST_SUFFIX, work->job->listing ?: "");

	return openat(work->state, name, flags | O_CLOEXEC, S_IRUSR | S_IWUSR);
}

int work_digest_keep(const struct work *work, const struct tree *instant, struct sums *sums,
		     struct failure *failure)
{
	struct report report = {};
	_cleanup_close_ int fd = -1;
	int r = digest_tree(
		&(struct work){ .job = work->job, .state = work->state, .report = &report },
		instant, sums, failure);

	if (r < 0)
		return r;
	fd = open_kept(work, O_WRONLY | O_CREAT);
	r = fd < 0 ? -errno : fd_write(fd, &report, sizeof(report));
	return r < 0 ? fail_errno(failure, -r, "keep the digest of the volume") : 0;
}

static int report_kept(const struct work *work, struct failure *failure)
{
	_cleanup_close_ int fd = open_kept(work, O_RDONLY);

	errno = fd < 0 ? errno : EIO;
	if (fd < 0 || read(fd, work->report, sizeof(*work->report)) != sizeof(*work->report))
		return fail_errno(failure, errno, "read the digest of the volume");
	return 0;
}

/* The metadata is read after the contents, so that it shows every change during the reading. */
static int read_again(const struct work *work, struct sums *sums, struct failure *failure)
{
	_cleanup_(survey_clear) struct survey after = { 0 };
	const uint64_t seed = strtoull(work->job->seed, NULL, 16);
	const bool has_sums = sums->seed == seed;
	int r = sums_use_seed(sums, seed);

	if (r < 0)
		return fail_errno(failure, -r, "keep the sums of the volume");
	sums->distrusted = true;
	sums->throttle = work->throttle;
	r = digest_tree(work, &TREE_AT(SANDBOX_VOLUME), sums, failure)
		    ?: survey_tree(&TREE_AT(SANDBOX_VOLUME), NULL, &after, failure);
	memcpy(work->report->digest, after.digest, sizeof(after.digest));
	if (!has_sums)
		work->report->suspect[0] = '\0';
	return r;
}

int work_digest_run(const struct work *work, struct failure *failure)
{
	_cleanup_(sums_close) struct sums sums = SUMS_INIT;
	const struct volume_job *job = work->job;
	int r = 0;

	if (job->instant)
		return report_kept(work, failure);
	if (job->listing || job->seed)
		r = sums_open(&sums, work->state, job->listing, job->seed != NULL);
	if (r < 0)
		return fail_errno(failure, -r, "read the sums of the volume");
	if (job->seed)
		return read_again(work, &sums, failure);
	return work_digest(work, sums.fd < 0 ? NULL : &sums, failure);
}
