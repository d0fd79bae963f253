/* Removals: deletes the engine volume of a copy, and then its state. In the other order, a crash
 * would leave old data that counts as live. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

struct removal {
	struct agentd *agentd;
	struct volume_remove *copy;
	char *name;   /* of the engine volume */
	char *deploy; /* is notified of the end; may be NULL */
	struct volume_step step;
	unsigned attempts;
	struct bus_call *call; /* waits for the end, or NULL */
	struct timer *wait;    /* answers `call` */
	struct timer *next;    /* begins an attempt, or forgets a failure */
	bool more;	       /* see removals_start() */
	struct inventory *inventory;
	struct job *job;
	struct engine_request *request;
};

static void removal_free(void *p)
{
	struct removal *removal = p;

	if (removal->call)
		bus_call_drop(removal->call);
	inventory_cancel(removal->inventory);
	job_cancel(removal->job);
	engine_cancel(removal->request);
	timer_free(removal->wait);
	timer_free(removal->next);
	codec_clear(&volume_step_schema, &removal->step);
	volume_remove_free(removal->copy);
	free(removal->name);
	free(removal->deploy);
	free(removal);
}

static void forget(struct removal *removal)
{
	removal_free(map_remove(&removal->agentd->transfers.removals, removal->name));
}

static void answer(void *userdata)
{
	struct removal *removal = userdata;
	struct volume_step step = removal->step;

	if (removal->more && step.state == VOLUME_STEP_DONE)
		step.state = VOLUME_STEP_RUNNING;
	if (removal->call)
		bus_call_ok(steal(removal->call), &step);
}

/* `reason` is NULL after success. A failure is kept for a client that is between two requests. */
static void finish(struct removal *removal, const char *hint, const char *reason)
{
	const struct volume_remove *copy = removal->copy;
	bool keep = reason && !removal->call;

	removal->step.state = reason ? VOLUME_STEP_FAILED : VOLUME_STEP_DONE;
	if (reason) {
		removal->step.reason =
			steps_reason(removal->agentd, "remove", copy->ns, copy->volume, reason);
		removal->step.hint = xstrdup(hint);
		log_warning("%s", removal->step.reason);
	}
	if (removal->deploy)
		steps_notify(removal->agentd, removal->deploy, copy->ns, copy->volume,
			     removal->step.state);
	answer(removal);
	if (keep)
		timer_arm(removal->next, REMOVAL_KEEP_USEC);
	else
		forget(removal);
}

static void drop_state(struct removal *removal)
{
	const struct volume_remove *copy = removal->copy;
	int r = marks_remove(removal->agentd, MARK_GUARDED, removal->name)
			?: marks_remove(removal->agentd, MARK_RECEIVED, removal->name)
			?: marks_remove(removal->agentd, MARK_POOL, removal->name)
			?: marks_remove(removal->agentd, MARK_CAPTURED, removal->name)
			?: copies_drop(removal->agentd->copies, copy->ns, copy->volume, copy->generation);
	_cleanup_free_ char *reason =
		r < 0 ? xasprintf("cannot remove its state from %s: %s",
				  removal->agentd->config->daemon.state, strerror(-r))
		      : NULL;

	/* A superseded standby goes with the standby of its volume. */
	if (r == 0 && copies_superseded_bytes(removal->agentd->copies))
		timer_arm(removal->agentd->transfers.expiry, 0);
	finish(removal, failure_write_hint(r), reason);
}

static void on_synced(const struct volume_step *step, void *userdata)
{
	struct removal *removal = userdata;

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	removal->job = NULL;
	if (step->state == VOLUME_STEP_FAILED)
		log_warning("cannot write the removal of %s to the disk: %s; continuing",
			    removal->name, step->reason);
	drop_state(removal);
}

/* The engine does not sync a deletion. A file system keeps the order of the two removals, so that
 * matters only if the state is on another one. */
static void sync_deletion(struct removal *removal)
{
	const char *root = removal->agentd->engine->root;
	_cleanup_free_ char *volumes = root ? xasprintf("%s/volumes", root) : NULL;
	_cleanup_free_ char *theirs = root ? disk_device(volumes) : NULL;
	_cleanup_free_ char *ours = disk_device(removal->agentd->config->daemon.state);

	if (!theirs || streq(ours, theirs))
		drop_state(removal);
	else
		removal->job = job_start(removal->agentd,
					 &(struct volume_job){ .kind = JOB_SYNC, .path = volumes },
					 -1, on_synced, removal);
}

static void on_deleted(const struct engine_answer *answer, void *userdata)
{
	struct removal *removal = userdata;
	const struct volume_remove *copy = removal->copy;
	const struct copy_record *record =
		copies_record(removal->agentd->copies, copy->ns, copy->volume, copy->generation);

	removal->request = NULL;
	if (engine_ok(answer) || answer->status == 404) {
		log_write(copies_log_level(record), NULL, "removed engine volume %s",
			  removal->name);
		sync_deletion(removal);
	} else if (answer->error == 0 && ++removal->attempts < REMOVAL_ATTEMPTS) {
		timer_arm(removal->next, REMOVAL_RETRY_USEC);
	} else {
		finish(removal, answer->error < 0 ? NEXT_ENGINE : NULL, answer->message);
	}
}

static void fail_mounted(struct removal *removal, const char *container)
{
	_cleanup_free_ char *reason = xasprintf("container %s mounts it", container);
	_cleanup_free_ char *hint =
		xasprintf("if the container is no longer needed, run `%s rm -f %s` on that machine",
			  steps_program(removal->agentd), container);

	finish(removal, hint, reason);
}

static void delete_volume(struct removal *removal)
{
	_cleanup_free_ char *path = xasprintf("/volumes/%s", removal->name);

	engine_ask(removal->agentd->engine, "DELETE", path, NULL, REMOVAL_USEC, on_deleted, removal,
		   &removal->request);
}

static void on_destroyed(const struct volume_step *step, void *userdata)
{
	struct removal *removal = userdata;

	if (step->state == VOLUME_STEP_RUNNING)
		return;
	removal->job = NULL;
	if (step->state == VOLUME_STEP_DONE)
		delete_volume(removal);
	else
		finish(removal, step->hint, step->reason);
}

/* A snapshot stops counting as one before its files vanish. Returns false after a failure. */
static bool retire(struct removal *removal)
{
	const struct volume_remove *copy = removal->copy;
	struct copies *copies = removal->agentd->copies;
	const struct volume_copy *record =
		copies_get(copies, copy->ns, copy->volume, copy->generation);
	int r = record && record->capture ? copies_retire(copies, record) : 0;

	/* A full disk must not prevent the removal that frees it. */
	if (r < 0 && r != -ENOSPC && r != -EDQUOT)
		finish(removal, failure_write_hint(r), strerror(-r));
	return r == 0 || r == -ENOSPC || r == -EDQUOT;
}

static void on_listed(const struct map *volumes, const char *error, void *userdata)
{
	struct removal *removal = userdata;
	const struct engine_volume *volume = volumes ? map_get(volumes, removal->name) : NULL;
	const struct volume_job destroy = { .kind = JOB_DESTROY,
					    .path = removal->agentd->config->btrfs_pool,
					    .name = removal->name };

	removal->inventory = NULL;
	if (error)
		finish(removal, NEXT_ENGINE, error);
	else if (!volume)
		drop_state(removal);
	else if (volume->users)
		fail_mounted(removal, volume->users[0]);
	else if (!retire(removal))
		return;
	else if (volume->in_pool)
		removal->job = job_start(removal->agentd, &destroy, -1, on_destroyed, removal);
	else
		delete_volume(removal);
}

static void on_next(void *userdata)
{
	struct removal *removal = userdata;
	struct agentd *agentd = removal->agentd;
	struct transfer *transfer = map_get(&agentd->transfers.map, removal->name);

	if (removal->step.state != VOLUME_STEP_RUNNING) {
		forget(removal);
		return;
	}
	if (transfer)
		transfer_end(transfer);
	if (transfer && transfer->creation)
		timer_arm(removal->next, REMOVAL_RETRY_USEC);
	else
		removal->inventory = inventory_ask(agentd, on_listed, removal);
}

static struct removal *removal_new(struct agentd *agentd, const struct volume_remove *copy,
				   const char *name)
{
	struct removal *removal = xcalloc(1, sizeof(*removal));

	removal->agentd = agentd;
	removal->copy = codec_copy(&volume_remove_schema, copy);
	removal->name = xstrdup(name);
	removal->wait = timer_new(agentd->daemon->loop, answer, removal);
	removal->next = timer_new(agentd->daemon->loop, on_next, removal);
	map_put(&agentd->transfers.removals, name, removal);
	on_next(removal);
	return removal;
}

void removals_start(struct agentd *agentd, const struct volume_remove *copy, const char *deploy,
		    struct bus_call *call, bool more)
{
	_cleanup_free_ char *name =
		container_volume(agentd->migrated, copy->ns, copy->volume, copy->generation);
	struct removal *removal = map_get(&agentd->transfers.removals, name);

	if (!removal)
		removal = removal_new(agentd, copy, name);
	if (!call)
		return;
	answer(removal);
	removal->call = call;
	removal->more = more;
	if (removal->step.state != VOLUME_STEP_RUNNING) {
		answer(removal);
		forget(removal);
		return;
	}
	timer_arm(removal->wait, TRANSFER_WAIT_USEC);
	if (!removal->deploy)
		removal->deploy = xstrdup(deploy);
}

void removals_discard(const struct volume_copy *copy, void *userdata)
{
	const struct volume_remove which = { .ns = copy->ns,
					     .volume = copy->volume,
					     .generation = copy->generation };

	removals_start(userdata, &which, NULL, NULL, false);
}

bool removals_is_running(const struct transfers *transfers, const char *name)
{
	const struct removal *removal = map_get(&transfers->removals, name);

	return removal && removal->step.state == VOLUME_STEP_RUNNING;
}

/* The step has a reason if the copy is kept as a replaced or partial one. */
static void answer_undone(const struct agentd *agentd, struct bus_call *call,
			  const struct volume_remove *copy)
{
	const struct volume_copy *kept =
		copies_get(agentd->copies, copy->ns, copy->volume, copy->generation);
	_cleanup_free_ char *name =
		container_volume(agentd->migrated, copy->ns, copy->volume, copy->generation);
	_cleanup_free_ char *hint = xasprintf("`%s volume inspect %s` there shows its directory",
					      steps_program(agentd), name);
	struct volume_step step = { .state = VOLUME_STEP_DONE };

	if (kept && kept->state == COPY_REPLACED) {
		step.reason = (char *)"a container has run on it";
		step.hint = hint;
	} else if (kept && kept->expires) {
		step.reason = (char *)"a repetition of the command within a day continues from it";
	}
	bus_call_ok(call, &step);
}

void removals_abort(struct bus_call *call, void *request, void *userdata)
{
	const struct volume_order *order = request;
	const struct volume_remove copy = { .ns = order->command.ns,
					    .volume = order->volume,
					    .generation = order->generation };
	struct agentd *agentd = userdata;
	_cleanup_free_ char *reason = NULL;
	int r;

	transfers_abort(agentd, order);
	if (order->origin && !order->basis) {
		bus_call_ok(call, &(const struct volume_step){ .state = VOLUME_STEP_DONE });
		return;
	}
	r = copies_undo(agentd->copies, &order->command, order->volume, order->generation);
	if (r > 0 && order->resumable &&
	    copies_keep_partial(agentd->copies, copies_record(agentd->copies, copy.ns, copy.volume,
							      copy.generation)) == 0)
		r = 0;
	if (r > 0) {
		removals_start(agentd, &copy, order->command.deploy, call, false);
	} else if (r == 0) {
		answer_undone(agentd, call, &copy);
	} else {
		reason = xasprintf("cannot write its state to %s: %s", agentd->config->daemon.state,
				   strerror(-r));
		steps_refuse(agentd, call, "release", order, failure_write_hint(r), reason);
	}
}

void removals_clear(struct transfers *transfers)
{
	map_clear(&transfers->removals, removal_free);
}
