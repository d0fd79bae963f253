/* Tracks the volumes that a rollout moves, and its commands to their machines. */
#include "leased/rollout/rollout.h"

/* The new generation follows the epoch, so two attempts never use the same name. */
static struct move *move_new(const struct rollout *r, const struct plan_volume *volume)
{
	struct move *move = xcalloc(1, sizeof(*move));
	struct volume_move *evidence = codec_new(&volume_move_schema);
	int64_t generation = MAX2(r->lease.epoch, volume->generation) + 1;

	move->volume = volume;
	move->sides[SIDE_SOURCE].machine = volume->from;
	move->sides[SIDE_SOURCE].generation = volume->generation;
	move->sides[SIDE_TARGET].machine = volume->machine;
	move->sides[SIDE_TARGET].generation = generation;
	move->evidence = evidence;
	evidence->ns = xstrdup(r->ns);
	evidence->volume = xstrdup(volume->name);
	evidence->deploy = xstrdup(r->request->deploy);
	evidence->operator_ = xstrdup(r->request->operator_);
	evidence->from = xstrdup(volume->from);
	evidence->from_generation = volume->generation;
	evidence->to = xstrdup(volume->machine);
	evidence->generation = generation;
	return move;
}

void moves_take(struct rollout *r)
{
	for (size_t i = 0; i < r->plan->n_volumes; i++)
		if (r->plan->volumes[i].from)
			*array_add(r->moves, r->n_moves) = move_new(r, &r->plan->volumes[i]);
}

void moves_cancel(struct rollout *r)
{
	for (size_t i = 0; i < r->n_moves; i++) {
		rpc_clear(&r->moves[i]->sides[SIDE_SOURCE].rpc);
		rpc_clear(&r->moves[i]->sides[SIDE_TARGET].rpc);
	}
}

void moves_clear(struct rollout *r)
{
	moves_cancel(r);
	for (size_t i = 0; i < r->n_moves; i++) {
		ticket_free(r->moves[i]->pass.ticket);
		volume_step_free(r->moves[i]->pass.failed);
		volume_move_free(r->moves[i]->evidence);
		free(r->moves[i]);
	}
	free(steal(r->moves));
	r->n_moves = 0;
}

const struct move *move_of(const struct rollout *r, const char *volume)
{
	for (size_t i = 0; i < r->n_moves; i++)
		if (streq(r->moves[i]->volume->name, volume))
			return r->moves[i];
	return NULL;
}

bool moves_concern(const struct rollout *r, const struct service *service)
{
	for (size_t i = 0; service && i < service->n_mounts; i++)
		if (move_of(r, service->mounts[i].volume))
			return true;
	return false;
}

enum phase_result moves_poll(struct rollout *r,
			     enum phase_result (*poll)(struct rollout *rollout, struct move *move))
{
	bool all = true;

	for (size_t i = 0; i < r->n_moves; i++) {
		enum phase_result result = poll(r, r->moves[i]);

		if (result == PHASE_FAILED || result == PHASE_LOST)
			return result;
		all &= result == PHASE_DONE;
	}
	return all ? PHASE_DONE : PHASE_WAIT;
}

enum phase_result move_command(struct rollout *r, struct move *move, enum side which,
			       enum subject_id subject, const void *request)
{
	struct move_side *side = &move->sides[which];
	struct volume_order order = { .volume = move->volume->name,
				      .generation = side->generation };
	const struct volume_step *step = side->rpc.answer;

	switch (rpc_verdict(&side->rpc, r->now_usec, NO_ANSWER_USEC)) {
	case VERDICT_ERROR:
		return rollout_rpc_error(r, &side->rpc);
	case VERDICT_ANSWER:
		if (step->state != VOLUME_STEP_RUNNING)
			return PHASE_DONE;
		break;
	case VERDICT_PENDING:
		break;
	}
	if (!rpc_is_due(&side->rpc, r->now_usec, side->repoll))
		return PHASE_WAIT;
	side->repoll = false;
	side->touched = true;
	rollout_command(r, &order.command);
	rpc_ask(r, &side->rpc, subject, side->machine, request ? request : &order, AGENT_USEC);
	return PHASE_WAIT;
}

enum phase_result move_step(struct rollout *r, struct move *move, enum side side,
			    enum subject_id subject)
{
	enum phase_result result = move_command(r, move, side, subject, NULL);
	const struct volume_step *step = move->sides[side].rpc.answer;

	if (result != PHASE_DONE || step->state == VOLUME_STEP_DONE)
		return result;
	return rollout_failf(r, FAILURE_FAILED, step->hint ? step->hint : NEXT_REPEAT, "%s",
			     move_reason(step));
}

const char *move_reason(const struct volume_step *step)
{
	return step->reason ? step->reason : "agentd has given no reason for its failure";
}
