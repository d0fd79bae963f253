/* Decides which age and marks a new copy gets, and whether it may replace a standby (pure
 * decision). */
#include "leased/rollout/rollout.h"

#include "lib/model/rules/rewind.h"

/* A standby on another machine counts too, because the new one would rank before it. */
static int check_standbys(const struct rollout *r, const struct move *move, struct failure *failure)
{
	const struct head_volume *record = head_volume(r->head, move->volume->name, NULL);
	_cleanup_(failure_clear) struct failure why = FAILURE_INIT;
	struct rewind found = { .standby = NULL };

	for (size_t i = 0; i < r->n_participants; i++) {
		const struct participant *p = r->participants[i];
		const struct volume_copy *copy = NULL;
		size_t cursor = 0;

		while ((copy = standbys_next(p, record->name, &cursor)))
			rewind_add(&found, record, move_source(&move->survey), p->machine, copy);
	}
	if (rewind_check(&found, r->ns, record, &why) == 0)
		return 0;
	return failure_set(failure, FAILURE_REFUSED, why.hint, "cannot make a standby: %s",
			   why.message);
}

static int take_capture(const struct rollout *r, struct move *move, struct failure *failure)
{
	const struct move_survey *survey = &move->survey;
	const bool marked = captures_kind(r) == CAPTURE_EXPORT &&
			    strv_contains(r->request->capture->marked, survey->volume);

	if (survey->standby) {
		move->mark = survey->to;
		move->offsite = marked;
		return check_standbys(r, move, failure);
	}
	if (marked)
		move->mark = REWIND_OFFSITE;
	return 0;
}

/* The epoch of a download is that of its arrival, so only its fill has the epoch of its data. */
static void take_restore(struct move *move, const struct volume_copy *source)
{
	const struct fill *fill = move->survey.fill;

	if (!source->capture) {
		move->source_epoch = fill->epoch;
		move->age = data_age_new(fill->epoch, source->age ? source->age->time : NULL);
		return;
	}
	move->source_epoch = ancestry_epoch(source);
	if (fill->epoch)
		move->source_epoch = MIN2(move->source_epoch, fill->epoch);
	move->age = data_age_new(fill->temporary ? fill->epoch : move->source_epoch,
				 source->capture->taken);
}

int marks_take(struct rollout *r, struct move *move, const struct volume_copy *retired,
	       struct failure *failure)
{
	const struct volume_copy *source = move_source(&move->survey);
	_cleanup_free_ char *now = NULL;

	/* The source of a takeover is no copy of the volume, so it has no marks to pass on. */
	if (move->survey.original)
		return 0;
	switch (move->survey.role) {
	case ROLE_SNAPSHOT:
		return take_capture(r, move, failure);
	case ROLE_BRANCH:
		return 0;
	case ROLE_RESTORE:
		take_restore(move, source);
		break;
	case ROLE_MOVE:
		now = r->ops->now_text(r);
		move->age = data_age_new(r->lease.epoch, now);
		break;
	}
	if (volume_copy_is_complete(retired))
		move->marks = rewind_inherit(
			retired, source->capture ? source->capture->mark : NULL, move->age->epoch);
	return 0;
}
