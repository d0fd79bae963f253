/* Steps: the answers and events that report the state of a command about a copy. */
#include "agentd/transfer/transfer.h"
#include "agentd/agentd.h"

char *steps_reason(const struct agentd *agentd, const char *verb, const char *ns,
		   const char *volume, const char *reason)
{
	return xasprintf("cannot %s volume %s/%s on machine %s: %s", verb, ns, volume,
			 agentd->config->daemon.machine, reason);
}

const char *steps_program(const struct agentd *agentd)
{
	return agentd->engine->podman ? "podman" : "docker";
}

void steps_refuse(const struct agentd *agentd, struct bus_call *call, const char *verb,
		  const struct volume_order *order, const char *hint, const char *reason)
{
	_cleanup_free_ char *text =
		steps_reason(agentd, verb, order->origin ? order->origin : order->command.ns,
			     order->volume, reason);
	const struct volume_step step = { .state = VOLUME_STEP_FAILED,
					  .reason = text,
					  .hint = (char *)hint };

	bus_call_ok(call, &step);
}

void steps_notify(struct agentd *agentd, const char *deploy, const char *ns, const char *volume,
		  enum step_state state)
{
	struct progress progress;

	codec_init(&progress_schema, &progress);
	progress.kind = PROGRESS_COPY;
	progress.ns = xstrdup(ns);
	progress.volume = xstrdup(volume);
	progress.slot = -1;
	progress.state = state == VOLUME_STEP_DONE ? PROGRESS_READY : PROGRESS_FAILED;
	progress_send(agentd, deploy, &progress);
	codec_clear(&progress_schema, &progress);
}
