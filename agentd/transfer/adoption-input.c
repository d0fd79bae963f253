/* Starts and ends the job that fills a new copy from a stream. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

void adoption_on_copied(const struct volume_step *step, void *userdata)
{
	if (step->state != VOLUME_STEP_DONE || transfer_confirm(userdata))
		transfer_step(userdata, step);
}

void adoption_admit(int fd, void *userdata)
{
	struct transfer *transfer = userdata;
	const struct volume_job job = { .kind = JOB_IMPORT,
					.path = transfer->path,
					.claim = transfer->order->claim };

	timer_free(steal(transfer->input));
	transfer->job = job_start(transfer->agentd, &job, fd, adoption_on_copied, transfer);
}

void adoption_revoke(const struct failure *failure, void *userdata)
{
	struct transfer *transfer = userdata;

	transfer_stop_work(transfer);
	if (transfer->step.state == VOLUME_STEP_RUNNING)
		transfer_fail(transfer, failure->hint, "%s", failure->message);
}
