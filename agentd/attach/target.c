/* Finds the instance that an operator's request names, and logs its use. */
#include "agentd/agentd.h"

static const char finished[] = REASON_FINISHED;
static const char idle[] = "the job is idle";

/* Returns why the instance cannot be used, or NULL. */
static const char *obstacle(const struct agentd *agentd, const struct control *control,
			    const char *ns, bool running)
{
	if (!agentd->engine->up || !agentd->adopted)
		return "agentd has no connection to the container engine";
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
