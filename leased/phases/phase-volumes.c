/* The `volumes` phase: records the machine of each new volume before a container can write to it.
 *
 * A volume outlasts a deploy that does not commit, and the holder may exit at any time. The next
 * plan must find the volume, or it would place the service on an empty one.
 *
 * The same entry gives the resolvers the aliases and kept slots that the candidates need. */
#include "leased/phases/phases.h"

static bool creates_volumes(const struct plan *plan)
{
	for (size_t i = 0; i < plan->n_volumes; i++)
		if (plan->volumes[i].new_)
			return true;
	return false;
}

enum phase_result phase_volumes_start(struct rollout *r)
{
	_cleanup_free_ char *now = NULL, *nonce = NULL;

	if (r->nothing || !r->manifest || (!creates_volumes(r->plan) && !head_needs_names(r)))
		return PHASE_DONE;
	now = r->ops->now_text(r);
	nonce = r->ops->nonce(r);
	r->pending_head = head_with_volumes(r, now, nonce);
	rollout_append_head(r, r->pending_head, true);
	return PHASE_WAIT;
}

enum phase_result phase_volumes_poll(struct rollout *r)
{
	switch (r->write.state) {
	case WRITE_IDLE:
	case WRITE_WAITING:
		return PHASE_WAIT;
	case WRITE_DONE:
		head_free(r->head);
		r->head = steal(r->pending_head);
		r->sequence = r->write.sequence;
		return PHASE_DONE;
	case WRITE_SUPERSEDED:
	case WRITE_CONFLICT:
		return rollout_fenced(r, "another deploy has opened its namespace");
	case WRITE_REFUSED:
	case WRITE_UNKNOWN:
		return rollout_fail(r, &r->write.failure);
	}
	return PHASE_WAIT;
}
