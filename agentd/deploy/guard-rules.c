/* Guard rules (pure decision): decides which containers of a guarded copy lose their restart
 * policy, and which newer data `volume accept` gives up. */
#include "agentd/deploy/guard-rules.h"

/* A pending request to the engine (`policy`) counts too, because it may set the policy. */
enum guard_step guard_rules_step(const struct control *control, const char *copy)
{
	if (!strv_contains(control->mounts, copy) || !(control->engine_restarts || control->policy))
		return GUARD_DONE;
	return control->policy_stuck ? GUARD_REFUSE : GUARD_CLEAR_POLICY;
}

enum accept_step guard_rules_accept(const struct volume_accept *request,
				    const struct volume_copy *stored)
{
	if (request->backup)
		return stored ? ACCEPT_REFUSE : ACCEPT_BACKUP;
	if (!stored || stored->state != COPY_KEPT)
		return ACCEPT_REFUSE;
	return stored->capture->kind == CAPTURE_STANDBY ? ACCEPT_STANDBY : ACCEPT_DONE;
}
