/* Guard: serves agentd.volume.guard. A standby may replace a copy while its machine is off, so the
 * engine must not start that copy's containers at boot. */
#include "agentd/agentd.h"
#include "agentd/deploy/deploy.h"

static void refuse(const struct agentd *agentd, struct bus_call *call,
		   const struct volume_order *order, const char *hint, char *reason)
{
	steps_refuse(agentd, call, "guard", order, hint, reason);
	free(reason);
}

void guard_serve(struct bus_call *call, void *request, void *userdata)
{
	const struct volume_order *order = request;
	struct agentd *agentd = userdata;
	_cleanup_free_ char *name = container_volume(agentd->migrated, order->command.ns,
						     order->volume, order->generation);
	struct volume_step step = { .state = VOLUME_STEP_DONE };
	int r = marks_set(agentd, MARK_GUARDED, name);

	if (r < 0) {
		refuse(agentd, call, order, failure_write_hint(r),
		       xasprintf("cannot write under %s: %s", agentd->config->daemon.state,
				 strerror(-r)));
		return;
	}
	for (struct map_item *i = NULL; (i = map_next(&agentd->controls, i));) {
		struct control *control = i->value;

		if (!strv_contains(control->mounts, name) ||
		    !(control->engine_restarts || control->policy))
			continue;
		if (control->policy_stuck) {
			control->policy_stuck = false;
			refuse(agentd, call, order, NEXT_ENGINE,
			       xasprintf("cannot clear the restart policy of %s", i->key));
			return;
		}
		control_take_restarts(control);
		step.state = VOLUME_STEP_RUNNING;
	}
	bus_call_ok(call, &step);
}
