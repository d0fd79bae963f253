/* The `volumes` phase: records the machine of each new volume before a container can write to it.
 *
 * A volume outlasts a deploy that does not commit, and the holder may exit at any time. The next
 * plan must find the volume, or it would place the service on an empty one. */
#include "leased/rollout.h"

static bool mounts(const struct candidate *c, const char *volume, const char *machine)
{
	if (!c->service || !streq(c->slot->machine, machine))
		return false;
	for (size_t i = 0; i < c->service->n_mounts; i++)
		if (streq(c->service->mounts[i].volume, volume))
			return true;
	return false;
}

static enum volume_use use_by(const struct rollout *r, const struct candidate *c)
{
	const struct run *run = run_of(r, c->service->name);
	bool run_sent = run && run->where == c && run->sent;

	if (c->ran || (run_sent && run->exited))
		return VOLUME_MOUNTED;
	return c->started || run_sent ? VOLUME_REQUESTED : VOLUME_PLANNED;
}

enum volume_use volumes_use(const struct rollout *r, const char *volume, const char *machine)
{
	enum volume_use most = VOLUME_UNUSED;

	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];
		enum volume_use use = mounts(c, volume, machine) ? use_by(r, c) : VOLUME_UNUSED;

		if (use > most)
			most = use;
	}
	return most;
}

void volumes_drop_unused(const struct rollout *r, struct head *head)
{
	size_t kept = 0;

	for (size_t i = 0; i < head->n_uncommitted; i++) {
		struct head_volume *volume = &head->uncommitted[i];

		if (streq(volume->uncommitted, r->request->deploy) &&
		    volumes_use(r, volume->name, volume->machine) < VOLUME_REQUESTED)
			codec_clear(&head_volume_schema, volume);
		else
			head->uncommitted[kept++] = *volume;
	}
	head->n_uncommitted = kept;
}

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

	if (r->nothing || !r->manifest || !creates_volumes(r->plan))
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
