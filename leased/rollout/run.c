/* Runs a service's pre_deploy command once in the new image, after the services that it depends on
 * are ready and before its candidates start. */
#include "leased/rollout/rollout.h"

#include "leased/rollout/filling.h"
#include "lib/model/rules/restore-placement.h"

#define SHORT_RUN_USEC (10 * 1000000ULL)

void run_free(struct run *run)
{
	rpc_clear(&run->rpc);
	map_clear_borrowed(&run->waiters);
	free(run);
}

struct volume *volumes_of(const struct rollout *r, const struct service *service,
			  const char *machine, size_t *ret_count, char ***ret_new)
{
	struct volume *volumes = NULL;
	size_t count = 0;

	*ret_new = NULL;
	for (size_t i = 0; i < service->n_mounts; i++) {
		const char *name = service->mounts[i].volume;
		const struct volume *volume = name ? manifest_volume(r->manifest, name) : NULL;

		if (volume)
			*array_add(volumes, count) = *volume;
		for (size_t j = 0; volume && j < r->plan->n_volumes; j++) {
			const struct plan_volume *planned = &r->plan->volumes[j];
			const bool created =
				(planned->new_ || planned->uncommitted) && !planned->from;

			if ((created || restore_placement_starts_empty(planned)) &&
			    streq(planned->name, name) && streq(planned->machine, machine))
				strv_push(ret_new, xstrdup(name));
		}
	}
	*ret_count = count;
	return volumes;
}

static void ask(struct rollout *r, struct run *run)
{
	const struct candidate *c = run->where;
	_cleanup_(pairs_free) struct pairs generations =
		moves_generations(r, c->service, c->slot->machine);
	_cleanup_(strv_freep) char **new_volumes = NULL;
	size_t n_volumes;
	_cleanup_free_ struct volume *volumes =
		volumes_of(r, c->service, c->slot->machine, &n_volumes, &new_volumes);
	size_t n_secrets;
	_cleanup_free_ struct sealed *secrets =
		secrets_of(r, c->service, c->slot->machine, &n_secrets);
	_cleanup_(strv_freep) char **filled = filling_volumes(r, c);
	struct agent_run request = {
		.service = (struct service *)c->service,
		.volumes = volumes,
		.n_volumes = n_volumes,
		.new_volumes = new_volumes,
		.generations = generations,
		.secrets = secrets,
		.n_secrets = n_secrets,
		.digest = c->digest,
		.new_paths = c->slot->new_paths,
		.filled = filled,
		.internal = rollout_is_internal(r),
		.copy = rollout_lineage(r),
	};

	rollout_command(r, &request.command);
	run->sent = true;
	rpc_ask(r, &run->rpc, SUBJECT_AGENT_RUN, c->slot->machine, &request, AGENT_USEC);
}

static bool is_needed(const struct rollout *r, const struct service *service)
{
	if (reruns_has(r, service))
		return true;
	for (size_t i = 0; i < r->n_candidates; i++)
		if (r->candidates[i]->service == service && r->candidates[i]->action != SLOT_KEEP)
			return true;
	return false;
}

/* A deploy takes its snapshot before its commands run, so a return to that snapshot undoes them. */
static bool undoes(const struct gap *gap, int64_t epoch)
{
	return gap && epoch >= gap->after && epoch < gap->before;
}

static bool lacks_writes_of(const struct head_volume *record, int64_t epoch)
{
	for (size_t i = 0; i < record->n_gaps; i++)
		if (undoes(&record->gaps[i], epoch))
			return true;
	return undoes(record->rewound, epoch);
}

/* Whether this is a rollback on the data on which that revision's commands have succeeded. A tool
 * for migrations may refuse the later schema, although the revision works with it. */
static bool has_succeeded_before(const struct rollout *r)
{
	if (!operation_has(r->request->verb, TRAIT_GOES_BACK) || plan_fresh_volume(r->plan))
		return false;
	for (size_t i = 0; i < r->plan->n_volumes; i++) {
		const struct plan_volume *volume = &r->plan->volumes[i];
		const struct head_volume *record =
			head_volume(r->base, volume->name, volume->from ?: volume->machine);

		if (restore_placement_starts_empty(volume) ||
		    (record && record->mode != VOLUME_SHARED &&
		     lacks_writes_of(record, r->release_epoch)))
			return false;
	}
	return true;
}

/* After such a rollback, the service fails again whenever it is moved, restarted or branched. */
bool run_may_fail(const struct rollout *r, const struct candidate *c)
{
	const struct head *head = r->origin ?: r->base;
	const struct head_service *before = head ? head_service(head, c->service->name) : NULL;

	if (c->service->once && reruns_has(r, c->service))
		return true;
	if (rollout_redeploys(r) || r->origin || r->request->failover)
		return before && before->may_fail && !plan_fresh_volume(r->plan);
	return (c->service->once || (c->service->may_finish && c->old_finished)) &&
	       has_succeeded_before(r);
}

static enum phase_result take(struct rollout *r, struct run *run)
{
	const struct agent_ran *ran = run->rpc.answer;
	const char *service = run->where->service->name;

	run->exited = ran->state == RAN_DONE || ran->exit_code >= 0;
	if (run->exited && !run->ended_usec)
		run->ended_usec = r->now_usec;
	/* A failure without an exit code does not show whether the command was started. */
	if (ran->state == RAN_FAILED)
		run->result = run->exited ? EFFECT_FAILED : EFFECT_POSSIBLE;
	else
		run->result = ran->state == RAN_DONE ? EFFECT_DONE : EFFECT_UNFINISHED;
	if (ran->state == RAN_FAILED && run->exited && has_succeeded_before(r)) {
		rollout_warn(r,
			     "pre_deploy of service %s exited with %lld; the rollback "
			     "continues, because the command has succeeded on this data before",
			     service, (long long)ran->exit_code);
		run->state = RUN_DONE;
		return PHASE_DONE;
	}
	if (ran->state == RAN_FAILED && reruns_has(r, run->where->service)) {
		rollout_warn(r, "pre_deploy of service %s failed: %s; the failover continues",
			     service, ran->reason ?: "no reason given");
		run->state = RUN_DONE;
		return PHASE_DONE;
	}
	r->oom_killed |= ran->oom_killed;
	if (ran->state == RAN_FAILED)
		return rollout_fail_reason(
			r, ran->hint, "correct the command or the image, then " NEXT_DEPLOY,
			"cannot deploy service %s: its pre_deploy command failed: %s", service,
			ran->reason ? ran->reason : "no reason given");
	if (ran->state != RAN_DONE)
		return PHASE_WAIT;
	rollout_note(r, "pre_deploy of service %s succeeded", service);
	run->state = RUN_DONE;
	return PHASE_DONE;
}

/* agentd has no event for the end of a command, and most migrations have nothing to do. */
static bool may_end_soon(const struct rollout *r, const struct run *run)
{
	return run->rpc.state == RPC_ANSWERED && r->now_usec - r->phase_usec < SHORT_RUN_USEC &&
	       r->now_usec - run->rpc.sent_usec >= TICK_USEC;
}

enum phase_result run_poll(struct rollout *r, struct run *run)
{
	const struct candidate *c = run->where;
	enum phase_result result;

	if (run->state == RUN_DONE)
		return PHASE_DONE;
	/* Every slot already runs this image. */
	if (!is_needed(r, c->service)) {
		run->state = RUN_DONE;
		return PHASE_DONE;
	}
	if (run->state == RUN_WAITING) {
		if (!ordering_may_start(r, c) || rollout_is_stopped(r, "run"))
			return PHASE_WAIT;
		rollout_note(r, "running pre_deploy of service %s on machine %s", c->service->name,
			     c->slot->machine);
		run->state = RUN_STARTED;
		run->began_usec = r->now_usec;
		ask(r, run);
		return PHASE_WAIT;
	}
	switch (rpc_verdict(&run->rpc, r->now_usec, NO_ANSWER_USEC)) {
	case VERDICT_ERROR:
		return rollout_rpc_error(r, &run->rpc);
	case VERDICT_ANSWER:
		result = take(r, run);
		if (result != PHASE_WAIT)
			return result;
		break;
	case VERDICT_PENDING:
		break;
	}
	if (rpc_is_due(&run->rpc, r->now_usec, may_end_soon(r, run)))
		ask(r, run);
	return PHASE_WAIT;
}
