/* The `trim` phase: removes the snapshots that the new ones supersede, also on the former machines
 * of their volumes.
 *
 * A deploy that fails may have damaged the data, so only a rollout that has succeeded removes any.
 * A failure is only reported: the rollout has done what it was asked to. */
#include "leased/phases/phases.h"

#include "lib/model/rules/ancestry.h"

/* Returns false while the command is pending. */
static bool has_ended(struct rollout *r, const struct rpc *rpc, const char *volume)
{
	const struct volume_step *step = rpc->answer;
	const char *reason = NULL;

	if (rpc_verdict(rpc, r->now_usec, RETRY_LIMIT_USEC) == VERDICT_ERROR)
		reason = rpc->failure.message;
	else if (!step || step->state == VOLUME_STEP_RUNNING)
		return false;
	else if (step->state == VOLUME_STEP_FAILED)
		reason = move_reason(step);
	if (reason)
		rollout_note(r, "an older snapshot of volume %s stays: %s", volume, reason);
	else if (step->reason && step->hint)
		rollout_warn(r, "%s; %s", step->reason, step->hint);
	return true;
}

/* Returns the highest revision below `limit` of which a machine has a deploy's snapshot, or 0. If
 * `only` is not NULL, the other machines do not count. */
static int64_t revision_below(const struct rollout *r, const struct move *move,
			      const struct participant *only, int64_t limit)
{
	const char *volume = move->volume->name;
	const struct head_volume *record = head_volume(r->head, volume, NULL);
	int64_t highest = 0;

	for (size_t i = 0; i < r->n_participants; i++) {
		const struct participant *p = r->participants[i];
		const struct volume_copy *copy;
		size_t cursor = 0;

		while ((!only || p == only) && (copy = standbys_next(p, volume, &cursor)))
			if (copy->capture && copy->capture->kind == CAPTURE_DEPLOY &&
			    copy->capture->revision < limit &&
			    ancestry_of(record, copy) == ANCESTRY_ANCESTOR)
				highest = MAX2(highest, copy->capture->revision);
	}
	return highest;
}

/* Returns the first revision whose snapshots stay; 0: all stay. */
static int64_t oldest_revision(const struct rollout *r, const struct move *move)
{
	int64_t oldest = captures_kind(r) == CAPTURE_DEPLOY ? r->base->revision : 0;

	for (int64_t left = captures_keep(r, move) - 1; oldest && left > 0; left--)
		oldest = revision_below(r, move, NULL, oldest);
	return oldest;
}

static bool trim_machine(struct rollout *r, const struct move *move, struct participant *p,
			 int64_t oldest)
{
	struct capture capture = { .kind = CAPTURE_DEPLOY, .name = move->volume->name };
	struct volume_order order = {
		.volume = move->volume->name,
		.generation = move->sides[SIDE_TARGET].generation,
		.capture = &capture,
		.oldest = oldest,
		.record = (struct head_volume *)head_volume(r->head, move->volume->name, NULL),
	};

	if (p->trimmed || !revision_below(r, move, p, oldest) ||
	    has_ended(r, &p->rpc, order.volume))
		return true;
	rollout_command(r, &order.command);
	if (rpc_is_due(&p->rpc, r->now_usec, r->copy_ended))
		rpc_ask(r, &p->rpc, SUBJECT_COPY_TRIM, p->machine, &order, AGENT_USEC);
	return false;
}

/* Returns false while a command is pending. */
static bool trim(struct rollout *r, struct move *move)
{
	int64_t oldest;
	bool all = true;

	if (move->survey.role != ROLE_SNAPSHOT || !captures_keep(r, move))
		return true;
	move->trimmed =
		move->trimmed || has_ended(r, &move->sides[SIDE_TARGET].rpc, move->volume->name);
	if (!move->trimmed) {
		move_command(r, move, SIDE_TARGET, SUBJECT_COPY_TRIM, NULL);
		return false;
	}
	oldest = oldest_revision(r, move);
	for (size_t i = 0; i < r->n_participants; i++) {
		r->participants[i]->trimmed = trim_machine(r, move, r->participants[i], oldest);
		all &= r->participants[i]->trimmed;
	}
	r->copy_ended = false;
	return all;
}

/* A snapshot replaces no instance. What it could not remove belongs to an earlier deploy, such as a
 * failover from a machine that is still down, and stays in the record of that deploy. */
static void disown_clean_up(struct rollout *r)
{
	if (r->failure.code == FAILURE_CLEANUP_PENDING) {
		rollout_note(r, "an earlier clean-up stays pending: %s", r->failure.message);
		failure_clear(&r->failure);
	}
	while (r->record->n_left) {
		struct left *left = &r->record->left[--r->record->n_left];

		free(left->instance);
		free(left->machine);
		free(left->reason);
	}
}

enum phase_result phase_trim_start(struct rollout *r)
{
	if (r->request->capture || (change_imports(r) && !change_commits(r)))
		disown_clean_up(r);
	r->next_volume = 0;
	return phase_trim_poll(r);
}

enum phase_result phase_trim_poll(struct rollout *r)
{
	for (; r->next_volume < r->n_moves; r->next_volume++) {
		if (!trim(r, r->moves[r->next_volume]))
			return PHASE_WAIT;
		for (size_t i = 0; i < r->n_participants; i++) {
			rpc_clear(&r->participants[i]->rpc);
			r->participants[i]->trimmed = false;
		}
	}
	return PHASE_DONE;
}
