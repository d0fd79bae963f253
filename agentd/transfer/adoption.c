/* Adoption: makes data that this machine already has, an earlier state, or an operator's archive, a
 * confirmed copy, which a commit can then name. Another engine volume is copied, because the engine
 * cannot rename it. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

/* --- the room */

static void on_copied(const struct volume_step *step, void *userdata)
{
	struct transfer *transfer = userdata;
	struct volume_step warned = *step;

	warned.warning = transfer->warning;
	adoption_on_copied(&warned, transfer);
}

/* To adopt a copy that Ployz has made is a recovery. */
static enum room_claim claim_of(const struct transfer *transfer)
{
	_cleanup_(volume_copy_freep) struct volume_copy *own = codec_new(&volume_copy_schema);

	if (transfer->order->moment)
		return CLAIM_ORDINARY;
	return container_volume_parse(transfer->agentd->migrated, transfer->order->source, own)
		       ? CLAIM_RECOVERY
		       : CLAIM_ORDINARY;
}

/* Returns false after failing the task. `step` is the result of JOB_DISK. */
static bool check_room(struct transfer *transfer, const struct volume_step *step)
{
	const int64_t free_bytes = step->total_bytes, disk_bytes = step->done_bytes + free_bytes;
	const int64_t reserve = room_reserve(claim_of(transfer), disk_bytes);
	const int64_t left = free_bytes - transfer->source_bytes;
	_cleanup_free_ char *has = size_human((uint64_t)free_bytes);
	_cleanup_free_ char *kept = size_human((uint64_t)reserve);
	_cleanup_free_ char *needs = size_human((uint64_t)transfer->source_bytes);
	_cleanup_free_ char *few_inodes =
		room_inodes_refusal((struct inode_demand){ .claim = claim_of(transfer),
							   .files = transfer->source_inodes,
							   .free = step->free_inodes,
							   .total = step->disk_inodes });

	transfer->warning =
		room_warning(transfer->agentd->config->daemon.machine, left, disk_bytes);
	if (reserve && few_inodes) {
		transfer_fail(transfer, "delete files there, and " NEXT_REPEAT, "%s", few_inodes);
		return false;
	}
	if (!reserve || left >= reserve)
		return true;
	transfer_fail(transfer, "free space there, and " NEXT_REPEAT,
		      "%s of disk space is free, of which %s must stay free, but the copy needs %s",
		      has, kept, needs);
	return false;
}

/* If the disk or the source cannot be read, the copy reports the reason. */
static void on_disk(const struct volume_step *step, void *userdata)
{
	struct transfer *transfer = userdata;
	const struct volume_job job = { .kind = JOB_COPY,
					.path = transfer->path,
					.source = transfer->source };

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	transfer->job = NULL;
	if (step->state == VOLUME_STEP_DONE && !check_room(transfer, step))
		return;
	if (transfer->order->moment)
		rebuilds_start(transfer);
	else
		transfer->job = job_start(transfer->agentd, &job, -1, on_copied, transfer);
}

static void read_disk(void *userdata)
{
	struct transfer *transfer = userdata;
	const struct volume_job job = { .kind = JOB_DISK, .path = transfer->path };

	if (!creation_awaits_images(transfer, transfer->source_bytes, read_disk))
		transfer->job = job_start(transfer->agentd, &job, -1, on_disk, transfer);
}

static void on_measured(const struct volume_step *step, void *userdata)
{
	struct transfer *transfer = userdata;
	const struct source source = { .name = transfer->order->source };
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	transfer->job = NULL;
	transfer->source_bytes = MAX2(step->total_bytes, (int64_t)0);
	transfer->source_inodes = step->files - step->links;
	/* Only a takeover names a path, and it has checked the mounts before the stop. */
	if (*source.name != '/' &&
	    submounts_check(&source, transfer->source, step->mounts, &why) < 0)
		transfer_fail(transfer, why.hint, "%s", why.message);
	else
		read_disk(transfer);
}

static void on_created(struct transfer *transfer)
{
	const struct volume_job job = { .kind = JOB_MEASURE, .path = transfer->source };

	transfer->job = job_start(transfer->agentd, &job, -1, on_measured, transfer);
}

/* --- an archive */

static void on_no_input(void *userdata)
{
	struct transfer *transfer = userdata;

	transfer_stop_work(transfer);
	transfer_fail(transfer, "repeat the command on a machine of the cluster",
		      "ployzctl has not connected to send the archive");
}

static void await_input(struct transfer *transfer)
{
	transfer->input = timer_new(transfer->agentd->daemon->loop, on_no_input, transfer);
	timer_arm(transfer->input, INPUT_USEC);
}

static void on_room_listed(const struct map *volumes, const char *error, void *userdata)
{
	struct transfer *transfer = userdata;

	transfer->inventory = NULL;
	creation_start(transfer, volumes, error, await_input);
}

/* --- data of this machine */

static void on_moment_created(struct transfer *transfer)
{
	read_disk(transfer);
}

static void on_standby_listed(const struct map *volumes, const char *error, void *userdata)
{
	struct transfer *transfer = userdata;

	transfer->inventory = NULL;
	if (rebuilds_find(transfer, volumes, error))
		creation_start(transfer, volumes, error, on_moment_created);
}

static void on_source_listed(const struct map *volumes, const char *error, void *userdata)
{
	struct transfer *transfer = userdata;

	transfer->source = xstrdup(transfer_find_source(transfer, error, false));
	if (transfer->source)
		creation_start(transfer, volumes, error, on_created);
}

static void on_copy_listed(const struct map *volumes, const char *error, void *userdata)
{
	struct transfer *transfer = userdata;
	const struct volume_order *order = transfer->order;
	const struct engine_volume *volume = volumes ? map_get(volumes, transfer->name) : NULL;
	_cleanup_free_ char *hint = NULL;

	transfer->inventory = NULL;
	/* Nothing is copied, so any driver will do. */
	if (!volume) {
		transfer_find(transfer, volumes, error, transfer->name);
	} else if (map_get(&transfer->agentd->transfers.removals, transfer->name)) {
		transfer_fail(transfer, NULL, "the copy is being removed");
	} else if (transfer_state(transfer) == COPY_RECEIVING) {
		transfer_fail(transfer, NULL, "the copy is incomplete");
	} else if (transfer_state(transfer) == COPY_REPLACED ||
		   transfer_state(transfer) == COPY_KEPT) {
		hint = xasprintf("to use its old data, run `ployzctl volume adopt %s/%s --on %s "
				 "--from %s`",
				 order->command.ns, order->volume,
				 transfer->agentd->config->daemon.machine, transfer->name);
		transfer_fail(transfer, hint, "the copy has been replaced");
	} else {
		adoption_on_copied(&(const struct volume_step){ .state = VOLUME_STEP_DONE },
				   transfer);
	}
}

static inventory_fn first_step(const struct volume_order *order)
{
	if (order->promote)
		return promotion_start;
	if (order->moment)
		return on_standby_listed;
	if (order->input)
		return on_room_listed;
	return order->source ? on_source_listed : on_copy_listed;
}

void adoption_serve(struct bus_call *call, void *request, void *userdata)
{
	struct agentd *agentd = userdata;
	struct transfer *transfer = transfers_take(agentd, call, request);

	if (!transfer)
		return;
	if (transfer->task == TASK_NONE && !transfer->path) {
		transfer_begin(transfer, TASK_ADOPT);
		/* agentd may have restarted since it confirmed the copy. */
		if (transfer_has_set(transfer, COPY_CONFIRMED) && !transfer->order->promote)
			transfer->step.state = VOLUME_STEP_DONE;
		else
			transfer->inventory =
				inventory_ask(agentd, first_step(transfer->order), transfer);
	}
	if (transfer->task == TASK_ADOPT)
		bus_call_ok(call, &transfer->step);
	else
		steps_refuse(agentd, call, "adopt", request, NULL, "the deploy is moving the copy");
}
