/* The `takeover` phase stops a Compose project and adopts its data, and the `return` phase starts
 * the project again after a failure. agentd does that too, and deletes the copies, when it reads
 * the entry that closes the deploy. */
#include "leased/phases/phases.h"

#include "lib/model/namespace/takeover.h"

enum phase_result phase_takeover_start(struct rollout *r)
{
	if (r->nothing || !r->request->takeover)
		return PHASE_DONE;
	r->next_volume = 0;
	r->originals = ORIGINALS_STOPPING;
	if (takeover_running(r->request->takeover))
		rollout_note(r, "stopping the Compose project on machine %s",
			     r->request->takeover->machine);
	return phase_takeover_poll(r);
}

static enum phase_result adopt(struct rollout *r, const struct plan_volume *volume)
{
	struct volume_order order = { .volume = volume->name,
				      .generation = volume->generation,
				      .source = volume->source,
				      .driver = volume->driver,
				      .quota = volumes_quota(r, volume->name),
				      .disposable = true };
	const enum phase_result result =
		phase_provide_step(r, volume->machine, SUBJECT_COPY_ADOPT, &order.command);

	if (result == PHASE_DONE)
		rollout_note(r, "volume %s is copied", volume->name);
	return result;
}

enum phase_result phase_takeover_poll(struct rollout *r)
{
	struct takeover_order order = { .project = r->request->takeover };
	enum phase_result result = PHASE_DONE;

	if (r->originals == ORIGINALS_STOPPING)
		result = phase_provide_step(r, order.project->machine, SUBJECT_AGENT_TAKEOVER,
					    &order.command);
	if (result != PHASE_DONE)
		return result;
	r->originals = ORIGINALS_STOPPED;
	for (; r->next_volume < r->plan->n_volumes; r->next_volume++) {
		if (r->plan->volumes[r->next_volume].source)
			result = adopt(r, &r->plan->volumes[r->next_volume]);
		if (result != PHASE_DONE)
			return result;
	}
	return PHASE_DONE;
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
	if (reason)
		rollout_note(r,
			     "warning: cannot start the Compose project again on machine %s: %s; "
			     "its agentd keeps trying",
			     project->machine, reason);
	else if (takeover_running(project))
		rollout_note(r, "the Compose project runs again on machine %s, with its own data",
			     project->machine);
	return PHASE_DONE;
}
