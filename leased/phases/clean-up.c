/* The `confirm` and `clean` phases: wait until every gateway and resolver has applied the commit,
 * then drain and remove the instances that the commit replaced or that earlier deploys left behind.
 */
#include "leased/phases/phases.h"

static bool has_targets(const struct rollout *r)
{
	size_t n;
	_cleanup_free_ struct cleaning_target *targets = cleaning_targets(r, &n);

	return n > 0;
}

enum phase_result phase_confirm_start(struct rollout *r)
{
	if (r->nothing || (!r->committed && !has_targets(r)))
		return PHASE_DONE;
	if (r->committed)
		rollout_phase(r, DEPLOY_CLEANING, NULL);
	confirmation_ask_ahead(r);
	return phase_confirm_poll(r);
}

enum phase_result phase_confirm_poll(struct rollout *r)
{
	const struct watermark wanted = rollout_watermark(r);
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (r->confirmation)
		return confirmation_poll(r->confirmation);
	/* A machine may have joined since the plan was made, and its gateway may still serve the
	 * previous state, so the machine view must be at least as recent as the commit. */
	if (r->ops->checking(r, r->phase_usec, &failure) > 0)
		return PHASE_WAIT;
	r->confirmation = confirmation_new(r, &wanted);
	if (r->confirmation)
		return confirmation_poll(r->confirmation);
	failure_set(&failure, FAILURE_NO_QUORUM, NEXT_SWEEP,
		    "cannot remove the replaced instances: the list of machines is not up to date");
	if (rollout_may_retry(r, &failure))
		return PHASE_WAIT;
	failure.code = FAILURE_CLEANUP_PENDING;
	return rollout_fail(r, &failure);
}

/* From now on the instance gets no new connections; it is removed when its existing connections
 * have ended. */
static void report_draining(struct rollout *r, const struct cleaning_target *target)
{
	struct progress progress = {
		.kind = PROGRESS_SLOT,
		.machine = (char *)target->machine,
		.service = (char *)target->service,
		.slot = target->slot,
		.instance = (char *)target->instance,
		.state = PROGRESS_DRAINING,
	};

	if (target->drain_usec && target->service)
		r->ops->progress(r, &progress);
}

enum phase_result phase_clean_start(struct rollout *r)
{
	size_t n;
	_cleanup_free_ struct cleaning_target *targets = cleaning_targets(r, &n);

	if (r->nothing)
		return PHASE_DONE;
	r->removal = removal_new(r);
	for (size_t i = 0; i < n; i++) {
		if (strv_contains(r->omitted, targets[i].machine))
			continue;
		if (!removal_may_leave(r) && targets[i].grace_usec > DEFAULT_GRACE_USEC)
			rollout_note(r, "%s has up to %llu s to finish its work",
				     targets[i].instance,
				     (unsigned long long)(targets[i].grace_usec / 1000000));
		report_draining(r, &targets[i]);
		removal_add(r->removal, targets[i].machine, targets[i].instance,
			    targets[i].grace_usec, targets[i].drain_usec);
		removal_order(r->removal, targets[i].service);
	}
	return phase_clean_poll(r);
}

/* This clean-up includes the pending clean-up of earlier deploys. */
static void close_previous(struct rollout *r)
{
	_cleanup_free_ char *note = xasprintf("cleaned up by deploy %s", r->request->deploy);

	if (!r->previous || r->record->n_left)
		return;
	r->ops->close_record(r, r->previous->deploy, DEPLOY_DONE, note);
	for (char **id = r->previous->supersedes; id && *id; id++)
		r->ops->close_record(r, *id, DEPLOY_DONE, note);
	deploy_free(steal(r->previous));
}

/* A holder that crashed after its commit did not record the instances that it replaced, so they can
 * only be found by asking every machine. After such a crash, this function returns a machine that
 * did not answer; otherwise it returns NULL. */
static const char *unrecorded(const struct rollout *r)
{
	const struct deploy *previous = r->previous;

	if (!previous || (previous->phase == DEPLOY_CLEANUP_PENDING && previous->n_left &&
			  !previous->supersedes))
		return NULL;
	for (size_t i = 0; i < r->n_participants; i++)
		if (!r->participants[i]->listed)
			return r->participants[i]->machine;
	return NULL;
}

static enum phase_result cleaned(struct rollout *r, size_t n_omitted)
{
	_cleanup_free_ char *omitted = strv_join(r->omitted, ", ");
	const char *machine = unrecorded(r);

	r->cleaned = true;
	if (n_omitted)
		return rollout_failf(
			r, FAILURE_CLEANUP_PENDING, NEXT_SWEEP,
			"cannot remove %zu replaced instance%s: machine %s does not answer",
			n_omitted, n_omitted == 1 ? "" : "s", omitted);
	if (machine)
		return rollout_failf(
			r, FAILURE_CLEANUP_PENDING, NEXT_SWEEP,
			"cannot determine which instances deploy %s left on machine %s: they were "
			"not recorded, and the machine does not answer",
			r->previous->deploy, machine);
	close_previous(r);
	return PHASE_DONE;
}

/* A machine that PHASE_LIST missed may now be reachable, or its engine may now be running. The
 * sweep did not cover that machine, and its instances must not be removed until the gateways and
 * resolvers have confirmed the commit. */
static void relist(struct rollout *r)
{
	const struct agent_list list = { .command = { .ns = (char *)r->ns } };

	r->relisting = true;
	if (!r->committed && !has_targets(r))
		return;
	for (size_t i = 0; i < r->n_participants; i++) {
		struct participant *p = r->participants[i];

		if (p->unreachable && !strv_contains(r->omitted, p->machine))
			rpc_ask(r, &p->rpc, SUBJECT_AGENT_LIST, p->machine, &list, AGENT_USEC);
	}
}

static void add_strays(struct rollout *r, struct participant *p)
{
	const struct agent_listed *listed = p->rpc.answer;

	if (!listed || !listed->engine || listed->epoch > r->lease.epoch)
		return;
	p->listed = true;
	for (size_t i = 0; i < listed->n_instances; i++) {
		const struct instance *instance = &listed->instances[i];
		uint64_t grace = rollout_grace(r, instance->service);

		if (instance->state == INSTANCE_GONE ||
		    head_instance(r->head, instance->id, NULL) ||
		    streq(instance->deploy, r->request->deploy))
			continue;
		rollout_note(r, "removing %s, which deploy %s left on machine %s", instance->id,
			     instance->deploy ? instance->deploy : "(unknown)", p->machine);
		removal_add(r->removal, p->machine, instance->id, grace, grace);
	}
}

/* Removes the known instances, then those on machines that have become reachable again. */
static enum phase_result remove_all(struct rollout *r, struct failure *failure)
{
	if (r->removal) {
		enum phase_result result = removal_poll(r->removal, failure);

		if (result != PHASE_DONE || r->relisting)
			return result;
		removal_free(steal(r->removal));
		relist(r);
	}
	for (size_t i = 0; i < r->n_participants; i++)
		if (rpc_await(&r->participants[i]->rpc))
			return PHASE_WAIT;
	r->removal = removal_new(r);
	for (size_t i = 0; i < r->n_participants; i++)
		add_strays(r, r->participants[i]);
	return removal_poll(r->removal, failure);
}

enum phase_result phase_clean_poll(struct rollout *r)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	enum phase_result result = remove_all(r, &failure);
	size_t n_omitted;

	if (result == PHASE_WAIT)
		return result;
	/* The gateways on the skipped machines have not confirmed the commit and may still use
	 * their local instances. */
	n_omitted = cleaning_left_omitted(r, "its machine does not answer");
	if (result == PHASE_DONE) {
		result = cleaned(r, n_omitted);
	} else if (result == PHASE_FAILED) {
		r->cleaned = true;
		removal_left(r->removal, r->record);
		rollout_fail(r, &failure);
	} else if (result == PHASE_LOST) {
		r->cleaned = true;
		removal_left(r->removal, r->record);
		rollout_lose(r, &failure);
	}
	return result;
}
