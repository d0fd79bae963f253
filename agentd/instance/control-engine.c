/* Control engine: sends the engine requests for instance control, one at a time, and turns each
 * answer into an event. An unanswered request causes no event; control_continue resumes the work
 * when the engine is reachable again. */
#include "agentd/instance/instance.h"
#include "agentd/agentd.h"
#include "agentd/output/kept.h"

#define DEFAULT_GRACE_MS 10000
#define LAST_OUTPUT_USEC (2 * 1000000ull)
#define START_REFUSALS_MAX 8 /* about 25 s with the restart backoff */

static const char *const policies[] = {
	[RESTART_UNLESS_STOPPED] = "unless-stopped",
	[RESTART_ALWAYS] = "always",
	[RESTART_ON_FAILURE] = "on-failure",
	[RESTART_NO] = "no",
};

static void refuse(struct control *control, const char *what, const char *why)
{
	_cleanup_free_ char *reason = xasprintf("%s: %s", what, why);

	if (control_event(control, EVENT_REFUSED, reason))
		control_next(control);
}

static bool is_unanswered(const struct engine_answer *answer)
{
	return answer->error < 0;
}

/* Retries the start of an instance that was ready before. The engine's refusal may be temporary:
 * the engine may be overloaded, or may still hold a port for a container that has just exited.
 * Without the retry, a failed deploy could leave the committed instance stopped. A pool may be
 * mounted at any time. */
static bool start_later(struct control *control, const char *message)
{
	_cleanup_free_ char *reason = NULL;
	uint64_t delay;

	if (control->fact->state != INSTANCE_UNREADY || control->want != WANT_RUN ||
	    (control->refusals >= START_REFUSALS_MAX &&
	     !marks_any(control->agentd, MARK_POOL, control->mounts)))
		return false;
	reason = xasprintf("the engine cannot start the container: %s; retrying", message);
	if (!streq(control->fact->reason, reason)) {
		log_warning("%s: %s", control->fact->id, reason);
		facts_state(control->agentd->facts, control->fact, INSTANCE_UNREADY, reason,
			    control->subscriber);
	}
	delay = schedule_restart(&control->refusals, 0);
	control->start_wanted = true;
	control->start_after = boot_now_usec() + delay;
	timer_arm(control->restart, delay);
	return true;
}

static void forget_refusals(struct control *control)
{
	control->refusals = 0;
	control->start_after = 0;
}

static void on_started(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;

	control->request = NULL;
	/* 304: the container is already running. */
	if (!engine_ok(answer) || answer->status == 304)
		control->own_start = false;
	if (is_unanswered(answer))
		return;
	control->start_wanted = false;
	if (engine_ok(answer) && !control->halt_wanted)
		records_set_flag(control->agentd->records, control->fact->id, RECORD_RESTARTING,
				 false);
	if (!engine_ok(answer)) {
		const char *why = expand_hide(control->service, answer->message);

		if (!start_later(control, why))
			refuse(control, "the engine cannot start the container", why);
		return;
	}
	control->events = EVENTS_SEEN;
	forget_refusals(control);
	agent_start_free(steal(control->order));
	if (control->want == WANT_RUN)
		control_inspect(control);
	else
		control_next(control);
}

/* An instance holds its host ports until its container has stopped, even while the stop
 * is delayed by the engine or, after a restart of agentd, by the wait for the deploy. */
static bool is_holding(const struct control *control)
{
	if (control->saving && control->ended)
		return false;
	if (control->halt_wanted ||
	    (control->want != WANT_RUN && (control->ending || control_is_busy(control))))
		return true;
	return control->fact->state == INSTANCE_DRAINING && control->container && !control->ended;
}

static bool may_run(const struct control *control)
{
	enum instance_state state = (enum instance_state)control->fact->state;

	return (state == INSTANCE_STARTING || state == INSTANCE_READY ||
		state == INSTANCE_UNREADY) &&
	       control->container && !control->ended &&
	       (!control->start_wanted || control_is_busy(control));
}

/* A previously ready instance waits until any conflicting instance has stopped, because a deploy
 * may resume the old instance without first removing the candidate. A new instance does not wait;
 * the engine refuses to start it, and the deploy receives the reason. */
static bool is_blocked(const struct control *control)
{
	const struct map *all = &control->agentd->controls;
	bool was_ready = control->fact->state == INSTANCE_UNREADY;

	for (struct map_item *i = NULL; (i = map_next(all, i));) {
		const struct control *other = i->value;

		if (other != control && (is_holding(other) || (was_ready && may_run(other))) &&
		    conflicts_port(control->service, other->service))
			return true;
	}
	return false;
}

static void on_ownership(int error, const char *reason, void *userdata)
{
	struct control *control = userdata;

	ownership_free(steal(control->ownership));
	control->volumes_owned = error == 0;
	if (error == -EAGAIN)
		return;
	if (error < 0) {
		control->start_wanted = false;
		if (!control_event(control, EVENT_REFUSED, reason))
			return;
	}
	control_next(control);
}

/* Returns true if the first start has to wait until the volumes' owner and mode are set. */
static bool begin_ownership(struct control *control)
{
	const struct agent_start *order = control->order;

	if (!order || control->volumes_owned)
		return false;
	ownership_free(control->ownership);
	control->ownership =
		ownership_new(control->agentd, control->container, order->service,
			      VOLUME_SET(order), &control->request, on_ownership, control);
	return control->ownership;
}

static void on_announced(void *userdata)
{
	struct control *control = userdata;

	if (control->start_wanted)
		control_next(control);
}

/* A container keeps its address, so only its first start needs an announcement. */
static void announce(struct control *control)
{
	if (control->order && control->fact->address && !control->announcement &&
	    !control->fact->finished)
		control->announcement = announce_new(control->agentd, &control->order->command,
						     control->fact->id, on_announced, control);
}

bool control_is_deploying(const struct control *control)
{
	return locks_held(locks_get(&control->agentd->locks, control->fact->ns),
			  control->fact->deploy, boot_now_usec());
}

/* Once the lock has ended, the source of an uncommitted copy may be in use again. */
bool control_bar_start(struct control *control)
{
	const struct volume_copy *copy =
		mounts_barring(control->agentd, control->mounts,
			       control_is_deploying(control) ? control->fact->deploy : NULL);
	_cleanup_free_ char *reason = NULL, *hint = NULL;

	control->verified |= control->order && control_is_deploying(control);
	if (!copy || !settling_is_final(copy))
		return copy || control->outdated ||
		       freezer_holds(control->agentd->freezer, control->mounts) ||
		       (!control->verified &&
			marks_any(control->agentd, MARK_GUARDED, control->mounts));
	reason = mounts_reason(control->agentd, copy);
	hint = mounts_hint(copy);
	control->start_wanted = false;
	control_explain(control, EVENT_REFUSED, (struct instance_reason){ reason, NULL, hint });
	return true;
}

/* A candidate can take writes before the commit, through a published port or from a queue. Returns
 * false after failing the instance. */
static bool use_copies(struct control *control)
{
	int r = mounts_use(control->agentd, control->mounts);

	if (r < 0)
		refuse(control, "cannot store the state of its volume", strerror(-r));
	return r == 0;
}

void control_ask_start(struct control *control, engine_fn fn)
{
	/* While dockerd shuts down, it still serves its open connections. A container that is
	 * started through one of them may never start again. */
	const struct http_options options = { .method = "POST",
					      .fresh = true,
					      .timeout_usec = ENGINE_USEC,
					      .max = ENGINE_ANSWER_MAX,
					      .userdata = control };
	_cleanup_free_ char *path = xasprintf("/containers/%s/start", control->container);

	control->process = PROCESS_UNKNOWN;
	engine_http(control->agentd->engine, path, &options, fn, &control->request);
}

/* Whether the instance counts as finished without a start of its process. */
static bool stays_idle(const struct control *control)
{
	return control->fact->job || (control->order && control->order->finished);
}

void control_start(struct control *control)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (control->fact->finished)
		return;
	control->start_wanted = true;
	announce(control);
	if (control_is_busy(control) || !control->container || !control->agentd->engine->up ||
	    control->agentd->daemon->stopping || boot_now_usec() < control->start_after ||
	    control_bar_start(control) || (!stays_idle(control) && !writers_admit(control)) ||
	    is_blocked(control) || !announce_is_done(control->announcement) ||
	    !filter_ensure(control->agentd->filter))
		return;
	if (secrets_open_again(control->agentd, control->fact->id, control->service, &failure) <
	    0) {
		control->start_wanted = false;
		control_event(control, EVENT_REFUSED, failure.message);
		return;
	}
	if (begin_ownership(control) || inheritance_record(control))
		return;
	if (stays_idle(control)) {
		control_job_prepared(control);
		return;
	}
	if (!use_copies(control))
		return;
	/* Clear the state of the previous run. */
	free(steal(control->started_at));
	control_forget_causes(control);
	control->ending = control->ended = false;
	control->confirming = control->signalled = false;
	if (!control->first_start_usec)
		control->first_start_usec = boot_now_usec();
	control->own_start = true;
	control_ask_start(control, on_started);
}

static void on_policy(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;

	control->policy = NULL;
	control->engine_restarts = engine_ok(answer);
	if (is_unanswered(answer))
		return;
	if (control_is_barred(control))
		control_inspect(control);
	records_set_restart(control->agentd->records, control->fact->id,
			    control->service->may_finish
				    ? control->want == WANT_RUN
				    : !engine_ok(answer) && control->fact->state == INSTANCE_READY);
	if (!engine_ok(answer))
		log_info("cannot set the restart policy of %s: %s; agentd will handle the "
			 "container's restarts itself",
			 control->fact->id, answer->message);
}

/* A service with secret files gets no restart policy, because only agentd can recreate the files
 * after a reboot. Under Podman no service gets one: version 4 cannot change a policy, and version 5
 * does not apply it after a reboot.
 *
 * Until its deploy ends, agentd restarts every instance itself. The engine runs a helper program to
 * change a policy, which would slow down the traffic switch. The same holds until its copies are
 * live, because the engine would start the container at boot even if the move has been given up,
 * and for a marked copy.
 *
 * The engine restarts a service that may finish only after a failure. agentd starts it after an
 * exit with 0 that a stop has caused. */
void control_allow_restarts(struct control *control)
{
	const struct instance *fact = control->fact;
	enum restart_policy policy =
		control->service ? (enum restart_policy)control->service->restart : RESTART_NO;
	_cleanup_free_ char *path = NULL;
	_cleanup_json_ json_t *body = NULL;

	if (!control->service || fact->finished)
		return;
	if (control->service->may_finish) {
		records_set_restart(control->agentd->records, fact->id, true);
		policy = policy == RESTART_NO ? RESTART_NO : RESTART_ON_FAILURE;
	}
	if (policy == RESTART_NO || control_is_barred(control))
		return;
	if (control->engine_restarts || control->policy)
		return;
	if (secrets_in_files(control->service) || control->agentd->engine->podman ||
	    control_is_deploying(control) ||
	    mounts_barring(control->agentd, control->mounts, NULL) ||
	    marks_any(control->agentd, MARK_GUARDED, control->mounts) ||
	    marks_any(control->agentd, MARK_POOL, control->mounts)) {
		records_set_restart(control->agentd->records, fact->id, true);
		return;
	}
	if (!control->container || !control->agentd->engine->up)
		return;
	path = xasprintf("/containers/%s/update", control->container);
	body = json_pack("{s:{s:s}}", "RestartPolicy", "Name", policies[policy]);
	engine_ask(control->agentd->engine, "POST", path, body, ENGINE_USEC, on_policy, control,
		   &control->policy);
}

static const char name_taken[] = "cannot create its container";

static void refuse_foreign(struct control *control)
{
	const char *hint = "remove or rename it, then " NEXT_DEPLOY;
	_cleanup_free_ char *reason =
		xasprintf("%s: a container that agentd did not create has the same name; %s",
			  name_taken, hint);

	if (control_explain(control, EVENT_REFUSED, (struct instance_reason){ reason, NULL, hint }))
		control_next(control);
}

/* An existing container with this name belongs to agentd if an earlier request may have created
 * it. */
static void on_found(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;
	struct agentd *agentd = control->agentd;
	_cleanup_(container_clear) struct container_seen seen = { 0 };
	bool ours;

	control->request = NULL;
	if (is_unanswered(answer))
		return;
	if (!engine_ok(answer)) {
		refuse(control, name_taken, answer->message);
		return;
	}
	container_read(answer->json, agentd->config->network, &seen);
	ours = records_owner(agentd->records, &seen, agentd->config->daemon.machine);
	if (ours)
		control_set_container(control, seen.id);
	else
		records_remove(agentd->records, control->fact->id);
	if (!ours)
		refuse_foreign(control);
	else if (control->want == WANT_RUN)
		control_inspect(control);
	else
		control_next(control);
}

static void find(struct control *control)
{
	_cleanup_free_ char *path = xasprintf("/containers/%s/json", control->fact->id);

	engine_ask(control->agentd->engine, "GET", path, NULL, ENGINE_USEC, on_found, control,
		   &control->request);
}

static void on_created(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;
	const char *id = json_string_value(json_object_get(answer->json, "Id"));

	control->request = NULL;
	if (is_unanswered(answer)) {
		/* The engine may have created the container anyway. */
		records_set_uncertain(control->agentd->records, control->fact->id);
		return;
	}
	if (engine_name_taken(answer)) {
		find(control);
		return;
	}
	if (!engine_ok(answer) || !id) {
		records_remove(control->agentd->records, control->fact->id);
		refuse(control, "the engine cannot create the container", answer->message);
		return;
	}
	control_set_container(control, id);
	if (control->want != WANT_RUN)
		control_next(control);
	else if (control->unsaved < 0)
		refuse(control, "cannot save the start request", strerror(-control->unsaved));
	else
		control_event(control, EVENT_CREATED, NULL);
}

/* Reuses the address of an instance whose container was lost. Returns false if no address is
 * free. */
static bool assign_address(struct control *control)
{
	struct network *network = &control->agentd->network;
	struct instance *fact = control->fact;

	if (!service_has_address(control->order->service) ||
	    address_is_on(network->address, fact->address))
		return true;
	announce_free(steal(control->announcement));
	free(fact->address);
	fact->address = network_assign_address(network);
	facts_touch(control->agentd->facts, fact);
	return fact->address != NULL;
}

static void ask_create(struct control *control, const json_t *image)
{
	struct agentd *agentd = control->agentd;
	struct creation creation = { .name = control->fact->id,
				     .start = control->order,
				     .image = image };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *path = xasprintf("/containers/create?name=%s", control->fact->id);
	_cleanup_json_ json_t *body = NULL;

	if (!assign_address(control)) {
		control_event(control, EVENT_REFUSED, network_full);
		return;
	}
	creation.address = control->fact->address;
	body = creation_body(agentd, &creation, &failure);
	if (!body || inheritance_mount(control, body, &failure) < 0) {
		control_event(control, EVENT_REFUSED, failure.message);
		return;
	}
	engine_ask(agentd->engine, "POST", path, body, ENGINE_USEC, on_created, control,
		   &control->request);
	/* Announce the address and save the start request while the engine creates the
	 * container. */
	announce(control);
	control->unsaved = order_save(agentd, control->order);
}

static void on_image(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;

	control->request = NULL;
	if (answer->error < 0)
		return;
	if (control->want != WANT_RUN)
		control_next(control);
	else if (!engine_ok(answer))
		refuse(control, "cannot inspect its image", answer->message);
	else
		ask_create(control, answer->json);
}

static void begin_create(struct control *control)
{
	const struct agent_start *order = control->order;
	_cleanup_free_ char *image = NULL, *path = NULL;

	if (!container_needs_image(order->service)) {
		ask_create(control, NULL);
		return;
	}
	image = http_escape(order->digest ? image_ids_local(&control->agentd->image_ids,
							    order->command.ns, order->digest)
					  : order->service->image,
			    "/:@");
	path = xasprintf("/images/%s/json", image);
	engine_ask(control->agentd->engine, "GET", path, NULL, ENGINE_USEC, on_image, control,
		   &control->request);
}

static void on_volumes(enum volume_verdict verdict, const char *reason, void *userdata)
{
	struct control *control = userdata;
	_cleanup_free_ char *hint = volume_check_hint(control->volumes);

	volume_check_free(steal(control->volumes));
	if (control->want != WANT_RUN)
		control_next(control);
	else if (verdict == VOLUMES_THERE)
		begin_create(control);
	else if (verdict == VOLUMES_MISSING)
		control_explain(control, EVENT_REFUSED,
				(struct instance_reason){ reason, NULL, hint });
}

void control_create(struct control *control)
{
	struct agentd *agentd = control->agentd;

	/* If a precondition is not met yet, control_continue or control_create resumes the creation
	 * later. */
	if (control_is_busy(control) || control->volumes || !control->order ||
	    !agentd->engine->up || !agentd->network.ready || !filter_ready(agentd->filter) ||
	    agentd->daemon->stopping)
		return;
	/* Adoption has already found the container. */
	if (control->container) {
		control_inspect(control);
		return;
	}
	control->record_wanted = !records_expect(agentd->records, control->fact->id);
	if (control->record_wanted || inheritance_compare(control))
		return;
	control->volumes =
		volume_check_new(agentd, control->order->command.ns, control->order->service,
				 VOLUME_SET(control->order), on_volumes, control);
	if (!control->volumes)
		begin_create(control);
}

static int64_t grace_s(const struct control *control)
{
	int64_t ms = control->grace_ms;

	if (ms < 0)
		ms = control->service ? (int64_t)(control->service->stop_grace / 1000)
				      : DEFAULT_GRACE_MS;
	return (ms + 999) / 1000;
}

static void ask_stop(struct control *control, engine_fn fn)
{
	int64_t seconds = control->hangs ? 1 : grace_s(control);
	_cleanup_free_ char *path =
		xasprintf("/containers/%s/stop?t=%lld", control->container, (long long)seconds);

	control->process = PROCESS_UNKNOWN;
	control->hangs = false;
	control->in_grace = seconds > 0;
	/* Podman may report the stop only after the run has been judged. */
	control->signalled |= control->fact->job || control->fact->copy;
	engine_ask(control->agentd->engine, "POST", path, NULL,
		   ENGINE_USEC + (uint64_t)seconds * 1000000, fn, control, &control->request);
}

void control_end_grace(struct control *control)
{
	_cleanup_free_ char *path = NULL;

	control->retirement.until_usec = 0;
	if (!control->in_grace || !control->container)
		return;
	path = xasprintf("/containers/%s/kill", control->container);
	engine_ask_detached(control->agentd->engine, "POST", path, ENGINE_USEC);
}

static void on_halted(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;

	control->request = NULL;
	control->in_grace = false;
	deferred_schedule(control->agentd->changed);
	if (is_unanswered(answer)) {
		control->halt_wanted = true;
		return;
	}
	if (!engine_ok(answer) && answer->status != 404)
		log_warning("cannot stop failed instance %s: %s", control->fact->id,
			    answer->message);
	control_next(control);
}

/* A failed instance is kept until it is removed, but its process is stopped. */
void control_halt(struct control *control)
{
	control->halt_wanted = control->container != NULL;
	if (!control->container || !control->agentd->engine->up || control_is_busy(control))
		return;
	control->halt_wanted = false;
	ask_stop(control, on_halted);
}

static void on_removed(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;

	control->request = NULL;
	control->ending = false;
	deferred_schedule(control->agentd->changed);
	if (is_unanswered(answer))
		return;
	/* 409: a removal is already in progress, and an event will report when it completes. */
	if (engine_ok(answer) || answer->status == 404)
		control_event(control, EVENT_REMOVED, NULL);
	else if (answer->status != 409)
		log_warning("cannot remove %s: %s; retrying at the next removal request",
			    control->fact->id, answer->message);
}

static void ask_delete(struct control *control)
{
	/* v=1 removes only anonymous volumes; image-data.c decides about those that it knows. */
	_cleanup_free_ char *path =
		xasprintf("/containers/%s?force=1&v=%d", control->container,
			  !image_data_is_used(control->agentd, control->fact->id));

	engine_ask(control->agentd->engine, "DELETE", path, NULL, ENGINE_USEC, on_removed, control,
		   &control->request);
}

/* The container is removed even if its output cannot be read. */
static void on_saved(void *userdata)
{
	struct control *control = userdata;

	saving_free(steal(control->saving));
	ask_delete(control);
}

/* A replaced instance is removed after the commit, but a candidate before the old instance resumes.
 */
static void ask_remove(struct control *control)
{
	struct kept_log *log = kept_log_new(control->fact, control->container, control->service);

	if (control->aborted)
		log->kind = KEPT_ABORTED;
	else if (control->fact->state == INSTANCE_FAILED)
		log->kind = KEPT_FAILED;
	else
		log->kind = KEPT_REPLACED;
	control->saving =
		saving_new(control->agentd, log, log->kind == KEPT_ABORTED, on_saved, control);
}

static void on_stopped(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;

	control->request = NULL;
	control->ending = control->in_grace = false;
	deferred_schedule(control->agentd->changed);
	if (is_unanswered(answer))
		return;
	if (!engine_ok(answer) && answer->status != 404) {
		log_warning("cannot stop %s: %s", control->fact->id, answer->message);
		if (control->want == WANT_STOP)
			return;
	} else {
		control->ended = true;
		control->halt_wanted = false;
		forget_refusals(control);
	}
	if (control->want == WANT_REMOVE) {
		control->ending = true;
		ask_remove(control);
	} else if (control->want == WANT_STOP) {
		if (control_event(control, EVENT_STOPPED, NULL) && control_is_barred(control))
			control_inspect(control);
	} else {
		/* The instance was resumed in the meantime. */
		control_next(control);
	}
}

bool control_end(struct control *control)
{
	bool stopped = control->fact->state == INSTANCE_STOPPED;

	/* If a request is pending, its callback calls this function again. */
	if (control_is_busy(control) || control->ending || control->want == WANT_RUN)
		return true;
	if (control->want == WANT_STOP && (stopped || control->fact->state == INSTANCE_FAILED)) {
		if (control->halt_wanted)
			control_halt(control);
		return true;
	}
	volume_check_free(steal(control->volumes));
	if (!control->container)
		return control_event(
			control, control->want == WANT_STOP ? EVENT_STOPPED : EVENT_REMOVED, NULL);
	if (!control->agentd->engine->up)
		return true;
	control->ending = true;
	if (stopped)
		ask_remove(control);
	else if (!control_retire(control, (uint64_t)grace_s(control) * 1000000))
		ask_stop(control, on_stopped);
	return true;
}

void control_last_output(struct control *control, engine_fn fn, struct engine_request **ret)
{
	_cleanup_free_ char *path = xasprintf("/containers/%s/logs?stdout=1&stderr=1&tail=%d",
					      control->container, EXCERPT_READ_LINES);

	engine_ask(control->agentd->engine, "GET", path, NULL, LAST_OUTPUT_USEC, fn, control, ret);
}
