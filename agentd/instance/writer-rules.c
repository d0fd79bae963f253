/* Writer rules (pure decision): decides whether a container starts, waits or fails when another one
 * has its exclusive volume or its address. */
#include "agentd/instance/writer-rules.h"

#include "agentd/instance/succession.h"

bool writer_rules_share_address(const struct control *a, const struct control *b)
{
	return a->fact->address && streq(a->fact->address, b->fact->address) &&
	       succession_shares_slot(a, b);
}

/* A stopped container with a restart policy starts with the engine. */
enum writer_step writer_rules_step(const struct control *other, bool is_booting)
{
	if ((control_is_busy(other) && !other->saving) || other->policy || is_booting ||
	    other->process == PROCESS_RUNS)
		return WRITER_WAIT;
	if (other->process == PROCESS_UNKNOWN)
		return WRITER_INSPECT;
	return other->engine_restarts ? WRITER_CLEAR_POLICY : WRITER_QUIET;
}

static bool is_in_service(const struct control *control)
{
	const enum instance_state state = (enum instance_state)control->fact->state;

	return control->want == WANT_RUN && !control->fact->finished &&
	       state >= INSTANCE_STARTING && state <= INSTANCE_UNREADY;
}

/* An unready instance only waits, because a deploy may resume the old instance before it removes
 * the candidate. */
bool writer_rules_refuse(const struct control *control, const struct control *other, bool is_barred)
{
	return control->fact->state != INSTANCE_UNREADY && !control->fact->finished && !is_barred &&
	       is_in_service(other);
}

bool writer_rules_command_blocks(const struct instance *command, const char *deploy)
{
	return command && command->state != INSTANCE_STOPPED && !streq(command->deploy, deploy);
}
