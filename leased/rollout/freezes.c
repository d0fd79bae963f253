/* Decides whether a rollout may freeze the writers of its volumes, and records their pause (pure
 * decision). */
#include "leased/rollout/rollout.h"

#include "lib/model/rules/pauses.h"

#define USEC_PER_MS 1000U

/* The copy of a failover is never refused, because its source has no service. */
static bool is_limited(const struct move *move)
{
	return move->survey.role == ROLE_SNAPSHOT || move->survey.role == ROLE_BRANCH;
}

static uint64_t max_pause_of(const struct rollout *r, const struct move *move)
{
	const char *name = move->volume->name;
	const struct head *head = move->survey.role == ROLE_BRANCH ? r->origin : r->head;
	const struct volume *spec = r->manifest ? manifest_volume(r->manifest, name) : NULL;
	const struct head_volume *record = head ? head_volume(head, name, NULL) : NULL;

	if (spec && spec->max_pause)
		return spec->max_pause;
	return record ? record->max_pause : 0;
}

/* The volumes are frozen together, so the longest limit holds for all. */
uint64_t freezes_limit_usec(const struct rollout *r)
{
	uint64_t usec = 0;

	for (size_t i = 0; i < r->n_moves; i++)
		if (is_limited(r->moves[i]))
			usec = MAX2(usec, max_pause_of(r, r->moves[i]));
	if (r->request->max_pause)
		return r->request->max_pause;
	return usec ?: FREEZE_USEC;
}

static const struct move *slowest(const struct rollout *r)
{
	const struct move *found = NULL;

	for (size_t i = 0; i < r->n_moves; i++) {
		const struct move *move = r->moves[i];

		if (is_limited(move) && (!found || move->pass.work_usec > found->pass.work_usec))
			found = move;
	}
	return found;
}

/* Uses the duration of the round for a machine that does not report its work, unless a rate has
 * prolonged that round. */
uint64_t freezes_estimate_usec(const struct rollout *r, uint64_t round_usec)
{
	const bool has_rate = r->request->capture && r->request->capture->rate;
	uint64_t usec = 0;

	for (size_t i = 0; r->freezes && i < r->n_moves; i++) {
		const struct move *move = r->moves[i];

		if (!is_limited(move) || !move_has_passes(move))
			continue;
		if (move->pass.work_usec)
			usec = MAX2(usec, pauses_estimate_usec(move->pass.work_usec,
							       move->evidence->files));
		else if (!has_rate && !r->request->relocation)
			usec = MAX2(usec, pauses_estimate_usec(round_usec, move->evidence->files));
	}
	return usec;
}

uint64_t freezes_last_usec(const struct rollout *r)
{
	uint64_t usec = 0;

	for (size_t i = 0; i < r->n_moves; i++) {
		const struct move *move = r->moves[i];
		const struct head_volume *record =
			move->survey.standby ? head_volume(r->head, move->volume->name, NULL)
					     : NULL;

		if (!record || !record->standby_pause || record->standby_pause->refused)
			return 0;
		usec = MAX2(usec, record->standby_pause->took);
	}
	return usec;
}

enum phase_result freezes_refuse(struct rollout *r, uint64_t usec)
{
	const struct move *move = slowest(r);
	const bool has_option = r->request->capture || r->request->lineage;
	_cleanup_free_ char *needed = duration_human(usec), *limit = duration_human(r->freeze_usec);
	_cleanup_free_ char *hint = pauses_refusal_step(usec, has_option ? "the command" : NULL);
	_cleanup_free_ char *frozen = duration_human(r->frozen_usec);
	_cleanup_free_ char *so_far =
		r->frozen_usec ? xasprintf("shorter freezes of %s in all have not sufficed", frozen)
			       : xstrdup("they were not frozen");

	r->overrun_usec = usec;
	return rollout_failf(r, FAILURE_FAILED, hint,
			     "cannot copy volume %s/%s: its writers would be frozen for about %s, "
			     "and the limit is %s; %s",
			     move->survey.ns, move->volume->name, needed, limit, so_far);
}

static void set_pause(struct volume_pause **pause, const struct rollout *r, const struct move *move,
		      struct volume_pause next)
{
	next.took -= next.took % USEC_PER_MS;
	next.at = r->head->open->since;
	next.tracking = move->tracking;
	volume_pause_free(*pause);
	*pause = codec_copy(&volume_pause_schema, &next);
}

static struct volume_pause refusal_of(const struct rollout *r)
{
	return (struct volume_pause){ .took = r->overrun_usec,
				      .refused = true,
				      .overran = r->overran };
}

/* A freeze also lasts until its limit if a machine hangs, so a single one that was estimated to be
 * much shorter proves nothing about the volume. */
static bool is_volume_too_slow(const struct rollout *r)
{
	return !r->overran || r->estimate_usec > r->freeze_usec / 2;
}

static void record_overrun(struct volume_pause **pause, const struct rollout *r)
{
	if (is_volume_too_slow(r) || (*pause && (*pause)->overran)) {
		set_pause(pause, r, slowest(r), refusal_of(r));
		return;
	}
	if (!*pause)
		*pause = codec_new(&volume_pause_schema);
	(*pause)->overran = true;
}

/* Only the slowest volume gets a refusal, so that the others can have their standbys without it. It
 * gets none if only a lower limit of this command has caused the failure. */
void freezes_record(const struct rollout *r, struct head *head)
{
	const bool backup = r->request->capture && r->request->capture->backup;

	for (size_t i = 0; i < r->n_moves; i++) {
		const struct move *move = r->moves[i];
		const uint64_t usec = (uint64_t)move->evidence->pause_ms * USEC_PER_MS;
		struct head_volume *record =
			(struct head_volume *)head_volume(head, move->volume->name, NULL);

		if (!record)
			continue;
		/* A backup brings no images to the standby, so it must not postpone a refresh. */
		if (move->kept && move->survey.standby && !backup)
			set_pause(&record->standby_pause, r, move,
				  pauses_record(record->standby_pause, usec, r->estimate_usec));
		if (move->kept && backup)
			volume_pause_free(steal(record->backup_pause));
		if (!r->overrun_usec || move != slowest(r) ||
		    r->overrun_usec < (record->max_pause ?: FREEZE_USEC))
			continue;
		if (backup && is_volume_too_slow(r))
			set_pause(&record->backup_pause, r, move, refusal_of(r));
		else if (!backup && move->survey.standby)
			record_overrun(&record->standby_pause, r);
	}
}
