/* The `digest` and `verify` phases: check that both machines have the same tree. The first does so
 * for the volumes that move, and the second for the captured copies. */
#include "leased/phases/phases.h"

static enum phase_result refuse_contents(struct rollout *r, const struct move *move,
					 const char *file)
{
	return rollout_failf(
		r, FAILURE_FAILED,
		"check the disks and the memory of both machines, and that no program of "
		"the host writes to the volume, then " NEXT_REPEAT,
		"cannot confirm volume %s/%s: the copy on machine %s differs from the "
		"original on machine %s in the contents of %s",
		move->survey.ns, move->volume->name, move->survey.to, move->survey.from,
		file ? file : "a file");
}

static enum phase_result compare(struct rollout *r, struct move *move)
{
	const struct volume_step *source = move->sides[SIDE_SOURCE].rpc.answer;
	const struct volume_step *target = move->sides[SIDE_TARGET].rpc.answer;
	struct volume_move *evidence = move->evidence;
	const bool same_bytes = source->contents
					? streq(source->contents, target->contents)
					: !target->contents && move->method == METHOD_STREAM;

	if (!same_bytes && target->suspect)
		return refuse_contents(r, move, target->suspect);
	if (!source->digest || !streq(source->digest, target->digest) ||
	    source->files != target->files || source->total_bytes != target->total_bytes)
		return rollout_failf(
			r, FAILURE_FAILED,
			"check that no program of the host writes to the volume, and that both "
			"file "
			"systems store extended attributes and nanoseconds, then " NEXT_REPEAT,
			"cannot confirm volume %s/%s: the copy on machine %s (%lld entries, %lld "
			"bytes) differs from the original on machine %s (%lld entries, %lld bytes)",
			move->survey.ns, evidence->volume, move->survey.to,
			(long long)target->files, (long long)target->total_bytes, move->survey.from,
			(long long)source->files, (long long)source->total_bytes);
	if (!same_bytes)
		return refuse_contents(r, move, source->suspect);
	move->confirmed = true;
	move_take_proof(evidence, source, move->method == METHOD_STREAM);
	evidence->files = source->files;
	evidence->bytes = source->total_bytes;
	evidence->final_ms = (int64_t)((r->now_usec - r->transfer_usec) / 1000);
	return PHASE_DONE;
}

static enum phase_result confirm(struct rollout *r, struct move *move)
{
	bool both = true;

	if (move->confirmed)
		return PHASE_DONE;
	for (enum side side = SIDE_SOURCE; side <= SIDE_TARGET; side++) {
		enum phase_result result = move_step(r, move, side, SUBJECT_COPY_CONFIRM);

		if (result == PHASE_FAILED || result == PHASE_LOST)
			return result;
		both &= result == PHASE_DONE;
	}
	return both ? compare(r, move) : PHASE_WAIT;
}

enum phase_result phase_digest_start(struct rollout *r)
{
	return phase_digest_poll(r);
}

enum phase_result phase_digest_poll(struct rollout *r)
{
	return moves_poll(r, confirm);
}

static enum phase_result verify(struct rollout *r, struct move *move)
{
	return move->survey.role == ROLE_MOVE ? PHASE_DONE : confirm(r, move);
}

enum phase_result phase_verify_start(struct rollout *r)
{
	return phase_verify_poll(r);
}

enum phase_result phase_verify_poll(struct rollout *r)
{
	return moves_poll(r, verify);
}
