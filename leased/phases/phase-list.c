/* The `list` phase: sends agentd.fence with the namespace's epoch to every machine; each machine
 * that answers is fenced and returns its instances. */
#include "leased/phases/phases.h"

/* Largest plausible epoch increase. Without a limit, a faulty machine could exhaust the epoch
 * range. */
#define EPOCH_LEAP_MAX (1ll << 32)

static void ask(struct rollout *r, struct participant *p)
{
	struct agent_command command;

	rollout_command(r, &command);
	rpc_ask(r, &p->list, SUBJECT_AGENT_FENCE, p->machine, &command, AGENT_USEC);
}

/* If the last deploy has ended and cleaned up, no command of it can change a committed instance.
 * The plan then counts, unless a machine does not answer, or lists any other instance. */
static bool may_plan_early(struct rollout *r)
{
	for (size_t i = 0; i < r->n_participants; i++)
		if (!r->ops->reaches(r, r->participants[i]->machine))
			return false;
	return r->manifest && !r->request->capture && !r->orphan && !r->previous;
}

/* Uses the current list of machines, because machines may have joined since the preview. After a
 * store outage, the machine view must be reloaded first. */
static enum phase_result ask_all(struct rollout *r)
{
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!r->ops->members(r, &machines) || !machines) {
		failure_set(&failure, FAILURE_NO_QUORUM, NEXT_STATUS ", then " NEXT_DEPLOY,
			    "cannot fence the machines of namespace %s: the list of machines is "
			    "not up to date",
			    r->ns);
		return rollout_retry(r, &failure);
	}
	for (char **machine = machines; *machine; machine++)
		rollout_add_participant(r, *machine);
	for (size_t i = 0; i < r->n_participants; i++) {
		rpc_clear(&r->participants[i]->list);
		ask(r, r->participants[i]);
	}
	if (may_plan_early(r))
		planning_ask_ahead(r, PHASE_PLAN, r->opened);
	r->fencing = true;
	return PHASE_WAIT;
}

enum phase_result phase_list_start(struct rollout *r)
{
	r->fencing = false;
	return r->nothing ? PHASE_DONE : ask_all(r);
}

static bool is_named(const struct rollout *r, const char *machine)
{
	return r->base && head_instances_on(r->base, machine) > 0;
}

static enum phase_result poll_one(struct rollout *r, struct participant *p)
{
	/* The request is retried for a machine with committed instances: its agentd may just be
	 * restarting, and without an answer the instances would be placed elsewhere. Other
	 * machines, and unreachable ones, get a single request. */
	uint64_t limit_usec =
		is_named(r, p->machine) && r->ops->reaches(r, p->machine) ? RETRY_LIMIT_USEC : 0;
	const struct agent_listed *listed;

	if (p->listed || p->unreachable)
		return PHASE_DONE;
	if (rpc_await(&p->list))
		return PHASE_WAIT;
	if (!participants_has_only_committed(r, p))
		ahead_drop(r, PHASE_PLAN);
	switch (rpc_verdict(&p->list, r->now_usec, limit_usec)) {
	case VERDICT_PENDING:
		if (rpc_is_due(&p->list, r->now_usec, false))
			ask(r, p);
		return PHASE_WAIT;
	case VERDICT_ERROR:
		if (p->list.failure.code == FAILURE_FENCED)
			return rollout_lose(r, &p->list.failure);
		if (!r->request->failover ||
		    !strv_contains(r->request->failover->machines, p->machine))
			rollout_note_absent(
				r, p->machine,
				"cannot fence machine %s: %s; treating it as unreachable",
				p->machine, p->list.failure.message);
		p->unreachable = true;
		return PHASE_DONE;
	case VERDICT_ANSWER:
		break;
	}
	listed = p->list.answer;
	if (listed->epoch - r->lease.epoch > EPOCH_LEAP_MAX) {
		rollout_note_absent(
			r, p->machine,
			"cannot fence machine %s: it reports an implausibly high epoch (%lld)",
			p->machine, (long long)listed->epoch);
		p->unreachable = true;
		return PHASE_DONE;
	}
	/* After a restore, the store's epoch may be lower than one that a participant has saved. */
	if (listed->epoch > r->lease.epoch) {
		r->epoch_floor = MAX2(r->epoch_floor, listed->epoch);
		r->reopening = true;
		return PHASE_DONE;
	}
	/* The machine is fenced, but without its engine the instance list is incomplete. */
	if (!listed->engine && listed->engine_error) {
		rollout_note(r, "cannot list the instances on machine %s: %s", p->machine,
			     listed->engine_error);
		p->unreachable = true;
		return PHASE_DONE;
	}
	p->listed = true;
	return PHASE_DONE;
}

static enum phase_result reopen(struct rollout *r)
{
	enum phase_result result = opening_poll(r);

	if (result != PHASE_DONE)
		return result;
	r->reopening = false;
	for (size_t i = 0; i < r->n_participants; i++) {
		r->participants[i]->listed = false;
		if (!r->participants[i]->unreachable)
			ask(r, r->participants[i]);
	}
	return PHASE_WAIT;
}

enum phase_result phase_list_poll(struct rollout *r)
{
	bool all = true;

	if (!r->fencing)
		return ask_all(r);
	if (r->reopening)
		return reopen(r);
	for (size_t i = 0; i < r->n_participants; i++) {
		enum phase_result result = poll_one(r, r->participants[i]);

		if (result == PHASE_LOST)
			return result;
		all &= result == PHASE_DONE;
	}
	if (!all)
		return PHASE_WAIT;
	return r->reopening ? reopen(r) : PHASE_DONE;
}
