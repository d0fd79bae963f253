/* The `commit` phase: appends the new head to the namespace's log by compare-and-set. */
#include "leased/phases/phases.h"

/* Nothing may delay the append after the last check of a failover. */
static enum phase_result append(struct rollout *r)
{
	_cleanup_free_ char *now = NULL, *nonce = NULL;
	enum phase_result result = failover_poll(r);

	if (result != PHASE_DONE)
		return result;
	rollout_supersede(r);
	rollout_phase(r, DEPLOY_COMMITTING, NULL);
	now = r->ops->now_text(r);
	nonce = r->ops->nonce(r);
	r->pending_head =
		r->request->change ? change_head(r, now, nonce) : head_next(r, now, nonce);
	head_remember(r->pending_head, r->head);
	standbys_record(r, r->pending_head);
	r->pending_head->migrated = reruns_last_epoch(r);
	r->committing = true;
	rollout_append_head(r, r->pending_head, false);
	return PHASE_WAIT;
}

enum phase_result phase_commit_start(struct rollout *r)
{
	if (r->nothing || !(change_commits(r) || (r->manifest && r->plan->changes)))
		return PHASE_DONE;
	return append(r);
}

enum phase_result phase_commit_poll(struct rollout *r)
{
	if (!r->committing)
		return append(r);
	switch (r->write.state) {
	case WRITE_IDLE:
	case WRITE_WAITING:
		return PHASE_WAIT;
	case WRITE_DONE:
		rollout_committed(r);
		return PHASE_DONE;
	case WRITE_SUPERSEDED:
		rollout_committed(r);
		return rollout_fenced(
			r, "it has committed, but another deploy has since opened the namespace");
	case WRITE_CONFLICT:
		return rollout_fenced(r, "another deploy opened the namespace before the commit");
	case WRITE_REFUSED:
		return rollout_fail(r, &r->write.failure);
	case WRITE_UNKNOWN:
		/* The outcome of the commit is unknown, so neither the old nor the new instances
		 * are removed. */
		return rollout_lose(r, &r->write.failure);
	}
	return PHASE_WAIT;
}
