/* Promotion: makes a snapshot itself the confirmed copy of its volume, where there is no room for
 * another copy. No file is touched, so one write of the copy's state does it, and one undoes it. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

static void fail_mounted(struct transfer *transfer, const char *container, const char *name)
{
	_cleanup_free_ char *hint = xasprintf("run `%s stop %s` on that machine, and " NEXT_REPEAT,
					      steps_program(transfer->agentd), container);

	transfer_fail(transfer, hint, "the running container %s mounts %s", container, name);
}

static void on_limited(const struct volume_step *step, void *userdata)
{
	transfer_step(userdata, step);
}

/* The marks count only once the copy is no snapshot any more, so a failure may leave them. */
static int store(const struct transfer *transfer)
{
	const struct volume_order *order = transfer->order;
	const struct agentd *agentd = transfer->agentd;
	int r = order->guarded ? marks_set(agentd, MARK_GUARDED, transfer->name)
			       : marks_remove(agentd, MARK_GUARDED, transfer->name);

	if (r == 0)
		r = marks_set_promoted(agentd, transfer->name, order->command.epoch);
	if (r == 0)
		r = marks_set_captured(agentd, transfer->name, order->marks);
	return r < 0 ? r : copies_promote(agentd->copies, order);
}

/* Returns false after failing the task. */
static bool is_free(struct transfer *transfer, const struct engine_volume *volume)
{
	const struct agentd *agentd = transfer->agentd;
	const struct volume_copy *copy = copies_get(
		agentd->copies, transfer->ns, transfer->order->volume, transfer->order->generation);

	if (!copy || !copy->capture || map_get(&agentd->transfers.removals, transfer->name))
		transfer_fail(transfer, "run `ployzctl volume ls` to see the copies",
			      "%s is no longer a snapshot", transfer->name);
	else if (archives_read(agentd->transfers.archives, transfer->name))
		transfer_fail(transfer, "wait for the end of the export, and " NEXT_REPEAT,
			      "the snapshot is being exported");
	else if (volume->running)
		fail_mounted(transfer, volume->running, transfer->name);
	return transfer->step.state == VOLUME_STEP_RUNNING;
}

void promotion_start(const struct map *volumes, const char *error, void *userdata)
{
	struct transfer *transfer = userdata;
	const struct engine_volume *volume =
		transfer_find(transfer, volumes, error, transfer->name);
	const struct volume_job limit = transfer_pool_job(transfer, JOB_SUBVOLUME);

	transfer->inventory = NULL;
	if (!volume || !is_free(transfer, volume) || !transfer_stored(transfer, store(transfer)))
		return;
	if (volume->in_pool && limit.quota)
		transfer->job = job_start(transfer->agentd, &limit, -1, on_limited, transfer);
	else
		transfer_done(transfer);
}
