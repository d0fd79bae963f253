/* Finds the instance that an operator's request names, waits until it can be used, and logs its
 * use. */
#include "agentd/agentd.h"

#include "lib/model/rules/move-check.h"

#define WAIT_USEC                                                                             \
	(FREEZE_USEC + ENGINE_USEC)	  /* the longest freeze, and the request that ends it \
					   */
#define WAIT_SILENT_USEC (2 * 1000000ull) /* a longer wait is reported to the operator */

static const char finished[] = REASON_FINISHED;
static const char idle[] = "the job is idle";
static const char no_engine[] = "agentd has no connection to the container engine";

static bool is_engine_gone(const struct agentd *agentd)
{
	return !agentd->engine->up && !engine_is_returning(agentd->engine);
}

/* Returns why the instance cannot be used, or NULL. */
static const char *obstacle(const struct agentd *agentd, const struct control *control,
			    const char *ns, bool running)
{
	if (is_engine_gone(agentd) || !agentd->adopted)
		return no_engine;
	if (!control || !streq(control->fact->ns, ns) || !control->container)
		return REASON_MISSING;
	if (running && control->fact->finished && !control->fact->job)
		return finished;
	if (running && (control->ended || control->fact->state >= INSTANCE_STOPPED))
		return control->fact->job ? idle : "it is not running";
	return NULL;
}

struct control *target_find(struct agentd *agentd, struct bus_call *call, const char *action,
			    bool running)
{
	const struct attach_target *target = bus_call_request(call);
	struct control *control = control_get(agentd, target->instance);
	const char *why = obstacle(agentd, control, target->ns, running);

	if (!why)
		return control;
	bus_call_failf(call, FAILURE_NOT_READY,
		       why == finished || why == idle ? "use `ployzctl run NS/SERVICE -- COMMAND`"
						      : NEXT_STATUS,
		       "cannot %s %.200s on machine %s: %s", action, target->instance,
		       agentd->config->daemon.machine, why);
	return NULL;
}

/* Returns what the work has to wait for, or NULL. */
static const char *delay_of(const struct agentd *agentd, const char *container)
{
	if (!agentd->engine->up)
		return "the container engine does not answer";
	if (container && freezer_knows(agentd->freezer, container))
		return "the instance is paused for a copy of its volume";
	return NULL;
}

static void report_wait(struct client *client, const char *delay, bool terminal)
{
	_cleanup_free_ char *note =
		xasprintf("ployzctl: %s; waiting%s\n", delay, terminal ? "\r" : "");

	frame_add(&client->output, FRAME_STDERR, note, strlen(note));
	client->wait_reported = true;
}

void target_delay(struct client *client, const char *delay, bool terminal, const char **ret_why)
{
	const uint64_t now = boot_now_usec();

	if (!client->waiting_usec)
		client->waiting_usec = now;
	if (is_engine_gone(client->agentd))
		*ret_why = no_engine;
	else if (now - client->waiting_usec > WAIT_USEC)
		*ret_why = delay;
	else if (now - client->waiting_usec > WAIT_SILENT_USEC && !client->wait_reported)
		report_wait(client, delay, terminal);
}

bool target_await(struct client *client, const char *container, bool terminal, const char **ret_why)
{
	const char *delay = delay_of(client->agentd, container);

	if (delay)
		target_delay(client, delay, terminal, ret_why);
	return !delay;
}

void target_log(const struct attach_target *target, const char *format, ...)
{
	const struct log_about about = { .ns = target->ns, .instance = target->instance };
	_cleanup_free_ char *what = NULL;
	va_list args;

	va_start(args, format);
	what = xvasprintf(format, args);
	va_end(args);
	log_write(LOG_NOTICE, &about, "operator %s %s", target->operator_ ?: "(unnamed)", what);
}
