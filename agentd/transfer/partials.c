/* Partials: gives the files of a failed deploy or of a superseded standby to the next copy of that
 * volume, or deletes them when they expire. The copy itself cannot be used again, because its
 * generation states which deploy has made it. */
#include <libgen.h>

#include "agentd/agentd.h"
#include "agentd/transfer/transfer.h"

/* --- the next copy */

/* The transfer's deploy holds the lock, so every other deploy of the namespace has ended. */
static bool is_predecessor(const struct transfer *transfer, const struct volume_copy *copy)
{
	return copy->resumable && streq(copy->ns, transfer->ns) &&
	       streq(copy->volume, transfer->order->volume) &&
	       !streq(copy->deploy, transfer->order->command.deploy);
}

static char *name_of(const struct agentd *agentd, const struct volume_copy *copy)
{
	return container_volume(agentd->migrated, copy->ns, copy->volume, copy->generation);
}

void partials_find(struct transfer *transfer, const struct map *volumes)
{
	const struct agentd *agentd = transfer->agentd;
	const struct volume_copy *newest = NULL;
	const struct map_item *cursor = NULL;
	const struct copy_record *record = NULL;

	while ((record = copies_next(agentd->copies, &cursor))) {
		_cleanup_free_ char *name = name_of(agentd, &record->copy);
		const struct engine_volume *volume = map_get(volumes, name);

		if (is_predecessor(transfer, &record->copy) && volume && !volume->users &&
		    !map_get(&agentd->transfers.removals, name) &&
		    (!newest || record->copy.generation > newest->generation))
			newest = &record->copy;
	}
	transfer->original = newest ? name_of(agentd, newest) : NULL;
	/* A copy that becomes a volume is always read in full. */
	if (newest && transfer_keeps_listing(transfer))
		transfer->compared_usec =
			listings_take(transfer, newest->deploy, transfer->original);
}

static void on_swapped(const struct volume_step *step, void *userdata)
{
	struct transfer *transfer = userdata;
	const struct map_item *cursor = NULL;
	const struct copy_record *record = NULL;

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	if (step->state == VOLUME_STEP_FAILED)
		log_warning("cannot continue from the partial copy %s: %s; copying everything",
			    transfer->original, step->reason);
	if (step->suspect)
		log_notice("comparing all files of %s: %s", transfer->original, step->suspect);
	if (step->audited)
		transfer->listing_usec = (uint64_t)step->audited;
	if (transfer->continues && (step->state == VOLUME_STEP_FAILED || step->suspect)) {
		listings_forget(transfer->agentd, transfer->listing);
		listings_begin(transfer);
	}
	while ((record = copies_next(transfer->agentd->copies, &cursor)))
		if (is_predecessor(transfer, &record->copy))
			removals_discard(&record->copy, transfer->agentd);
	transfer_done(transfer);
}

void partials_take(struct transfer *transfer)
{
	_cleanup_free_ char *path = xstrdup(transfer->path);
	const struct volume_job job = { .kind = JOB_SWAP,
					.path = dirname(dirname(path)),
					.name = transfer->name,
					.source = transfer->original,
					.listing = transfer->continues ? transfer->listing : NULL,
					.compared = (int64_t)transfer->compared_usec };

	transfer->job = job_start(transfer->agentd, &job, -1, on_swapped, transfer);
}

/* --- expiry */

/* The command that has asked for a rebuilt state removes it, unless it is interrupted. */
static bool is_left_over(const struct volume_copy *copy)
{
	uint64_t usec = 0;

	return copy->state == COPY_KEPT && copy->capture->rebuilt && !copy->capture->written &&
	       time_parse(copy->since, &usec) == 0 && usec + PARTIAL_KEEP_USEC <= time_now_usec();
}

void partials_expire(void *userdata)
{
	struct agentd *agentd = userdata;
	const struct map_item *cursor = NULL;
	const struct copy_record *record = NULL;

	while ((record = copies_next(agentd->copies, &cursor))) {
		_cleanup_free_ char *name = name_of(agentd, &record->copy);

		if ((settling_has_expired(&record->copy, time_now_usec()) ||
		     is_left_over(&record->copy) || standbys_is_over(agentd, &record->copy)) &&
		    !transfers_user(&agentd->transfers, name))
			removals_discard(&record->copy, agentd);
	}
	timer_arm(agentd->transfers.expiry, PARTIALS_CHECK_USEC);
}
