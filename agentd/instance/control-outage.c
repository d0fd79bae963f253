/* Control outage: notices the exit of an instance's process while the engine is unreachable.
 *
 * Docker without `live-restore` stops its containers after it has closed its socket, but they keep
 * running after its crash. Only the kernel then shows which is the case. */
#include "agentd/agentd.h"
#include "agentd/instance/instance.h"

#include <unistd.h>

static bool is_gone(pid_t pid)
{
	return getpgid(pid) < 0 && errno == ESRCH;
}

/* An id that agentd cannot find belongs to another pid namespace, and is not used. */
void control_take_pid(struct control *control, const json_t *inspection)
{
	const pid_t pid = (pid_t)json_integer_value(
		json_object_get(json_object_get(inspection, "State"), "Pid"));

	control->pid = pid > 0 && !is_gone(pid) ? pid : 0;
}

static bool is_in_service(const struct control *control)
{
	const struct instance *fact = control->fact;

	return (fact->state == INSTANCE_READY || fact->state == INSTANCE_UNREADY) &&
	       !fact->finished && !control->exit_seen;
}

/* Marks an instance unready if its process has ended while the engine is unreachable. Its exit code
 * is unknown until the next inspection, so requests are held unless the policy never restarts it.
 */
void control_on_outage(void *userdata)
{
	static const struct instance_reason reason = {
		"its process has ended while the container engine is unreachable", INSTANCE_EXITED,
		NULL
	};
	struct control *control = userdata;

	if (control->agentd->engine->up || !control->pid || !is_in_service(control))
		return;
	if (!is_gone(control->pid)) {
		timer_arm(control->outage, ENGINE_RETRY_USEC);
		return;
	}
	control->pid = 0;
	if (control->fact->state == INSTANCE_UNREADY)
		facts_explain(control->agentd->facts, control->fact, INSTANCE_UNREADY, reason,
			      NULL);
	if (control_explain(control, EVENT_DIED, reason) &&
	    states_service_restarts(control->service, EXIT_KILLED))
		control_expect_return(control);
}
