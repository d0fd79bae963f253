/* Run: executes a pre_deploy command once, in the new image, before the commit. The command appears
 * in the facts as an instance of slot INSTANCE_RUN_SLOT, so that the resolver can map the command's
 * address to its deploy. The fact stays until the container is removed, because the deploy assumes
 * that a command without a fact no longer exists. */
#include "agentd/deploy/deploy.h"
#include "agentd/agentd.h"
#include "agentd/instance/entrypoint.h"
#include "agentd/output/kept.h"

#define STOP_USEC (10 * 1000000ull)
#define CANCELLED "its deploy has ended"

struct run {
	struct runs *runs;
	struct agent_run *order;
	char *name;	 /* container name, which is also the instance id */
	char *container; /* container id */
	char *address;	 /* the container's address; NULL after the command has ended */
	enum ran_state state;
	int64_t exit_code;
	char *reason;
	char *hint;	    /* the next step with which `reason` ends, or NULL */
	bool record_wanted; /* creation waits until the name is recorded on disk */
	struct volume_check *volumes;
	struct ownership *ownership; /* kept even after the ownership change has finished */
	struct announcement *announcement;
	bool announcing; /* the container exists, and its start waits for the announcement */
	struct engine_request *request;
	struct run_output *output;
	struct entrypoint entrypoint;
	struct timer *limit;
	bool unknown; /* the engine may have created the container, or may still do so */
	bool started, ended;
	bool timed_out, oom_killed;
	bool cancelled; /* its deploy has ended or has requested its removal */
};

struct removal {
	struct runs *runs;
	char *name, *container;
	struct saving *saving;
};

static void removal_free(void *p)
{
	struct removal *removal = p;

	saving_free(removal->saving);
	free(removal->name);
	free(removal->container);
	free(removal);
}

struct runs {
	struct agentd *agentd;
	void (*relist)(struct agentd *agentd);
	struct map map;	   /* container name → struct run */
	struct map saving; /* container name → struct removal, while its output is saved */
};

struct runs *runs_new(struct agentd *agentd, void (*relist)(struct agentd *agentd))
{
	struct runs *runs = xcalloc(1, sizeof(*runs));

	runs->agentd = agentd;
	runs->relist = relist;
	return runs;
}

static void release_address(struct run *run)
{
	if (run->address)
		map_remove(&run->runs->agentd->network.commands, run->address);
	free(steal(run->address));
}

static void run_free(void *p)
{
	struct run *run = p;

	engine_cancel(run->request);
	run_output_free(run->output);
	volume_check_free(run->volumes);
	ownership_free(run->ownership);
	announce_free(run->announcement);
	timer_free(run->limit);
	entrypoint_clear(&run->entrypoint);
	agent_run_free(run->order);
	free(run->name);
	free(run->container);
	release_address(run);
	free(run->reason);
	free(run->hint);
	free(run);
}

void runs_free(struct runs *runs)
{
	if (!runs)
		return;
	map_clear(&runs->map, run_free);
	map_clear(&runs->saving, removal_free);
	free(runs);
}

/* --- facts */

void runs_publish(struct facts *facts, const struct agent_run *order, const char *container,
		  const char *address)
{
	_cleanup_free_ char *name = container_run_name(order);
	struct instance *fact = facts_get(facts, name);

	if (!fact) {
		fact = codec_new(&instance_schema);
		fact->id = xstrdup(name);
		fact->ns = xstrdup(order->command.ns);
		fact->service = xstrdup(order->service->name);
		fact->slot = INSTANCE_RUN_SLOT;
		fact->deploy = xstrdup(order->command.deploy);
		fact->epoch = order->command.epoch;
		fact->image = xstrdup(order->service->image);
		fact->digest = xstrdup(order->digest);
		fact->exit_code = -1;
		fact->internal = order->internal;
		fact->copy = order->copy;
		fact = facts_add(facts, fact);
	}
	free(fact->container);
	fact->container = xstrdup(container);
	if (address) {
		free(fact->address);
		fact->address = xstrdup(address);
	}
	facts_state(facts, fact, INSTANCE_STARTING, NULL, NULL);
}

static void publish(const struct run *run, const char *address)
{
	runs_publish(run->runs->agentd->facts, run->order, run->container, address);
}

/* Whether a `ployzctl run` still uses the container. */
static bool is_one_off(const struct runs *runs, const char *name)
{
	return map_get(&runs->agentd->attachments.one_offs, name);
}

static struct instance *fact_of(const struct runs *runs, const char *name)
{
	struct instance *fact = facts_get(runs->agentd->facts, name);

	return fact && fact->slot == INSTANCE_RUN_SLOT ? fact : NULL;
}

/* Publishes the exit and drops the address, which may soon be assigned to another container. */
static void publish_end(struct facts *facts, struct instance *fact)
{
	if (!fact || fact->state == INSTANCE_STOPPED)
		return;
	free(steal(fact->address));
	facts_state(facts, fact, INSTANCE_STOPPED, NULL, NULL);
}

/* Removes the command's record and fact. */
static void forget(const struct runs *runs, const char *name)
{
	struct instance *fact = fact_of(runs, name);

	writers_remove_command(runs->agentd, name);
	records_remove(runs->agentd->records, name);
	files_remove(runs->agentd, name);
	if (fact)
		facts_drop(runs->agentd->facts, fact);
}

/* --- completion */

/* Saves the outcome, so that the command is not repeated if agentd restarts before the deploy
 * receives the answer. */
static void record_end(const struct run *run)
{
	struct agentd *agentd = run->runs->agentd;

	locks_ran(&agentd->locks, run->order->command.ns, run->name, run->reason);
	locks_save(agentd);
}

static void on_removed(const struct engine_answer *answer, void *userdata)
{
	struct removal *removal = userdata;

	if (engine_ok(answer) || answer->status == 404)
		forget(removal->runs, removal->name);
	else if (answer->status != 409) /* 409: a removal is already in progress */
		log_warning("cannot remove the pre_deploy container %s: %s; retrying when its "
			    "deploy ends",
			    removal->name, answer->message);
	removal_free(removal);
}

static void ask_delete(struct removal *removal)
{
	_cleanup_free_ char *path = xasprintf("/containers/%s?force=1&v=1", removal->container);

	engine_ask(removal->runs->agentd->engine, "DELETE", path, NULL, ENGINE_USEC, on_removed,
		   removal, NULL);
}

static void on_saved(void *userdata)
{
	struct removal *removal = userdata;

	map_remove(&removal->runs->saving, removal->name);
	saving_free(steal(removal->saving));
	ask_delete(removal);
}

static void remove_container(struct runs *runs, const char *name, const char *container)
{
	const struct run *run = map_get(&runs->map, name);
	const struct instance *fact = fact_of(runs, name);
	struct removal *removal = NULL;
	struct kept_log *log = NULL;

	if (map_get(&runs->saving, name))
		return;
	removal = xcalloc(1, sizeof(*removal));
	removal->runs = runs;
	removal->name = xstrdup(name);
	removal->container = xstrdup(container);
	if (!run || !run->started || !fact) {
		ask_delete(removal);
		return;
	}
	log = kept_log_new(fact, container, run->order->service);
	log->kind = run->state == RAN_DONE ? KEPT_COMMAND : KEPT_ABORTED;
	removal->saving = saving_new(runs->agentd, log, true, on_saved, removal);
	map_put(&runs->saving, name, removal);
}

static void end(struct run *run, enum ran_state state, int64_t exit_code, char *reason)
{
	struct agentd *agentd = run->runs->agentd;

	timer_disarm(run->limit);
	run_output_free(steal(run->output));
	announce_free(steal(run->announcement));
	run->state = state;
	run->exit_code = exit_code;
	run->reason = reason;
	if (run->started)
		record_end(run);
	release_address(run);
	filter_touch(agentd->filter);
	if (run->ended)
		publish_end(agentd->facts, fact_of(run->runs, run->name));
	if (run->container)
		remove_container(run->runs, run->name, run->container);
	else if (!run->unknown)
		forget(run->runs, run->name);
	files_remove(agentd, run->name);
	log_info("pre_deploy of %s/%s: %s%s%s", run->order->command.ns, run->order->service->name,
		 ran_state_names[state], reason ? ": " : "", reason ? reason : "");
}

/* Returns the words that follow the failure of a command that has skipped an entry point, or "". */
static char *skipped_text(const struct run *run)
{
	if (!run->entrypoint.skipped)
		return xstrdup("");
	return xasprintf(" (the entry point `%s` was skipped; `with_entrypoint: true` keeps it)",
			 run->entrypoint.skipped);
}

static void end_with(struct run *run, int64_t code, bool oom)
{
	const struct pre_deploy *pre_deploy = run->order->service->pre_deploy;
	const char *last = run_output_last(run->output);
	_cleanup_free_ char *skipped = skipped_text(run);

	if (run->cancelled) {
		end(run, RAN_FAILED, code, xstrdup(CANCELLED));
	} else if (run->timed_out) {
		_cleanup_free_ char *limit = duration_human(pre_deploy->timeout);

		end(run, RAN_FAILED, code,
		    xasprintf("it did not finish within %s%s", limit, skipped));
	} else if (code == 0) {
		end(run, RAN_DONE, 0, NULL);
	} else {
		_cleanup_free_ char *ended =
			container_exit_text(pre_deploy->command[0], code, oom, run->order->copy,
					    run->runs->agentd->engine->podman, run->order->service);
		_cleanup_free_ char *quote = quotes_add(run->runs->agentd, run->order->command.ns,
							run->order->command.epoch, last ?: "");

		run->oom_killed = oom || (run->order->copy && code == EXIT_KILLED);
		end(run, RAN_FAILED, code,
		    xasprintf("%s%s%s%s", ended, skipped, last ? "; its last line: " : "", quote));
	}
}

static void on_exit_code(const struct engine_answer *answer, void *userdata)
{
	struct run *run = userdata;
	_cleanup_(container_clear) struct container_seen seen = { 0 };

	run->request = NULL;
	if (!engine_ok(answer)) {
		end(run, RAN_FAILED, -1,
		    xasprintf("cannot read the command's exit code: %s", answer->message));
		return;
	}
	container_read(answer->json, "", &seen);
	if (seen.exit_code < 0)
		end(run, RAN_FAILED, -1,
		    xstrdup("the engine reports no exit code for the command"));
	else
		end_with(run, seen.exit_code, seen.oom);
}

static void inspect(struct run *run, const char *container, engine_fn fn)
{
	_cleanup_free_ char *path = xasprintf("/containers/%s/json", container);

	engine_ask(run->runs->agentd->engine, "GET", path, NULL, ENGINE_USEC, fn, run,
		   &run->request);
}

/* The exit code is read when the process has ended and its output is complete. */
static void on_output(void *userdata)
{
	struct run *run = userdata;

	inspect(run, run->container, on_exit_code);
}

static void on_waited(const struct engine_answer *answer, void *userdata)
{
	struct run *run = userdata;

	run->request = NULL;
	if (answer->error < 0) {
		end(run, RAN_FAILED, -1,
		    xasprintf("cannot wait for the command: %s", answer->message));
		return;
	}
	run->ended = true;
	run_output_end(run->output);
}

static void wait_for_end(struct run *run)
{
	_cleanup_free_ char *path = xasprintf("/containers/%s/wait", run->container);

	engine_ask(run->runs->agentd->engine, "POST", path, NULL,
		   run->order->service->pre_deploy->timeout + ENGINE_USEC, on_waited, run,
		   &run->request);
}

/* The pending `wait` request reports the exit. */
static void stop(struct run *run)
{
	_cleanup_free_ char *path =
		xasprintf("/containers/%s/stop?t=%d", run->container, RUN_GRACE_S);

	engine_ask_detached(run->runs->agentd->engine, "POST", path, STOP_USEC);
}

static void on_limit(void *userdata)
{
	struct run *run = userdata;

	run->timed_out = true;
	if (run->started && !run->ended)
		stop(run);
}

/* --- start */

/* Publishes the address unless the command has already exited. */
static void on_address(const struct engine_answer *answer, void *userdata)
{
	struct run *run = userdata;
	_cleanup_(container_clear) struct container_seen seen = { 0 };

	run->request = NULL;
	if (engine_ok(answer)) {
		container_read(answer->json, run->runs->agentd->config->network, &seen);
		if (seen.running && seen.address)
			publish(run, seen.address);
	}
	wait_for_end(run);
}

static void follow(struct run *run)
{
	run->started = true;
	inspect(run, run->container, on_address);
	run->output = run_output_new(run->runs->agentd, run->order, run->container, on_output, run);
	/* The command timed out or was cancelled while it was starting. */
	if (run->timed_out || run->cancelled)
		stop(run);
}

static void on_started(const struct engine_answer *answer, void *userdata)
{
	struct run *run = userdata;
	_cleanup_free_ char *skipped = skipped_text(run);

	run->request = NULL;
	if (engine_ok(answer))
		follow(run);
	else
		end(run, RAN_FAILED, -1,
		    xasprintf("the engine cannot start the container%s: %s", skipped,
			      expand_hide(run->order->service, answer->message)));
}

static void start(struct run *run);

static void on_ownership(int error, const char *reason, void *userdata)
{
	struct run *run = userdata;

	if (error < 0)
		end(run, RAN_FAILED, -1, xstrdup(reason));
	else
		start(run);
}

static void on_announced(void *userdata)
{
	struct run *run = userdata;

	if (!run->announcing)
		return;
	run->announcing = false;
	timer_arm(run->limit, run->order->service->pre_deploy->timeout);
	start(run);
}

/* Returns false after ending the command. The sweep has failed to remove the other one. */
static bool is_only_command(struct run *run)
{
	const struct agent_command *command = &run->order->command;
	_cleanup_(conflicts_clear) struct writer writer = { 0 };
	const char *other = NULL, *volume = NULL;

	conflicts_describe(command->ns, command->epoch, run->order->service, VOLUME_SET(run->order),
			   &writer);
	other = writers_command(run->runs->agentd, &writer, command->deploy, &volume);
	if (!other)
		return true;
	run->hint = xstrdup(NEXT_DEPLOY);
	end(run, RAN_FAILED, -1,
	    xasprintf("the earlier command %s can still write to volume %s; %s", other, volume,
		      run->hint));
	return false;
}

/* Returns false after ending the run. */
static bool use_copies(struct run *run)
{
	const struct agentd *agentd = run->runs->agentd;
	_cleanup_(strv_freep) char **names = mounts_names(
		agentd, run->order->command.ns, run->order->service, VOLUME_SET(run->order));
	const int r = mounts_use_promoted(agentd, names);

	if (r < 0)
		end(run, RAN_FAILED, -1,
		    xasprintf("cannot store the state of its volume: %s", strerror(-r)));
	return r == 0;
}

/* Any answer of the engine suffices, because Podman fills the volumes before it may refuse. */
static void on_initialized(const struct engine_answer *answer, void *userdata)
{
	struct run *run = userdata;

	run->request = NULL;
	if (answer->error < 0)
		end(run, RAN_FAILED, -1, xstrdup(answer->message));
	else
		end(run, RAN_DONE, 0, NULL);
}

/* Docker fills an empty volume when it creates a container, and Podman when it initializes one. */
static void finish_creation(struct run *run)
{
	struct engine *engine = run->runs->agentd->engine;
	_cleanup_free_ char *path = xasprintf("/libpod/containers/%s/init", run->container);

	if (engine->podman)
		engine_ask(engine, "POST", path, NULL, run->order->service->pre_deploy->timeout,
			   on_initialized, run, &run->request);
	else
		end(run, RAN_DONE, 0, NULL);
}

static void start(struct run *run)
{
	_cleanup_free_ char *path = xasprintf("/containers/%s/start", run->container);
	struct filter *filter = run->runs->agentd->filter;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (run->cancelled) {
		end(run, RAN_FAILED, -1, xstrdup(CANCELLED));
		return;
	}
	if (mounts_permit(run->runs->agentd, &run->order->command, run->order->service,
			  VOLUME_SET(run->order), &failure) < 0) {
		end(run, RAN_FAILED, -1, xstrdup(failure.message));
		return;
	}
	if (run->order->create_only) {
		finish_creation(run);
		return;
	}
	if (!is_only_command(run) || !use_copies(run))
		return;
	/* The wait does not count against the command's timeout. */
	if (!announce_is_done(run->announcement)) {
		run->announcing = true;
		timer_disarm(run->limit);
		return;
	}
	if (!filter_ensure(filter)) {
		const char *problem = filter_problem(filter);

		end(run, RAN_FAILED, -1,
		    xstrdup(problem ? problem : "the packet filter is not ready yet"));
		return;
	}
	if (!run->ownership) {
		run->ownership =
			ownership_new(run->runs->agentd, run->container, run->order->service,
				      VOLUME_SET(run->order), &run->request, on_ownership, run);
		if (run->ownership)
			return;
	}
	writers_add_command(run->runs->agentd, fact_of(run->runs, run->name), run->order->service,
			    VOLUME_SET(run->order));
	engine_ask(run->runs->agentd->engine, "POST", path, NULL, ENGINE_USEC, on_started, run,
		   &run->request);
}

/* The container already exists. It is not started again if an earlier agentd process has started
 * it. */
static void on_found(const struct engine_answer *answer, void *userdata)
{
	struct run *run = userdata;
	struct agentd *agentd = run->runs->agentd;
	_cleanup_(container_clear) struct container_seen seen = { 0 };

	run->request = NULL;
	if (!engine_ok(answer)) {
		end(run, RAN_FAILED, -1,
		    xasprintf("the engine cannot inspect its container: %s", answer->message));
		return;
	}
	container_read(answer->json, agentd->config->network, &seen);
	if (!records_owner(agentd->records, &seen, agentd->config->daemon.machine)) {
		run->hint = xstrdup("remove or rename it, then " NEXT_DEPLOY);
		end(run, RAN_FAILED, -1,
		    xasprintf("a container that agentd did not create is already named %s; %s",
			      run->name, run->hint));
	} else {
		run->container = xstrdup(seen.id);
		records_created(agentd->records, run->name, seen.id);
		if (seen.created)
			start(run);
		else
			follow(run);
	}
}

static void on_created(const struct engine_answer *answer, void *userdata)
{
	struct run *run = userdata;
	struct records *records = run->runs->agentd->records;
	const char *id = json_string_value(json_object_get(answer->json, "Id"));

	run->request = NULL;
	if (answer->error < 0) {
		run->unknown = true;
		records_set_uncertain(records, run->name);
	}
	if (engine_name_taken(answer)) {
		inspect(run, run->name, on_found);
	} else if (!engine_ok(answer) || !id) {
		end(run, RAN_FAILED, -1,
		    xasprintf("the engine cannot create the container: %s", answer->message));
	} else {
		run->container = xstrdup(id);
		records_created(records, run->name, id);
		start(run);
	}
}

/* Takes the address in the fact, which an earlier agentd process may have given to the container,
 * or else a free one. Returns false if no address is free. */
static bool assign_address(struct run *run)
{
	struct agentd *agentd = run->runs->agentd;
	const struct instance *fact = fact_of(run->runs, run->name);

	run->address = fact && address_is_on(agentd->network.address, fact->address)
			       ? xstrdup(fact->address)
			       : network_assign_address(&agentd->network);
	if (!run->address)
		return false;
	map_put(&agentd->network.commands, run->address, run->order);
	publish(run, run->address);
	run->announcement =
		announce_new(agentd, &run->order->command, run->name, on_announced, run);
	return true;
}

static void create(struct run *run)
{
	struct agentd *agentd = run->runs->agentd;
	struct creation creation = { .name = run->name, .run = run->order };
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *path = xasprintf("/containers/create?name=%s", run->name);
	_cleanup_json_ json_t *body = NULL;

	if (run->cancelled) {
		end(run, RAN_FAILED, -1, xstrdup(CANCELLED));
		return;
	}
	if (!run->address && service_has_address(run->order->service) && !assign_address(run)) {
		end(run, RAN_FAILED, -1, xstrdup(network_full));
		return;
	}
	creation.address = run->address;
	body = creation_body(agentd, &creation, &failure);
	if (!body) {
		end(run, RAN_FAILED, -1, xstrdup(failure.message));
		return;
	}
	/* Podman also applies this timeout to a forced removal. */
	json_object_set_new(body, "StopTimeout", json_integer(RUN_GRACE_S));
	timer_arm(run->limit, run->order->service->pre_deploy->timeout);
	engine_ask(agentd->engine, "POST", path, body, ENGINE_USEC, on_created, run, &run->request);
	entrypoint_find(&run->entrypoint, agentd->engine, run->order->service, body);
}

static void on_volumes(enum volume_verdict verdict, const char *reason, void *userdata)
{
	struct run *run = userdata;

	run->hint = volume_check_hint(run->volumes);
	volume_check_free(steal(run->volumes));
	if (verdict == VOLUMES_THERE)
		create(run);
	else
		end(run, RAN_FAILED, -1, xstrdup(reason));
}

static void begin(struct run *run)
{
	struct agentd *agentd = run->runs->agentd;

	run->record_wanted = !records_expect(agentd->records, run->name);
	if (run->record_wanted)
		return;
	run->volumes = volume_check_new(agentd, run->order->command.ns, run->order->service,
					VOLUME_SET(run->order), on_volumes, run);
	if (!run->volumes)
		create(run);
}

void runs_saved(struct runs *runs, int error)
{
	for (struct map_item *i = NULL; (i = map_next(&runs->map, i));) {
		struct run *run = i->value;

		if (!run->record_wanted)
			continue;
		run->record_wanted = false;
		if (error < 0)
			end(run, RAN_FAILED, -1,
			    xasprintf("cannot record the container's name: %s", strerror(-error)));
		else
			begin(run);
	}
}

void runs_order(struct runs *runs, const struct agent_run *order, struct agent_ran *ret)
{
	_cleanup_free_ char *name = container_run_name(order);
	const char *outcome = locks_outcome(&runs->agentd->locks, order->command.ns, name);
	struct run *run = map_get(&runs->map, name);

	codec_init(&agent_ran_schema, ret);
	if (!run && outcome) {
		ret->state = *outcome ? RAN_FAILED : RAN_DONE;
		ret->exit_code = *outcome ? -1 : 0;
		ret->reason = *outcome ? xstrdup(outcome) : NULL;
		return;
	}
	if (!run) {
		run = xcalloc(1, sizeof(*run));
		run->runs = runs;
		run->order = codec_copy(&agent_run_schema, order);
		run->name = xstrdup(name);
		run->state = RAN_RUNNING;
		run->exit_code = -1;
		run->limit = timer_new(runs->agentd->daemon->loop, on_limit, run);
		map_put(&runs->map, name, run);
		publish(run, NULL);
		begin(run);
	}
	ret->state = run->state;
	ret->exit_code = run->exit_code;
	ret->oom_killed = run->oom_killed;
	ret->reason = xstrdup(run->reason);
	ret->hint = xstrdup(run->hint ?: engine_disk_hint(run->reason));
}

/* --- cancellation */

/* The container is removed after its process has exited or its creation has completed. */
static void cancel(struct run *run)
{
	if (run->cancelled || run->state != RAN_RUNNING)
		return;
	run->cancelled = true;
	if (run->announcing)
		end(run, RAN_FAILED, -1, xstrdup(CANCELLED));
	else if (run->started && !run->ended)
		stop(run);
}

void runs_remove(struct runs *runs, const char *name)
{
	struct run *run = map_get(&runs->map, name);
	const struct instance *fact = fact_of(runs, name);

	if (is_one_off(runs, name))
		return;
	if (run && run->state == RAN_RUNNING)
		cancel(run);
	else if (fact && fact->container)
		remove_container(runs, name, fact->container);
	else if (fact)
		/* Only a new listing shows whether the container exists. */
		runs->relist(runs->agentd);
}

static bool is_locked(const struct runs *runs, const char *ns, const char *deploy)
{
	return locks_held(locks_get(&runs->agentd->locks, ns), deploy, boot_now_usec());
}

static void remove_unlocked(struct instance *fact, void *userdata)
{
	struct runs *runs = userdata;

	/* The engine may have created a container after the deploy removed the command. */
	if (fact->slot == INSTANCE_RUN_SLOT &&
	    (!is_locked(runs, fact->ns, fact->deploy) ||
	     locks_refuses(&runs->agentd->locks, fact->ns, fact->id)))
		runs_remove(runs, fact->id);
}

void runs_unlocked(struct runs *runs)
{
	/* Cancel even while the engine is unreachable, so that a container that is created later is
	 * not started. */
	for (struct map_item *i = NULL; (i = map_next(&runs->map, i));) {
		struct run *run = i->value;

		if (!is_locked(runs, run->order->command.ns, run->order->command.deploy))
			cancel(run);
	}
	if (runs->agentd->adopted && runs->agentd->engine->up)
		facts_each(runs->agentd->facts, remove_unlocked, runs);
}

/* --- containers left by other deploys or earlier agentd processes */

struct earlier {
	struct runs *runs;
	const char *ns, *deploy; /* the current deploy */
};

static void remove_earlier(struct instance *fact, void *userdata)
{
	const struct earlier *earlier = userdata;

	if (fact->slot == INSTANCE_RUN_SLOT && streq(fact->ns, earlier->ns) &&
	    !streq(fact->deploy, earlier->deploy))
		runs_remove(earlier->runs, fact->id);
}

void runs_sweep(struct runs *runs, const char *ns, const char *deploy)
{
	struct earlier earlier = { runs, ns, deploy };

	for (struct map_item *i = NULL; (i = map_next(&runs->map, i));) {
		struct run *run = i->value;

		if (!streq(run->order->command.ns, ns) || streq(run->order->command.deploy, deploy))
			continue;
		/* The engine may be creating the container, and the id is not known until it
		 * answers. */
		if (!run->container && run->state == RAN_RUNNING) {
			run->cancelled = true;
			continue;
		}
		map_remove(&runs->map, run->name);
		run_free(run);
	}
	/* Commands whose struct run was freed above are removed without a grace period. */
	if (runs->agentd->adopted && runs->agentd->engine->up)
		facts_each(runs->agentd->facts, remove_earlier, &earlier);
}

void runs_found(struct runs *runs, struct container_seen *seen)
{
	struct facts *facts = runs->agentd->facts;
	struct instance *fact = fact_of(runs, seen->run);

	records_created(runs->agentd->records, seen->run, seen->id);
	/* The previous agentd process exited before it stored the fact. */
	if (!fact) {
		fact = facts_add(facts, steal(seen->command));
		facts_state(facts, fact, INSTANCE_STARTING, NULL, NULL);
	}
	if (!streq(fact->container, seen->id)) {
		free(fact->container);
		fact->container = xstrdup(seen->id);
		facts_touch(facts, fact);
	}
	if (seen->running)
		writers_add_command(runs->agentd, fact, seen->service, NULL);
	if (!seen->running && !seen->created) {
		publish_end(facts, fact);
	} else if (!fact->address && seen->address) {
		fact->address = xstrdup(seen->address);
		facts_touch(facts, fact);
	}
}

struct lost {
	const struct runs *runs;
	const struct map *containers;
	char ***names;
};

static void find_lost(struct instance *fact, void *userdata)
{
	struct lost *lost = userdata;
	const struct run *run = map_get(&lost->runs->map, fact->id);

	if (fact->slot == INSTANCE_RUN_SLOT && !(run && run->state == RAN_RUNNING) &&
	    !map_get(lost->containers, fact->id) && !is_one_off(lost->runs, fact->id))
		strv_push(lost->names, xstrdup(fact->id));
}

void runs_adopt(struct runs *runs, const struct map *containers)
{
	_cleanup_(strv_freep) char **names = NULL;
	struct lost lost = { runs, containers, &names };

	facts_each(runs->agentd->facts, find_lost, &lost);
	for (char **name = names; name && *name; name++)
		forget(runs, *name);
}

void runs_died(struct runs *runs, const char *name, const char *container)
{
	struct instance *fact = fact_of(runs, name);

	if (fact && streq(fact->container, container))
		publish_end(runs->agentd->facts, fact);
}

void runs_destroyed(struct runs *runs, const char *name, const char *container)
{
	const struct instance *fact = fact_of(runs, name);

	if (fact && streq(fact->container, container))
		forget(runs, name);
}
