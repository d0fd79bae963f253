/* Sets up the parts of this folder, and releases them. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

void transfer_setup(struct agentd *agentd)
{
	const struct volume_job forget = { .kind = JOB_STREAM_FORGET,
					   .path = agentd->config->btrfs_pool };

	/* The transfers of the previous agentd have ended with it. */
	if (forget.path)
		job_start(agentd, &forget, -1, NULL, NULL);
	agentd->transfers.archives = archives_new(agentd);
	agentd->transfers.sizes = sizes_new(agentd, catalog_poll);
	copies_on_discard(agentd->copies, removals_discard, agentd);
	agentd->transfers.expiry = timer_new(agentd->daemon->loop, partials_expire, agentd);
	timer_arm(agentd->transfers.expiry, TRANSFER_WAIT_USEC);
	agentd->transfers.comparing = timer_new(agentd->daemon->loop, comparisons_poll, agentd);
	comparisons_load(agentd);
	agentd->transfers.undoing = timer_new(agentd->daemon->loop, undo_jobs_poll, agentd);
	timelines_load(agentd);
	timelines_wake(agentd);
}

void transfer_teardown(struct agentd *agentd)
{
	struct transfers *transfers = &agentd->transfers;

	timer_free(transfers->expiry);
	catalog_clear(transfers);
	archives_free(transfers->archives);
	remover_clear(transfers);
	removals_clear(transfers);
	transfers_clear(transfers);
	listings_clear(transfers);
	trackers_stop(transfers);
	free(transfers->unsaved_miss);
	comparisons_clear(transfers);
	timer_free(transfers->comparing);
	stamps_clear(transfers);
	timelines_clear(transfers);
	timer_free(transfers->undoing);
	sizes_free(transfers->sizes);
	while (!LIST_EMPTY(&transfers->jobs))
		job_cancel(LIST_FIRST(&transfers->jobs));
}
