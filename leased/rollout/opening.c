/* Opens a deploy by appending an entry with compare-and-set. The entry's epoch exceeds all known
 * epochs, which fences every earlier lease holder. */
#include "leased/rollout/rollout.h"

/* Maximum attempts to append the opening entry. Retries are needed if an earlier holder's entry
 * arrives late or the epoch must be raised. */
#define OPENINGS_MAX 8

static enum phase_result check_plan(struct rollout *r, const struct head *head)
{
	uint64_t committed = head ? head_committed(head, r->sequence) : 0;

	if (r->request->plan_seq < 0 || (uint64_t)r->request->plan_seq == committed)
		return PHASE_DONE;
	return rollout_failf(r, FAILURE_STALE,
			     r->request->manifest ? "run `ployzctl plan -f FILE` again"
						  : NEXT_REPEAT,
			     "cannot execute the plan: namespace %s has changed since sequence "
			     "%lld (now sequence %llu: revision %lld by %s at %s)",
			     r->ns, (long long)r->request->plan_seq, (unsigned long long)committed,
			     head ? (long long)head->revision : 0,
			     head && head->operator_ ? head->operator_ : "an unnamed operator",
			     head && head->at ? head->at : "an unknown time");
}

enum phase_result opening_take(struct rollout *r, const struct store_read *read)
{
	const struct store_entry *entry = read->n_entries ? &read->entries[0] : NULL;
	_cleanup_(failure_clear) struct failure broken = FAILURE_INIT;
	struct head *head = entry ? entry_head(entry, &broken) : NULL;

	if (entry && !head)
		return rollout_fail(r, &broken);
	head_free(r->head);
	r->head = head;
	r->sequence = entry ? entry->sequence : 0;
	head_free(steal(r->base));
	if (head && head->revision)
		r->base = codec_copy(&head_schema, head);
	if (head) {
		r->release = head->release;
		r->release_number = head->release_number;
	}
	return check_plan(r, head);
}

static void append(struct rollout *r)
{
	_cleanup_free_ char *now = r->ops->now_text(r), *nonce = r->ops->nonce(r);

	head_free(r->pending_head);
	r->pending_head = head_opened(r, r->head, r->sequence, now, nonce);
	r->openings++;
	rollout_append_head(r, r->pending_head, true);
}

static void opened(struct rollout *r)
{
	const struct open_deploy *before = r->head ? r->head->open : NULL;

	if (before && !streq(before->deploy, r->request->deploy)) {
		open_deploy_free(r->orphan);
		r->orphan = codec_copy(&open_deploy_schema, before);
	}
	head_free(r->head);
	r->head = steal(r->pending_head);
	r->sequence = r->opened = r->write.sequence;
	r->record->epoch = r->lease.epoch;
	r->record->opened = (int64_t)r->opened;
	write_clear(&r->write);
}

/* Handles a late commit by the previously open deploy. That deploy recorded no clean-up, so this
 * rollout cleans up after both that deploy and its predecessor. */
static void take_late_commit(struct rollout *r)
{
	struct deploy *late = codec_new(&deploy_schema), *before = r->previous;

	late->deploy = xstrdup(r->base->deploy);
	late->ns = xstrdup(r->ns);
	late->phase = DEPLOY_CLEANUP_PENDING;
	if (before) {
		late->supersedes = steal(before->supersedes);
		strv_push(&late->supersedes, xstrdup(before->deploy));
		late->left = steal(before->left);
		late->n_left = before->n_left;
		before->n_left = 0;
	}
	deploy_free(before);
	r->previous = late;
}

/* An earlier holder appended first, either the closing entry of an abort or a late commit. This
 * rollout holds the lease, so it continues from that entry. */
static enum phase_result reread(struct rollout *r)
{
	_cleanup_free_ char *subject = NULL, *committed = NULL;
	enum phase_result result;

	if (r->openings >= OPENINGS_MAX)
		return rollout_fenced(r, "other deploys keep changing its namespace");
	if (r->read.state == RPC_IDLE) {
		subject = subject_make(SUBJECT_NAMESPACE, r->ns, NULL);
		read_begin(&r->read, STREAM_INTENT, subject);
		return PHASE_WAIT;
	}
	result = rollout_poll_read(r);
	if (result != PHASE_DONE)
		return result;
	committed = xstrdup(r->base ? r->base->deploy : NULL);
	result = opening_take(r, &r->read);
	if (result == PHASE_DONE && r->base && !streq(r->base->deploy, committed))
		take_late_commit(r);
	read_clear(&r->read);
	write_clear(&r->write);
	return result;
}

enum phase_result opening_poll(struct rollout *r)
{
	bool own = r->head && streq(r->head->writer, r->request->deploy);
	int64_t epoch_floor = MAX2(r->epoch_floor, r->head && !own ? r->head->epoch : 0);
	enum phase_result result;

	if (r->lease.state == HELD_RAISING)
		return PHASE_WAIT;
	switch (r->write.state) {
	case WRITE_IDLE:
		if (r->lease.epoch <= epoch_floor) {
			r->lease.state = HELD_RAISING;
			r->ops->lease_raise(r, epoch_floor);
			return PHASE_WAIT;
		}
		append(r);
		return PHASE_WAIT;
	case WRITE_WAITING:
		return PHASE_WAIT;
	case WRITE_DONE:
		opened(r);
		return PHASE_DONE;
	case WRITE_SUPERSEDED:
		return rollout_fenced(r, "another deploy has opened its namespace");
	case WRITE_CONFLICT:
		result = reread(r);
		if (result != PHASE_DONE)
			return result;
		return opening_poll(r);
	case WRITE_REFUSED:
	case WRITE_UNKNOWN:
		return rollout_fail(r, &r->write.failure);
	}
	return PHASE_WAIT;
}
