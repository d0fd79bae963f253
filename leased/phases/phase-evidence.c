/* The `evidence` phase: appends the record of each move. It precedes the commit, so that no
 * committed move lacks its record. */
#include "leased/phases/phases.h"

static struct move *next_move(const struct rollout *r)
{
	for (size_t i = 0; i < r->n_moves; i++)
		if (!r->moves[i]->recorded)
			return r->moves[i];
	return NULL;
}

static enum phase_result read_last(struct rollout *r)
{
	const struct move *move = next_move(r);
	_cleanup_free_ char *subject = NULL;

	if (!move)
		return PHASE_DONE;
	subject = subject_make(SUBJECT_VOLUME_MOVE, r->ns, move->volume->name);
	write_clear(&r->write);
	read_begin(&r->read, STREAM_INTENT, subject);
	return PHASE_WAIT;
}

static void append(struct rollout *r, struct volume_move *evidence)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_VOLUME_MOVE, r->ns, evidence->volume);
	_cleanup_free_ char *text = NULL;
	struct store_append what = {
		.stream = STREAM_INTENT,
		.subject = subject,
		.expected = r->read.n_entries ? r->read.entries[0].sequence : 0,
		.eager = true,
	};

	free(evidence->at);
	evidence->at = r->ops->now_text(r);
	free(evidence->nonce);
	what.nonce = evidence->nonce = r->ops->nonce(r);
	what.text = text = codec_print(&volume_move_schema, evidence);
	read_clear(&r->read);
	r->write.state = WRITE_WAITING;
	r->ops->append(&r->write, &what);
}

enum phase_result phase_evidence_start(struct rollout *r)
{
	for (size_t i = 0; i < r->n_moves; i++)
		if (!move_captures(&r->moves[i]->survey))
			r->moves[i]->evidence->pause_ms =
				(int64_t)((r->now_usec - r->paused_usec) / 1000);
	return read_last(r);
}

enum phase_result phase_evidence_poll(struct rollout *r)
{
	struct move *move = next_move(r);
	enum phase_result result;

	if (r->read.state != RPC_IDLE) {
		result = rollout_poll_read(r);
		if (result != PHASE_DONE)
			return result;
		append(r, move->evidence);
	}
	switch (r->write.state) {
	case WRITE_WAITING:
		return PHASE_WAIT;
	case WRITE_IDLE: /* the last read failed */
		return read_last(r);
	case WRITE_DONE:
	case WRITE_SUPERSEDED:
		move->recorded = true;
		return read_last(r);
	case WRITE_CONFLICT:
		if (++move->conflicts < EVIDENCE_ATTEMPTS)
			return read_last(r);
		break;
	case WRITE_REFUSED:
	case WRITE_UNKNOWN:
		break;
	}
	return rollout_fail(r, &r->write.failure);
}
