/* Control: manages one instance from its start request to its removal; control-engine.c sends the
 * engine requests. */
#include "agentd/instance/instance.h"
#include "agentd/agentd.h"
#include "agentd/output/kept.h"
#include "lib/model/rules/restarted.h"

#define MESSAGE_TRANSITION "5d1c9d0c6f0b4f2f8f1c6f7d3b1e9a42"

static const struct instance_reason restart_reason = { "its process was restarted",
						       INSTANCE_RESTARTED, NULL };

static void on_restart(void *userdata);

struct control *control_new(struct agentd *agentd, struct instance *fact)
{
	struct control *control = xcalloc(1, sizeof(*control));

	control->agentd = agentd;
	control->fact = fact;
	control->grace_ms = -1;
	control->counted = fact->restarts;
	control->verdict = EVENT_COUNT;
	control->restart = timer_new(agentd->daemon->loop, on_restart, control);
	control->quiet = timer_new(agentd->daemon->loop, control_on_quiet, control);
	control->hold = timer_new(agentd->daemon->loop, control_on_hold, control);
	control->outage = timer_new(agentd->daemon->loop, control_on_outage, control);
	if (fact->returning)
		control_expect_return(control);
	if (fact->recent_exits)
		timer_arm(control->quiet, INSTANCE_QUIET_USEC);
	control->container = fact->container && *fact->container ? xstrdup(fact->container) : NULL;
	assert(!control_get(agentd, fact->id));
	map_put(&agentd->controls, fact->id, control);
	return control;
}

struct control *control_get(const struct agentd *agentd, const char *instance)
{
	return map_get(&agentd->controls, instance);
}

void control_free(struct control *control)
{
	if (!control)
		return;
	engine_cancel(control->request);
	engine_cancel(control->policy);
	engine_cancel(control->crash_request);
	saving_free(control->saving);
	excerpt_free(control->crash);
	volume_check_free(control->volumes);
	ownership_free(control->ownership);
	image_scans_cancel(control->scan);
	announce_free(control->announcement);
	prober_free(control->prober);
	probe_miss_free(control->miss);
	port_checks_free(control->expected);
	timer_free(control->restart);
	timer_free(control->quiet);
	timer_free(control->hold);
	timer_free(control->outage);
	timer_free(control->retirement.poll);
	service_free(control->service);
	agent_start_free(control->order);
	strv_free(control->mounts);
	conflicts_clear(&control->writer);
	free(control->container);
	free(control->started_at);
	free(control->subscriber);
	free(control->verdict_reason);
	free(control->job.error);
	free(control);
}

/* Other machines must know who answers at a port before they pull an image from it. */
static void publish_ports(struct control *control)
{
	struct instance *fact = control->fact;

	if (fact->published)
		return;
	for (size_t i = 0; i < control->service->n_publish; i++) {
		const struct host_port port =
			host_port_of(control->service, &control->service->publish[i]);

		if (port.protocol == PROTOCOL_TCP)
			strv_push(&fact->published, xasprintf("%lld", (long long)port.port));
	}
	if (fact->published)
		facts_touch(control->agentd->facts, fact);
}

void control_describe(struct control *control, const struct service *service,
		      const struct volume_set *volumes)
{
	if (control->service || !service)
		return;
	control->service = codec_copy(&service_schema, service);
	control->fact->job = service->schedule;
	conflicts_describe(control->fact->ns, control->fact->epoch, service, volumes,
			   &control->writer);
	publish_ports(control);
}

void control_describe_order(struct control *control, const struct agent_start *order)
{
	control_describe(control, order->service, VOLUME_SET(order));
	control->may_fail = order->may_fail;
	control->fact->internal |= order->internal;
	control->fact->copy |= order->copy;
	if (!control->expected)
		control->expected = codec_copy(&port_checks_schema, order->expected);
	if (!control->fact->hostname)
		control->fact->hostname = xstrdup(order->hostname);
}

void control_set_container(struct control *control, const char *id)
{
	struct instance *fact = control->fact;

	if (!streq(control->container, id)) {
		free(control->container);
		control->container = xstrdup(id);
	}
	records_created(control->agentd->records, fact->id, id);
	if (streq(fact->container, id))
		return;
	free(fact->container);
	fact->container = xstrdup(id);
	facts_touch(control->agentd->facts, fact);
}

/* Removes the instance's files and records, and frees the control. */
static void destroy(struct control *control)
{
	struct agentd *agentd = control->agentd;
	bool lost = control->want != WANT_REMOVE || control->aborted;

	if (control->aborted)
		inheritance_discard(control);
	files_remove(agentd, control->fact->id);
	order_remove(agentd, control->fact->id);
	records_remove(agentd->records, control->fact->id);
	map_remove(&agentd->controls, control->fact->id);
	control_free(control);
	if (agentd->adopted)
		image_data_release(agentd, lost);
}

/* Returns false if the control was freed. */
static bool act(struct control *control, enum action action)
{
	switch (action) {
	case ACTION_NOP:
		break;
	case ACTION_CREATE:
		control_create(control);
		break;
	case ACTION_START:
		control_start(control);
		break;
	case ACTION_PROBE:
		control_probe(control);
		break;
	case ACTION_UNPROBE:
		prober_free(steal(control->prober));
		break;
	case ACTION_HALT:
		prober_free(steal(control->prober));
		control_halt(control);
		break;
	case ACTION_END:
		prober_free(steal(control->prober));
		return control_end(control);
	case ACTION_FREE:
		destroy(control);
		return false;
	}
	return true;
}

/* Notes in a failed instance's reason that its container was removed. A forced removal kills the
 * process first, so the instance may fail before the removal is reported. */
static void add_loss(struct control *control, const char *reason)
{
	_cleanup_free_ char *both = xasprintf("%s: %s", reason, control->fact->reason);

	control->fact->lost = true;
	facts_explain(control->agentd->facts, control->fact, INSTANCE_FAILED,
		      (struct instance_reason){ both, NULL, control->fact->hint }, NULL);
}

bool control_explain(struct control *control, enum event event, struct instance_reason reason)
{
	struct instance *fact = control->fact;
	struct agentd *agentd = control->agentd;
	enum instance_state state = (enum instance_state)fact->state;
	struct move move = states_move(state, event);
	const struct log_about about = { .ns = fact->ns,
					 .deploy = fact->deploy,
					 .instance = fact->id,
					 .message_id = MESSAGE_TRANSITION,
					 .epoch = (uint64_t)fact->epoch };

	deferred_schedule(agentd->changed);
	if (fact->finished && move.action == ACTION_START) {
		move = (struct move){ INSTANCE_READY, ACTION_NOP };
		reason = (struct instance_reason){ .text = fact->job ? NULL : REASON_FINISHED };
	}
	/* A job stays ready while its container is created again. */
	if (fact->finished && control->order && state == INSTANCE_READY &&
	    (event == EVENT_ORDERED || event == EVENT_CREATED))
		move.action = ACTION_CREATE;
	if (fact->retiring && move.next == INSTANCE_DRAINING)
		reason = (struct instance_reason){
			.text = "it is replaced, and may finish its work within its grace period"
		};
	/* A start that a deploy requests does not count as a restart. */
	if (move.next == INSTANCE_STOPPED || move.action == ACTION_START)
		free(steal(fact->started));
	if (move.next != state) {
		/* The fact keeps the failure reason after the container has been removed. */
		if (move.next == INSTANCE_GONE && !reason.text && !fact->retiring)
			reason = (struct instance_reason){ fact->reason, fact->cause, fact->hint };
		log_write(move.next == INSTANCE_FAILED ? LOG_WARNING : LOG_INFO, &about,
			  "%s: %s → %s (%s)%s%s", fact->id, instance_state_names[state],
			  instance_state_names[move.next], event_names[event],
			  reason.text ? ": " : "", reason.text ? reason.text : "");
		fact->lost = event == EVENT_LOST;
		facts_explain(agentd->facts, fact, move.next, reason, control->subscriber);
		if (move.next == INSTANCE_READY)
			control_allow_restarts(control);
		if (move.next == INSTANCE_STOPPED) {
			records_set_restart(agentd->records, fact->id, false);
			secrets_close(agentd, fact->id);
		}
	}
	if (event == EVENT_LOST && state == INSTANCE_FAILED && reason.text && fact->reason)
		add_loss(control, reason.text);
	return act(control, move.action);
}

bool control_event(struct control *control, enum event event, const char *reason)
{
	const char *hint = event == EVENT_REFUSED ? engine_disk_hint(reason) : NULL;

	return control_explain(control, event, (struct instance_reason){ reason, NULL, hint });
}

static void on_last_output(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;
	enum event event = control->verdict;
	_cleanup_free_ char *reason = steal(control->verdict_reason);
	_cleanup_(excerpt_freep) struct excerpt *output = control_excerpt(control, answer);

	control->request = NULL;
	control->verdict = EVENT_COUNT;
	if (output) {
		char *more = xasprintf("%s; its last output: %s", reason, output->summary);

		free(reason);
		reason = more;
	}
	if (control_explain(control, event,
			    (struct instance_reason){ reason, control->verdict_cause, NULL }))
		control_next(control);
}

bool control_verdict(struct control *control, enum event event, struct instance_reason reason)
{
	if (control->verdict != EVENT_COUNT)
		return true;
	/* Stop routing traffic to the instance while its output is fetched. */
	if (control->fact->state == INSTANCE_READY && !control_explain(control, EVENT_DIED, reason))
		return false;
	if (control_is_busy(control) || !control->container || !control->agentd->engine->up)
		return control_explain(control, event, reason);
	/* An exited instance must not become ready in the meantime. */
	prober_free(steal(control->prober));
	control->verdict = event;
	control->verdict_reason = xstrdup(reason.text);
	control->verdict_cause = reason.cause;
	control_last_output(control, on_last_output, &control->request);
	return true;
}

/* Inspects the container after the restart delay. agentd then starts the container, unless it has a
 * restart policy in the engine. */
static void on_restart(void *userdata)
{
	struct control *control = userdata;
	bool awaited = control->fact->state == INSTANCE_UNREADY || control->confirming ||
		       (control->fact->state == INSTANCE_STARTING && control->start_wanted);

	if (!awaited || control->want != WANT_RUN)
		return;
	control->restart_due = true;
	control_inspect(control);
}

/* Counts each restart of the process once, regardless of what caused it. The engine's own count
 * omits restarts by agentd and is reset by every explicit start. Returns true if the process was
 * restarted since this or an earlier agentd process last saw it running. */
static bool count_restarts(struct control *control, const struct container_seen *seen)
{
	struct instance *fact = control->fact;
	int64_t more = seen->instance->restarts - control->counted;
	bool restarted = fact->started != NULL;

	if (!seen->running)
		return false;
	control->counted = seen->instance->restarts;
	if (streq(fact->started, seen->started_at))
		return false;
	more = MAX2(more, (int64_t)restarted);
	fact->restarts += more;
	fact->unhealthy = false;
	control_restarted(control, more);
	free(fact->started);
	fact->started = xstrdup(seen->started_at);
	facts_touch(control->agentd->facts, fact);
	return restarted;
}

/* Updates the fact from an inspection; returns true if the process was restarted since the previous
 * inspection. */
static bool take_seen(struct control *control, struct container_seen *seen)
{
	struct instance *fact = control->fact, *now = seen->instance;
	bool changed = false;

	control_set_container(control, seen->id);
	control->engine_restarts = seen->engine_restarts;
	/* A failed instance keeps its state. */
	if (states_is_end((enum instance_state)fact->state))
		return false;
	/* A stopped container has no address; the fact keeps the last known address. */
	if (now->address && !streq(fact->address, now->address)) {
		free(fact->address);
		fact->address = steal(now->address);
		changed = true;
	}
	if (now->digest && !streq(fact->digest, now->digest)) {
		free(fact->digest);
		fact->digest = steal(now->digest);
		changed = true;
	}
	control_describe(control, seen->service, NULL);
	if (changed)
		facts_touch(control->agentd->facts, fact);
	return count_restarts(control, seen);
}

static bool apply_running(struct control *control, const struct container_seen *seen,
			  bool restarted)
{
	bool new_process =
		control->started_at ? !streq(control->started_at, seen->started_at) : restarted;
	enum instance_state state = (enum instance_state)control->fact->state;

	/* Has the gateways hold requests for a process that the engine has started again during its
	 * outage. An instance that is unready already would otherwise not be marked as returning.
	 */
	if (new_process && control->events == EVENTS_MISSED)
		control_expect_return(control);
	control->events = EVENTS_SEEN;
	if (control->fact->finished) {
		control_set_finished(control, false);
		new_process = true;
	}
	if (new_process)
		control_forget_causes(control);
	free(control->started_at);
	control->started_at = xstrdup(seen->started_at);
	if (!control->started_usec || new_process)
		control->started_usec = boot_now_usec();
	if (state == INSTANCE_PULLING || state == INSTANCE_CREATED)
		return control_event(control, EVENT_STARTED, NULL);
	if (new_process && state == INSTANCE_STARTING && control->service &&
	    control->service->ready && control->service->ready->restart)
		return control_event(control, EVENT_STARTED, NULL);
	if (new_process)
		return control_explain(control, EVENT_RESTARTED, restart_reason);
	if (!control->prober &&
	    (state == INSTANCE_STARTING || state == INSTANCE_READY || state == INSTANCE_UNREADY))
		control_probe(control);
	if (state == INSTANCE_READY)
		control_allow_restarts(control);
	return true;
}

/* The engine never restarts a container that was stopped externally, regardless of its restart
 * policy. */
static bool left_ended(struct control *control, int64_t exit_code)
{
	_cleanup_free_ char *ended = control_exit_text(control, exit_code);
	_cleanup_free_ char *reason = xasprintf("%s, and the engine will not restart it", ended);

	return control_explain(control, EVENT_ENDED,
			       (struct instance_reason){ reason, INSTANCE_EXITED, NULL });
}

static bool predates_boot(const char *time)
{
	uint64_t usec;

	return time && time_parse(time, &usec) == 0 && usec + boot_now_usec() < time_now_usec();
}

static void finish(struct control *control, int64_t exit_code)
{
	struct instance *fact = control->fact;

	control_set_finished(control, true);
	if (!exit_code)
		return;
	fact->exit_code = exit_code;
	free(fact->reason);
	fact->reason = xasprintf("its process exited with %lld, which its deploy has accepted",
				 (long long)exit_code);
}

/* Whether a restart of the engine has stopped the process. After a crash, dockerd records its own
 * stop like an operator's, and then does not apply `unless-stopped`. */
static bool is_engine_stop(const struct control *control)
{
	return control->events == EVENTS_MISSED && control->agentd->engine->stops_containers;
}

static bool apply_ended(struct control *control, const struct container_seen *seen)
{
	bool confirmed = control->restart_due && control->confirming;
	bool due = control->restart_due && !confirmed && control->fact->state == INSTANCE_UNREADY;
	/* The freezer starts a container again that it has stopped. */
	bool left = !seen->restarting && !freezer_knows(control->agentd->freezer, seen->id);
	bool may_finish = control->service && control->service->may_finish;

	control->restart_due = false;
	control_oom_flag(control, seen->oom, seen->exit_code);
	/* The shutdown may have stopped the process. */
	if (control->events == EVENTS_UNKNOWN && predates_boot(seen->started_at))
		control->events = EVENTS_MISSED;
	if (control_is_finishing(control, seen->exit_code)) {
		if (!confirmed)
			return control_died(control, seen->exit_code);
		finish(control, seen->exit_code);
		return true;
	}
	if (due && (!seen->engine_restarts || (left && (may_finish || is_engine_stop(control))))) {
		control_start(control);
		return true;
	}
	/* The engine has started a process that agentd has never seen running, and tries again. */
	if (seen->restarting && !control->started_at && control->fact->started &&
	    !streq(control->fact->started, seen->started_at) &&
	    control->fact->state == INSTANCE_READY)
		control_explain(control, EVENT_DIED, restart_reason);
	if (due && left)
		return left_ended(control, seen->instance->exit_code);
	return control_died(control, seen->instance->exit_code);
}

/* Automatic restarts, by the engine or by agentd, are enabled only for an instance that has been
 * ready. */
static bool was_ready(const struct control *control, const struct container_seen *seen)
{
	return seen->engine_restarts ||
	       records_restart(control->agentd->records, control->fact->id);
}

/* Makes a failed instance unready if an operator or a restarted dockerd has started it again. */
static void mark_restarted(struct control *control, const struct container_seen *seen)
{
	if (control->fact->state != INSTANCE_FAILED || !seen->running ||
	    !was_ready(control, seen) || control->want != WANT_RUN || control->halt_wanted)
		return;
	facts_state(control->agentd->facts, control->fact, INSTANCE_UNREADY, STARTED_OUTSIDE, NULL);
}

/* Returns false if the control was freed. */
static bool apply_inspection(struct control *control, struct container_seen *seen)
{
	bool restarted;

	control->ended = !seen->running && !seen->restarting;
	control->process = control->ended ? PROCESS_ENDED : PROCESS_RUNS;
	if (control->fact->job && control->fact->finished) {
		control_job_inspected(control, seen);
		return true;
	}
	if (control_is_barred(control)) {
		take_seen(control, seen);
		return control_hold(control, seen);
	}
	mark_restarted(control, seen);
	restarted = take_seen(control, seen);
	control_continue_restart(control, restarted);
	/* The previous agentd process exited before it stored the state `ready`. Mark the instance
	 * unready, so that a slow probe or a restart does not make it fail. */
	if (!control->started_at && was_ready(control, seen) &&
	    control->fact->state == INSTANCE_STARTING)
		facts_state(control->agentd->facts, control->fact, INSTANCE_UNREADY,
			    "it was ready before agentd was restarted", NULL);
	/* When dockerd starts, it starts every container whose restart policy is `always`. */
	if (seen->running && control->fact->state == INSTANCE_STOPPED && !control->start_wanted) {
		control->want = MAX2(control->want, WANT_STOP);
		return control_event(control, EVENT_RESTARTED, STARTED_OUTSIDE);
	}
	if (control->want != WANT_RUN || control->start_wanted)
		return true;
	if (seen->running) {
		control->restart_due = false;
		return apply_running(control, seen, restarted);
	}
	if (!seen->created)
		return apply_ended(control, seen);
	if (!control->order)
		return true;
	return control_event(
		control, control->fact->state == INSTANCE_PULLING ? EVENT_CREATED : EVENT_ORDERED,
		NULL);
}

void control_forget_container(struct control *control)
{
	free(steal(control->container));
	free(steal(control->fact->container));
	records_remove(control->agentd->records, control->fact->id);
}

/* A container that was never started can be created again. */
static void lost(struct control *control)
{
	if (control_job_recreate(control))
		return;
	control_forget_container(control);
	if (control_event(control, EVENT_LOST, REASON_MISSING) && control->order)
		control_event(control, EVENT_ORDERED, NULL);
}

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;
	_cleanup_(container_clear) struct container_seen seen = { 0 };
	bool alive = true;

	control->request = NULL;
	if (answer->status == 404) {
		lost(control);
		return;
	}
	if (!engine_ok(answer)) {
		if (answer->status)
			log_warning("cannot inspect %s: %s", control->fact->id, answer->message);
		return;
	}
	control->inspected = control->inspections;
	deferred_schedule(control->agentd->changed);
	container_read(answer->json, control->agentd->config->network, &seen);
	if (seen.id && seen.instance && streq(seen.instance->id, control->fact->id)) {
		image_data_read(control->agentd, control->fact, answer->json);
		control_take_pid(control, answer->json);
		alive = apply_inspection(control, &seen);
	}
	if (alive)
		control_next(control);
}

/* Uses a new connection, which dockerd refuses during its shutdown. On an open one, a container
 * that the shutdown has stopped would look like one that an operator has stopped. */
uint64_t control_inspect(struct control *control)
{
	const struct http_options options = { .method = "GET",
					      .timeout_usec = ENGINE_USEC,
					      .max = ENGINE_ANSWER_MAX,
					      .userdata = control };
	_cleanup_free_ char *path = NULL;

	if (control_is_busy(control) || !control->container) {
		control->inspect_again = control->container != NULL;
		return control->inspections + 1;
	}
	control->inspect_again = false;
	control->inspections++;
	path = xasprintf("/containers/%s/json", control->container);
	engine_http(control->agentd->engine, path, &options, on_inspected, &control->request);
	return control->inspections;
}

static void set_subscriber(struct control *control, const char *deploy)
{
	free(control->subscriber);
	control->subscriber = xstrdup(deploy);
}

void control_take_order(struct control *control, struct agent_start *order)
{
	agent_start_free(control->order);
	control->order = order;
	control->uptime_usec = order->uptime;
	control_describe_order(control, order);
	if (!control->mounts)
		control->mounts = mounts_names(control->agentd, order->command.ns, order->service,
					       VOLUME_SET(order));
}

void control_order(struct control *control, const struct agent_start *order)
{
	set_subscriber(control, order->command.deploy);
	if (!control->order &&
	    (control->fact->state == INSTANCE_PULLING || control->fact->state == INSTANCE_CREATED))
		control_take_order(control, codec_copy(&agent_start_schema, order));
	if (!control_is_busy(control))
		control_event(control, EVENT_ORDERED, NULL);
}

static enum want want_after(enum want want, enum event event)
{
	if (event == EVENT_REMOVE || want == WANT_REMOVE)
		return WANT_REMOVE;
	if (event == EVENT_STOP)
		return WANT_STOP;
	return event == EVENT_RESUME ? WANT_RUN : want;
}

bool control_command(struct control *control, enum event event, int64_t grace_ms,
		     const char *subscriber)
{
	if (subscriber)
		set_subscriber(control, subscriber);
	/* An instance that is being removed is not resumed. */
	if (event == EVENT_RESUME && control->want == WANT_REMOVE)
		return true;
	/* A deploy removes its own instances only if it has failed. */
	control->aborted |= event == EVENT_REMOVE && streq(subscriber, control->fact->deploy);
	records_set_flag(control->agentd->records, control->fact->id, RECORD_RESUMED,
			 event == EVENT_RESUME);
	control->want = want_after(control->want, event);
	if (control->want != WANT_RUN)
		control->start_wanted = false;
	/* Only a resume cancels the pending stop of a failed instance's process. */
	if (event == EVENT_RESUME && !control_is_barred(control))
		control->halt_wanted = false;
	/* A shortened grace period does not apply to the next stop of a resumed instance. */
	if (grace_ms >= 0 || event == EVENT_RESUME)
		control->grace_ms = grace_ms;
	if (grace_ms == 0 && (event == EVENT_STOP || event == EVENT_REMOVE))
		control_end_grace(control);
	return control_event(control, event, NULL);
}

bool control_is_out_of_service(const struct control *control)
{
	return control && control->want != WANT_REMOVE &&
	       (control->fact->state == INSTANCE_STOPPED ||
		control->fact->state == INSTANCE_DRAINING);
}

void control_resume(struct control *control)
{
	if (control_is_out_of_service(control))
		control_command(control, EVENT_RESUME, -1, NULL);
}

void control_next(struct control *control)
{
	if (control_is_busy(control))
		return;
	/* No other request shows whether a stopped container has been started again. */
	if (control->inspect_again && control->want != WANT_REMOVE && control_is_barred(control))
		control_inspect(control);
	else if (control->want != WANT_RUN)
		control_end(control);
	else if (control->halt_wanted)
		control_halt(control);
	else if (control->start_wanted)
		control_start(control);
	else if (control->inspect_again)
		control_inspect(control);
}

void control_continue(struct control *control)
{
	/* The engine's events may have been missed. */
	control->own_start = false;
	control->process = PROCESS_UNKNOWN;
	if (control_is_busy(control)) {
		/* Inspects afterwards, because the pending answer may predate a missed exit. */
		control->inspect_again |= control->container != NULL;
		return;
	}
	control->ending = false;
	control->inspect_again |= control->container && control_is_barred(control);
	if (control->want != WANT_RUN || control->start_wanted || control->halt_wanted)
		control_next(control);
	else if (control->container)
		control_inspect(control);
	else if (control->order)
		control_event(control, EVENT_ORDERED, NULL);
}
