/* Copies a directory of this machine with cp, and compares the copy with it. */
#include <fcntl.h>
#include <linux/capability.h>

#include "ployz-volume/blocks.h"

#define NEXT_WRITERS "stop the programs that write to it, and repeat the command"

static int run_cp(const char *reflink, struct failure *failure)
{
	char *argv[] = { "cp",
			 "--archive",
			 (char *)reflink,
			 "--no-target-directory",
			 SANDBOX_SOURCE,
			 SANDBOX_VOLUME,
			 NULL };

	return program_run(PROGRAM_CP, argv, CAN_WRITE, -1, -1, failure);
}

/* The volume itself is a mount point, which is emptied and then cannot be removed. */
static int empty_volume(struct failure *failure)
{
	if (removal_tree(SANDBOX_VOLUME) < 0 && errno != EBUSY && errno != EROFS)
		return fail_errno(failure, errno, "remove an incomplete copy");
	return 0;
}

/* Notes the digest of a file of the source as the one that its copy must have. */
static int expect(const struct scan_entry *entry, void *userdata, struct failure *failure)
{
	struct sums *sums = userdata;
	_cleanup_free_ char *path = xasprintf(SANDBOX_VOLUME "/%s", entry->path);
	struct summary original;
	struct stat st;
	int r = 0;

	if (!S_ISREG(entry->st.st_mode) || !entry->st.st_size || lstat(path, &st) < 0)
		return 0;
	r = sums_refresh(sums, entry->path, &entry->st, &original);
	if (r == 0)
		r = sums_put(sums, &(struct summary){ .device = st.st_dev,
						      .inode = st.st_ino,
						      .expected = original.digest });
	return r < 0 && r != -ENOENT ? fail_errno(failure, -r, "read %s", entry->path) : 0;
}

/* `sums` is NULL if the files share their blocks. */
static int compare(const struct work *work, struct sums *sums, struct failure *failure)
{
	_cleanup_(survey_clear) struct survey source = { 0 };
	struct report *report = work->report;
	int r = sums ? scan_tree(SANDBOX_SOURCE, expect, sums, failure) : 0;

	if (r == 0)
		r = work_digest(work, sums, failure);
	if (r == 0)
		r = survey_tree(SANDBOX_SOURCE, sums, &source, failure);
	if (r == 0)
		r = survey_refuse(&source, failure);
	if (r < 0)
		return r;
	if (!streq(source.contents, report->contents) && report->suspect[0])
		return failure_set(failure, FAILURE_FAILED, NEXT_WRITERS,
				   "the copy differs from %s in the file %s", work->job->source,
				   report->suspect);
	if (!streq(source.digest, report->digest) || !streq(source.contents, report->contents))
		return failure_set(failure, FAILURE_FAILED, NEXT_WRITERS,
				   "the copy differs from %s", work->job->source);
	return 0;
}

int clone_copy(const struct work *work, struct failure *failure)
{
	_cleanup_(sums_close) struct sums sums = SUMS_INIT;
	int r = sums_open(&sums, work->state, NULL, true);

	if (r < 0)
		return fail_errno(failure, -r, "keep the sums of the volume");
	r = run_cp("--reflink=auto", failure);
	return r < 0 ? r : compare(work, &sums, failure);
}

/* Before Linux 5.18, two mounts cannot share blocks, and on btrfs neither can a file without
 * copy-on-write. */
int clone_share(const struct work *work, struct failure *failure)
{
	_cleanup_(failure_clear) struct failure refusal = FAILURE_INIT;
	int r = 0;

	if (run_cp("--reflink=always", &refusal) == 0)
		return compare(work, NULL, failure);
	r = empty_volume(failure);
	return r < 0 ? r : clone_copy(work, failure);
}
