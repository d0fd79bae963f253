/* Creates, clones and destroys the volumes of a btrfs pool, which is mounted as the sandbox's
 * volume. A failure to open the pool shows in the first use of its descriptor. */
#include <fcntl.h>

#include "ployz-volume/ployz-volume.h"

int pool_subvolume(const struct work *work, struct failure *failure)
{
	const struct volume_job *job = work->job;
	_cleanup_close_ int pool = subvolume_open(AT_FDCWD, SANDBOX_VOLUME);
	int r = job->create ? subvolume_create(pool, job->name) : 0;

	if (r == 0 && job->create && fsync(pool) < 0)
		r = -errno;
	return r < 0 ? fail_errno(failure, -r, "create a subvolume")
		     : subvolume_limit(job, pool, failure);
}

int pool_snapshot(const struct work *work, struct failure *failure)
{
	const struct volume_job *job = work->job;
	_cleanup_close_ int pool = subvolume_open(AT_FDCWD, SANDBOX_VOLUME);
	int r = subvolume_capture(pool, job->source, pool, job->name, true, failure);

	return r < 0 ? r : subvolume_limit(job, pool, failure);
}

int pool_destroy(const struct work *work, struct failure *failure)
{
	_cleanup_close_ int pool = subvolume_open(AT_FDCWD, SANDBOX_VOLUME);
	int r = subvolume_destroy(pool, work->job->name);

	if (r == 0)
		r = stream_drop_bases(pool, work->job->name);
	/* The engine's volume, which is removed next, is the only sign of the subvolume. */
	if (r == 0 && syncfs(pool) < 0)
		r = -errno;
	return r < 0 ? fail_errno(failure, -r, "destroy subvolume %s", work->job->name) : 0;
}
