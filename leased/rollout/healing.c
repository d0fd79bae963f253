/* Decides which service keeps the others of a heal waiting (pure decision).
 *
 * A client that names the services in `only` repeats the heal without the one that has failed, and
 * gives that one its full time afterwards. The rollout therefore fails early. */
#include "leased/rollout/rollout.h"

/* A service is slow once it has taken this long, plus twice the time in which another one became
 * ready. Deferring it makes the other one start a second time, so a shorter wait would gain
 * nothing. */
#define LAG_USEC (5 * 1000000ULL)

static bool is_selective(const struct rollout *r)
{
	const struct relocation *relocation = r->request->relocation;

	return relocation && relocation->heal && relocation->only;
}

bool healing_is_urgent(const struct rollout *r)
{
	return is_selective(r) || request_yields(r->request);
}

static bool lags(const struct rollout *r, const struct candidate *c)
{
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *other = r->candidates[i];

		if (!candidate_is_new(other) || other->service == c->service)
			continue;
		if (r->phase == PHASE_PREPARE && other->prepared &&
		    r->now_usec >= r->phase_usec + LAG_USEC)
			return true;
		if (c->state == CANDIDATE_STARTING && other->state == CANDIDATE_READY &&
		    r->now_usec >=
			    c->start_usec + 2 * (other->ready_usec - r->phase_usec) + LAG_USEC)
			return true;
	}
	return false;
}

static bool has_exited(const struct candidate *c)
{
	const struct agent_instance *answer = c->state == CANDIDATE_STARTING ? c->rpc.answer : NULL;

	return answer && answer->instance && answer->instance->ended && !answer->instance->finished;
}

enum phase_result healing_judge(struct rollout *r, const struct candidate *c,
				enum phase_result result)
{
	if (!is_selective(r) || !strv_contains(r->request->relocation->only, c->slot->service))
		return result;
	if (result == PHASE_WAIT && (has_exited(c) || lags(r, c)))
		result =
			rollout_failf(r, FAILURE_FAILED, NULL,
				      "service %s %s on machine %s, so the others are healed first",
				      c->service->name, has_exited(c) ? "has exited" : "is slow",
				      c->slot->machine);
	if (result == PHASE_FAILED && !r->record->failed_service)
		r->record->failed_service = xstrdup(c->slot->service);
	return result;
}
