/* Writes the volume of a job to its disk, and computes its digest. */
#include <fcntl.h>
#include <linux/magic.h>
#include <sys/file.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <sys/vfs.h>

#include "lib/daemon/disk.h"
#include "ployz-volume/blocks.h"

int work_sync_volume(struct failure *failure)
{
	_cleanup_close_ int fd = open(SANDBOX_VOLUME, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

	if (fd < 0 || syncfs(fd) < 0)
		return fail_errno(failure, errno, "write the volume to its disk");
	return 0;
}

int work_digest(const struct work *work, struct sums *sums, struct failure *failure)
{
	_cleanup_(survey_clear) struct survey survey = { 0 };
	struct report *report = work->report;
	int r = (work->job->frozen ? 0 : work_sync_volume(failure))
			?: survey_tree(SANDBOX_VOLUME, sums, &survey, failure);

	if (r < 0)
		return r;
	report->total_bytes = survey.size_bytes;
	report->disk_bytes = survey.disk_bytes;
	report->files = survey.files;
	report->links = survey.links;
	memcpy(report->digest, survey.digest, sizeof(survey.digest));
	memcpy(report->contents, survey.contents, sizeof(survey.contents));
	snprintf(report->suspect, sizeof(report->suspect), "%s", survey.suspect ?: "");
	/* Bloated sums are removed, and the next refresh computes new ones. They stay valid if that
	 * fails. */
	if (sums && work->job->listing && sums_are_bloated(sums, &survey))
		sums_forget(work->state, work->job->listing);
	return survey_refuse(&survey, failure);
}
