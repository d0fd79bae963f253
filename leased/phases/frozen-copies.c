/* The `freeze`, `capture` and `thaw` phases: complete the copies whose source stays as it is.
 *
 * All writers are frozen before the first volume is captured, and none is thawed before the last,
 * so the copies show one instant. The targets sync and confirm afterwards. Tracked volumes are
 * captured within the first phase, unless all attempts at a short freeze fail. */
#include "leased/phases/phases.h"

static enum phase_result command_source(struct rollout *r, struct move *move,
					enum subject_id subject)
{
	return r->freezes && move_captures(&move->survey) ? move_step(r, move, SIDE_SOURCE, subject)
							  : PHASE_DONE;
}

static enum phase_result freeze(struct rollout *r, struct move *move)
{
	return command_source(r, move, SUBJECT_COPY_FREEZE);
}

static void end_freezes(struct rollout *r)
{
	const int64_t ms = (int64_t)(r->frozen_usec / 1000);

	for (size_t i = 0; i < r->n_moves; i++)
		if (move_captures(&r->moves[i]->survey))
			r->moves[i]->evidence->pause_ms = ms;
	rollout_note(r, "the writers were frozen for %lld ms", (long long)ms);
	r->freezes = false;
}

/* --- the attempts at an instant */

/* Begins the next attempt, or else the freeze for a whole pass. */
static enum phase_result begin_freeze(struct rollout *r)
{
	r->instant = (struct instant){ .attempt = r->instant.attempt + 1,
				       .limit = instants_next_limit_usec(r) };
	r->paused_usec = r->transfer_usec = r->now_usec;
	if (!r->instant.limit && r->estimate_usec > r->freeze_usec)
		return freezes_refuse(r, r->estimate_usec);
	if (!r->instant.limit)
		return moves_poll(r, freeze);
	free(r->taken);
	r->taken = r->ops->now_text(r);
	for (size_t i = 0; i < r->n_moves; i++)
		if (move_captures(&r->moves[i]->survey))
			pass_begin_instant(r->moves[i]);
	r->ops->schedule(r);
	return PHASE_WAIT;
}

static enum phase_result poll_instant(struct rollout *r, struct move *move)
{
	return move_captures(&move->survey) ? pass_poll(r, move) : PHASE_DONE;
}

static enum phase_result end_attempt(struct rollout *r)
{
	uint64_t usec = 0;

	for (size_t i = 0; i < r->n_moves; i++)
		usec = MAX2(usec, r->moves[i]->pass.pause_usec);
	r->frozen_usec += usec;
	if (r->instant.reached == STAGE_THAWED) {
		end_freezes(r);
		return PHASE_DONE;
	}
	if (usec)
		rollout_note(r,
			     "a freeze of %llu ms has not captured the last writes; repeating it",
			     (unsigned long long)usec / 1000);
	r->estimate_usec = freezes_estimate_usec(r, r->now_usec - r->paused_usec);
	return begin_freeze(r);
}

enum phase_result phase_freeze_start(struct rollout *r)
{
	return begin_freeze(r);
}

enum phase_result phase_freeze_poll(struct rollout *r)
{
	const enum phase_result result = moves_poll(r, r->instant.limit ? poll_instant : freeze);

	if (!r->instant.limit || result == PHASE_FAILED || result == PHASE_LOST)
		return result;
	if (r->instant.reached != instants_reached(r)) {
		r->instant.reached = instants_reached(r);
		for (size_t i = 0; i < r->n_moves; i++)
			r->moves[i]->sides[SIDE_SOURCE].repoll = true;
		r->ops->schedule(r);
	}
	return result == PHASE_DONE ? end_attempt(r) : PHASE_WAIT;
}

/* Notes a failure that follows from the end of the freeze at its limit. */
static enum phase_result note_overrun(struct rollout *r, enum phase_result result)
{
	const uint64_t usec = r->now_usec - r->paused_usec;

	if (result == PHASE_FAILED && r->freezes && !r->cancelled && usec >= r->freeze_usec) {
		r->overrun_usec = usec;
		r->overran = true;
	}
	return result;
}

/* --- capture */

static enum phase_result clone_copy(struct rollout *r, struct move *move)
{
	enum phase_result result = move_step(r, move, SIDE_TARGET, SUBJECT_COPY_CLONE);
	const struct volume_step *step = move->sides[SIDE_TARGET].rpc.answer;

	if (result != PHASE_DONE || move->confirmed)
		return result;
	move->confirmed = true;
	move_take_proof(move->evidence, step, true);
	move->evidence->final_ms = (int64_t)((r->now_usec - r->transfer_usec) / 1000);
	rollout_note(r, "volume %s cloned on %s in %lld ms", move->volume->name, move->survey.to,
		     (long long)move->evidence->final_ms);
	return PHASE_DONE;
}

/* The snapshot was compared with its source when it was made. */
static enum phase_result promote(struct rollout *r, struct move *move)
{
	const enum phase_result result = move_step(r, move, SIDE_TARGET, SUBJECT_COPY_ADOPT);

	move->confirmed = result == PHASE_DONE;
	return result;
}

static enum phase_result capture(struct rollout *r, struct move *move)
{
	enum phase_result result;

	if (move->survey.role == ROLE_MOVE)
		return PHASE_DONE;
	if (move->method == METHOD_IN_PLACE)
		return promote(r, move);
	if (move_is_clone(move))
		return clone_copy(r, move);
	result = pass_poll(r, move);
	return result == PHASE_DONE ? move_step(r, move, SIDE_SOURCE, SUBJECT_COPY_CONFIRM)
				    : result;
}

static bool needs_final_pass(const struct rollout *r, const struct move *move)
{
	if (r->instant.limit && move_captures(&move->survey))
		return false;
	return move->survey.role != ROLE_MOVE && move_has_passes(move);
}

enum phase_result phase_capture_start(struct rollout *r)
{
	if (!r->instant.limit)
		r->transfer_usec = r->now_usec;
	if (r->n_moves && !r->instant.limit) {
		free(r->taken);
		r->taken = r->ops->now_text(r);
	}
	for (size_t i = 0; i < r->n_moves; i++)
		if (needs_final_pass(r, r->moves[i]))
			pass_begin(r->moves[i], true);
	return phase_capture_poll(r);
}

enum phase_result phase_capture_poll(struct rollout *r)
{
	return note_overrun(r, moves_poll(r, capture));
}

/* --- thaw */

static enum phase_result thaw(struct rollout *r, struct move *move)
{
	return command_source(r, move, SUBJECT_COPY_THAW);
}

enum phase_result phase_thaw_start(struct rollout *r)
{
	return r->freezes ? phase_thaw_poll(r) : PHASE_DONE;
}

enum phase_result phase_thaw_poll(struct rollout *r)
{
	enum phase_result result = note_overrun(r, moves_poll(r, thaw));

	if (result == PHASE_WAIT && r->now_usec - r->phase_usec > RESUME_USEC)
		return rollout_failf(r, FAILURE_FAILED, "run `ployzctl doctor`",
				     "cannot resume the frozen containers within %llu s",
				     RESUME_USEC / 1000000);
	if (result != PHASE_DONE)
		return result;
	r->frozen_usec += r->now_usec - r->paused_usec;
	end_freezes(r);
	return PHASE_DONE;
}
