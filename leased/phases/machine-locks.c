/* The `lock` and `unlock` phases: take the participants' locks in machine order (all or none), and
 * release them. */
#include "leased/phases/phases.h"

/* A deploy that changes nothing needs no participant. */
static bool is_needed(const struct rollout *r)
{
	return r->request->capture || (!r->nothing && r->manifest && r->plan->changes);
}

static const struct instance *find(const struct agent_locked *locked, const char *id)
{
	for (size_t i = 0; i < locked->n_instances; i++)
		if (streq(locked->instances[i].id, id))
			return &locked->instances[i];
	return NULL;
}

static bool runs(const struct instance *instance)
{
	switch ((enum instance_state)instance->state) {
	case INSTANCE_GONE:
	case INSTANCE_FAILED:
	case INSTANCE_STOPPED:
		return false;
	case INSTANCE_PULLING:
	case INSTANCE_CREATED:
	case INSTANCE_STARTING:
	case INSTANCE_READY:
	case INSTANCE_UNREADY:
	case INSTANCE_DRAINING:
		return true;
	}
	return false;
}

/* Returns an instance on this machine that the plan keeps but that has stopped, or
 * NULL. */
static const char *missing(const struct rollout *r, const struct participant *p)
{
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];
		const struct instance *instance;

		if (c->action != SLOT_KEEP || c->slot->stays ||
		    !streq(c->slot->machine, p->machine))
			continue;
		instance = find(p->rpc.answer, c->instance);
		if (!instance || !runs(instance))
			return c->instance;
	}
	return NULL;
}

/* An old instance whose image turns out to be unchanged is kept only if it is running. */
static void note_running(struct rollout *r, const struct participant *p)
{
	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];
		const struct instance *instance =
			c->slot->old && streq(candidate_old_machine(c), p->machine)
				? find(p->rpc.answer, c->slot->old)
				: NULL;

		if (!instance)
			continue;
		/* The run may have begun after the plan that the operator has seen. */
		if (instance->running && !c->old_runs &&
		    !strv_contains(r->plan->finishing, instance->id))
			rollout_warn(r, "this deploy stops the current run of job %s",
				     instance->service);
		c->old_runs = runs(instance);
		c->old_finished = instance->finished;
	}
}

static enum phase_result replan(struct rollout *r, const char *machine, const char *instance)
{
	if (r->plans >= PLAN_ATTEMPTS)
		return rollout_failf(r, FAILURE_FAILED, NEXT_DEPLOY,
				     "cannot execute the plan: instance %s on machine %s, which "
				     "the plan keeps, has stopped running",
				     instance, machine);
	rollout_note(
		r, "instance %s on machine %s has stopped since the plan was made; planning again",
		instance, machine);
	for (size_t i = 0; i < r->n_participants; i++)
		rpc_clear(&r->participants[i]->rpc);
	planning_restart(r);
	return PHASE_WAIT;
}

/* The order keeps two deploys from refusing each other, so it matters only for what another
 * namespace may want. */
static void lock_uncontended(struct rollout *r)
{
	for (size_t i = 0; i < r->n_participants; i++) {
		struct participant *p = r->participants[i];
		_cleanup_(reservation_freep) struct reservation *reserve =
			p->needed ? participants_reserve(r, p->machine) : NULL;

		if (reserve && !reserve->memory && reserve->cpus <= 0 && !reserve->n_host_ports)
			participants_ask(r, p, &p->rpc);
	}
}

static enum phase_result lock_next(struct rollout *r)
{
	for (size_t i = 0; i < r->n_participants; i++) {
		struct participant *p = r->participants[i];
		const char *instance;

		if (!p->needed)
			continue;
		switch (rpc_verdict(&p->rpc, r->now_usec, RETRY_LIMIT_USEC)) {
		case VERDICT_PENDING:
			if (rpc_is_due(&p->rpc, r->now_usec, false))
				participants_ask(r, p, &p->rpc);
			return PHASE_WAIT;
		case VERDICT_ERROR:
			p->lock_sent = failure_is_no_answer(&p->rpc.failure);
			return rollout_rpc_error(r, &p->rpc);
		case VERDICT_ANSWER:
			break;
		}
		p->locked = true;
		p->locked_usec = p->rpc.sent_usec;
		instance = missing(r, p);
		if (instance)
			return replan(r, p->machine, instance);
		note_running(r, p);
	}
	return PHASE_DONE;
}

enum phase_result phase_lock_start(struct rollout *r)
{
	if (!is_needed(r))
		return PHASE_DONE;
	lock_uncontended(r);
	phase_claim_ahead(r);
	return lock_next(r);
}

enum phase_result phase_lock_poll(struct rollout *r)
{
	enum phase_result result;

	if (!r->plan) {
		result = planning_poll(r);
		if (result == PHASE_DONE)
			result = planning_check(r);
		if (result != PHASE_DONE)
			return result;
		if (!r->plan->changes)
			return PHASE_DONE;
	}
	return lock_next(r);
}

/* --- release */

enum phase_result phase_unlock_start(struct rollout *r)
{
	struct agent_unlock unlock;

	rollout_command(r, &unlock.command);
	for (size_t i = 0; i < r->n_participants; i++) {
		struct participant *p = r->participants[i];

		rpc_clear(&p->renewal);
		/* The lock may be held even if the reply to the lock request was lost. */
		if (p->locked || p->lock_sent)
			rpc_ask(r, &p->rpc, SUBJECT_AGENT_UNLOCK, p->machine, &unlock, AGENT_USEC);
	}
	return phase_unlock_poll(r);
}

enum phase_result phase_unlock_poll(_unused_ struct rollout *r)
{
	return PHASE_DONE;
}
