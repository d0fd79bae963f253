/* Connects one rollout to the bus, the store, the lease and the machine view.
 *
 * Every reply is recorded in struct rollout, and the rollout is then polled once in the next loop
 * iteration. */
#include "leased/leased.h"

#include "lib/store/yield.h"

static struct execution *of(const struct rollout *r)
{
	return r->userdata;
}

static void on_answer(const struct failure *failure, void *answer, void *userdata)
{
	struct rpc *rpc = userdata;

	rpc->handle = NULL;
	rpc_answer(rpc, failure, failure ? NULL : codec_copy(subjects[rpc->subject].reply, answer));
}

static void on_waiting(const char *what, void *rollout)
{
	rollout_note(rollout, "waiting for %s", what);
}

/* The confirmations have shorter time limits, because their phase polls until its own deadline. */
static void ask(struct rpc *rpc, const void *request, uint64_t timeout_usec)
{
	const uint64_t step_usec =
		rpc->subject == SUBJECT_PLAN ? STEP_DEADLINE_USEC : NO_ANSWER_USEC;
	const struct deadline deadline = { boot_now_usec() + step_usec, true, on_waiting,
					   rpc->rollout };
	const bool extends = timeout_usec - rpc->rollout->slack_usec >= AGENT_USEC;
	struct bus_request *handle = NULL;

	bus_ask_until(of(rpc->rollout)->leased->daemon->bus, rpc->subject, rpc->machine, request,
		      timeout_usec, extends ? &deadline : NULL, on_answer, rpc, &handle);
	rpc->handle = handle;
}

static void cancel_rpc(struct rpc *rpc)
{
	bus_request_cancel(steal(rpc->handle));
}

/* --- the lease */

static void on_lease_changed(void *userdata)
{
	struct execution *execution = userdata;

	rollout_lease(execution->rollout, held_lease_state(execution->lease),
		      held_lease_get(execution->lease)->epoch,
		      held_lease_deadline(execution->lease), held_lease_failure(execution->lease));
}

static void on_lease_renewed(void *userdata)
{
	on_lease_changed(userdata);
	execution_extend_write(userdata);
}

static void on_lease_waiting(const char *why, void *userdata)
{
	struct execution *execution = userdata;

	rollout_note(execution->rollout, "%s; retrying", why);
}

static bool executes(const char *deploy, void *userdata)
{
	const struct execution *execution = userdata;
	const struct execution *other = execution_find(execution->leased, deploy);

	return other && other != execution && !other->rollout->ended;
}

static void lease_take(struct rollout *r)
{
	static const struct held_lease_ops ops = {
		.changed = on_lease_changed,
		.renewed = on_lease_renewed,
		.waiting = on_lease_waiting,
		.executes = executes,
		.trusts_watch = true,
	};
	struct execution *execution = of(r);
	_cleanup_free_ char *now = time_format(time_now_usec());
	const struct lease wanted = {
		.ns = (char *)r->ns,
		.state = LEASE_HELD,
		.machine = (char *)execution->leased->machine,
		.incarnation = execution->leased->incarnation,
		.operator_ = r->request->operator_,
		.deploy = r->request->deploy,
		.verb = r->request->verb,
		.yields = request_yields(r->request),
		.since = now,
	};

	held_lease_free(execution->lease);
	execution->lease = held_lease_new(execution->leased->daemon->bus, execution->leased->watch,
					  &wanted, &ops, execution);
}

static void lease_raise(struct rollout *r, int64_t epoch_floor)
{
	held_lease_raise(of(r)->lease, epoch_floor);
}

static bool ask_to_yield(struct rollout *r, const char *ns)
{
	const struct leased *leased = of(r)->leased;

	return lease_ask_to_yield(leased->daemon->bus, map_get(lease_watch_all(leased->watch), ns));
}

static void lease_release(struct rollout *r)
{
	held_lease_release(of(r)->lease);
}

/* --- other operations */

/* A deploy must be opened in the store's current generation, and an operator may have just started
 * a new generation. */
static int checking(struct rollout *r, uint64_t since_usec, struct failure *failure)
{
	struct projection *view = of(r)->leased->projection;
	uint64_t since = MAX2(since_usec, of(r)->began_usec);

	if (failure_is_set(&of(r)->store_error)) {
		failure_copy(failure, &of(r)->store_error);
		return -EPERM;
	}
	if (of(r)->store_check)
		return 1;
	if (!projection_is_live(view) || projection_checked(view) >= since)
		return 0;
	projection_check(view);
	return 1;
}

/* Only a loss or a migration stops the deploy; other errors are ignored, because a deploy can run
 * without meshd. */
static void on_store_check(const struct failure *failure, _unused_ void *answer, void *userdata)
{
	struct execution *execution = userdata;

	execution->store_check = NULL;
	if (failure && (failure->code == FAILURE_REFUSED || failure->code == FAILURE_NOT_READY))
		failure_set(&execution->store_error, FAILURE_REFUSED, failure->hint, "%s",
			    failure->message);
	deferred_schedule(execution->poll);
}

static bool members(struct rollout *r, char ***ret)
{
	int64_t generation = leased_generation(of(r)->leased);

	/* Sequences from different store generations are not comparable, so the machine view must
	 * be from the generation in which the deploy was opened. */
	if (!r->opened)
		r->generation = generation;
	return leased_members(of(r)->leased, ret) && r->generation == generation;
}

static bool reaches(struct rollout *r, const char *machine)
{
	return observation_of(observer_observation(of(r)->leased->observer), machine) !=
	       OBSERVED_UNREACHABLE;
}

static bool stopped(struct rollout *r, const char *point)
{
	return failpoint_is_set(of(r)->leased, r->ns, point);
}

static void progress(struct rollout *r, struct progress *p)
{
	progress_send(of(r), p);
}

/* Those that were not ready come last and apart, because their failure must not undo the others.
 * The restart exists before any client learns its id. After a scheduled heal, the restart also
 * gives way to an operator's change, and is begun again here when it has done so. */
static void restart_followers(struct execution *ended)
{
	const struct rollout *r = ended->rollout;
	struct deploy *record = r->record;
	_cleanup_free_ char *why = xasprintf("follows deploy %s", record->deploy);
	struct relocation relocation = { .slot = -1, .yields = request_yields(r->request) };
	struct deploy_request request = { .ns = record->ns,
					  .verb = (char *)VERB_RESTART,
					  .operator_ = record->operator_,
					  .from = record->from,
					  .why = why,
					  .plan_seq = -1,
					  .relocation = &relocation,
					  .restart_followers = true };
	struct execution *next = NULL;

	for (char **name = record->unready_followers; name && *name; name++)
		strv_push_unique(&ended->unready_followers, xstrdup(*name));
	if (r->yielded && r->failure.code == FAILURE_LEASE_HELD && r->request->relocation)
		record->next_services = strv_copy(r->request->relocation->restart);
	else
		record->next_services = record->followers ? strv_copy(record->followers)
							  : steal(ended->unready_followers);
	if (!record->next_services)
		return;
	relocation.restart = record->next_services;
	request.deploy = record->next_deploy = id_new();
	next = execution_new(ended->leased, &request);
	next->unready_followers = steal(ended->unready_followers);
	next->rollout->awaits_lease = true;
	if (r->yielded)
		next->rollout->earliest_usec = boot_now_usec() + YIELD_PAUSE_USEC;
}

static void record(struct rollout *r, bool final)
{
	if (final && r->request->restart_followers)
		restart_followers(of(r));
	record_write(of(r), final);
}

static void close_record(struct rollout *r, const char *deploy, enum deploy_phase phase,
			 const char *note)
{
	record_close(of(r), deploy, phase, note);
}

static char *nonce(_unused_ struct rollout *r)
{
	return id_new();
}

static char *now_text(_unused_ struct rollout *r)
{
	return time_format(time_now_usec());
}

static void schedule(struct rollout *r)
{
	deferred_schedule(of(r)->poll);
}

static const struct rollout_ops ops = {
	.ask = ask,
	.cancel_rpc = cancel_rpc,
	.read_last = execution_read_last,
	.read_at = execution_read_at,
	.read_history = execution_read_history,
	.read_claims = execution_read_claims,
	.cancel_read = execution_cancel_read,
	.append = execution_append,
	.cancel_write = execution_cancel_write,
	.lease_take = lease_take,
	.lease_raise = lease_raise,
	.lease_release = lease_release,
	.ask_to_yield = ask_to_yield,
	.checking = checking,
	.members = members,
	.reaches = reaches,
	.stopped = stopped,
	.progress = progress,
	.record = record,
	.close_record = close_record,
	.nonce = nonce,
	.now_text = now_text,
	.schedule = schedule,
};

static void finish(struct execution *execution)
{
	if (!request_is_routine(execution->rollout->request))
		ended_add(execution);
	if (execution->done)
		execution->done(execution);
	execution_free(execution);
}

static bool is_finished(const struct execution *execution)
{
	return execution->reported && LIST_EMPTY(&execution->closings);
}

static void on_poll(void *userdata)
{
	struct execution *execution = userdata;

	rollout_poll(execution->rollout, boot_now_usec());
	record_report(execution);
	if (is_finished(execution))
		finish(execution);
}

static void on_tick(void *userdata)
{
	struct execution *execution = userdata;
	const struct rollout *r = execution->rollout;
	const uint64_t now_usec = boot_now_usec();
	uint64_t usec = MIN2(TICK_USEC + r->slack_usec, REPEAT_USEC);

	if (r->wake_usec > now_usec)
		usec = MIN2(usec, r->wake_usec - now_usec);
	timer_arm(execution->tick, usec);
	on_poll(execution);
}

/* Progress events from agentd are not durable, so they serve only as a cue to poll agentd again. */
static void on_progress(const struct bus_message *message, void *userdata)
{
	struct execution *execution = userdata;
	_cleanup_(progress_freep) struct progress *decoded = NULL;

	if (!bus_is_event(message) || codec_parse(&progress_schema, message->data, message->size,
						  CODEC_LENIENT, (void **)&decoded, NULL) < 0)
		return;
	/* A local ployzctl cannot read what an agentd has sealed to leased. */
	if (bus_is_sealed(message))
		readers_publish(execution->leased, execution->rollout->record, decoded);
	else if (!bus_header(message, HEADER_FORWARDED))
		readers_send(execution->leased, execution->rollout->record, decoded);
	rollout_on_progress(execution->rollout, decoded);
}

struct execution *execution_new(struct leased *leased, const struct deploy_request *request)
{
	_cleanup_free_ char *subject =
		subject_make(SUBJECT_PROGRESS, leased->machine, request->deploy);
	struct execution *execution = xcalloc(1, sizeof(*execution));
	int error;

	execution->leased = leased;
	execution->began_usec = boot_now_usec();
	execution->poll = deferred_new(leased->daemon->loop, on_poll, execution);
	execution->tick = timer_new(leased->daemon->loop, on_tick, execution);
	execution->rollout = rollout_new(&ops, execution, leased->machine, request);
	execution->rollout->ahead = ahead_new();
	error = bus_subscribe(leased->daemon->bus, subject, on_progress, execution,
			      &execution->progress);
	if (error < 0)
		log_warning("cannot subscribe to the progress of deploy %s: %s; polling the agents "
			    "once a second",
			    request->deploy, strerror(-error));
	LIST_INSERT_HEAD(&leased->executions, execution, entry);
	leased->executed++;
	timer_arm(execution->tick, TICK_USEC);
	deferred_schedule(execution->poll);
	projection_check(leased->projection);
	bus_ask(leased->daemon->bus, SUBJECT_STORE_CHECK, leased->machine, NULL, STORE_CHECK_USEC,
		on_store_check, execution, &execution->store_check);
	return execution;
}

void execution_free(struct execution *execution)
{
	LIST_REMOVE(execution, entry);
	record_closings_free(execution);
	record_writer_free(execution->writer);
	rollout_free(execution->rollout);
	held_lease_free(execution->lease);
	bus_subscription_free(execution->progress);
	bus_request_cancelp(&execution->store_check);
	failure_clear(&execution->store_error);
	timer_free(execution->tick);
	deferred_free(execution->poll);
	strv_free(execution->unready_followers);
	free(execution);
}

struct execution *execution_find(const struct leased *leased, const char *deploy)
{
	struct execution *execution;

	LIST_FOREACH (execution, &leased->executions, entry)
		if (streq(execution->rollout->request->deploy, deploy))
			return execution;
	return NULL;
}

const struct deploy *execution_record(const struct leased *leased, const char *deploy)
{
	const struct execution *execution = execution_find(leased, deploy);

	return execution ? execution->rollout->record : ended_find(leased, deploy);
}
