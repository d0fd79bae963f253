/* Adoption: reconciles the engine's containers with the facts after the engine or agentd has
 * started, and handles the engine's events. */
#include "agentd/agentd.h"

#define MACHINE_LABEL "ployz.machine"
#define INSTANCE_LABEL "ployz.instance"
#define RUN_LABEL "ployz.run"

/* The container's label has only some of the fields of the saved start request. */
static void describe(struct control *control, const struct container_seen *seen)
{
	_cleanup_(agent_start_freep) struct agent_start *order =
		control->service ? NULL : order_load(control->agentd, control->fact->id);

	if (order)
		control_describe_order(control, order);
	else
		control_describe(control, seen->service, NULL);
}

/* If the previous process exited before it stored the container's fact, the fact is rebuilt from
 * the labels. */
static void adopt(struct agentd *agentd, struct container_seen *seen, const json_t *item)
{
	struct control *control = control_get(agentd, seen->instance->id);
	struct instance *fact;

	if (!control) {
		fact = facts_get(agentd->facts, seen->instance->id);
		if (!fact) {
			fact = facts_add(agentd->facts, seen->instance);
			fact->since = time_format(time_now_usec());
			seen->instance = NULL;
		}
		control = control_new(agentd, fact);
		/* The engine created the container after the instance was removed. */
		if (fact->state == INSTANCE_GONE && seen->created)
			control->want = WANT_REMOVE;
		if (fact->state == INSTANCE_GONE)
			facts_state(agentd->facts, fact, INSTANCE_DRAINING,
				    "its container still exists", NULL);
	}
	control_set_container(control, seen->id);
	control->paused = seen->paused;
	describe(control, seen);
	/* The store may not have received the last facts of the previous process. */
	if (!control->fact->finished &&
	    records_flag(agentd->records, control->fact->id, RECORD_FINISHED))
		control_set_finished(control, true);
	if (!control->mounts)
		control->mounts = steal(seen->volumes);
	image_data_read(agentd, control->fact, item);
}

static void found_command(struct agentd *agentd, struct container_seen *seen, struct map *commands)
{
	map_put(commands, seen->run, commands);
	runs_found(agentd->runs, seen);
}

static void read_containers(struct agentd *agentd, const json_t *list, struct map *commands)
{
	const json_t *item;
	size_t i;

	json_array_foreach (list, i, item) {
		_cleanup_(container_clear) struct container_seen seen = { 0 };

		container_read(item, agentd->config->network, &seen);
		if (!records_owner(agentd->records, &seen, agentd->config->daemon.machine))
			log_debug("ignoring container %s: it has agentd's labels, but agentd did "
				  "not create it",
				  seen.name ? seen.name : "(unnamed)");
		else if (seen.instance)
			adopt(agentd, &seen, item);
		else if (seen.run)
			found_command(agentd, &seen, commands);
	}
}

/* Restores a record from the container id in a fact, in case the records file was lost. */
static void record_fact(struct instance *fact, void *userdata)
{
	struct agentd *agentd = userdata;

	if (fact->container && *fact->container && fact->state != INSTANCE_GONE &&
	    !records_id(agentd->records, fact->id))
		records_created(agentd->records, fact->id, fact->container);
}

/* Creates a control for a fact without a container, so that the instance's start can be retried. */
static void adopt_fact(struct instance *fact, void *userdata)
{
	struct agentd *agentd = userdata;

	if (fact->slot != INSTANCE_RUN_SLOT && !states_is_end((enum instance_state)fact->state) &&
	    !control_get(agentd, fact->id))
		control_new(agentd, fact);
}

/* A container that is missing from the list may have been created after the list was taken, so only
 * an inspection can prove that it is gone. */
static void reconcile(struct control *control)
{
	if (!control->fact->job && control_job_is_replaced(control)) {
		control_continue_retiring(control);
		return;
	}
	if (control->container || control_is_busy(control) || control->order ||
	    control->want != WANT_RUN)
		control_continue(control);
	else if (!control_job_recreate(control))
		control_event(control, EVENT_LOST, REASON_MISSING);
}

/* A recovered store may have the facts from before an instance was resumed. agentd would then stop
 * the instance, or leave it out of service. */
static void resume_again(struct control *control)
{
	if (records_flag(control->agentd->records, control->fact->id, RECORD_RESUMED))
		control_resume(control);
}

/* Removes the start requests and files of instances that ended while agentd was not running. */
static void forget_orders(const struct agentd *agentd)
{
	_cleanup_(strv_freep) char **instances = orders_list(agentd);

	for (char **instance = instances; instance && *instance; instance++)
		if (!control_get(agentd, *instance)) {
			order_remove(agentd, *instance);
			files_remove(agentd, *instance);
		}
}

static void on_listed(const struct engine_answer *answer, void *userdata)
{
	struct agentd *agentd = userdata;
	_cleanup_(map_clear_borrowed) struct map commands = MAP_INIT;
	bool first = !agentd->adopted;

	agentd->adopting = NULL;
	if (!engine_ok(answer)) {
		if (answer->status)
			engine_lost(agentd->engine, answer->message);
		return;
	}
	facts_each(agentd->facts, record_fact, agentd);
	read_containers(agentd, answer->json, &commands);
	facts_each(agentd->facts, adopt_fact, agentd);
	runs_adopt(agentd->runs, &commands);
	if (first)
		forget_orders(agentd);
	agentd->adopted = true;
	follow_apply_checks(agentd);
	image_data_release(agentd, true);
	filter_touch(agentd->filter);
	/* Saved presumed-abort decisions take precedence over the containers' states. */
	abort_begin(agentd->aborts);
	for (struct map_item *i = NULL; first && (i = map_next(&agentd->controls, i));)
		resume_again(i->value);
	runs_unlocked(agentd->runs);
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));)
		reconcile(i->value);
	settle_refresh(agentd->settle, NULL);
	if (first)
		log_info("controlling %zu instances on this machine", agentd->controls.count);
	deferred_schedule(agentd->changed);
	commands_poll(agentd->commands);
}

void adopt_begin(struct agentd *agentd)
{
	_cleanup_free_ char *filters = NULL, *escaped = NULL, *path = NULL;

	if (!agentd->engine->up || !facts_loaded(agentd->facts))
		return;
	engine_cancel(steal(agentd->adopting));
	filters =
		xasprintf("{\"label\":[\"" MACHINE_LABEL "=%s\"]}", agentd->config->daemon.machine);
	escaped = http_escape(filters, NULL);
	path = xasprintf("/containers/json?all=1&filters=%s", escaped);
	engine_ask(agentd->engine, "GET", path, NULL, ENGINE_USEC, on_listed, agentd,
		   &agentd->adopting);
}

/* Returns the engine's time of the event, or 0. */
static int64_t event_nsec(const json_t *event)
{
	return json_integer_value(json_object_get(event, "timeNano"));
}

/* Whether an exit event may predate the container's last start. Events and answers are not ordered:
 * Podman 5.4 can deliver a stop event after it has answered the next start request. */
static bool may_be_stale(const struct control *control, const json_t *event)
{
	const int64_t nanoseconds = event_nsec(event);
	uint64_t started;

	return !control->started_at ||
	       (nanoseconds > 0 && time_parse(control->started_at, &started) == 0 &&
		(uint64_t)nanoseconds / 1000 < started);
}

static bool is_end(const char *action)
{
	return streq(action, "die") || streq(action, "died");
}

static bool is_removal(const char *action)
{
	return streq(action, "destroy") || streq(action, "remove");
}

static void on_end(struct control *control, const json_t *event, const char *code)
{
	int64_t exit_code = 0;

	control->paused = false;
	control->own_start = false; /* a subsequent start is not agentd's own */
	if (control->fact->job) {
		control_inspect(control);
		return;
	}
	control_count_exit(control, event_nsec(event));
	if (code && int_parse(code, 0, 255, &exit_code) == 0 && !may_be_stale(control, event) &&
	    !control_may_hide_oom(control, exit_code))
		control_died(control, exit_code);
	else
		control_inspect(control);
}

void adopt_engine_event(struct agentd *agentd, const json_t *event)
{
	const char *action = json_string_value(json_object_get(event, "Action"));
	const json_t *actor = json_object_get(event, "Actor");
	const json_t *attributes = json_object_get(actor, "Attributes");
	const char *id = json_string_value(json_object_get(attributes, INSTANCE_LABEL));
	const char *run = json_string_value(json_object_get(attributes, RUN_LABEL));
	const char *container = json_string_value(json_object_get(actor, "ID"));
	const char *name = run && *run ? run : id;
	struct control *control = id && agentd->adopted ? control_get(agentd, id) : NULL;

	/* The engine has executed an unanswered request, possibly one sent by an earlier agentd
	 * process. */
	if (action && name && streq(action, "create") && !control &&
	    records_awaits(agentd->records, name))
		adopt_begin(agentd);
	if (action && container && run && *run && is_end(action))
		runs_died(agentd->runs, run, container);
	else if (action && container && run && *run && is_removal(action))
		runs_destroyed(agentd->runs, run, container);
	if (container && (streq(action, "start") || streq(action, "unpause")))
		freezer_started(agentd->freezer, container,
				control ? &control->writer
					: map_get(&agentd->writers.commands, run ?: ""));
	/* Ignore events from any other container that has the same instance label. */
	if (!action || !control || !control->container || !streq(control->container, container))
		return;
	log_debug("%s: engine event %s", id, action);
	if (streq(action, "start") || streq(action, "stop") || is_end(action))
		writers_forget_process(control);
	if (streq(action, "oom")) {
		control_oom(control);
	} else if (streq(action, "pause") || streq(action, "unpause")) {
		control->paused = streq(action, "pause");
		if (control->prober && !freezer_knows(agentd->freezer, container))
			prober_reset_failing(control->prober);
	} else if (streq(action, "kill") || streq(action, "stop")) {
		control->signalled = true;
	} else if (streq(action, "start")) {
		control_forget_causes(control);
		control->signalled = false;
		if (control->own_start)
			control->own_start = false;
		else
			control_inspect(control);
	} else if (is_end(action)) {
		on_end(control, event, json_string_value(json_object_get(attributes, "exitCode")));
	} else if (is_removal(action) && !control_is_busy(control)) {
		if (!control_job_recreate(control))
			control_event(control,
				      control->want == WANT_REMOVE ? EVENT_REMOVED : EVENT_LOST,
				      control->want == WANT_REMOVE ? NULL : REASON_REMOVED);
	} else if (is_removal(action) && control->want == WANT_RUN) {
		control_inspect(control);
	}
}
