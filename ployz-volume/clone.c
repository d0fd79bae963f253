/* Copies a directory of this machine with cp, and compares the copy with it. */
#include <fcntl.h>
#include <linux/capability.h>
#include <linux/fiemap.h>
#include <linux/fs.h>
#include <sys/ioctl.h>

#include "ployz-volume/blocks.h"

#define NEXT_WRITERS "stop the programs that write to it, and repeat the command"
#define NO_ADDRESS (FIEMAP_EXTENT_UNKNOWN | FIEMAP_EXTENT_NOT_ALIGNED)

struct cloning {
	struct sums sums;
	bool trusts_sharing; /* a file that shares the blocks of its original is not read */
	bool any_shared;
};

/* Returns the address on the disk of the file's first blocks if they are shared, and otherwise 0.
 */
static uint64_t shared_address(const char *path)
{
	_cleanup_free_ struct fiemap *map = xcalloc(1, sizeof(*map) + sizeof(struct fiemap_extent));
	const struct fiemap_extent *first = map->fm_extents;
	struct stat st;
	_cleanup_close_ int fd = extent_open(path, O_RDONLY, &st);

	map->fm_length = FIEMAP_MAX_OFFSET;
	map->fm_extent_count = 1;
	if (fd < 0 || ioctl(fd, FS_IOC_FIEMAP, map) < 0 || !map->fm_mapped_extents ||
	    (first->fe_flags & NO_ADDRESS) || !(first->fe_flags & FIEMAP_EXTENT_SHARED))
		return 0;
	return first->fe_physical;
}

/* Notes the digest of a file of the source as the one that its copy must have. cp shares all the
 * blocks of a file or none. */
static int expect(const struct scan_entry *entry, void *userdata, struct failure *failure)
{
	struct cloning *cloning = userdata;
	struct sums *sums = &cloning->sums;
	_cleanup_free_ char *path = xasprintf(SANDBOX_VOLUME "/%s", entry->path);
	uint64_t address = 0;
	struct summary original;
	struct stat st;
	int r = 0;

	if (!S_ISREG(entry->st.st_mode) || !entry->st.st_size || lstat(path, &st) < 0)
		return 0;
	if (cloning->trusts_sharing)
		address = shared_address(path);
	if (address && address == shared_address(entry->path)) {
		cloning->any_shared = true;
		r = sums_exempt(sums, &entry->st);
		if (r == 0)
			r = sums_exempt(sums, &st);
	} else {
		r = sums_refresh(sums, entry->path, &entry->st, &original);
		if (r == 0)
			r = sums_put(sums, &(struct summary){ .device = st.st_dev,
							      .inode = st.st_ino,
							      .expected = original.digest });
	}
	return r < 0 && r != -ENOENT ? fail_errno(failure, -r, "read %s", entry->path) : 0;
}

static int compare(const struct work *work, struct cloning *cloning, struct failure *failure)
{
	_cleanup_(survey_clear) struct survey source = { 0 };
	struct report *report = work->report;
	int r = scan_tree(SANDBOX_SOURCE, expect, cloning, failure);

	if (r == 0)
		r = work_digest(work, &cloning->sums, failure);
	if (r == 0)
		r = survey_tree(&TREE_AT(SANDBOX_SOURCE), &cloning->sums, &source, failure);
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
	if (cloning->any_shared)
		report->contents[0] = '\0';
	return 0;
}

static void cloning_clear(struct cloning *cloning)
{
	sums_close(&cloning->sums);
}

static int copy(const struct work *work, bool trusts_sharing, struct failure *failure)
{
	_cleanup_(cloning_clear) struct cloning cloning = { .sums = SUMS_INIT,
							    .trusts_sharing = trusts_sharing };
	char source[] = SANDBOX_SOURCE, target[] = SANDBOX_VOLUME;
	char *argv[] = { "cp",	 "--archive", "--reflink=auto", "--no-target-directory", source,
			 target, NULL };
	int r = sums_open(&cloning.sums, work->state, NULL, true);

	if (r < 0)
		return fail_errno(failure, -r, "keep the sums of the volume");
	r = program_run(PROGRAM_CP, argv, CAN_WRITE, -1, -1, failure);
	return r < 0 ? r : compare(work, &cloning, failure);
}

int clone_copy(const struct work *work, struct failure *failure)
{
	return copy(work, false, failure);
}

/* On btrfs, a file without copy-on-write cannot share its blocks. */
int clone_share(const struct work *work, struct failure *failure)
{
	return copy(work, true, failure);
}
