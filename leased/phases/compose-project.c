/* The `takeover` phase stops a Compose project for the final passes, and the `return` phase starts
 * the project again after a failure. agentd does that too when it reads the entry that closes the
 * deploy. */
#include "leased/phases/phases.h"

#include "lib/model/namespace/takeover.h"

enum phase_result phase_takeover_start(struct rollout *r)
{
	if (r->nothing || !r->request->takeover)
		return PHASE_DONE;
	r->originals = ORIGINALS_STOPPING;
	if (takeover_running(r->request->takeover))
		rollout_note(r, "stopping the Compose project on machine %s",
			     r->request->takeover->machine);
	return phase_takeover_poll(r);
}

enum phase_result phase_takeover_poll(struct rollout *r)
{
	struct takeover_order order = { .project = r->request->takeover };
	const enum phase_result result = phase_provide_step(r, order.project->machine,
							    SUBJECT_AGENT_TAKEOVER, &order.command);

	if (result == PHASE_DONE)
		r->originals = ORIGINALS_STOPPED;
	return result;
}

enum phase_result phase_stopped_start(struct rollout *r)
{
	return r->originals == ORIGINALS_RUN ? PHASE_DONE : phase_stopped_poll(r);
}

enum phase_result phase_stopped_poll(struct rollout *r)
{
	struct takeover_order order = { .project = r->request->takeover, .check = true };

	return phase_provide_step(r, order.project->machine, SUBJECT_AGENT_TAKEOVER,
				  &order.command);
}

enum phase_result phase_return_start(struct rollout *r)
{
	return r->originals == ORIGINALS_RUN ? PHASE_DONE : phase_return_poll(r);
}

/* The deploy keeps the reason of its first failure. */
enum phase_result phase_return_poll(struct rollout *r)
{
	const struct takeover *project = r->request->takeover;
	struct rpc *rpc = &rollout_participant(r, project->machine)->rpc;
	const struct volume_step *step = rpc->answer;
	struct takeover_order order = { .project = NULL };
	const char *reason = NULL;

	if (rpc_verdict(rpc, r->now_usec, RETRY_LIMIT_USEC) == VERDICT_ERROR)
		reason = rpc->failure.message;
	else if (step && step->state == VOLUME_STEP_FAILED)
		reason = move_reason(step);
	else if (r->now_usec - r->phase_usec > RESUME_USEC)
		reason = "it has not finished in time";
	else if (phase_provide_step(r, project->machine, SUBJECT_AGENT_TAKEOVER, &order.command) ==
		 PHASE_WAIT)
		return PHASE_WAIT;
	if (!reason)
		r->originals = ORIGINALS_RETURNED;
	if (reason)
		rollout_warn(r,
			     "cannot start the Compose project again on machine %s: %s; "
			     "its agentd keeps trying",
			     project->machine, reason);
	else if (takeover_running(project))
		rollout_note(r, "the Compose project runs again on machine %s, with its own data",
			     project->machine);
	return PHASE_DONE;
}
