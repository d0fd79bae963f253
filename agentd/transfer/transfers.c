/* Transfers: what a deploy does with one copy. A transfer runs one task at a time, is not stored,
 * and ends with the deploy's lock. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

static const char *const verbs[] = {
	[TASK_NONE] = "move",	  [TASK_CREATE] = "create",   [TASK_RECEIVE] = "receive",
	[TASK_SEND] = "send",	  [TASK_CONFIRM] = "confirm", [TASK_ADOPT] = "adopt",
	[TASK_FREEZE] = "freeze", [TASK_CLONE] = "clone",     [TASK_PROVIDE] = "prepare",
};

/* --- the table */

void transfer_stop_work(struct transfer *transfer)
{
	tickets_revoke(transfer->agentd->tickets, transfer);
	trackers_leave(transfer);
	inventory_cancel(steal(transfer->inventory));
	dial_free(steal(transfer->dial));
	job_cancel(steal(transfer->job));
	timer_free(steal(transfer->input));
	timer_free(steal(transfer->room));
	authority_free(steal(transfer->authority));
}

static void transfer_free(void *p)
{
	struct transfer *transfer = p;

	transfer_stop_work(transfer);
	freeze_free(transfer->freeze);
	engine_cancel(transfer->creation);
	codec_clear(&volume_step_schema, &transfer->step);
	volume_order_free(transfer->order);
	volume_send_free(transfer->send);
	free(transfer->name);
	free(transfer->warning);
	free(transfer->path);
	free(transfer->listing);
	free(transfer->continues);
	free(transfer->source);
	free(transfer->original);
	strv_free(transfer->undos);
	free(transfer);
}

static bool has_made_standby(const struct transfer *transfer)
{
	if (!transfer->listing || transfer->native || transfer->task != TASK_CONFIRM ||
	    transfer->step.state != VOLUME_STEP_DONE)
		return false;
	if (transfer->send)
		return transfer->send->ticket.keeps;
	return transfer_keeps_listing(transfer) && transfer_has_set(transfer, COPY_KEPT);
}

void transfer_end(struct transfer *transfer)
{
	struct volume_job forget = { .kind = JOB_FORGET, .listing = transfer->listing };
	_cleanup_free_ char *listing = NULL;

	if (transfer->native)
		forget = transfer_pool_job(transfer, JOB_STREAM_FORGET);
	/* Only the release of the guard would remove the source's base. */
	if (!transfer->complete ||
	    (transfer->send && !marks_has(transfer->agentd, MARK_GUARDED, transfer->name)))
		forget.standby = NULL;
	if (has_made_standby(transfer))
		listings_keep(transfer, transfer_standby(transfer));
	listing = steal(transfer->listing);
	transfer_stop_work(transfer);
	freeze_free(steal(transfer->freeze));
	transfer->ended = true;
	if (listing)
		job_start(transfer->agentd, &forget, -1, NULL, NULL);
}

void transfers_unlocked(struct agentd *agentd)
{
	struct map *map = &agentd->transfers.map;

	for (struct map_item *i = NULL; (i = map_next(map, i));) {
		struct transfer *transfer = i->value;
		const struct agent_command *command = &transfer->order->command;

		if (locks_held(locks_get(&agentd->locks, command->ns), command->deploy,
			       boot_now_usec()))
			continue;
		transfer_end(transfer);
		if (!transfer->creation)
			transfer_free(map_remove(map, i->key));
	}
}

void transfers_clear(struct transfers *transfers)
{
	map_clear(&transfers->map, transfer_free);
}

const char *transfers_user(const struct transfers *transfers, const char *name)
{
	for (struct map_item *i = NULL; (i = map_next(&transfers->map, i));) {
		const struct transfer *transfer = i->value;

		if (!transfer->ended &&
		    (streq(transfer->name, name) || streq(transfer->original, name)))
			return transfer->order->command.deploy;
	}
	return NULL;
}

static bool only_reads(const struct volume_order *order)
{
	return order->origin && !order->basis;
}

/* The result belongs to an earlier deploy only if it has ended. */
static struct transfer *transfer_add(struct agentd *agentd, const struct volume_order *order)
{
	_cleanup_free_ char *name = container_volume(
		agentd->migrated, only_reads(order) ? order->origin : order->command.ns,
		order->volume, order->generation);
	_cleanup_free_ char *key =
		only_reads(order) ? xasprintf("%s %s", name, order->command.deploy) : xstrdup(name);
	struct transfer *transfer;

	transfers_unlocked(agentd);
	transfer = map_get(&agentd->transfers.map, key);
	if (transfer)
		return transfer;
	transfer = xcalloc(1, sizeof(*transfer));
	transfer->agentd = agentd;
	transfer->order = codec_copy(&volume_order_schema, order);
	transfer->ns = only_reads(order) ? transfer->order->origin : transfer->order->command.ns;
	transfer->name = steal(name);
	map_put(&agentd->transfers.map, key, transfer);
	return transfer;
}

struct transfer *transfers_take(struct agentd *agentd, struct bus_call *call,
				const struct volume_order *order)
{
	struct transfer *transfer = transfer_add(agentd, order);

	if (!transfer->ended)
		return transfer;
	steps_refuse(agentd, call, verbs[transfer->task], order, NEXT_REPEAT,
		     "the move has been given up");
	return NULL;
}

void transfers_abort(struct agentd *agentd, const struct volume_order *order)
{
	struct transfer *transfer = transfer_add(agentd, order);

	if (streq(transfer->order->command.deploy, order->command.deploy))
		transfer_end(transfer);
}

/* --- the copy's state */

static const struct volume_copy *record_of(const struct transfer *transfer)
{
	const struct volume_order *order = transfer->order;

	/* The source of a takeover is no copy. */
	if (only_reads(order) && order->source)
		return NULL;
	return copies_get(transfer->agentd->copies, transfer->ns, order->volume, order->generation);
}

enum copy_state transfer_state(const struct transfer *transfer)
{
	const struct volume_copy *copy = record_of(transfer);

	return copy ? copy->state : COPY_LIVE;
}

bool transfer_has_set(const struct transfer *transfer, enum copy_state state)
{
	const struct volume_copy *copy = record_of(transfer);

	return copy && copy->state == state && streq(copy->deploy, transfer->order->command.deploy);
}

bool transfer_stored(struct transfer *transfer, int r)
{
	if (r == -EPERM)
		transfer_fail(transfer, NEXT_REPEAT, "the copy is %s",
			      copy_state_names[transfer_state(transfer)]);
	else if (r < 0)
		transfer_fail(transfer, failure_write_hint(r), "cannot write its state to %s: %s",
			      transfer->agentd->config->daemon.state, strerror(-r));
	return r >= 0;
}

bool transfer_confirm(struct transfer *transfer)
{
	transfer->confirmed = transfer->order->capture ||
			      transfer_stored(transfer, copies_confirm(transfer->agentd->copies,
								       transfer->order));
	return transfer->confirmed;
}

/* --- tasks */

char *transfer_standby(const struct transfer *transfer)
{
	const struct capture *capture = transfer->order->capture;

	if (transfer->send)
		return transfer->send->ticket.standby;
	return capture && capture->kind == CAPTURE_STANDBY
		       ? transfer->agentd->config->daemon.machine
		       : NULL;
}

bool transfer_keeps_listing(const struct transfer *transfer)
{
	return transfer->order->resumable && transfer_standby(transfer);
}

struct volume_job transfer_pool_job(const struct transfer *transfer, enum job_kind kind)
{
	return (struct volume_job){
		.kind = kind,
		.path = transfer->agentd->config->btrfs_pool,
		.name = transfer->name,
		.listing = transfer->listing,
		.pass = transfer->passes + 1,
		.quota = transfer->order->quota,
		.standby = transfer_standby(transfer),
	};
}

void transfer_refuse(const struct transfer *transfer, struct bus_call *call, const char *verb,
		     const char *reason)
{
	steps_refuse(transfer->agentd, call, verb, transfer->order, NEXT_REPEAT, reason);
}

void transfer_done(struct transfer *transfer)
{
	transfer_step(transfer, &(const struct volume_step){ .state = VOLUME_STEP_DONE });
}

bool transfer_is_busy(const struct transfer *transfer)
{
	return transfer->task != TASK_NONE && transfer->step.state == VOLUME_STEP_RUNNING;
}

void transfer_begin(struct transfer *transfer, enum transfer_task task)
{
	transfer_stop_work(transfer);
	codec_clear(&volume_step_schema, &transfer->step);
	transfer->step = (struct volume_step){ .state = VOLUME_STEP_RUNNING };
	transfer->task = task;
}

static const char *verb_of(const struct transfer *transfer)
{
	if (transfer->order->moment)
		return "rebuild an earlier state of";
	return transfer->order->input ? "import" : verbs[transfer->task];
}

void transfer_step(struct transfer *transfer, const struct volume_step *step)
{
	const struct volume_order *order = transfer->order;

	codec_clear(&volume_step_schema, &transfer->step);
	codec_copy_into(&volume_step_schema, &transfer->step, step);
	if (step->state == VOLUME_STEP_RUNNING)
		return;
	transfer->job = NULL;
	if (step->state == VOLUME_STEP_FAILED) {
		free(transfer->step.reason);
		transfer->step.reason = steps_reason(transfer->agentd, verb_of(transfer),
						     transfer->ns, order->volume, step->reason);
		log_warning("%s", transfer->step.reason);
	}
	steps_notify(transfer->agentd, order->command.deploy, order->command.ns, order->volume,
		     step->state);
}

void transfer_fail(struct transfer *transfer, const char *hint, const char *format, ...)
{
	struct volume_step step = { .state = VOLUME_STEP_FAILED, .hint = (char *)hint };
	va_list args;

	va_start(args, format);
	step.reason = xvasprintf(format, args);
	va_end(args);
	transfer_step(transfer, &step);
	free(step.reason);
}

const char *transfer_find_source(struct transfer *transfer, const char *error, bool may_change)
{
	const struct inventory *inventory = steal(transfer->inventory);
	const struct source source = { .name = transfer->order->source,
				       .ns = transfer->order->command.ns,
				       .volume = transfer->order->volume,
				       .may_change = may_change };
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	const char *path = error ? NULL : sources_find(transfer->agentd, inventory, &source, &why);

	if (!path)
		transfer_fail(transfer, error ? NEXT_ENGINE : why.hint, "%s", error ?: why.message);
	return path;
}

const struct engine_volume *transfer_find(struct transfer *transfer, const struct map *volumes,
					  const char *error, const char *name)
{
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	const struct engine_volume *volume = sources_volume(transfer->agentd, volumes, name, &why);

	if (!volume)
		transfer_fail(transfer, error ? NEXT_ENGINE : why.hint, "%s", error ?: why.message);
	return volume;
}
