/* The `measure` phase: refuses a move that cannot succeed, before anything is copied or stopped. */
#include "leased/phases/phases.h"

static enum phase_result poll_side(struct rollout *r, struct move *move, enum side which)
{
	struct move_side *side = &move->sides[which];
	const struct volume_listed *listed = side->rpc.answer;
	char *volumes[] = { move->volume->name, NULL };
	const struct volume_list list = { (char *)r->ns, volumes, which == SIDE_SOURCE };

	if (rpc_verdict(&side->rpc, r->now_usec, RETRY_LIMIT_USEC) == VERDICT_ERROR)
		return rollout_rpc_error(r, &side->rpc);
	if (listed && !listed->measuring)
		return PHASE_DONE;
	if (rpc_is_due(&side->rpc, r->now_usec, false))
		rpc_ask(r, &side->rpc, SUBJECT_COPY_LIST, side->machine, &list, AGENT_USEC);
	return PHASE_WAIT;
}

static enum phase_result poll_source(struct rollout *r, struct move *move)
{
	return poll_side(r, move, SIDE_SOURCE);
}

static enum phase_result poll_target(struct rollout *r, struct move *move)
{
	return poll_side(r, move, SIDE_TARGET);
}

static enum phase_result check(struct rollout *r)
{
	_cleanup_free_ struct move_survey *surveys = xcalloc(r->n_moves, sizeof(*surveys));
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (size_t i = 0; i < r->n_moves; i++)
		surveys[i] = (struct move_survey){ r->moves[i]->volume,
						   r->moves[i]->sides[SIDE_SOURCE].rpc.answer,
						   r->moves[i]->sides[SIDE_TARGET].rpc.answer };
	return move_check(r->ns, surveys, r->n_moves, &failure) < 0 ? rollout_fail(r, &failure)
								    : PHASE_DONE;
}

enum phase_result phase_measure_start(struct rollout *r)
{
	return r->n_moves ? phase_measure_poll(r) : PHASE_DONE;
}

enum phase_result phase_measure_poll(struct rollout *r)
{
	enum phase_result result = moves_poll(r, poll_source);

	if (result == PHASE_DONE)
		result = moves_poll(r, poll_target);
	return result == PHASE_DONE ? check(r) : result;
}
