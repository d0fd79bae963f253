/* The steps of a JOB_SEND. */
#include <fcntl.h>

#include "ployz-volume/capture.h"

int work_excuse_abandoned(const struct work *work, struct failure *failure)
{
	work->report->ended_early = true;
	log_notice("a pass has ended early: %s", failure->message);
	failure_clear(failure);
	return 0;
}

/* A listing of an earlier refresh is useless without its sums, because the digest would have to
 * read all files during the freeze. */
static int check_listing(const struct work *work, struct failure *failure)
{
	if (!work->job->continues || sums_exist(work->state, work->job->listing))
		return 0;
	return listing_forget(work->state, work->job->listing, failure);
}

/* The pass waits for each file before it reads that, and then reports an error. */
static int begin_writeback(const struct change *change, void *)
{
	_cleanup_close_ int fd =
		change->regular ? extent_open(change->path, O_RDONLY, &(struct stat){}) : -1;

	if (fd >= 0)
		sync_file_range(fd, 0, 0, SYNC_FILE_RANGE_WRITE);
	return 0;
}

static int sync_source(const struct work *work, const struct changes *changes,
		       struct failure *failure)
{
	const uint64_t begun_usec = boot_now_usec();
	int r = 0;

	if (work->job->tracked && !changes->first)
		r = listing_each(changes, begin_writeback, nullptr);
	else if (!work->job->frozen)
		r = work_sync_volume(failure);
	work->report->waited_usec += boot_now_usec() - begun_usec;
	return r < 0 && !failure_is_set(failure) ? fail_errno(failure, -r, "read the listing") : r;
}

static int list_changes(const struct source *source, const struct image *image,
			struct changes *changes, struct failure *failure)
{
	const int r = source_list(source, image, changes, failure);

	source->work->report->total_bytes = changes->size_bytes - changes->hole_bytes;
	source->work->report->files = changes->files;
	return r;
}

/* rsync may have found another entry at the path, or none. */
static int repeat_if_moved(const struct change *change, void *changes)
{
	struct stat st;

	if (change->young || (lstat(change->path, &st) == 0 && st.st_ino == change->inode))
		return 0;
	return listing_repeat(changes, change);
}

static int commit(struct source *source, const struct changes *changes, bool has_confirmed,
		  struct failure *failure)
{
	const int r = source_conclude(source, has_confirmed);

	return r < 0 ? fail_errno(failure, -r, "keep the state of the audit")
		     : listing_commit(changes, failure);
}

/* The sync lies between the listing and the copy. It write-protects every mapped page, so each
 * write either precedes the copy or sets a ctime that differs from the listed one. */
static int send_tree(struct source *source, struct failure *failure)
{
	const struct work *work = source->work;
	_cleanup_(changes_clear) struct changes changes = { .unsynced = work->job->frozen };
	int r = list_changes(source, nullptr, &changes, failure);

	if (r == 0)
		r = sync_source(work, &changes, failure);
	if (r == 0)
		r = blocks_send(source, &changes, nullptr, failure);
	if (r == 0)
		r = rsync_send(work, &changes, failure);
	/* The listing stays pending, so the next pass repeats all of this one. */
	if (r == VERDICT_ABANDONED && !work->job->final)
		return work_excuse_abandoned(work, failure);
	if (r < 0)
		return r;
	r = work->job->final ? 0 : listing_each(&changes, repeat_if_moved, &changes);
	if (r < 0)
		return fail_errno(failure, -r, "store the listing of the volume");
	return commit(source, &changes, work->job->final, failure);
}

static int send_instant(struct source *source, const struct capture_state *capture,
			struct failure *failure)
{
	const struct work *work = source->work;
	const struct tree instant = { image_walk, &capture->image };
	_cleanup_(changes_clear) struct changes changes = { .unsynced = true };
	int r = list_changes(source, &capture->image, &changes, failure)
			?: blocks_send(source, &changes, capture, failure);

	if (r == 0)
		r = work_digest_keep(work, &instant, &source->sums, failure);
	if (r < 0 && failure_is_set(failure))
		return r;
	if (r == 0)
		work->report->stage = STAGE_THAWED;
	return commit(source, &changes, r == 0, failure);
}

int work_send(const struct work *work, struct failure *failure)
{
	_cleanup_(source_clear) struct source source = SOURCE_INIT;
	_cleanup_(capture_clear) struct capture_state capture = {};
	const uint64_t begun_usec = boot_now_usec();
	int r = work_refuse_memory(failure) ?: check_listing(work, failure);

	if (r < 0)
		return r;
	r = source_open(&source, work);
	if (r < 0)
		return fail_errno(failure, -r, "keep the sums of the volume");
	if (!work->job->instant)
		return send_tree(&source, failure);
	work->report->stage = STAGE_LAPSED;
	if (capture_take(&capture, &source))
		return send_instant(&source, &capture, failure);
	capture_clear(&capture);
	work->report->waited_usec += boot_now_usec() - begun_usec;
	return send_tree(&source, failure);
}
