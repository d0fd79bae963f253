/* The `guard` and `keep` phases: make the captured copies snapshots.
 *
 * A snapshot stays if its deploy fails later, because that deploy may have damaged the data. */
#include "leased/phases/phases.h"

static bool is_snapshot(const struct move *move)
{
	return move->survey.role == ROLE_SNAPSHOT;
}

static enum phase_result guard(struct rollout *r, struct move *move)
{
	return is_snapshot(move) && (move->survey.standby || move->mark)
		       ? move_step(r, move, SIDE_SOURCE, SUBJECT_COPY_GUARD)
		       : PHASE_DONE;
}

enum phase_result phase_guard_start(struct rollout *r)
{
	return phase_guard_poll(r);
}

enum phase_result phase_guard_poll(struct rollout *r)
{
	return moves_poll(r, guard);
}

static enum phase_result keep(struct rollout *r, struct move *move)
{
	return is_snapshot(move) ? move_step(r, move, SIDE_TARGET, SUBJECT_COPY_KEEP) : PHASE_DONE;
}

static void warn_image_data(struct rollout *r, const struct instance *instance, char ***warned)
{
	for (size_t i = 0; i < instance->image_data.count; i++) {
		_cleanup_free_ char *path = str_line(instance->image_data.items[i].key);
		char *text = xasprintf("the data of service %s in its image's VOLUME %s",
				       instance->service, path);

		if (!strv_contains(*warned, text))
			rollout_warn(r, "the copy lacks %s, which is in no volume", text);
		strv_push_unique(warned, text);
	}
}

/* Names the data of the namespace that no snapshot can have. */
static void warn_lacking(struct rollout *r)
{
	_cleanup_(strv_freep) char **warned = NULL;

	for (size_t i = 0; i < r->n_participants; i++) {
		const struct agent_listed *listed =
			r->participants[i]->listed ? r->participants[i]->list.answer : NULL;

		for (size_t j = 0; listed && j < listed->n_instances; j++)
			warn_image_data(r, &listed->instances[j], &warned);
	}
}

enum phase_result phase_keep_start(struct rollout *r)
{
	bool any = false;

	for (size_t i = 0; i < r->n_moves; i++)
		any |= is_snapshot(r->moves[i]);
	if (any)
		warn_lacking(r);
	return phase_keep_poll(r);
}

enum phase_result phase_keep_poll(struct rollout *r)
{
	enum phase_result result = moves_poll(r, keep);
	char *text = result == PHASE_DONE ? captures_describe(r) : NULL;

	if (!text)
		return result;
	for (size_t i = 0; i < r->n_moves; i++) {
		r->moves[i]->kept = is_snapshot(r->moves[i]);
		r->moves[i]->sides[SIDE_TARGET].touched &= !r->moves[i]->kept;
	}
	if (r->manifest) {
		rollout_note(r, "%s", text);
		free(text);
	} else {
		free(r->outcome);
		r->outcome = text;
	}
	return PHASE_DONE;
}
