/* The `preview` phase: requests a preliminary plan. A deploy that changes nothing and has nothing
 * to clean up ends here, without appending to the log. */
#include "leased/phases/phases.h"

/* Within this time, placerd repeats a plan with changes that it has just made for ployzctl. */
#define REPEATED_PLAN_USEC 20000ULL

static void read_previous(struct rollout *r)
{
	_cleanup_free_ char *subject = NULL;

	if (!r->base || !r->base->deploy)
		return;
	subject = subject_make(SUBJECT_DEPLOY_STATUS, r->ns, r->base->deploy);
	read_begin(&r->read, STREAM_STATUS, subject);
}

/* Waits until the machine view agrees with the store. */
static enum phase_result find_machines(struct rollout *r)
{
	_cleanup_(strv_freep) char **machines = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	int checking;

	checking = r->ops->checking(r, 0, &failure);
	if (checking > 0)
		return PHASE_WAIT;
	if (checking < 0)
		return rollout_fail(r, &failure);
	if (!r->ops->members(r, &machines) || !machines) {
		failure_set(&failure, FAILURE_NO_QUORUM, NEXT_STATUS ", then " NEXT_DEPLOY,
			    "cannot list the instances of namespace %s: the list of machines is "
			    "not loaded yet",
			    r->ns);
		return rollout_retry(r, &failure);
	}
	for (char **machine = machines; *machine; machine++)
		rollout_add_participant(r, *machine);
	return PHASE_DONE;
}

/* These requests carry no epoch, so they do not fence the machines. */
static enum phase_result poll_lists(struct rollout *r)
{
	const struct agent_list list = { .command = { .ns = (char *)r->ns } };
	enum phase_result result = PHASE_DONE;

	for (size_t i = 0; i < r->n_participants; i++) {
		struct participant *p = r->participants[i];

		if (p->list.state == RPC_IDLE)
			rpc_ask(r, &p->list, SUBJECT_AGENT_LIST, p->machine, &list, AGENT_USEC);
		if (rpc_await(&p->list))
			result = PHASE_WAIT;
	}
	return result;
}

void phase_preview_ahead(struct rollout *r)
{
	const struct agent_list list = { .command = { .ns = (char *)r->ns } };
	_cleanup_(strv_freep) char **machines = NULL;

	if (ahead_waited_usec(r, SUBJECT_PLAN) < REPEATED_PLAN_USEC ||
	    !r->ops->members(r, &machines))
		return;
	for (char **machine = machines; machine && *machine; machine++)
		ahead_ask(
			r, (struct ahead_use){ PHASE_PREVIEW, REPEAT_USEC },
			&(struct ahead_request){ SUBJECT_AGENT_LIST, *machine, &list, AGENT_USEC });
}

enum phase_result phase_preview_start(struct rollout *r)
{
	/* On the leader of the leases, the early plan was too young at the start of PHASE_HEAD. */
	phase_preview_ahead(r);
	if (r->manifest)
		planning_ask(r, true);
	read_previous(r);
	return phase_preview_poll(r);
}

static void take_previous(struct rollout *r)
{
	void *record = NULL;

	if (r->read.n_entries &&
	    codec_parse(&deploy_schema, r->read.entries[0].text, r->read.entries[0].size,
			CODEC_LENIENT, &record, NULL) == 0 &&
	    record_is_pending(record))
		r->previous = record;
	else
		deploy_free(record);
	read_clear(&r->read);
}

/* Whether the namespace has an instance that its head does not list. */
static bool has_strays(const struct rollout *r)
{
	for (size_t i = 0; i < r->n_participants; i++)
		if (r->participants[i]->list.answer &&
		    !participants_has_only_committed(r, r->participants[i]))
			return true;
	return false;
}

static bool is_clean(const struct rollout *r)
{
	return !r->previous && !(r->head && r->head->open) && !has_strays(r);
}

/* A failed deploy may have left candidates on a machine that has not answered. */
static void note_unlisted(struct rollout *r)
{
	for (size_t i = 0; i < r->n_participants; i++) {
		const struct participant *p = r->participants[i];
		const struct agent_listed *listed = p->list.answer;

		if (!listed || (!listed->engine && listed->engine_error))
			rollout_note(r,
				     "cannot list the instances on machine %s: %s; repeat the "
				     "sweep when the machine is available",
				     p->machine,
				     listed ? listed->engine_error : p->list.failure.message);
	}
}

static enum phase_result check_size(struct rollout *r)
{
	size_t limit, size = head_size(r, &limit);

	if (size <= limit)
		return PHASE_DONE;
	return rollout_failf(
		r, FAILURE_REFUSED, NEXT_HEAD_SIZE,
		"cannot deploy namespace %s: its head would take %zu bytes, but the limit is %zu",
		r->ns, size, limit);
}

/* The machines delete the output of failed deploys when they see the opening entry of a removal. */
static bool removes_output(const struct rollout *r)
{
	return operation_has(r->request->verb, TRAIT_REMOVES) && r->head && r->head->outcome;
}

static enum phase_result check_plan(struct rollout *r)
{
	struct progress progress = { .kind = PROGRESS_PLAN, .slot = -1, .plan = r->plan };
	bool clean = is_clean(r), unconfirmed = planning_is_unconfirmed(r);

	if (planning_check_approval(r) == PHASE_FAILED)
		return PHASE_FAILED;
	/* A refusal from placerd may be caused by instances left over from a crashed deploy, so the
	 * sweep runs before the plan is rejected. */
	if (r->plan->n_refusals ? clean : unconfirmed)
		return planning_check(r);
	if (r->plan->changes && !r->plan->n_refusals)
		return secrets_check(r) == PHASE_DONE ? check_size(r) : PHASE_FAILED;
	if (r->plan->n_refusals || !clean || removes_output(r))
		return PHASE_DONE;
	r->nothing = true;
	planning_unchanged(r);
	r->ops->progress(r, &progress);
	return PHASE_DONE;
}

/* A deploy with changes lists the instances anyway, when it fences the machines. */
static bool needs_lists(const struct rollout *r)
{
	return !r->manifest || (r->plan && (!r->plan->changes || r->plan->n_refusals));
}

enum phase_result phase_preview_poll(struct rollout *r)
{
	enum phase_result result = r->n_participants ? PHASE_DONE : find_machines(r);

	if (result == PHASE_DONE && r->manifest && !r->plan)
		result = planning_poll(r);
	if (result == PHASE_DONE && needs_lists(r))
		result = poll_lists(r);
	if (result != PHASE_DONE)
		return result;
	if (r->read.state == RPC_WAITING)
		return PHASE_WAIT;
	if (r->read.state == RPC_FAILED && !rollout_may_retry(r, &r->read.failure))
		return rollout_fail(r, &r->read.failure);
	if (r->read.state == RPC_FAILED) {
		read_clear(&r->read);
		read_previous(r);
		return PHASE_WAIT;
	}
	if (r->read.state == RPC_ANSWERED)
		take_previous(r);
	if (!r->manifest) {
		r->nothing = !r->request->change && !r->request->capture && is_clean(r);
		r->outcome = xstrdup(r->nothing ? "nothing to clean" : "cleaned");
		if (r->nothing)
			note_unlisted(r);
		return PHASE_DONE;
	}
	return check_plan(r);
}
