/* Seal: serves agentd.volume.seal. It stores the state `sealed`, which stops and holds back the
 * instances, and then asks the engine whether any container can still write to the copy. Each
 * request is checked again. */
#include "agentd/agentd.h"
#include "agentd/deploy/deploy.h"

/* A request waits this long for agentd's own containers to stop, and is then answered as running.
 */
#define SEAL_WAIT_USEC (2 * 1000000ull)
#define SEAL_POLL_USEC 20000ull

struct seal {
	TAILQ_ENTRY(seal) link;
	struct agentd *agentd;
	struct bus_call *call;
	const struct volume_order *order; /* owned by `call` */
	char *name;			  /* of the engine volume */
	char **containers;		  /* ids of the containers that mount it */
	size_t next;			  /* index of the container being inspected */
	uint64_t until;			  /* boot-time clock */
	struct engine_request *request;
	struct timer *poll;
};

static void seal_free(struct seal *seal)
{
	TAILQ_REMOVE(&seal->agentd->seals, seal, link);
	engine_cancel(seal->request);
	timer_free(seal->poll);
	strv_free(seal->containers);
	free(seal->name);
	free(seal);
}

void seal_free_all(struct agentd *agentd)
{
	for (struct seal *seal = TAILQ_FIRST(&agentd->seals), *next; seal; seal = next) {
		next = TAILQ_NEXT(seal, link);
		bus_call_drop(seal->call);
		seal_free(seal);
	}
}

static void answer_state(struct seal *seal, enum step_state state)
{
	bus_call_ok(seal->call, &(struct volume_step){ .state = state });
	seal_free(seal);
}

/* Takes ownership of `hint`. */
static void _printf_(3, 4) fail(struct seal *seal, char *hint, const char *format, ...)
{
	_cleanup_free_ char *why = NULL, *reason = NULL, *next = hint;
	va_list args;

	va_start(args, format);
	why = xvasprintf(format, args);
	va_end(args);
	reason = xasprintf("cannot seal volume %s/%s on machine %s: %s", seal->order->command.ns,
			   seal->order->volume, seal->agentd->config->daemon.machine, why);
	bus_call_ok(seal->call, &(struct volume_step){ .state = VOLUME_STEP_FAILED,
						       .reason = reason,
						       .hint = next });
	seal_free(seal);
}

static const char *engine_command(const struct seal *seal)
{
	return seal->agentd->engine->podman ? "podman" : "docker";
}

static void fail_engine(struct seal *seal, const struct engine_answer *answer)
{
	fail(seal,
	     xasprintf("run `%s info` on that machine to check the engine", engine_command(seal)),
	     "cannot find the containers that mount it: %s", answer->message);
}

static void fail_policy(struct seal *seal, const char *container)
{
	fail(seal,
	     xasprintf("run `%s update --restart=no %s` on that machine, or remove the container, "
		       "then repeat the command",
		       engine_command(seal), container),
	     "container %s mounts it, and has a restart policy", container);
}

static void retry(struct seal *seal)
{
	if (boot_now_usec() < seal->until)
		timer_arm(seal->poll, SEAL_POLL_USEC);
	else
		answer_state(seal, VOLUME_STEP_RUNNING);
}

static const struct volume_copy *sealed_copy(const struct seal *seal)
{
	const struct volume_order *order = seal->order;
	const struct volume_copy *copy = copies_get(seal->agentd->copies, order->command.ns,
						    order->volume, order->generation);

	return copy && copy->state == COPY_SEALED && streq(copy->deploy, order->command.deploy)
		       ? copy
		       : NULL;
}

/* Handles a container that can still write to the copy. */
static void on_writer(struct seal *seal, const struct container_seen *seen)
{
	struct agentd *agentd = seal->agentd;
	bool own = records_owner(agentd->records, seen, agentd->config->daemon.machine);
	struct control *control =
		own && seen->instance ? control_get(agentd, seen->instance->id) : NULL;

	if (own && seen->run) {
		runs_remove(agentd->runs, seen->run);
		retry(seal);
	} else if (control && !(control->policy_stuck && seen->engine_restarts)) {
		control_inspect(control);
		retry(seal);
	} else if (seen->running || seen->restarting) {
		fail(seal,
		     xasprintf("run `%s stop %s` on that machine, then repeat the command",
			       engine_command(seal), seen->name),
		     "container %s mounts it, and is running", seen->name);
	} else {
		if (control)
			control->policy_stuck = false;
		fail_policy(seal, seen->name);
	}
}

static void inspect_next(struct seal *seal);

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct seal *seal = userdata;
	_cleanup_(container_clear) struct container_seen seen = { 0 };

	seal->request = NULL;
	if (!engine_ok(answer) && answer->status != 404) {
		fail_engine(seal, answer);
		return;
	}
	container_read(answer->json, "", &seen);
	/* The start of a created pre_deploy container may be pending. */
	if (strv_contains(seen.volumes, seal->name) &&
	    (seen.running || seen.restarting || seen.engine_restarts ||
	     (seen.created && seen.run && facts_get(seal->agentd->facts, seen.run)))) {
		on_writer(seal, &seen);
		return;
	}
	seal->next++;
	inspect_next(seal);
}

static void inspect_next(struct seal *seal)
{
	_cleanup_free_ char *path = NULL;

	if (!sealed_copy(seal)) {
		fail(seal, xstrdup("repeat the command"), "its deploy has ended");
	} else if (!seal->containers || !seal->containers[seal->next]) {
		answer_state(seal, VOLUME_STEP_DONE);
	} else {
		path = xasprintf("/containers/%s/json", seal->containers[seal->next]);
		engine_ask(seal->agentd->engine, "GET", path, NULL, ENGINE_USEC, on_inspected, seal,
			   &seal->request);
	}
}

static void on_listed(const struct engine_answer *answer, void *userdata)
{
	struct seal *seal = userdata;
	const json_t *item;
	size_t i;

	seal->request = NULL;
	if (!engine_ok(answer) || !json_is_array(answer->json)) {
		fail_engine(seal, answer);
		return;
	}
	strv_free(steal(seal->containers));
	seal->next = 0;
	json_array_foreach (answer->json, i, item)
		strv_push(&seal->containers,
			  xstrdup(json_string_value(json_object_get(item, "Id"))));
	inspect_next(seal);
}

/* The engine may execute a pending start or change of a policy after it has answered the list. */
static bool has_pending_request(const struct seal *seal)
{
	for (struct map_item *i = NULL; (i = map_next(&seal->agentd->controls, i));) {
		const struct control *control = i->value;

		if (strv_contains(control->mounts, seal->name) &&
		    (control_is_busy(control) || control->policy))
			return true;
	}
	return false;
}

static void check(void *userdata)
{
	struct seal *seal = userdata;
	_cleanup_free_ char *filters = xasprintf("{\"volume\":[\"%s\"]}", seal->name);
	_cleanup_free_ char *escaped = http_escape(filters, NULL);
	_cleanup_free_ char *path = xasprintf("/containers/json?all=1&filters=%s", escaped);

	if (has_pending_request(seal))
		retry(seal);
	else
		engine_ask(seal->agentd->engine, "GET", path, NULL, ENGINE_USEC, on_listed, seal,
			   &seal->request);
}

static void begin(struct seal *seal)
{
	struct agentd *agentd = seal->agentd;
	const struct volume_order *order = seal->order;
	const struct agent_command *command = &order->command;
	int r;

	if (abort_is_presumed(agentd->aborts, command->ns, command->deploy)) {
		fail(seal, xstrdup("repeat the command"),
		     "the machine lost contact with the deploy, and has resumed the instances");
		return;
	}
	r = copies_set(agentd->copies, command, order->volume, order->generation, COPY_SEALED);
	if (r == -EPERM) {
		const struct volume_copy *copy =
			copies_get(agentd->copies, command->ns, order->volume, order->generation);
		_cleanup_free_ char *state = mounts_state(agentd, copy);

		fail(seal, mounts_hint(copy), "%s", state);
	} else if (r < 0) {
		fail(seal, xstrdup(failure_write_hint(r)), "cannot write under %s: %s",
		     agentd->config->daemon.state, strerror(-r));
	} else {
		check(seal);
	}
}

void seal_serve(struct agentd *agentd, struct bus_call *call, const struct volume_order *order)
{
	struct seal *seal = xcalloc(1, sizeof(*seal));

	seal->agentd = agentd;
	seal->call = call;
	seal->order = order;
	seal->name = container_volume(agentd->migrated, order->command.ns, order->volume,
				      order->generation);
	seal->until = boot_now_usec() + SEAL_WAIT_USEC;
	seal->poll = timer_new(agentd->daemon->loop, check, seal);
	TAILQ_INSERT_TAIL(&agentd->seals, seal, link);
	begin(seal);
}
