/* The `copy` phase: sends the volumes while their services run, until little is left to send.
 *
 * Each round has one pass of every volume, so that a small volume is not outdated by the time a
 * large one has arrived. */
#include "leased/phases/phases.h"

#include "lib/model/rules/pauses.h"

#define ROUNDS_BEFORE_REFUSAL 3
#define ROUND_LONG_USEC 2000000U

/* A snapshot does not change, so its final pass is its only one. */
static bool takes_rounds(const struct move *move)
{
	return !move_is_clone(move) && move->method != METHOD_ADOPT &&
	       (!move_reads_snapshot(&move->survey) || move_captures(&move->survey));
}

static enum phase_result poll_pass(struct rollout *r, struct move *move)
{
	return takes_rounds(move) ? pass_poll(r, move) : PHASE_DONE;
}

static void begin_round(struct rollout *r)
{
	r->rounds++;
	r->round_usec = r->now_usec;
	for (size_t i = 0; i < r->n_moves; i++)
		if (takes_rounds(r->moves[i]))
			pass_begin(r->moves[i], false);
}

/* The estimate of the plan knows neither how much is written nor the rate of the link. */
static void announce_pause(struct rollout *r, uint64_t round_usec)
{
	_cleanup_free_ char *took = duration_human(round_usec);

	rollout_note(r, "the last pass took %s, and the final one will take about as long", took);
}

/* Returns a volume whose pass in this round has ended early, or NULL. */
static const char *find_unfinished(const struct rollout *r)
{
	for (size_t i = 0; i < r->n_moves; i++)
		if (r->moves[i]->pass.ended_early)
			return r->moves[i]->volume->name;
	return NULL;
}

/* Whether the next round will probably be clearly shorter than this one. The first round is
 * compared with the pause of the last refresh, which shows how short a pass can become. */
static bool may_shorten(const struct rollout *r, uint64_t took, uint64_t previous)
{
	if (r->rounds - r->repeats >= ROUNDS_MAX || took <= ROUND_SHORT_USEC)
		return false;
	/* The second round reads again what was written just before the first. */
	if (r->estimate_usec > r->freeze_usec && r->rounds - r->repeats < ROUNDS_BEFORE_REFUSAL)
		return true;
	if (r->rounds == 1)
		return pauses_is_shorter(freezes_last_usec(r), took);
	return pauses_is_shorter(took, previous);
}

/* Returns whether another round follows. The duration of an unfinished round predicts nothing. */
static bool end_round(struct rollout *r)
{
	const uint64_t took = r->now_usec - r->round_usec, previous = r->previous_round_usec;
	const char *unfinished = find_unfinished(r);

	r->previous_round_usec = unfinished ? UINT64_MAX : took;
	if (unfinished) {
		const bool repeat = r->repeats < ROUND_REPEATS_MAX;

		rollout_note(r,
			     "the pass of volume %s ended early, because a directory changed; %s",
			     unfinished, repeat ? "repeating it" : "the pause may be longer");
		r->repeats += repeat;
		return repeat;
	}
	r->estimate_usec = freezes_estimate_usec(r, took);
	return may_shorten(r, took, previous);
}

/* Refuses a freeze that could not end in time. */
static enum phase_result end_rounds(struct rollout *r)
{
	const uint64_t took = r->previous_round_usec;

	if (r->estimate_usec > r->freeze_usec && !instants_next_limit_usec(r))
		return freezes_refuse(r, r->estimate_usec);
	if (!instants_next_limit_usec(r) && r->rounds > 1 && took > ROUND_LONG_USEC &&
	    took != UINT64_MAX)
		announce_pause(r, took);
	for (size_t i = 0; i < r->n_moves; i++)
		r->moves[i]->evidence->copy_ms = (int64_t)((r->now_usec - r->phase_usec) / 1000);
	return PHASE_DONE;
}

enum phase_result phase_copy_start(struct rollout *r)
{
	if (!r->n_moves)
		return PHASE_DONE;
	r->previous_round_usec = UINT64_MAX;
	begin_round(r);
	return phase_copy_poll(r);
}

enum phase_result phase_copy_poll(struct rollout *r)
{
	enum phase_result result = moves_poll(r, poll_pass);

	if (result != PHASE_DONE)
		return result;
	if (end_round(r)) {
		begin_round(r);
		return moves_poll(r, poll_pass);
	}
	return end_rounds(r);
}
