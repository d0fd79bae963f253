/* The `unseal` and `discard` phases: undo the moves of a deploy that will not commit.
 *
 * The old instances are resumed between the two, so that a target that does not answer does not
 * prolong the pause. A machine that misses its command reaches the same state when it has read the
 * entry that closes the deploy. */
#include "leased/phases/phases.h"

/* A published port reaches a candidate before the commit. */
static void note_taken(struct rollout *r, const struct move *move, const struct volume_step *step)
{
	const char *volume = move->volume->name, *machine = move->survey.to;

	rollout_warn(
		r,
		"the copy of volume %s stays on machine %s, because it may have "
		"writes that %s lacks; %s%sto delete it, run `ployzctl volume rm %s/%s --on %s "
		"--generation %lld`",
		volume, machine, move->survey.original, step->hint ?: "", step->hint ? "; " : "",
		r->ns, volume, machine, (long long)move->sides[SIDE_TARGET].generation);
}

static enum phase_result undo(struct rollout *r, struct move *move, enum side which,
			      const char *verb)
{
	struct move_side *side = &move->sides[which];
	const struct volume_step *step = side->rpc.answer;
	const char *reason = NULL;

	if (!side->touched)
		return PHASE_DONE;
	if (rollout_participant(r, side->machine)->unresponsive)
		reason = "it does not answer";
	else if (rpc_verdict(&side->rpc, r->now_usec, RETRY_LIMIT_USEC) == VERDICT_ERROR)
		reason = side->rpc.failure.message;
	else if (step && step->state == VOLUME_STEP_FAILED)
		reason = step->reason ? step->reason : "no reason given";
	else if (r->now_usec - r->phase_usec > RESUME_USEC)
		reason = "it has not finished in time";
	else if (move_command(r, move, which, SUBJECT_COPY_ABORT, NULL) != PHASE_DONE)
		return PHASE_WAIT;
	if (side->rpc.failure.code == FAILURE_FENCED)
		return rollout_lose(r, &side->rpc.failure);
	if (reason && which == SIDE_TARGET && move->resumable && !move->confirmed)
		rollout_note(
			r,
			"cannot release the new copy of volume %s on machine %s: %s; a repetition "
			"of the command within a day continues from what has arrived",
			move->volume->name, side->machine, reason);
	else if (reason)
		rollout_note(r,
			     "cannot %s volume %s on machine %s: %s; its agentd does so when it "
			     "finds this deploy closed",
			     verb, move->volume->name, side->machine, reason);
	else if (which == SIDE_TARGET && move->method == METHOD_IN_PLACE && move->confirmed)
		rollout_note(r, "%s of volume %s stays on machine %s for another attempt",
			     move->volume->fill->snapshot ?: "the snapshot", move->volume->name,
			     side->machine);
	else if (which == SIDE_TARGET && step && step->reason && move->survey.original)
		note_taken(r, move, step);
	else if (which == SIDE_TARGET && step && step->reason)
		rollout_note(r,
			     "the new copy of volume %s stays on machine %s, because %s; to delete "
			     "it, run `ployzctl volume rm %s/%s --on %s --generation %lld`",
			     move->volume->name, side->machine, step->reason, r->ns,
			     move->volume->name, side->machine, (long long)side->generation);
	side->touched = false;
	return PHASE_DONE;
}

static enum phase_result unseal(struct rollout *r, struct move *move)
{
	enum phase_result result = undo(r, move, SIDE_SOURCE, "release");

	return result == PHASE_DONE ? undo(r, move, SIDE_RETIRED, "release") : result;
}

static enum phase_result discard(struct rollout *r, struct move *move)
{
	return undo(r, move, SIDE_TARGET,
		    move->method == METHOD_IN_PLACE ? "release the snapshot of"
						    : "remove the new copy of");
}

enum phase_result phase_unseal_start(struct rollout *r)
{
	return phase_unseal_poll(r);
}

enum phase_result phase_unseal_poll(struct rollout *r)
{
	return moves_poll(r, unseal);
}

enum phase_result phase_discard_start(struct rollout *r)
{
	return phase_discard_poll(r);
}

enum phase_result phase_discard_poll(struct rollout *r)
{
	return moves_poll(r, discard);
}
