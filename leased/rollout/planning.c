/* Requests plans from placerd and derives candidates, pre_deploy runs and participants from
 * them. */
#include "leased/rollout/rollout.h"

#include "lib/bus/scope-images.h"
#include "lib/model/namespace/approval.h"
#include "lib/model/namespace/takeover.h"
#include "lib/model/rules/restore-placement.h"

/* The result borrows from the rollout. */
static struct plan_request request_for(const struct rollout *r, uint64_t head)
{
	const struct lineage *lineage = r->request->lineage;

	return (struct plan_request){
		.manifest = r->manifest,
		.deploy = r->request->deploy,
		.head = (int64_t)head,
		.digests = r->pinned,
		.references = r->request->references,
		.pull = r->request->pull,
		.failover = r->request->failover,
		.takeover = r->request->takeover,
		.for_good = r->request->for_good,
		.relocation = r->request->relocation,
		.lineage = r->request->lineage,
		.fills = lineage ? lineage->volumes : r->request->fills,
		.n_fills = lineage ? lineage->n_volumes : r->request->n_fills,
	};
}

void planning_ask_ahead(struct rollout *r, enum phase phase, uint64_t head)
{
	const struct plan_request request = request_for(r, head);

	ahead_ask(r, (struct ahead_use){ phase, REPEAT_USEC },
		  &(struct ahead_request){ SUBJECT_PLAN, r->self, &request, PLAN_USEC });
}

void planning_ask(struct rollout *r, bool preview)
{
	const struct plan_request request = request_for(r, preview ? r->sequence : r->opened);

	rpc_ask(r, &r->planning, SUBJECT_PLAN, r->self, &request, PLAN_USEC);
}

/* Such a deploy commits a later date, even if it changes nothing else. */
static bool renews_branch(const struct rollout *r)
{
	const struct lineage *lineage = rollout_lineage(r);

	return lineage && lineage->expire && operation_has(r->request->verb, TRAIT_NEW_CODE);
}

enum phase_result planning_poll(struct rollout *r)
{
	const struct plan *plan;

	if (r->planning.state == RPC_WAITING)
		return PHASE_WAIT;
	if (r->planning.state == RPC_FAILED) {
		if (!rollout_may_retry(r, &r->planning.failure))
			return rollout_rpc_error(r, &r->planning);
		if (rpc_is_due(&r->planning, r->now_usec, false))
			planning_ask(r, !r->opened);
		return PHASE_WAIT;
	}
	plan = r->planning.answer;
	/* leased executes a plan only if it is based on this deploy's opening entry. */
	if ((uint64_t)plan->head != r->sequence)
		return rollout_failf(r, FAILURE_STALE, NEXT_DEPLOY,
				     "cannot execute the plan: placerd based it on entry %lld of "
				     "namespace %s, but this deploy opened entry %llu",
				     (long long)plan->head, r->ns, (unsigned long long)r->sequence);
	plan_free(r->plan);
	r->plan = codec_copy(&plan_schema, plan);
	r->plan->changes |= renews_branch(r);
	rpc_clear(&r->planning);
	r->plans++;
	return PHASE_DONE;
}

static struct candidate *candidate_new(struct rollout *r, const struct plan_slot *slot)
{
	const struct slot *kept =
		r->base && slot->instance ? head_instance(r->base, slot->instance, NULL) : NULL;
	struct candidate *c = xcalloc(1, sizeof(*c));

	c->rollout = r;
	c->slot = slot;
	c->action = slot->action;
	c->service =
		slot->action == SLOT_REMOVE ? NULL : manifest_service(r->manifest, slot->service);
	c->digest = xstrdup(slot->digest);
	if (slot->action == SLOT_KEEP) {
		c->instance = xstrdup(slot->instance);
		c->state = CANDIDATE_READY;
		c->hash = xstrdup(kept ? kept->hash : NULL);
	} else if (slot->action != SLOT_REMOVE) {
		c->instance = instance_id(r->ns, slot->service, slot->slot, r->request->deploy);
	}
	return c;
}

static bool mounts_new_volume(const struct rollout *r, const struct service *service)
{
	for (size_t i = 0; i < r->plan->n_volumes; i++) {
		const struct plan_volume *volume = &r->plan->volumes[i];

		if ((volume->new_ || volume->uncommitted ||
		     restore_placement_starts_empty(volume)) &&
		    service_mounts(service, volume->name))
			return true;
	}
	return false;
}

/* Whether this is a branch with data, and every volume of the service is a copy. */
static bool has_copied_data(const struct rollout *r, const struct service *service)
{
	for (size_t i = 0; i < r->plan->n_volumes; i++)
		if (!r->plan->volumes[i].fill && service_mounts(service, r->plan->volumes[i].name))
			return false;
	return r->request->lineage && r->request->lineage->n_volumes;
}

/* The pre_deploy of the committed revision has already run, also on the data that a branch copies
 * or that a backup has. */
static bool has_run_before(const struct rollout *r, const struct service *service)
{
	const struct head_service *before = r->base ? head_service(r->base, service->name) : NULL;

	if (r->request->relocation && r->request->relocation->pre_deploy)
		return !relocation_restarts(r->request->relocation, service->name);
	switch (operation_of(r->request->verb)->pre_deploy) {
	case PRE_DEPLOY_IF_FIRST:
		return before && before->n_slots;
	case PRE_DEPLOY_IF_EMPTY:
		return !mounts_new_volume(r, service);
	case PRE_DEPLOY_UNLESS_COPIED:
		return has_copied_data(r, service);
	case PRE_DEPLOY_NEVER:
		return true;
	case PRE_DEPLOY_ALWAYS:
		break;
	}
	return false;
}

/* A failover also runs the command beside a kept instance. */
static bool needs_run(const struct rollout *r, const struct candidate *c)
{
	if (reruns_has(r, c->service))
		return c->action != SLOT_KEEP ||
		       (!c->slot->stays &&
			!pairs_get(&r->request->failover->skipped, c->service->name));
	return c->action != SLOT_KEEP && !has_run_before(r, c->service);
}

static void add_run(struct rollout *r, const struct candidate *c)
{
	struct run *run;

	if (!c->service || !c->service->pre_deploy || run_of(r, c->service->name) ||
	    !needs_run(r, c))
		return;
	run = xcalloc(1, sizeof(*run));
	run->where = c;
	*array_add(r->runs, r->n_runs) = run;
}

static void need(struct rollout *r, const char *machine)
{
	if (!machine)
		return;
	rollout_add_participant(r, machine);
	rollout_participant(r, machine)->needed = true;
}

void planning_clear(struct rollout *r)
{
	for (size_t i = 0; i < r->n_candidates; i++)
		candidate_free(r->candidates[i]);
	free(steal(r->candidates));
	r->n_candidates = 0;
	for (size_t i = 0; i < r->n_runs; i++)
		run_free(r->runs[i]);
	free(steal(r->runs));
	r->n_runs = 0;
	moves_clear(r);
}

/* Each attempt copies to a new generation, which only its commit records. */
static void take_sources(struct rollout *r)
{
	need(r, r->request->takeover->machine);
	for (size_t i = 0; i < r->plan->n_volumes; i++)
		if (r->plan->volumes[i].source)
			r->plan->volumes[i].new_ = false;
}

void planning_take(struct rollout *r)
{
	planning_clear(r);
	for (size_t i = 0; i < r->n_participants; i++)
		r->participants[i]->needed = false;
	for (size_t i = 0; i < r->plan->n_slots; i++) {
		struct candidate *c = candidate_new(r, &r->plan->slots[i]);

		*array_add(r->candidates, r->n_candidates) = c;
		add_run(r, c);
		need(r, c->slot->stays && c->action == SLOT_KEEP ? NULL : c->slot->machine);
		need(r, c->slot->from);
	}
	if (r->request->takeover)
		take_sources(r);
	moves_take(r);
	for (size_t i = 0; i < r->n_moves; i++)
		for (enum side side = SIDE_SOURCE; side < SIDES; side++)
			need(r, r->moves[i]->sides[side].machine);
}

void planning_restart(struct rollout *r)
{
	planning_clear(r);
	plan_free(steal(r->plan));
	planning_ask(r, false);
}

static enum phase_result refuse(struct rollout *r)
{
	_cleanup_(strbuf_clear) struct strbuf all = STRBUF_INIT;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (size_t i = 0; i < r->plan->n_refusals; i++) {
		const struct plan_refusal *refusal = &r->plan->refusals[i];

		strbuf_printf(&all, "%s%s%s%s", i ? "; " : "", refusal->path ? refusal->path : "",
			      refusal->path ? ": " : "", refusal->message);
	}
	failure_set(&failure, FAILURE_REFUSED, r->plan->refusals[0].hint, "%s", all.text);
	return rollout_fail(r, &failure);
}

void planning_unchanged(struct rollout *r)
{
	const size_t count = strv_count(r->plan->unready);

	free(r->outcome);
	if (count)
		r->outcome =
			xasprintf("nothing to change, but %zu %s not ready; see `ployzctl ps %s`",
				  count, count == 1 ? "instance is" : "instances are", r->ns);
	else
		r->outcome = xstrdup("nothing to change");
}

enum phase_result planning_check_approval(struct rollout *r)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (approval_check(r->plan, r->request->approved, &failure) < 0)
		return rollout_fail(r, &failure);
	return PHASE_DONE;
}

bool planning_is_unconfirmed(const struct rollout *r)
{
	if (r->request->yes)
		return false;
	return r->plan->removes_all ||
	       (operation_has(r->request->verb, TRAIT_GOES_BACK) && plan_fresh_volume(r->plan));
}

static enum phase_result refuse_unconfirmed(struct rollout *r)
{
	if (r->plan->removes_all)
		return rollout_failf(r, FAILURE_REFUSED, "repeat the command with --yes",
				     "cannot deploy the manifest without confirmation: it removes "
				     "everything in namespace %s",
				     r->ns);
	return rollout_failf(
		r, FAILURE_REFUSED,
		"look for a backup with `ployzctl offsite ls`; to start without the data, repeat "
		"the command with --yes",
		"cannot roll back namespace %s without confirmation: volume %s has been deleted",
		r->ns, plan_fresh_volume(r->plan)->name);
}

/* A stored revision was checked when it was deployed. */
static enum phase_result check_images(struct rollout *r)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (r->signer && r->request->manifest &&
	    scope_images_check(r->signer, &r->plan->image_owners, &failure) < 0)
		return rollout_fail(r, &failure);
	return PHASE_DONE;
}

enum phase_result planning_check(struct rollout *r)
{
	struct progress progress = { .kind = PROGRESS_PLAN, .slot = -1, .plan = r->plan };

	r->ops->progress(r, &progress);
	if (planning_check_approval(r) == PHASE_FAILED)
		return PHASE_FAILED;
	if (r->plan->n_refusals)
		return refuse(r);
	if (planning_is_unconfirmed(r))
		return refuse_unconfirmed(r);
	if (check_images(r) == PHASE_FAILED || secrets_check(r) == PHASE_FAILED)
		return PHASE_FAILED;
	if (!r->plan->changes)
		planning_unchanged(r);
	planning_take(r);
	return PHASE_DONE;
}
