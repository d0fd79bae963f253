/* The `abort` and `resume` phases: stop the pre_deploy commands of a deploy that did not commit,
 * remove its candidates and resume the instances that were stopped to make way for the candidates.
 */
#include "leased/phases/phases.h"

#define PAUSED_GRACE_USEC (2 * 1000000ull)

static void remove_run(struct rollout *r, const struct run *run)
{
	const struct candidate *c = run->where;
	_cleanup_free_ char *instance =
		instance_id(r->ns, c->service->name, INSTANCE_RUN_SLOT, r->request->deploy);

	removal_add(r->removal, c->slot->machine, instance, 0, 0);
}

/* `ployzctl logs` uses this list to find the retained output of the removed instances. */
static void note_aborted(struct rollout *r, const struct service *service)
{
	strv_push_unique(&r->record->aborted, xstrdup(service->name));
}

/* A candidate gets no requests, but a worker takes tasks from its queue, and needs time to finish
 * or return them. The old instances resume only afterwards. */
static uint64_t grace_of(const struct rollout *r, const struct candidate *c)
{
	if (!c->ran || c->service->n_routes)
		return 0;
	return MIN2(c->service->stop_grace, ordering_is_paused(r) || healing_is_urgent(r)
						    ? PAUSED_GRACE_USEC
						    : DEFAULT_GRACE_USEC);
}

enum phase_result phase_abort_start(struct rollout *r)
{
	r->removal = removal_new(r);
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];

		if (!c->started || c->action == SLOT_KEEP)
			continue;
		removal_add(r->removal, c->slot->machine, c->instance, grace_of(r, c), 0);
		note_aborted(r, c->service);
	}
	/* A pre_deploy command may be running even if the request to start it was not answered. */
	for (size_t i = 0; i < r->n_runs; i++) {
		if (r->runs[i]->state != RUN_STARTED)
			continue;
		remove_run(r, r->runs[i]);
		note_aborted(r, r->runs[i]->where->service);
	}
	return phase_abort_poll(r);
}

enum phase_result phase_abort_poll(struct rollout *r)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	enum phase_result result = removal_poll(r->removal, &failure);

	if (result == PHASE_FAILED) {
		removal_left(r->removal, r->record);
		rollout_fail(r, &failure);
	} else if (result == PHASE_LOST) {
		rollout_lose(r, &failure);
	}
	return result;
}

/* --- resume: runs after the abort, because a candidate may hold the same port or volume */

static bool must_resume(const struct candidate *c)
{
	return c->old_stopped && !c->resumed;
}

static bool has_settled(enum instance_state state)
{
	return state == INSTANCE_READY || state == INSTANCE_FAILED || state == INSTANCE_GONE;
}

static enum effect_result resumption_of(const struct instance *instance)
{
	if (!instance || instance->state == INSTANCE_FAILED || instance->state == INSTANCE_GONE)
		return EFFECT_FAILED;
	if (instance->state == INSTANCE_STOPPED || instance->state == INSTANCE_DRAINING)
		return EFFECT_POSSIBLE;
	return instance->state == INSTANCE_READY ? EFFECT_DONE : EFFECT_UNFINISHED;
}

static enum phase_result poll_one(struct rollout *r, struct candidate *c)
{
	const struct agent_instance *answer;

	switch (rpc_verdict(&c->rpc, r->now_usec, RESUME_USEC)) {
	case VERDICT_ANSWER:
		answer = c->rpc.answer;
		c->resumption = resumption_of(answer->instance);
		if (c->old_lingers && c->resumption == EFFECT_UNFINISHED)
			c->resumption = EFFECT_POSSIBLE;
		/* Wait until the instance has reached a stable state: gateways queue its requests
		 * only while the deploy is open. */
		if (answer->instance && !has_settled((enum instance_state)answer->instance->state))
			break;
		if (answer->instance && answer->instance->state == INSTANCE_FAILED)
			rollout_note(r, "cannot resume %s on machine %s: %s", c->slot->old,
				     candidate_old_machine(c),
				     answer->instance->reason ? answer->instance->reason
							      : "no reason given");
		c->resumed = true;
		return PHASE_DONE;
	case VERDICT_ERROR:
		if (c->rpc.failure.code == FAILURE_FENCED)
			return rollout_lose(r, &c->rpc.failure);
		/* agentd resumes the instance when the lock expires (presumed abort). */
		rollout_note(r,
			     "cannot resume %s on machine %s: %s; agentd will resume the instance "
			     "when the lock expires",
			     c->slot->old, candidate_old_machine(c), c->rpc.failure.message);
		c->resumed = true;
		return PHASE_DONE;
	case VERDICT_PENDING:
		break;
	}
	if (r->now_usec - r->phase_usec > RESUME_USEC) {
		rollout_note(r, "%s on machine %s %s", c->slot->old, candidate_old_machine(c),
			     c->old_lingers ? "starts again when it has finished its task"
					    : "was resumed but is not ready yet");
		c->resumed = true;
		return PHASE_DONE;
	}
	if (rpc_is_due(&c->rpc, r->now_usec, c->repoll))
		candidate_ask_old(r, c, SUBJECT_AGENT_RESUME);
	return PHASE_WAIT;
}

enum phase_result phase_resume_start(struct rollout *r)
{
	return phase_resume_poll(r);
}

enum phase_result phase_resume_poll(struct rollout *r)
{
	bool all = true;

	for (size_t i = 0; i < r->n_candidates; i++) {
		enum phase_result result = PHASE_DONE;

		if (must_resume(r->candidates[i]))
			result = poll_one(r, r->candidates[i]);
		if (result == PHASE_LOST)
			return result;
		all &= result == PHASE_DONE;
	}
	return all ? PHASE_DONE : PHASE_WAIT;
}
