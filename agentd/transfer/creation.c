/* Creation: makes the engine volume of a new copy, and in the btrfs pool its subvolume. The state
 * is stored first, so that a crash leaves no incomplete copy that counts as live; the subvolume
 * comes last, so that it is never without the engine volume by which it is found. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

static void on_subvolume(const struct volume_step *step, void *userdata)
{
	struct transfer *transfer = userdata;

	if (step->state != VOLUME_STEP_DONE) {
		transfer_step(transfer, step);
		return;
	}
	transfer->job = NULL;
	transfer->created(transfer);
}

static void make_subvolume(struct transfer *transfer, bool create)
{
	struct volume_job job = transfer_pool_job(transfer, JOB_SUBVOLUME);

	job.create = create;
	transfer->job = job_start(transfer->agentd, &job, -1, on_subvolume, transfer);
}

static bool is_for_pool(const struct transfer *transfer)
{
	return transfer->order->driver == VOLUME_BTRFS;
}

static char *device_of(const struct transfer *transfer)
{
	return xasprintf("%s/%s", transfer->agentd->config->btrfs_pool, transfer->name);
}

static void on_created(const struct engine_answer *answer, void *userdata)
{
	struct transfer *transfer = userdata;
	const char *path = json_string_value(json_object_get(answer->json, "Mountpoint"));

	transfer->creation = NULL;
	if (transfer->ended) {
		transfers_unlocked(transfer->agentd);
	} else if (!engine_ok(answer)) {
		transfer_fail(transfer, answer->error < 0 ? NEXT_ENGINE : NULL, "%s",
			      answer->message);
	} else if (!path) {
		transfer_fail(transfer, NEXT_ENGINE, "the engine reports no directory for it");
	} else {
		transfer->path = is_for_pool(transfer) ? device_of(transfer) : xstrdup(path);
		if (is_for_pool(transfer) && transfer->task != TASK_CLONE)
			make_subvolume(transfer, true);
		else
			transfer->created(transfer);
	}
}

/* Unless a volume has an explicit owner, Podman resets the owner and mode of its top directory at
 * the first mount. That is right only for an empty volume. */
static json_t *options_of(const struct transfer *transfer)
{
	bool owned = transfer->agentd->engine->podman && transfer->task != TASK_PROVIDE;
	_cleanup_free_ char *device = is_for_pool(transfer) ? device_of(transfer) : NULL;

	if (device)
		return json_pack("{s:s, s:s, s:s}", "type", "none", "device", device, "o",
				 owned ? "bind,uid=0,gid=0" : "bind");
	return owned ? json_pack("{s:s}", "o", "uid=0,gid=0") : NULL;
}

/* Returns false after failing the task. */
static bool set_marks(struct transfer *transfer)
{
	const struct agentd *agentd = transfer->agentd;
	int r = is_for_pool(transfer) ? marks_set(agentd, MARK_POOL, transfer->name) : 0;

	if (r == 0 && transfer->order->guarded)
		r = marks_set(agentd, MARK_GUARDED, transfer->name);
	if (r == 0 && transfer->order->generation > 1 && !transfer->order->capture)
		r = marks_set(agentd, MARK_RECEIVED, transfer->name);
	if (r == 0 && transfer->order->marks)
		r = marks_set_captured(agentd, transfer->name, transfer->order->marks);
	if (r < 0)
		transfer_fail(transfer, failure_write_hint(r), "cannot write under %s: %s",
			      agentd->config->daemon.state, strerror(-r));
	return r == 0;
}

static void create(struct transfer *transfer)
{
	const char *source = transfer->order->source;
	_cleanup_json_ json_t *body =
		json_pack("{s:s, s:s, s:o*, s:o*}", "Name", transfer->name, "Driver", "local",
			  "DriverOpts", options_of(transfer), "Labels",
			  source ? json_pack("{s:s}", LABEL_ADOPTED, source) : NULL);

	if (set_marks(transfer))
		engine_ask(transfer->agentd->engine, "POST", "/volumes/create", body, ENGINE_USEC,
			   on_created, transfer, &transfer->creation);
}

static void retry_for_room(struct transfer *transfer, loop_fn fn)
{
	timer_free(transfer->room);
	transfer->room = timer_new(transfer->agentd->daemon->loop, fn, transfer);
	timer_arm(transfer->room, ROOM_POLL_USEC);
}

bool creation_awaits_images(struct transfer *transfer, int64_t bytes, loop_fn again)
{
	struct old_images *old = transfer->agentd->old_images;

	if (is_for_pool(transfer) || !old_images_share_disk(old) ||
	    !old_images_make_room(old, bytes,
				  transfer->order->claim == CLAIM_RECOVERY ? CLAIM_RECOVERY
									   : CLAIM_ORDINARY,
				  &transfer->room_pass))
		return false;
	retry_for_room(transfer, again);
	return true;
}

/* The machine reports its old images, superseded standbys and undo files as free space. */
static void make_room(void *userdata)
{
	struct transfer *transfer = userdata;
	const struct volume_order *order = transfer->order;

	if (order->needed_bytes && creation_awaits_images(transfer, order->needed_bytes, make_room))
		return;
	if (!is_for_pool(transfer) &&
	    ((!order->fits && standbys_give_up(transfer->agentd)) ||
	     undo_jobs_make_room(transfer->agentd, order->needed_bytes, order->claim)))
		retry_for_room(transfer, make_room);
	else
		create(transfer);
}

/* Returns false after failing the task. */
static bool has_place(struct transfer *transfer, const char *error)
{
	if (error)
		transfer_fail(transfer, NEXT_ENGINE, "%s", error);
	else if (is_for_pool(transfer) && !transfer->agentd->config->btrfs_pool)
		transfer_fail(transfer, NEXT_POOL, "there is no pool for the driver btrfs");
	return transfer->step.state == VOLUME_STEP_RUNNING;
}

void creation_start(struct transfer *transfer, const struct map *volumes, const char *error,
		    void (*created)(struct transfer *transfer))
{
	transfer->created = created;
	if (!has_place(transfer, error))
		return;
	/* An unknown part of a pass has arrived, and may not be on the disk. */
	if (transfer_has_set(transfer, COPY_RECEIVING))
		transfer_fail(transfer, NEXT_REPEAT,
			      "agentd has restarted during the copy, or has lost its connection to "
			      "the deploy");
	/* The volume would be deleted if the deploy failed. */
	else if (map_get(volumes, transfer->name))
		transfer_fail(transfer, NEXT_REPEAT ", which chooses another name",
			      "the engine already has a volume %s", transfer->name);
	else if (transfer_stored(transfer,
				 copies_receive(transfer->agentd->copies, transfer->order)))
		make_room(transfer);
}

/* --- provide: the engine cannot create a volume in the pool by itself */

static void on_listed(const struct map *volumes, const char *error, void *userdata)
{
	struct transfer *transfer = userdata;
	const struct volume_order *order = transfer->order;
	const struct engine_volume *volume = volumes ? map_get(volumes, transfer->name) : NULL;
	_cleanup_free_ char *hint = xasprintf("run `ployzctl volume show %s/%s` to see its copies",
					      transfer->ns, order->volume);

	transfer->inventory = NULL;
	if (!has_place(transfer, error))
		return;
	if (!volume && order->create) {
		create(transfer);
		return;
	}
	volume = transfer_find(transfer, volumes, error, transfer->name);
	if (!volume)
		return;
	if (!volume->in_pool)
		transfer_fail(transfer, hint, "the engine has a volume %s that is not in the pool",
			      transfer->name);
	else if (set_marks(transfer))
		make_subvolume(transfer, order->create);
}

void creation_provide(struct bus_call *call, void *request, void *userdata)
{
	struct agentd *agentd = userdata;
	struct transfer *transfer = transfers_take(agentd, call, request);

	if (!transfer)
		return;
	if (transfer->task == TASK_NONE && is_for_pool(transfer)) {
		transfer_begin(transfer, TASK_PROVIDE);
		transfer->created = transfer_done;
		transfer->inventory = inventory_ask(agentd, on_listed, transfer);
	}
	if (transfer->task == TASK_PROVIDE)
		bus_call_ok(call, &transfer->step);
	else
		transfer_refuse(transfer, call, "create", "the copy is being moved");
}
