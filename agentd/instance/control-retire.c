/* Control retire: lets a replaced instance finish its work after its deploy has ended.
 *
 * A snapshot must be able to pause it, which Podman refuses during a stop. There, agentd sends the
 * signal and waits for the exit itself. It also only waits after its own restart, because some
 * workers give up their task at a second signal. */
#include "agentd/agentd.h"
#include "agentd/instance/instance.h"

#define POLL_USEC 1000000ULL

void control_set_retiring(struct control *control)
{
	struct agentd *agentd = control->agentd;

	if (control->fact->retiring)
		return;
	control->fact->retiring = true;
	facts_touch(agentd->facts, control->fact);
	records_set_restart(agentd->records, control->fact->id, false);
	records_set_flag(agentd->records, control->fact->id, RECORD_REPLACED, true);
}

static void on_poll(void *userdata)
{
	struct control *control = userdata;

	control->ending = false;
	control_end(control);
}

static void begin_polls(struct control *control, uint64_t left_usec)
{
	control->retirement.poll = timer_new(control->agentd->daemon->loop, on_poll, control);
	control->retirement.until_usec = boot_now_usec() + left_usec;
}

void control_continue_retiring(struct control *control)
{
	const uint64_t now_usec = time_now_usec();
	uint64_t since_usec = 0;

	if (control->service && control->fact->state == INSTANCE_DRAINING && control->fact->since &&
	    time_parse(control->fact->since, &since_usec) == 0) {
		begin_polls(control,
			    MAX2(since_usec + control->service->stop_grace, now_usec) - now_usec);
		control->retirement.signalled = true;
	}
	control_set_retiring(control);
	control_command(control, EVENT_REMOVE, -1, NULL);
}

static void on_signalled(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;

	control->request = NULL;
	control->retirement.signalled = engine_ok(answer);
	if (!engine_ok(answer))
		log_warning("cannot signal %s: %s; retrying", control->fact->id, answer->message);
	timer_arm(control->retirement.poll, POLL_USEC);
}

/* The inspection has the signal of the service, or else that of its image. */
static void ask_signal(struct control *control, const json_t *inspection)
{
	const json_t *signal = json_object_get(json_object_get(inspection, "Config"), "StopSignal");
	_cleanup_free_ char *name = http_escape(
		json_string_length(signal) ? json_string_value(signal) : "SIGTERM", NULL);
	_cleanup_free_ char *path =
		xasprintf("/containers/%s/kill?signal=%s", control->container, name);

	engine_ask(control->agentd->engine, "POST", path, NULL, ENGINE_USEC, on_signalled, control,
		   &control->request);
}

static void on_inspected(const struct engine_answer *answer, void *userdata)
{
	struct control *control = userdata;
	_cleanup_(container_clear) struct container_seen seen = { 0 };

	control->request = NULL;
	container_read(answer->json, control->agentd->config->network, &seen);
	/* The engine starts a container with the policy `always` again after a reboot. */
	if (seen.running && !streq(control->fact->started, seen.started_at)) {
		free(control->fact->started);
		control->fact->started = xstrdup(seen.started_at);
		control->retirement.signalled = false;
	}
	if (answer->status == 404 || (engine_ok(answer) && !seen.running && !seen.paused)) {
		control->retirement.until_usec = 0;
		on_poll(control);
	} else if (engine_ok(answer) && !control->retirement.signalled) {
		ask_signal(control, answer->json);
	} else {
		timer_arm(control->retirement.poll, POLL_USEC);
	}
}

bool control_retire(struct control *control, uint64_t grace_usec)
{
	struct retirement *retirement = &control->retirement;
	_cleanup_free_ char *path = NULL;

	if (!retirement->poll && control->fact->retiring && control->agentd->engine->podman)
		begin_polls(control, grace_usec);
	if (!retirement->poll)
		return false;
	if (!retirement->until_usec ||
	    (boot_now_usec() >= retirement->until_usec && !control->frozen)) {
		control->grace_ms = 0;
		return false;
	}
	path = xasprintf("/containers/%s/json", control->container);
	engine_ask(control->agentd->engine, "GET", path, NULL, ENGINE_USEC, on_inspected, control,
		   &control->request);
	return true;
}
