/* The `transfer` phase: sends the final pass of each sealed volume, or of a stopped project. */
#include "leased/phases/phases.h"

/* agentd compares the copy with its source. */
static enum phase_result adopt(struct rollout *r, struct move *move)
{
	const enum phase_result result = move_step(r, move, SIDE_TARGET, SUBJECT_COPY_ADOPT);
	const struct volume_step *step = move->sides[SIDE_TARGET].rpc.answer;

	if (result != PHASE_DONE || move->confirmed)
		return result;
	move->confirmed = true;
	move_take_proof(move->evidence, step, false);
	if (step->warning)
		rollout_warn(r, "%s", step->warning);
	return PHASE_DONE;
}

static enum phase_result poll_final(struct rollout *r, struct move *move)
{
	if (move->method == METHOD_ADOPT)
		return adopt(r, move);
	return move->survey.role == ROLE_MOVE ? pass_poll(r, move) : PHASE_DONE;
}

enum phase_result phase_transfer_start(struct rollout *r)
{
	r->transfer_usec = r->now_usec;
	for (size_t i = 0; i < r->n_moves; i++)
		if (r->moves[i]->survey.role == ROLE_MOVE)
			pass_begin(r->moves[i], true);
	return phase_transfer_poll(r);
}

enum phase_result phase_transfer_poll(struct rollout *r)
{
	return moves_poll(r, poll_final);
}
