/* The `transfer` phase: sends the final pass of each sealed volume. */
#include "leased/phases/phases.h"

static enum phase_result poll_final(struct rollout *r, struct move *move)
{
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
