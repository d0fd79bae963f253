/* The `reuse` phase: refuses a new volume that would get the data of a removed one.
 *
 * Every new volume has the same name in the engine as an earlier one of that name. A copy of the
 * earlier one remains if its machine was away during the removal. A name without a history is not
 * checked: its data may be all that a restored store has lost. */
#include "leased/phases/phases.h"

static enum phase_result refuse(struct rollout *r, const struct plan_volume *volume)
{
	_cleanup_free_ char *hint = xasprintf(
		"to delete that copy, run `ployzctl volume rm %s/%s --on %s --generation %lld`; "
		"`ployzctl volume show %s/%s` tells how to use it instead",
		r->ns, volume->name, volume->machine, (long long)volume->generation, r->ns,
		volume->name);

	return rollout_failf(
		r, FAILURE_REFUSED, hint,
		"cannot create volume %s on machine %s: the machine still has a copy of "
		"an earlier volume with this name",
		volume->name, volume->machine);
}

static enum phase_result check_machine(struct rollout *r, const struct plan_volume *volume)
{
	struct rpc *rpc = &rollout_participant(r, volume->machine)->rpc;
	char *names[] = { volume->name, NULL };
	const struct volume_list list = { .ns = (char *)r->ns, .volumes = names };

	switch (rpc_verdict(rpc, r->now_usec, RETRY_LIMIT_USEC)) {
	case VERDICT_PENDING:
		if (rpc_is_due(rpc, r->now_usec, false))
			rpc_ask(r, rpc, SUBJECT_COPY_LIST, volume->machine, &list, AGENT_USEC);
		return PHASE_WAIT;
	case VERDICT_ERROR:
		/* An agentd of an earlier version does not serve the request. */
		if (rpc->failure.code != FAILURE_UNREACHABLE)
			return rollout_rpc_error(r, rpc);
		rollout_note(r, "cannot check machine %s for an earlier copy of volume %s: %s",
			     volume->machine, volume->name, rpc->failure.message);
		break;
	case VERDICT_ANSWER:
		if (volume_listed_find(rpc->answer, r->ns, volume->name, volume->generation))
			return refuse(r, volume);
		break;
	}
	rpc_clear(rpc);
	return PHASE_DONE;
}

static enum phase_result check_volume(struct rollout *r, const struct plan_volume *volume)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_VOLUME_MOVE, r->ns, volume->name);
	enum phase_result result;

	if (!volume->new_ || !rollout_participant(r, volume->machine))
		return PHASE_DONE;
	if (r->read.state == RPC_IDLE) {
		r->read.state = RPC_WAITING;
		r->ops->read_last(&r->read, STREAM_INTENT, subject);
	}
	result = rollout_poll_read(r);
	return result == PHASE_DONE && r->read.n_entries ? check_machine(r, volume) : result;
}

enum phase_result phase_reuse_start(struct rollout *r)
{
	r->next_volume = 0;
	/* A removal is a commit. */
	return r->nothing || !r->manifest || !r->base ? PHASE_DONE : phase_reuse_poll(r);
}

enum phase_result phase_reuse_poll(struct rollout *r)
{
	for (; r->next_volume < r->plan->n_volumes; r->next_volume++) {
		enum phase_result result = check_volume(r, &r->plan->volumes[r->next_volume]);

		if (result != PHASE_DONE)
			return result;
		read_clear(&r->read);
	}
	return PHASE_DONE;
}
