/* The `seal` phase: drains and stops the instances that mount a copy which is replaced, or in a
 * restore all old ones. It then has the volume's machine promise that nothing runs on that copy
 * while the deploy is open. */
#include "leased/phases/phases.h"

#include "leased/rollout/restoring.h"

static void remove_leftovers(struct rollout *r, const struct participant *p)
{
	const struct agent_listed *listed = p->listed ? p->list.answer : NULL;

	for (size_t i = 0; listed && i < listed->n_instances; i++) {
		const struct instance *left = &listed->instances[i];

		if (!restoring_removes(r, left))
			continue;
		rollout_note(r,
			     "removing %s on machine %s first, because it could write to the "
			     "restored data",
			     left->id, p->machine);
		if (!r->removal)
			r->removal = removal_new(r);
		removal_add(r->removal, p->machine, left->id, DEFAULT_GRACE_USEC, 0);
	}
}

static bool pauses_clients(const struct rollout *r)
{
	for (size_t i = 0; i < r->n_candidates; i++)
		if (ordering_pauses(r->candidates[i]) &&
		    restoring_stops_before_seal(r, r->candidates[i]))
			return true;
	return false;
}

/* Stops the instances that no client waits for, so that the pause does not include their stop. */
static enum phase_result stop_quiet(struct rollout *r)
{
	const enum phase_result left = r->removal ? phase_await_poll(r) : PHASE_DONE;
	enum phase_result quiet = PHASE_DONE;

	if (left != PHASE_FAILED && left != PHASE_LOST && pauses_clients(r))
		quiet = candidates_stop_quiet(r, true);
	return quiet == PHASE_DONE ? left : quiet;
}

static enum phase_result stop_all(struct rollout *r)
{
	const enum phase_result quiet = stop_quiet(r);
	bool all = true;

	if (quiet != PHASE_DONE) {
		r->paused_usec = r->now_usec;
		return quiet;
	}
	for (size_t i = 0; i < r->n_candidates; i++) {
		enum phase_result result = PHASE_DONE;

		if (restoring_stops_before_seal(r, r->candidates[i]))
			result = candidate_stop_old(r, r->candidates[i]);
		if (result == PHASE_FAILED || result == PHASE_LOST)
			return result;
		all &= result == PHASE_DONE;
	}
	return all ? PHASE_DONE : PHASE_WAIT;
}

static enum phase_result seal(struct rollout *r, struct move *move)
{
	const struct move_side *side = &move->sides[move_retired(move)];
	const struct volume_step *step = side->rpc.answer;

	if (!side->machine)
		return PHASE_DONE;
	if (step && step->state == VOLUME_STEP_RUNNING && r->now_usec - r->sealing_usec > SEAL_USEC)
		return rollout_failf(r, FAILURE_FAILED, step->hint ? step->hint : NEXT_REPEAT,
				     "cannot seal volume %s/%s on machine %s within %llu s: %s",
				     r->ns, move->volume->name, move->volume->from,
				     SEAL_USEC / 1000000,
				     step->reason ? step->reason : "it is still in use");
	return move_step(r, move, move_retired(move), SUBJECT_COPY_SEAL);
}

enum phase_result phase_seal_start(struct rollout *r)
{
	r->paused_usec = r->now_usec;
	if (!r->n_moves)
		return PHASE_DONE;
	ordering_prepare(r);
	for (size_t i = 0; i < r->n_participants; i++)
		remove_leftovers(r, r->participants[i]);
	return phase_seal_poll(r);
}

enum phase_result phase_seal_poll(struct rollout *r)
{
	enum phase_result result = stop_all(r);

	if (result != PHASE_DONE)
		return result;
	if (!r->sealing_usec)
		r->sealing_usec = r->now_usec;
	return moves_poll(r, seal);
}
