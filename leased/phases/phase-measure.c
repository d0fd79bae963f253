/* The `measure` phase: refuses a copy that cannot succeed, before anything is copied or stopped,
 * and chooses the method and the generation of each. */
#include "leased/phases/phases.h"

#include <assert.h>

#include "lib/model/rules/ancestry.h"
#include "lib/model/rules/move-site.h"

static enum phase_result poll_side(struct rollout *r, struct move *move, enum side which)
{
	struct move_side *side = &move->sides[which];
	const struct volume_listed *listed = side->rpc.answer;
	char *volumes[] = { move->volume->name, NULL };
	struct volume_list list = { .ns = (char *)(which == SIDE_SOURCE ? move->survey.ns : r->ns),
				    .volumes = volumes };

	if (rpc_verdict(&side->rpc, r->now_usec, RETRY_LIMIT_USEC) == VERDICT_ERROR)
		return rollout_rpc_error(r, &side->rpc);
	if (which == SIDE_TARGET && !move->has_partial && move_partial(listed, r->ns, NULL)) {
		move->has_partial = true;
		rpc_clear(&side->rpc);
	} else if (listed && !listed->measuring) {
		return PHASE_DONE;
	}
	list.measure = which == SIDE_SOURCE || (which == SIDE_TARGET && move->has_partial);
	if (which == SIDE_SOURCE && move->survey.original)
		list.takeover = r->request->takeover;
	if (rpc_is_due(&side->rpc, r->now_usec, false))
		rpc_ask(r, &side->rpc, SUBJECT_COPY_LIST, side->machine, &list, AGENT_USEC);
	return PHASE_WAIT;
}

static enum phase_result poll_sides(struct rollout *r, struct move *move)
{
	enum phase_result result = PHASE_DONE;

	for (enum side side = SIDE_SOURCE; result == PHASE_DONE && side < SIDES; side++)
		if (move->sides[side].machine)
			result = poll_side(r, move, side);
	return result;
}

/* The new generation must differ from every one that the target has or gets. */
static void choose_generation(const struct rollout *r, size_t index)
{
	struct move *move = r->moves[index];
	const struct volume_listed *listed = move->survey.target;
	int64_t highest = move->sides[SIDE_TARGET].generation - 1;

	for (size_t i = 0; i < listed->n_copies; i++)
		highest = MAX2(highest, listed->copies[i].generation);
	for (size_t i = 0; i < index; i++)
		if (r->moves[i]->volume == move->volume)
			highest = MAX2(highest, r->moves[i]->sides[SIDE_TARGET].generation);
	move->sides[SIDE_TARGET].generation = move->evidence->generation = highest + 1;
}

/* An older agentd would replace any standby, whatever its data. */
static bool would_be_lost(const struct rollout *r, const struct volume_copy *copy)
{
	return copy->capture->kind == CAPTURE_STANDBY && !copy->capture->epoch &&
	       ancestry_of(head_volume(r->head, copy->volume, NULL), copy) != ANCESTRY_ANCESTOR;
}

static enum phase_result refuse_standby(struct rollout *r, const char *machine,
					const struct volume_copy *copy)
{
	_cleanup_free_ char *hint = ancestry_snapshot_step(copy, machine);

	return rollout_failf(
		r, FAILURE_REFUSED, hint,
		"cannot replace the standby of volume %s/%s on machine %s: it %s", r->ns,
		copy->volume, machine,
		ancestry_text(ancestry_of(head_volume(r->head, copy->volume, NULL), copy)));
}

/* Finds the previous standby, or refuses a name that is taken. */
static enum phase_result compare_snapshots(struct rollout *r, struct move *move)
{
	const struct volume_listed *listed = move->survey.target;
	_cleanup_free_ char *name = captures_name(r);

	for (size_t i = 0; i < listed->n_copies; i++) {
		const struct volume_copy *copy = &listed->copies[i];

		if (!copy->capture)
			continue;
		if (move->survey.standby && would_be_lost(r, copy))
			return refuse_standby(r, move->survey.to, copy);
		if (move->survey.standby && copy->capture->kind == CAPTURE_STANDBY)
			move->basis = MAX2(move->basis, copy->generation);
		else if (streq(copy->capture->name, name))
			return rollout_failf(
				r, FAILURE_REFUSED, "choose another name",
				"cannot take a snapshot of volume %s/%s: snapshot %s exists", r->ns,
				move->volume->name, name);
	}
	return PHASE_DONE;
}

/* The engine cannot rename a volume, so the snapshot keeps its generation. */
static void take_in_place(struct rollout *r, struct move *move, const struct volume_copy *source)
{
	assert(source->capture);
	move->sides[SIDE_TARGET].generation = move->evidence->generation = source->generation;
	move->evidence->in_place = true;
	move->evidence->proof = source->capture->written ? PROOF_NONE : source->capture->proof;
	rollout_note(r, "%s on machine %s itself becomes volume %s, without a copy",
		     source->capture->name, move->survey.to, move->volume->name);
}

static enum phase_result take(struct rollout *r, size_t index)
{
	struct move *move = r->moves[index];
	const struct move_side *side = &move->sides[move_retired(move)];
	const struct volume_copy *source = move_source(&move->survey);
	const struct volume_copy *retired =
		side->machine ? volume_listed_find(side->rpc.answer, r->ns, move->volume->name,
						   side->generation)
			      : NULL;
	const struct head_volume *record = head_volume(r->head, move->volume->name, NULL);
	bool from_standby = source->capture && source->capture->kind == CAPTURE_STANDBY;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (move_check_data(&move->survey, r->head, r->manifest, &failure) < 0)
		return rollout_fail(r, &failure);
	move->method = move_method(&move->survey);
	move->tracking = move_tracking(&move->survey);
	move->resumable = move_is_resumable(&move->survey);
	if (marks_take(r, move, retired, &failure) < 0)
		return rollout_fail(r, &failure);
	move->guarded = (retired && retired->guarded) || from_standby ||
			(!retired && record && strv_count(record->standbys));
	move->evidence->bytes = MAX2(source->bytes, (int64_t)0);
	move->evidence->files = MAX2(source->files, (int64_t)0);
	if (move->method == METHOD_IN_PLACE)
		take_in_place(r, move, source);
	else
		choose_generation(r, index);
	return move->survey.role == ROLE_SNAPSHOT ? compare_snapshots(r, move) : PHASE_DONE;
}

/* A refresh keeps the old standby until the new one is complete. */
static void warn_of_refresh(struct rollout *r, const struct move_survey *surveys)
{
	for (size_t i = 0; i < r->n_moves; i++) {
		const int64_t room = move_room(&surveys[i]);
		const int64_t refresh = move_needed(surveys, r->n_moves, &surveys[i]);
		int64_t needed = refresh;
		struct inode_demand inodes = move_inodes(surveys, r->n_moves, &surveys[i]);

		for (size_t j = 0; j < r->n_moves; j++)
			if (surveys[j].driver == surveys[i].driver && !move_refreshes(&surveys[j]))
				needed += r->moves[j]->evidence->bytes;
		inodes.free -= inodes.refreshes ? 0 : inodes.files;
		inodes.refreshes = true;
		if (room_inodes_left(inodes) < 0 ||
		    (room >= 0 && !room_permits_refresh(room - (needed - refresh), refresh,
							move_disk_bytes(&surveys[i]))))
			rollout_warn(r,
				     "machine %s has room for the standby of volume %s, "
				     "but not for a refresh, which needs a second copy; free space "
				     "there, or choose another machine",
				     surveys[i].to, surveys[i].volume);
	}
}

/* A snapshot or a standby has no plan that ployzctl could have shown, and an older ployzctl does
 * not measure a takeover. */
static void announce(struct rollout *r, const struct move_survey *surveys)
{
	_cleanup_free_ char *pause = move_pause_text(surveys, r->n_moves);

	for (size_t i = 0; i < r->n_moves; i++) {
		_cleanup_(strv_freep) char **notes = move_notes(&surveys[i]);
		_cleanup_free_ char *little_room = move_room_warning(surveys, r->n_moves, i);

		for (char **note = notes; note && *note; note++)
			rollout_note(r, "%s", *note);
		if (little_room)
			rollout_warn(r, "%s", little_room);
		if (surveys[i].standby && captures_kind(r) == CAPTURE_EXPORT)
			rollout_note(r,
				     "the backup refreshes and reads the standby of volume %s on "
				     "machine %s, because a snapshot lacks room",
				     surveys[i].volume, surveys[i].to);
	}
	if (captures_kind(r) == CAPTURE_STANDBY)
		warn_of_refresh(r, surveys);
	if (pause && r->request->capture)
		rollout_note(r, "%s", pause);
}

static enum phase_result check(struct rollout *r)
{
	_cleanup_free_ struct move_survey *surveys = xcalloc(r->n_moves, sizeof(*surveys));
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	enum phase_result result = PHASE_DONE;

	for (size_t i = 0; i < r->n_moves; i++) {
		struct move *move = r->moves[i];

		move->survey.source = move->sides[SIDE_SOURCE].rpc.answer;
		move->survey.target = move->sides[SIDE_TARGET].rpc.answer;
		if (captures_kind(r) == CAPTURE_EXPORT && !move->survey.standby &&
		    !streq(move->survey.from, move->survey.to))
			move->survey.driver =
				move_site_driver(move->survey.driver, move->survey.target);
		if (captures_kind(r) == CAPTURE_STANDBY)
			move->survey.claim = CLAIM_SPARE;
		else if (room_claim_of(r->request->verb) == CLAIM_RECOVERY)
			move->survey.claim = CLAIM_RECOVERY;
		move_take_peers(&move->survey, move->peers.answer, r->self);
		surveys[i] = move->survey;
	}
	if (move_check(surveys, r->n_moves, &failure) < 0)
		return rollout_fail(r, &failure);
	r->freezes = move_freezes(surveys, r->n_moves);
	r->freeze_usec = freezes_limit_usec(r);
	for (size_t i = 0; result == PHASE_DONE && i < r->n_moves; i++) {
		surveys[i].max_pause = r->freeze_usec;
		r->moves[i]->fits = move_fits_beside(surveys, r->n_moves, &surveys[i]);
		r->moves[i]->needed_bytes = move_new_bytes(surveys, r->n_moves, &surveys[i]);
		r->moves[i]->survey.in_place = surveys[i].in_place;
		result = take(r, i);
	}
	if (result == PHASE_DONE && (r->request->capture || r->request->takeover))
		announce(r, surveys);
	return result;
}

/* The phase does not wait for the answer, which only improves an estimate. */
static void ask_peers(struct rollout *r, struct move *move)
{
	if (!streq(move->survey.from, move->survey.to) || !streq(move->survey.from, r->self))
		rpc_ask(r, &move->peers, SUBJECT_PEERS, move->survey.from,
			&(struct peers_request){ .machine = NULL }, AGENT_USEC);
}

enum phase_result phase_measure_start(struct rollout *r)
{
	for (size_t i = 0; r->request->capture && i < r->n_moves; i++)
		ask_peers(r, r->moves[i]);
	return r->n_moves ? phase_measure_poll(r) : PHASE_DONE;
}

enum phase_result phase_measure_poll(struct rollout *r)
{
	enum phase_result result = moves_poll(r, poll_sides);

	return result == PHASE_DONE ? check(r) : result;
}
