/* Rebuilds: fills the copy of an import with an earlier state of its volume. */
#include "agentd/agentd.h"
#include "agentd/transfer/transfer.h"

#define NEXT_TIMES "run `ployzctl volume show %s/%s` to see the times that exist"

/* Returns the order's moment, or nullptr after failing the task. */
static const struct moment *find_moment(struct transfer *transfer, struct kept_timeline **ret_kept)
{
	const struct volume_order *order = transfer->order;
	struct kept_timeline *kept = timelines_get(transfer->agentd, transfer->ns, order->volume);
	const struct moment *moment = timeline_find(kept ? kept->timeline : nullptr, order->moment);
	_cleanup_free_ char *hint = xasprintf(NEXT_TIMES, transfer->ns, order->volume);

	if (!moment)
		transfer_fail(transfer, hint, "that state is no longer kept");
	*ret_kept = kept;
	return moment;
}

bool rebuilds_find(struct transfer *transfer, const struct map *volumes, const char *error)
{
	struct kept_timeline *kept = nullptr;
	const struct moment *moment = find_moment(transfer, &kept), *base = moment;
	const struct engine_volume *standby = nullptr;

	if (!moment)
		return false;
	while (base->undo_bytes)
		base++;
	transfer->original = container_volume(transfer->agentd->migrated, transfer->ns,
					      transfer->order->volume, base->generation);
	standby = transfer_find(transfer, volumes, error, transfer->original);
	if (!standby)
		return false;
	transfer->source = xstrdup(standby->path);
	transfer->source_bytes = moment->bytes;
	transfer->source_inodes = moment->inodes;
	transfer->undos =
		undo_jobs_names(kept->timeline, (size_t)(moment - kept->timeline->moments),
				(size_t)(base - kept->timeline->moments));
	return true;
}

static void on_rebuilt(const struct volume_step *step, void *userdata)
{
	struct transfer *transfer = userdata;
	struct kept_timeline *kept = nullptr;
	const struct moment *moment = nullptr;
	struct volume_step shown = *step;

	shown.seed = shown.suspect = nullptr;
	shown.total_bytes = transfer->source_bytes;
	shown.warning = transfer->warning;
	if (step->state == VOLUME_STEP_RUNNING) {
		transfer_step(transfer, &shown);
		return;
	}
	moment = find_moment(transfer, &kept);
	if (!moment)
		return;
	if (step->state == VOLUME_STEP_DONE &&
	    (!streq(step->digest, moment->digest) || !streq(step->contents, moment->contents)))
		transfer_fail(transfer, "choose another time, or restore a backup",
			      "the rebuilt state differs from the one that was recorded at %s",
			      moment->taken ?: "its time");
	else
		adoption_on_copied(&shown, transfer);
	undo_jobs_note_damage(kept, step);
	timelines_wake(transfer->agentd);
}

void rebuilds_start(struct transfer *transfer)
{
	struct kept_timeline *kept = nullptr;
	const struct moment *moment = find_moment(transfer, &kept);

	if (!moment)
		return;
	transfer->job = job_start(transfer->agentd,
				  &(struct volume_job){ .kind = JOB_REBUILD,
							.path = transfer->path,
							.source = transfer->source,
							.name = kept->name,
							.undos = transfer->undos,
							.seed = moment->seed },
				  -1, on_rebuilt, transfer);
}
