/* The `provide` phase: has each volume with the driver btrfs created, and its quota set. An engine
 * creates only plain directories by itself. */
#include "leased/phases/phases.h"

static bool needs_command(const struct rollout *r, const struct plan_volume *volume)
{
	const struct participant *p = rollout_participant(r, volume->machine);

	return volume->driver == VOLUME_BTRFS && !volume->from && !volume->fill &&
	       !volume->source && p && p->locked &&
	       volumes_use(r, volume->name, volume->machine) != VOLUME_UNUSED;
}

enum phase_result phase_provide_step(struct rollout *r, const char *machine,
				     enum subject_id subject, struct agent_command *order)
{
	struct rpc *rpc = &rollout_participant(r, machine)->rpc;
	const struct volume_step *step = rpc->answer;

	if (rpc_verdict(rpc, r->now_usec, NO_ANSWER_USEC) == VERDICT_ERROR)
		return rollout_rpc_error(r, rpc);
	if (step && step->state == VOLUME_STEP_FAILED)
		return rollout_failf(r, FAILURE_FAILED, step->hint, "%s", move_reason(step));
	if (step && step->state == VOLUME_STEP_DONE) {
		rpc_clear(rpc);
		return PHASE_DONE;
	}
	if (rpc_is_due(rpc, r->now_usec, r->copy_ended)) {
		r->copy_ended = false;
		rollout_command(r, order);
		rpc_ask(r, rpc, subject, machine, order, AGENT_USEC);
	}
	return PHASE_WAIT;
}

static enum phase_result provide(struct rollout *r, const struct plan_volume *volume)
{
	struct volume_order order = {
		.volume = volume->name,
		.generation = volume->generation,
		.driver = VOLUME_BTRFS,
		.quota = volumes_quota(r, volume->name),
		.create = volume->new_ || volume->uncommitted,
	};

	return phase_provide_step(r, volume->machine, SUBJECT_COPY_PROVIDE, &order.command);
}

enum phase_result phase_provide_start(struct rollout *r)
{
	r->next_volume = 0;
	return r->nothing || !r->manifest || !r->plan->changes ? PHASE_DONE : phase_provide_poll(r);
}

enum phase_result phase_provide_poll(struct rollout *r)
{
	for (; r->next_volume < r->plan->n_volumes; r->next_volume++) {
		const struct plan_volume *volume = &r->plan->volumes[r->next_volume];
		enum phase_result result =
			needs_command(r, volume) ? provide(r, volume) : PHASE_DONE;

		if (result != PHASE_DONE)
			return result;
	}
	return PHASE_DONE;
}
