/* Sends the changes of a volume once: takes a ticket from the target, gives it to the source, and
 * waits for both. */
#include "leased/rollout/rollout.h"

#include <assert.h>

static void enter(struct move *move, enum pass_state state)
{
	rpc_clear(&move->sides[SIDE_SOURCE].rpc);
	rpc_clear(&move->sides[SIDE_TARGET].rpc);
	move->pass.state = state;
}

static void attempt(struct move *move)
{
	move->pass.number++;
	move->pass.attempts++;
	move->pass.reported_ms = -1;
	enter(move, PASS_TICKET);
}

void pass_begin(struct move *move, bool final)
{
	move->pass.final = final;
	move->pass.instant = false;
	move->pass.stage = STAGE_PREPARING;
	move->pass.pause_usec = 0;
	move->pass.attempts = 0;
	attempt(move);
}

void pass_begin_instant(struct move *move)
{
	pass_begin(move, false);
	move->pass.instant = true;
}

static void report(struct rollout *r, struct move *move, const struct volume_step *step)
{
	struct progress progress = {
		.kind = PROGRESS_COPY,
		.slot = -1,
		.machine = (char *)move->survey.to,
		.volume = move->volume->name,
		.pass = move->evidence->passes + 1,
		.message = move->pass.final || step->stage == STAGE_THAWED ? (char *)"final" : NULL,
		.state = step->state == VOLUME_STEP_DONE ? PROGRESS_READY : PROGRESS_PULLING,
		.done_bytes = step->done_bytes,
		.total_bytes = step->total_bytes,
		.rate = step->elapsed_ms ? step->done_bytes / step->elapsed_ms * 1000 : 0,
		.has_basis = move->basis || move->has_partial,
	};

	if (step->state == VOLUME_STEP_FAILED ||
	    (step->state == VOLUME_STEP_RUNNING && step->elapsed_ms == move->pass.reported_ms))
		return;
	move->pass.reported_ms = step->elapsed_ms;
	r->ops->progress(r, &progress);
}

static enum phase_result poll_ticket(struct rollout *r, struct move *move)
{
	enum phase_result result = move_step(r, move, SIDE_TARGET, SUBJECT_COPY_RECEIVE);
	const struct volume_step *step = move->sides[SIDE_TARGET].rpc.answer;

	if (result != PHASE_DONE)
		return result;
	if (!step->ticket)
		return rollout_failf(r, FAILURE_BUG, NULL,
				     "cannot copy volume %s/%s: machine %s has sent no ticket",
				     r->ns, move->volume->name, move->survey.to);
	ticket_free(move->pass.ticket);
	move->pass.ticket = codec_copy(&ticket_schema, step->ticket);
	enter(move, PASS_SENDING);
	return PHASE_WAIT;
}

/* The volumes share the rate. The final pass has no limit, because the services are stopped. */
static int64_t rate_of(const struct rollout *r, const struct move *move)
{
	int64_t rate = r->request->relocation ? r->request->relocation->rate : 0;

	if (r->request->capture)
		rate = r->request->capture->rate;
	return rate && !move->pass.final ? MAX2(rate / (int64_t)r->n_moves, (int64_t)1) : 0;
}

static enum phase_result poll_sending(struct rollout *r, struct move *move)
{
	struct move_side *source = &move->sides[SIDE_SOURCE];
	const struct volume_step *step = source->rpc.answer;
	struct instant instant = instants_for(r, move);
	struct volume_send send = {
		.volume = move->volume->name,
		.generation = source->generation,
		.pass = move->pass.number,
		.final = move->pass.final,
		.origin = move_origin(move),
		.source = (char *)move->survey.original,
		.native = move->method == METHOD_STREAM,
		.local = streq(move->survey.from, move->survey.to),
		.ticket = *move->pass.ticket,
		.rate = rate_of(r, move),
		.tracked = move->tracking == TRACKING_ON,
		.bytes = move->evidence->bytes,
		.instant = move->pass.instant ? &instant : NULL,
	};
	enum phase_result result;

	if (step)
		report(r, move, step);
	if (step && move->pass.instant) {
		move->pass.stage = step->state == VOLUME_STEP_FAILED ? STAGE_LAPSED : step->stage;
		move->pass.pause_usec = (uint64_t)step->pause_ms * 1000;
	}
	rollout_command(r, &send.command);
	result = move_command(r, move, SIDE_SOURCE, SUBJECT_COPY_SEND, &send);
	if (result != PHASE_DONE)
		return result;
	assert(step);
	move->evidence->sent_bytes += step->done_bytes;
	if (step->state == VOLUME_STEP_FAILED) {
		volume_step_free(move->pass.failed);
		move->pass.failed = codec_copy(&volume_step_schema, step);
		/* The other volumes have been thawed when the pass is repeated. */
		move->pass.instant = false;
		enter(move, PASS_FAILING);
		return PHASE_WAIT;
	}
	move->evidence->passes++;
	if (step->tracking)
		move->tracking = step->tracking;
	move->pass.ended_early = step->ended_early;
	move->pass.work_usec = (uint64_t)step->work_ms * 1000;
	/* After the final pass, the confirmation waits for the target. */
	enter(move, move->pass.final ? PASS_DONE : PASS_RECEIVING);
	return PHASE_WAIT;
}

/* A failure of the target ends the move, because the source will not send these changes again. The
 * exception is a pass that the source has ended early: the target may then see a broken stream, and
 * the next pass repeats everything. */
static enum phase_result poll_receiving(struct rollout *r, struct move *move)
{
	enum phase_result result =
		move->pass.ended_early
			? move_command(r, move, SIDE_TARGET, SUBJECT_COPY_RECEIVE, NULL)
			: move_step(r, move, SIDE_TARGET, SUBJECT_COPY_RECEIVE);
	const struct volume_step *step = move->sides[SIDE_TARGET].rpc.answer;

	if (result != PHASE_DONE)
		return result;
	/* An older source does not report it. */
	move->pass.ended_early |= step->ended_early;
	enter(move, PASS_DONE);
	return PHASE_DONE;
}

/* Either machine may know the cause, and the other one only that the stream has ended. */
static enum phase_result poll_failing(struct rollout *r, struct move *move)
{
	enum phase_result result = move_command(r, move, SIDE_TARGET, SUBJECT_COPY_RECEIVE, NULL);
	const struct volume_step *sent = move->pass.failed;
	const struct volume_step *received = move->sides[SIDE_TARGET].rpc.answer;
	_cleanup_(strbuf_clear) struct strbuf text = STRBUF_INIT;
	const char *hint = sent->hint ? sent->hint : NEXT_REPEAT;

	if (result != PHASE_DONE)
		return result;
	strbuf_puts(&text, move_reason(sent));
	if (received->state == VOLUME_STEP_FAILED && received->reason) {
		strbuf_printf(&text, "; %s", received->reason);
		hint = received->hint ? received->hint : hint;
	}
	if (move->pass.attempts >= PASS_ATTEMPTS)
		return rollout_failf(r, FAILURE_FAILED, hint, "%s", text.text);
	rollout_note(r, "%s; repeating the pass", text.text);
	attempt(move);
	return PHASE_WAIT;
}

enum phase_result pass_poll(struct rollout *r, struct move *move)
{
	static enum phase_result (*const polls[])(struct rollout *rollout, struct move *move) = {
		[PASS_TICKET] = poll_ticket,
		[PASS_SENDING] = poll_sending,
		[PASS_RECEIVING] = poll_receiving,
		[PASS_FAILING] = poll_failing,
	};

	while (move->pass.state != PASS_DONE) {
		enum pass_state before = move->pass.state;
		enum phase_result result = polls[before](r, move);

		if (result != PHASE_WAIT || move->pass.state == before)
			return result;
	}
	return PHASE_DONE;
}
