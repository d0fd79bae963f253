/* Decides how often and for how long a rollout tries to capture its tracked volumes in a short
 * freeze (pure decision). Each machine freezes, captures and thaws by itself. The volumes show one
 * instant if no machine thaws before all have frozen. */
#include "leased/rollout/rollout.h"

/* With the engine's delay, the writers stay frozen for about 150 ms. */
static constexpr uint64_t WATCHDOG_USEC = 140'000;
static constexpr int64_t SHORT_ATTEMPTS = 5;
static constexpr int64_t LONGER_ATTEMPTS = 2;
static constexpr uint64_t GROWTH = 4;	   /* of the limit, with each longer attempt */
static constexpr uint64_t ROUND_TRIPS = 3; /* between the freeze and the thaw of several machines */

static bool is_captured(const struct move *move)
{
	return move_captures(&move->survey);
}

static bool is_on_one_machine(const struct rollout *r)
{
	const char *machine = nullptr;

	for (size_t i = 0; i < r->n_moves; i++) {
		if (!is_captured(r->moves[i]))
			continue;
		if (machine && !streq(machine, r->moves[i]->survey.from))
			return false;
		machine = r->moves[i]->survey.from;
	}
	return true;
}

uint64_t instants_next_limit_usec(const struct rollout *r)
{
	uint64_t usec = WATCHDOG_USEC, rtt_usec = 0;

	if (!r->freezes || r->instant.attempt >= SHORT_ATTEMPTS + LONGER_ATTEMPTS)
		return 0;
	for (size_t i = 0; i < r->n_moves; i++) {
		if (!is_captured(r->moves[i]))
			continue;
		if (r->moves[i]->tracking != TRACKING_ON)
			return 0;
		rtt_usec = MAX2(rtt_usec, r->moves[i]->survey.rollout_rtt_usec);
	}
	for (int64_t attempt = SHORT_ATTEMPTS; attempt <= r->instant.attempt; attempt++)
		usec *= GROWTH;
	if (!is_on_one_machine(r))
		usec += ROUND_TRIPS * rtt_usec;
	return MIN2(usec, r->freeze_usec);
}

enum pass_stage instants_reached(const struct rollout *r)
{
	enum pass_stage reached = STAGE_THAWED;

	for (size_t i = 0; i < r->n_moves; i++) {
		if (!is_captured(r->moves[i]))
			continue;
		if (r->moves[i]->pass.stage == STAGE_LAPSED)
			return STAGE_LAPSED;
		reached = MIN2(reached, r->moves[i]->pass.stage);
	}
	return reached;
}

/* A single machine waits for no other, so its freeze includes no message. */
struct instant instants_for(const struct rollout *r, const struct move *move)
{
	struct instant instant = r->instant;

	for (size_t i = 0; i < r->n_moves; i++)
		if (is_captured(r->moves[i]) && streq(r->moves[i]->survey.from, move->survey.from))
			instant.volumes++;
	if (is_on_one_machine(r))
		instant.reached = MAX2(instant.reached, STAGE_FROZEN);
	return instant;
}
