/* Passes: the two ends of a move. For each pass, the target issues a ticket and the source connects
 * with it; both then give the connection to their helper. After the final pass, both confirm. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

static void report_miss(struct transfer *transfer, const char *file)
{
	_cleanup_free_ char *what = xasprintf("an audit has found a change of %s in volume %s/%s",
					      file, transfer->ns, transfer->order->volume);

	trackers_missed(transfer->agentd, what, transfer->listing_usec, transfer->send->bytes);
}

static void on_pass(const struct volume_step *answer, void *userdata)
{
	struct transfer *transfer = userdata;
	struct volume_step step = *answer;

	instants_take_step(transfer, &step);
	transfer->has_trusted |= step.trusted;
	if (step.missed)
		report_miss(transfer, step.missed);
	else if (step.audited)
		transfer->listing_usec = (uint64_t)step.audited;
	if (step.state == VOLUME_STEP_DONE) {
		transfer->passes++;
		transfer->complete = transfer->send
					     ? transfer->send->final || step.stage == STAGE_THAWED
					     : !step.ended_early;
	}
	if (transfer->send && transfer->send->tracked && trackers_are_off(transfer->agentd))
		step.tracking = TRACKING_MISSED;
	transfer_step(transfer, &step);
}

/* --- the target */

static void on_admitted(int fd, void *userdata)
{
	struct transfer *transfer = userdata;
	struct volume_job job = { .kind = JOB_RECEIVE,
				  .path = transfer->path,
				  .source = transfer->source,
				  .listing = transfer->listing,
				  .pass = transfer->passes + 1,
				  .partial = transfer->original && !transfer->passes,
				  .standby = transfer_standby(transfer),
				  .tracked = transfer->order->tracked };

	if (transfer->native) {
		job = transfer_pool_job(transfer, JOB_STREAM_RECEIVE);
		job.source = transfer->source ? basename(transfer->source) : NULL;
	}
	transfer_begin(transfer, TASK_RECEIVE);
	transfer->complete = false;
	transfer->is_tracked = job.tracked;
	transfer->job = job_start(transfer->agentd, &job, fd, on_pass, transfer);
}

static void answer_ticket(struct transfer *transfer, struct bus_call *call)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct tickets *tickets = transfer->agentd->tickets;
	struct ticket ticket;

	tickets_revoke(tickets, transfer);
	if (tickets_issue(tickets, on_admitted, transfer, &ticket, &failure) < 0) {
		steps_refuse(transfer->agentd, call, "receive", transfer->order, failure.hint,
			     failure.message);
		return;
	}
	ticket.pass = transfer->passes + 1;
	ticket.basis = transfer->source;
	ticket.standby = xstrdup(transfer_standby(transfer));
	ticket.keeps = transfer_keeps_listing(transfer);
	ticket.exported = transfer->order->exported;
	ticket.continues = xstrdup(transfer->continues);
	ticket.seed = xstrdup(timelines_seed(transfer));
	bus_call_ok(call, &(const struct volume_step){ .state = VOLUME_STEP_DONE,
						       .ticket = &ticket,
						       .ended_early = transfer->step.ended_early });
	codec_clear(&ticket_schema, &ticket);
}

static void on_target_listed(const struct map *volumes, const char *error, void *userdata)
{
	struct transfer *transfer = userdata;
	const struct volume_order *order = transfer->order;
	_cleanup_free_ char *name = container_volume(transfer->agentd->migrated, transfer->ns,
						     order->volume, order->basis);
	const struct engine_volume *basis = volumes && order->basis ? map_get(volumes, name) : NULL;

	transfer->inventory = NULL;
	transfer->source = xstrdup(basis ? basis->path : NULL);
	transfer->native = order->native;
	listings_begin(transfer);
	if (volumes && order->resumable)
		partials_find(transfer, volumes);
	creation_start(transfer, volumes, error,
		       transfer->original ? partials_take : transfer_done);
}

void passes_receive(struct bus_call *call, void *request, void *userdata)
{
	struct agentd *agentd = userdata;
	struct transfer *transfer = transfers_take(agentd, call, request);

	if (!transfer)
		return;
	if (transfer->task == TASK_NONE && !transfer->path) {
		transfer_begin(transfer, TASK_CREATE);
		transfer->inventory = inventory_ask(agentd, on_target_listed, transfer);
	}
	if (transfer->task != TASK_NONE && transfer->task != TASK_CREATE &&
	    transfer->task != TASK_RECEIVE) {
		transfer_refuse(transfer, call, "receive", "the copy takes no more passes");
	} else if (transfer->task == TASK_NONE || transfer->step.state == VOLUME_STEP_DONE) {
		answer_ticket(transfer, call);
	} else {
		bus_call_ok(call, &transfer->step);
		/* A receiver's failure is reported once, so that the pass can be repeated. */
		if (transfer->task == TASK_RECEIVE && transfer->step.state == VOLUME_STEP_FAILED)
			transfer->task = TASK_NONE;
	}
}

/* --- the source */

static void on_connected(int fd, void *userdata)
{
	struct transfer *transfer = userdata;
	struct volume_job job = { .kind = JOB_SEND,
				  .path = transfer->path,
				  .listing = transfer->listing,
				  .pass = transfer->passes + 1,
				  .basis = transfer->send->ticket.basis,
				  .continues = transfer->continues,
				  .seed = transfer->send->ticket.seed,
				  .final = transfer->send->final,
				  .local = transfer->send->local,
				  .frozen = transfer->freeze,
				  .tracked = transfer->is_tracked,
				  .instant = transfer->send->instant &&
					     transfer->stage != STAGE_LAPSED };

	if (transfer->native)
		job = transfer_pool_job(transfer, JOB_STREAM_SEND);
	job.rate = transfer->send->rate;
	dial_free(steal(transfer->dial));
	if (fd < 0)
		transfer_fail(transfer, NEXT_STATUS, "cannot connect to %.100s: %s",
			      transfer->send->ticket.address, strerror(-fd));
	else
		transfer->job = job_start(transfer->agentd, &job, fd, on_pass, transfer);
}

static void dial_target(struct transfer *transfer)
{
	int r = dial_new(transfer->agentd, &transfer->send->ticket, on_connected, transfer,
			 &transfer->dial);

	if (r < 0)
		on_connected(r, transfer);
}

/* The first pass starts the tracker, because a later start would need another full reading. */
static void connect_target(struct transfer *transfer)
{
	transfer->is_tracked = transfer->send->tracked && !trackers_are_off(transfer->agentd);
	if (transfer->is_tracked && !transfer->passes)
		trackers_start(transfer, dial_target);
	else
		dial_target(transfer);
}

static void on_source_listed(const struct map *volumes, const char *error, void *userdata)
{
	struct transfer *transfer = userdata;
	const struct engine_volume *volume =
		transfer_find(transfer, volumes, error, transfer->name);

	transfer->inventory = NULL;
	if (!volume)
		return;
	transfer->path = xstrdup(volume->path);
	listings_begin(transfer);
	listings_take(transfer, transfer->send->ticket.continues, transfer->name);
	connect_target(transfer);
}

static void on_original_listed(_unused_ const struct map *volumes, const char *error,
			       void *userdata)
{
	struct transfer *transfer = userdata;
	const char *path = transfer_find_source(transfer, error, !transfer->send->final);

	if (!path)
		return;
	if (!transfer->path) {
		transfer->path = xstrdup(path);
		listings_begin(transfer);
	}
	connect_target(transfer);
}

/* Whether a pass can be the final one. A move needs the seal; for a deploy that only reads the
 * copy, the pass must send one instant of it. For the source of a takeover, the engine is asked
 * before that pass. */
static bool is_still(const struct transfer *transfer)
{
	const char *error;

	if (transfer->order->source || transfer->stage == STAGE_THAWED)
		return true;
	if (!transfer->order->origin)
		return transfer_has_set(transfer, COPY_SEALED);
	if (transfer->freeze)
		return freeze_state(transfer->freeze, &error) == FREEZE_HELD;
	return transfer->native || settling_is_unchanging(transfer_state(transfer));
}

static void begin_pass(struct transfer *transfer, const struct volume_send *send)
{
	enum copy_state state = transfer_state(transfer);
	bool readable =
		state == COPY_LIVE || (send->origin ? settling_is_unchanging(state)
						    : transfer_has_set(transfer, COPY_SEALED));

	/* The target need not have stored a pass that ended early, because this one repeats it. */
	if (transfer->step.ended_early && send->ticket.pass == transfer->passes)
		transfer->passes--;
	transfer_begin(transfer, TASK_SEND);
	transfer->native = send->native;
	volume_send_free(transfer->send);
	transfer->send = codec_copy(&volume_send_schema, send);
	transfer->complete = false;
	transfer->stage = STAGE_PREPARING;
	transfer->pause_usec = 0;
	/* The passes of an earlier agentd may have trusted its tracker. */
	transfer->has_trusted |= send->tracked && send->ticket.pass > transfer->passes + 1;
	if (!readable)
		transfer_fail(transfer, NEXT_STATUS, "the copy is %s", copy_state_names[state]);
	else if (send->final && !is_still(transfer) && transfer->freeze)
		transfer_fail(transfer,
			      freeze_disturbance(transfer->freeze) ? NEXT_REPEAT : NEXT_LAPSED,
			      "%s", freeze_disturbance(transfer->freeze) ?: REASON_LAPSED);
	else if (send->final && !is_still(transfer))
		transfer_fail(transfer, NEXT_REPEAT, "the copy is not %s for the final pass",
			      send->origin ? "frozen" : "sealed");
	/* The files of that pass would never be sent again. */
	else if (send->ticket.pass && send->ticket.pass <= transfer->passes)
		transfer_fail(transfer, NEXT_REPEAT, "the target has not stored an earlier pass");
	else if (transfer->order->source)
		transfer->inventory = inventory_ask(transfer->agentd, on_original_listed, transfer);
	else if (transfer->path)
		connect_target(transfer);
	else
		transfer->inventory = inventory_ask(transfer->agentd, on_source_listed, transfer);
}

void passes_send(struct bus_call *call, void *request, void *userdata)
{
	const struct volume_send *send = request;
	const struct volume_order order = { .command = send->command,
					    .volume = send->volume,
					    .generation = send->generation,
					    .source = send->source,
					    .origin = send->origin };
	struct transfer *transfer = transfers_take(userdata, call, &order);

	if (!transfer)
		return;
	if (transfer->task != TASK_SEND && transfer->task != TASK_FREEZE &&
	    (transfer->task != TASK_NONE || transfer->path)) {
		transfer_refuse(transfer, call, "send", "the copy is the source of no more passes");
		return;
	}
	if (transfer->send && send->pass < transfer->send->pass) {
		transfer_refuse(transfer, call, "send", "a later pass has begun");
		return;
	}
	if (!transfer->send || send->pass > transfer->send->pass)
		begin_pass(transfer, send);
	else if (send->instant && transfer->send->instant)
		transfer->send->instant->reached = send->instant->reached;
	instants_advance(transfer->agentd);
	bus_call_ok(call, &transfer->step);
}

/* --- both */

static void on_digest(const struct volume_step *step, void *userdata)
{
	struct transfer *transfer = userdata;
	const bool moves = !transfer->order->origin || transfer->order->source;

	if (step->state == VOLUME_STEP_DONE && transfer->has_trusted && moves && step->seed &&
	    !transfer_stored(transfer, comparisons_note(transfer, step)))
		return;
	if (step->state != VOLUME_STEP_DONE || transfer->send || transfer_confirm(transfer))
		transfer_step(transfer, step);
}

/* The source of a stream may have changed since the snapshot that it has sent. */
static void begin_digest(struct transfer *transfer)
{
	_cleanup_free_ char *sent =
		transfer->native && transfer->send
			? xasprintf("%s/" STREAM_PASSES_PREFIX "%s/%lld",
				    transfer->agentd->config->btrfs_pool, transfer->listing,
				    (long long)transfer->passes)
			: NULL;
	const struct volume_job job = { .kind = JOB_DIGEST,
					.path = sent ? sent : transfer->path,
					.listing = transfer->listing,
					.frozen = transfer->freeze,
					.instant = transfer->stage == STAGE_THAWED };

	transfer_begin(transfer, TASK_CONFIRM);
	transfer->job = job_start(transfer->agentd, &job, -1, on_digest, transfer);
}

void passes_confirm(struct bus_call *call, void *request, void *userdata)
{
	struct transfer *transfer = transfers_take(userdata, call, request);

	if (!transfer)
		return;
	if (transfer->task == TASK_CONFIRM ||
	    (transfer->task == TASK_RECEIVE && transfer->step.state != VOLUME_STEP_DONE)) {
		bus_call_ok(call, &transfer->step);
	} else if (transfer->complete && transfer->freeze && !is_still(transfer)) {
		steps_refuse(transfer->agentd, call, "confirm", transfer->order,
			     freeze_disturbance(transfer->freeze) ? NEXT_REPEAT : NEXT_LAPSED,
			     freeze_disturbance(transfer->freeze) ?: REASON_LAPSED);
	} else if (!transfer->complete ||
		   !(transfer->send ? is_still(transfer)
				    : transfer_has_set(transfer, COPY_RECEIVING))) {
		transfer_refuse(transfer, call, "confirm",
				"no final pass has succeeded since agentd took the deploy's lock");
	} else {
		begin_digest(transfer);
		bus_call_ok(call, &transfer->step);
	}
}
