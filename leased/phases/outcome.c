/* The `close` and `end` phases: append the entry that closes an uncommitted deploy, and report the
 * outcome. */
#include "leased/phases/phases.h"

/* Whether this deploy is still the namespace's open deploy. If the lease was broken without this
 * rollout noticing, another holder may have opened a deploy while this rollout was repeating its
 * opening entry. */
static bool is_open(const struct rollout *r)
{
	return r->opened && !r->committed && r->head && r->head->open &&
	       streq(r->head->open->deploy, r->request->deploy);
}

enum phase_result phase_close_start(struct rollout *r)
{
	_cleanup_free_ char *now = NULL, *nonce = NULL;

	if (!is_open(r))
		return PHASE_DONE;
	now = r->ops->now_text(r);
	nonce = r->ops->nonce(r);
	r->pending_head = head_closed(r->head,
				      failure_is_set(&r->failure) ? r->failure.message
				      : r->outcome		  ? r->outcome
								  : "closed",
				      now, nonce);
	volumes_drop_unused(r, r->pending_head);
	standbys_record(r, r->pending_head);
	standbys_record_failure(r, r->pending_head);
	freezes_record(r, r->pending_head);
	r->pending_head->migrated = reruns_last_epoch(r);
	/* Do not wait if the disk is full: the next opening entry also closes the deploy. */
	rollout_append_head(r, r->pending_head, true);
	return PHASE_WAIT;
}

enum phase_result phase_close_poll(struct rollout *r)
{
	switch (r->write.state) {
	case WRITE_IDLE:
	case WRITE_WAITING:
		return PHASE_WAIT;
	case WRITE_DONE:
	case WRITE_SUPERSEDED:
		head_free(r->head);
		r->head = steal(r->pending_head);
		r->sequence = r->write.sequence;
		return PHASE_DONE;
	case WRITE_CONFLICT:
	case WRITE_REFUSED:
	case WRITE_UNKNOWN:
		rollout_note(r,
			     "cannot close deploy %s in the log: %s; the namespace's next deploy "
			     "will close it",
			     r->request->deploy, r->write.failure.message);
		return PHASE_DONE;
	}
	return PHASE_WAIT;
}

/* An instance that could not be removed leaves the clean-up pending, even if the deploy did not
 * commit. */
static void count_left(struct rollout *r)
{
	if (!r->record->n_left || failure_is_set(&r->failure))
		return;
	failure_set(&r->failure, FAILURE_CLEANUP_PENDING, NEXT_SWEEP,
		    "cannot remove %s on machine %s: %s", r->record->left[0].instance,
		    r->record->left[0].machine,
		    r->record->left[0].reason ? r->record->left[0].reason : "no answer");
}

void phase_end_record(struct rollout *r)
{
	count_left(r);
	rollout_conclude(r);
	if (!r->cleaned && (r->record->phase == DEPLOY_CLEANUP_PENDING ||
			    r->failure.code == FAILURE_CLEANUP_PENDING))
		cleaning_left(r, r->failure.message);
	r->ops->record(r, true);
}

enum phase_result phase_end_start(struct rollout *r)
{
	r->ended = true;
	if (!deploy_phase_is_end((enum deploy_phase)r->record->phase))
		phase_end_record(r);
	return PHASE_WAIT;
}

enum phase_result phase_end_poll(_unused_ struct rollout *r)
{
	return PHASE_WAIT;
}
