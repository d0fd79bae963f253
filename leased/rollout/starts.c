/* Records why each new instance is on its machine, and when it started and became ready (pure). */
#include "leased/rollout/rollout.h"

#define WHY_MAX_BYTES 256

static int64_t elapsed_ms(const struct rollout *r, uint64_t usec)
{
	return usec ? (int64_t)((usec - r->began_usec) / 1000) : -1;
}

static int64_t pre_deploy_ms(const struct rollout *r, const struct candidate *c)
{
	for (size_t i = 0; i < r->n_runs; i++) {
		const struct run *run = r->runs[i];

		if (run->where == c && run->ended_usec)
			return (int64_t)((run->ended_usec - run->began_usec) / 1000);
	}
	return -1;
}

void starts_update(struct rollout *r)
{
	struct deploy *record = r->record;

	for (size_t i = 0; i < record->n_starts; i++)
		codec_clear(&slot_start_schema, &record->starts[i]);
	free(steal(record->starts));
	record->n_starts = 0;
	for (size_t i = 0; i < r->n_candidates && record->n_starts < DEPLOY_STARTS_MAX; i++) {
		const struct candidate *c = r->candidates[i];
		const struct plan_slot *slot = c->slot;

		if (c->action != SLOT_START && c->action != SLOT_REPLACE)
			continue;
		*array_add(record->starts, record->n_starts) = (struct slot_start){
			.service = xstrdup(slot->service),
			.slot = slot->slot,
			.machine = xstrdup(slot->machine),
			.placed = c->action == SLOT_START ||
				  (slot->from && !streq(slot->from, slot->machine)),
			.why = slot->why ? str_cut(slot->why, WHY_MAX_BYTES) : NULL,
			.started_ms = elapsed_ms(r, c->start_usec),
			.ready_ms = elapsed_ms(r, c->ready_usec),
			.pre_deploy_ms = pre_deploy_ms(r, c),
		};
	}
}
