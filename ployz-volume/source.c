/* The state that the sender of a pass keeps of its volume: the sums, the audit, and the connection
 * to the tracker. */
#include <fcntl.h>

#include "ployz-volume/capture.h"

int source_open(struct source *source, const struct work *work)
{
	const bool takes_seed = work->job->seed && !sums_exist(work->state, work->job->listing);
	int r = sums_open(&source->sums, work->state, work->job->listing, true);

	source->work = work;
	if (r == 0 && takes_seed)
		r = sums_use_seed(&source->sums, strtoull(work->job->seed, nullptr, 16));
	if (r < 0 || !work->job->tracked)
		return r;
	if (work->report->tracking == TRACKING_ON)
		source->tracker = delta_connect(work);
	return audit_load(&source->audit, work->state, work->job->listing);
}

int source_list(const struct source *source, const struct image *image, struct changes *changes,
		struct failure *failure)
{
	_cleanup_(spans_clear) struct spans suspects = audit_inodes(&source->audit);

	changes->forced = source->audit.state.finished ? &suspects : nullptr;
	changes->begun_s = image ? image->begun_s : time(nullptr);
	changes->begun_usec = image ? image->begun_usec : boot_now_usec();
	return listing_compare(source->work->state, source->work->job->listing,
			       image ? &(struct tree){ image_walk, image }
				     : &TREE_AT(SANDBOX_VOLUME),
			       changes, failure);
}

/* The sums were true for as long as the file kept their ctime, so the tracker need not remember the
 * time before. A ctime that has gone back shows a disk that has, which the tracker cannot see. */
int source_find_delta(struct source *source, int fd, struct seen unchanged, bool confirms,
		      struct delta *ret)
{
	_cleanup_(layout_clear) struct layout before = {};
	_cleanup_(spans_clear) struct spans suspects = {};
	struct summary summary = {};
	struct stat st = {};
	int r = fstat(fd, &st) < 0 ? -errno
				   : sums_get(&source->sums, st.st_dev, st.st_ino, &summary);

	if (r == 0 && summary.mark_usec && summary.ctime.tv_sec <= st.st_ctim.tv_sec) {
		r = sums_get_layout(&source->sums, &summary, &before);
		if (time_equal(summary.ctime, unchanged.ctime))
			before.mark_usec = MAX2(before.mark_usec, unchanged.usec);
	}
	r = r ?: delta_find(&source->tracker, fd, &before, ret);
	if (r < 0 || !confirms || !source->audit.state.finished)
		return r;
	suspects = audit_suspects(&source->audit, st.st_ino);
	spans_copy(&ret->suspects, &suspects, (struct span){ 0, block_count(ret->st.st_size) }, 0);
	spans_subtract(&ret->suspects, &ret->blocks);
	spans_unite(&ret->blocks, &ret->suspects);
	return 0;
}

/* A direct write may have been in flight when the block was read. Its event has arrived by now. */
void source_judge(struct source *source, const char *path, const struct delta *delta,
		  struct spans *differing)
{
	struct report *report = source->work->report;
	_cleanup_(delta_clear) struct delta later = {};
	struct stat st;
	_cleanup_close_ int fd = differing->count ? extent_open(path, O_RDONLY, &st) : -1;

	report->trusted |= delta->trusted;
	audit_acquit(&source->audit, delta->st.st_ino, &delta->blocks);
	if (fd >= 0 && st.st_ino == delta->st.st_ino &&
	    delta_find(&source->tracker, fd, &delta->layout, &later) == 0)
		spans_subtract(differing, &later.blocks);
	if (differing->count)
		snprintf(report->missed, sizeof(report->missed), "%s", path);
}

int source_conclude(struct source *source, bool has_confirmed)
{
	const struct work *work = source->work;

	if (work->report->tracking == TRACKING_ON && source->tracker < 0)
		work->report->tracking = TRACKING_STOPPED;
	if (has_confirmed && source->audit.state.finished)
		return audit_conclude(&source->audit, work);
	return audit_save(&source->audit);
}

void source_clear(struct source *source)
{
	audit_clear(&source->audit);
	sums_close(&source->sums);
	closep(&source->tracker);
}
