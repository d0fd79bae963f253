/* Snapshots: the commands that capture one instant of a copy. The source's writers are frozen and
 * thawed around its final pass or its clone; the new copy is then kept, and older ones removed. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

#include "lib/model/rules/ancestry.h"
#include "lib/model/rules/move-check.h"

static void answer_state(struct bus_call *call, enum step_state state)
{
	bus_call_ok(call, &(const struct volume_step){ .state = state });
}

/* --- freeze and thaw; they leave the transfer's task alone, except for a failure */

static void on_writers_listed(const struct map *volumes, const char *error, void *userdata)
{
	struct transfer *transfer = userdata;
	const struct engine_volume *volume =
		transfer_find(transfer, volumes, error, transfer->name);
	const int r = volume ? pausing_begin(transfer, volume) : 0;

	transfer->inventory = NULL;
	if (r < 0)
		transfer_fail(transfer, failure_write_hint(r), "cannot write under %s: %s",
			      transfer->agentd->config->daemon.state, strerror(-r));
}

void snapshots_freezer_changed(struct agentd *agentd)
{
	instants_advance(agentd);
	for (struct map_item *i = NULL; (i = map_next(&agentd->transfers.map, i));) {
		struct transfer *transfer = i->value;
		const struct volume_order *order = transfer->order;
		const char *error = NULL;
		enum freeze_state state =
			transfer->freeze ? freeze_state(transfer->freeze, &error) : FREEZE_PAUSING;

		if (state == FREEZE_RESUMED)
			steps_notify(agentd, order->command.deploy, order->command.ns,
				     order->volume, VOLUME_STEP_DONE);
		if (transfer->task != TASK_FREEZE || !transfer_is_busy(transfer))
			continue;
		if (state == FREEZE_HELD)
			transfer_step(transfer, &(struct volume_step){ .state = VOLUME_STEP_DONE });
		else if (state == FREEZE_LAPSED && freeze_disturbance(transfer->freeze))
			transfer_fail(transfer, NEXT_REPEAT, "%s",
				      freeze_disturbance(transfer->freeze));
		else if (state != FREEZE_PAUSING)
			transfer_fail(transfer, NEXT_ENGINE, "cannot pause its containers: %s",
				      error ? error : "the engine has not answered in time");
	}
}

void snapshots_freeze(struct bus_call *call, void *request, void *userdata)
{
	const struct volume_order *order = request;
	struct agentd *agentd = userdata;
	struct transfer *transfer = transfers_take(agentd, call, order);

	if (!transfer)
		return;
	if (transfer->task != TASK_FREEZE && (transfer->freeze || transfer_is_busy(transfer))) {
		transfer_refuse(transfer, call, "freeze", "a later command has arrived first");
		return;
	}
	if (transfer->task != TASK_FREEZE) {
		transfer_begin(transfer, TASK_FREEZE);
		transfer->freeze_usec = order->max_pause ?: FREEZE_USEC;
		transfer->inventory = inventory_ask(agentd, on_writers_listed, transfer);
	}
	bus_call_ok(call, &transfer->step);
}

void snapshots_thaw(struct bus_call *call, void *request, void *userdata)
{
	struct transfer *transfer = transfers_take(userdata, call, request);
	const char *error;

	if (!transfer)
		return;
	if (!transfer->freeze) {
		transfer_refuse(transfer, call, "capture",
				"agentd has restarted during the freeze");
		return;
	}
	freeze_end(transfer->freeze);
	if (freeze_state(transfer->freeze, &error) == FREEZE_LAPSED)
		steps_refuse(transfer->agentd, call, "capture", transfer->order,
			     freeze_disturbance(transfer->freeze) ? NEXT_REPEAT : NEXT_LAPSED,
			     freeze_disturbance(transfer->freeze) ?: REASON_LAPSED);
	else
		answer_state(call, freeze_state(transfer->freeze, &error) == FREEZE_RESUMED
					   ? VOLUME_STEP_DONE
					   : VOLUME_STEP_RUNNING);
}

/* --- clone */

static void on_cloned(const struct volume_step *step, void *userdata)
{
	if (step->state != VOLUME_STEP_DONE || transfer_confirm(userdata))
		transfer_step(userdata, step);
}

static void on_created(struct transfer *transfer)
{
	struct volume_job job = { .kind = JOB_REFLINK,
				  .path = transfer->path,
				  .source = transfer->source };

	if (transfer->order->driver == VOLUME_BTRFS) {
		job = transfer_pool_job(transfer, JOB_SNAPSHOT);
		job.source = transfer->original;
	}
	transfer->job = job_start(transfer->agentd, &job, -1, on_cloned, transfer);
}

static void on_original_listed(const struct map *volumes, const char *error, void *userdata)
{
	struct transfer *transfer = userdata;
	const struct volume_order *order = transfer->order;
	const struct volume_copy *record =
		copies_get(transfer->agentd->copies, order->origin, order->volume, order->basis);
	const struct engine_volume *original =
		transfer_find(transfer, volumes, error, transfer->original);

	transfer->inventory = NULL;
	if (!original)
		return;
	if (record && !settling_is_unchanging(record->state)) {
		transfer_fail(transfer, NEXT_STATUS, "%s is %s", transfer->original,
			      copy_state_names[record->state]);
		return;
	}
	transfer->source = xstrdup(original->path);
	creation_start(transfer, volumes, error, on_created);
}

void snapshots_clone(struct bus_call *call, void *request, void *userdata)
{
	struct agentd *agentd = userdata;
	struct transfer *transfer = transfers_take(agentd, call, request);
	const struct volume_order *order = transfer ? transfer->order : NULL;

	if (!transfer)
		return;
	if (transfer->task == TASK_NONE && !transfer->path && order->origin && order->basis) {
		transfer_begin(transfer, TASK_CLONE);
		transfer->original = container_volume(agentd->migrated, order->origin,
						      order->volume, order->basis);
		transfer->inventory = inventory_ask(agentd, on_original_listed, transfer);
	}
	if (transfer->task == TASK_CLONE)
		bus_call_ok(call, &transfer->step);
	else
		transfer_refuse(transfer, call, "clone", "the copy has another source");
}

/* --- keep and trim */

void snapshots_keep(struct bus_call *call, void *request, void *userdata)
{
	const struct volume_order *order = request;
	struct agentd *agentd = userdata;
	struct transfer *transfer = transfers_take(agentd, call, order);
	_cleanup_free_ char *reason = NULL;
	int64_t bytes, inodes;
	int r;

	if (!transfer)
		return;
	if (transfer_has_set(transfer, COPY_KEPT)) {
		answer_state(call, VOLUME_STEP_DONE);
		return;
	}
	if (!order->capture || !transfer->confirmed ||
	    !transfer_has_set(transfer, COPY_RECEIVING)) {
		transfer_refuse(transfer, call, "keep", "agentd has restarted during the copy");
		return;
	}
	/* An empty directory takes no block on XFS and btrfs, and 0 would mean "not known". */
	bytes = MAX2(transfer->step.disk_bytes, (int64_t)1);
	inodes = transfer->step.files - transfer->step.links;
	if (transfer_standby(transfer))
		timelines_note(transfer, order, bytes, inodes);
	r = copies_keep(agentd->copies, order, bytes, inodes);
	if (r < 0) {
		reason = xasprintf("cannot write its state to %s: %s", agentd->config->daemon.state,
				   strerror(-r));
		steps_refuse(agentd, call, "keep", order, failure_write_hint(r), reason);
		return;
	}
	if (order->capture->kind == CAPTURE_EXPORT)
		archives_expect(agentd->transfers.archives);
	if (order->exported)
		archives_reserve(agentd->transfers.archives, order);
	answer_state(call, VOLUME_STEP_DONE);
}

static bool is_rival(const struct volume_copy *copy, const struct volume_order *order)
{
	return copy->state == COPY_KEPT && streq(copy->ns, order->command.ns) &&
	       streq(copy->volume, order->volume) && copy->capture->kind == order->capture->kind &&
	       ancestry_of(order->record, copy) == ANCESTRY_ANCESTOR;
}

/* The attempts to replace one revision count once: a failed one may have damaged the data, so the
 * first of their snapshots must not go before the last. */
static int64_t rank_of(const struct volume_copy *copy)
{
	return copy->capture->kind == CAPTURE_DEPLOY ? copy->capture->revision : copy->generation;
}

/* Returns the oldest snapshot of the order's kind if there are too many, or NULL. */
static const struct volume_copy *surplus(const struct agentd *agentd,
					 const struct volume_order *order)
{
	_cleanup_(strv_freep) char **ranks = NULL;
	const struct volume_copy *oldest = NULL;
	const struct map_item *cursor = NULL;

	for (const struct copy_record *record; (record = copies_next(agentd->copies, &cursor));) {
		const struct volume_copy *copy = &record->copy;

		if (!is_rival(copy, order))
			continue;
		if (rank_of(copy) < order->oldest)
			return copy;
		strv_push_unique(&ranks, xasprintf("%lld", (long long)rank_of(copy)));
		if (copy->generation < order->generation &&
		    (!oldest || copy->generation < oldest->generation))
			oldest = copy;
	}
	return order->keep && (int64_t)strv_count(ranks) > order->keep ? oldest : NULL;
}

/* Removes one snapshot for each request; a request that is not repeated leaves the others. */
void snapshots_trim(struct bus_call *call, void *request, void *userdata)
{
	const struct volume_order *order = request;
	struct agentd *agentd = userdata;
	const bool standby = order->capture && order->capture->kind == CAPTURE_STANDBY;
	const struct volume_copy *copy = order->capture && !standby ? surplus(agentd, order) : NULL;
	_cleanup_free_ char *name =
		copy ? container_volume(agentd->migrated, copy->ns, copy->volume, copy->generation)
		     : NULL;

	if (standby)
		standbys_trim(agentd, call, order);
	else if (!copy)
		answer_state(call, VOLUME_STEP_DONE);
	else if (archives_read(agentd->transfers.archives, name))
		steps_refuse(agentd, call, "remove a snapshot of", order, NULL,
			     "it is being exported");
	else
		removals_start(agentd,
			       &(const struct volume_remove){ .ns = copy->ns,
							      .volume = copy->volume,
							      .generation = copy->generation },
			       order->command.deploy, call, true);
}

/* --- lists */

static bool is_listed(const struct volume_copy *copy, const char *ns)
{
	if (!copy->capture || (ns && !streq(copy->ns, ns)))
		return false;
	return copy->capture->kind == CAPTURE_STANDBY ||
	       (ns && copy->capture->kind == CAPTURE_DEPLOY);
}

void snapshots_list(const struct agentd *agentd, const char *ns, struct volume_copy **copies,
		    size_t *count)
{
	const struct map_item *cursor = NULL;
	_cleanup_(strv_freep) char **marked = marks_list(agentd, MARK_GUARDED);
	_cleanup_(strv_freep) char **received = marks_list(agentd, MARK_RECEIVED);
	_cleanup_(strv_freep) char **captured = marks_list(agentd, MARK_CAPTURED);

	for (char **name = captured; name && *name; name++)
		strv_push_unique(&marked, xstrdup(*name));
	for (char **name = received; name && *name; name++)
		strv_push_unique(&marked, xstrdup(*name));
	for (const struct copy_record *record; (record = copies_next(agentd->copies, &cursor));)
		if (is_listed(&record->copy, ns))
			codec_copy_into(&volume_copy_schema, array_add(*copies, *count),
					&record->copy);
	for (char **name = marked; name && *name; name++) {
		_cleanup_(volume_copy_freep) struct volume_copy *copy =
			codec_new(&volume_copy_schema);
		const struct volume_copy *record;

		if (!container_volume_parse(agentd->migrated, *name, copy) ||
		    (ns && !streq(copy->ns, ns)))
			continue;
		record = copies_get(agentd->copies, copy->ns, copy->volume, copy->generation);
		if (record && (record->capture || record->expires))
			continue;
		marks_describe(agentd, *name, copy);
		copy->state = record ? record->state : COPY_LIVE;
		codec_copy_into(&volume_copy_schema, array_add(*copies, *count), copy);
	}
}

json_t *snapshots_standbys(const struct agentd *agentd)
{
	_cleanup_(volume_listed_freep) struct volume_listed *listed =
		codec_new(&volume_listed_schema);
	json_t *list = json_array();

	snapshots_list(agentd, NULL, &listed->copies, &listed->n_copies);
	for (size_t i = 0; i < listed->n_copies; i++)
		json_array_append_new(list, codec_encode(&volume_copy_schema, &listed->copies[i]));
	return list;
}
