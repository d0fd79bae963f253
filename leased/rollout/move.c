/* Tracks the copies that a rollout makes, and its commands to their machines. */
#include "leased/rollout/rollout.h"

/* The new generation follows the epoch, so two attempts never use the same name. */
static struct move *move_new(const struct rollout *r, const struct plan_volume *volume,
			     const struct move_survey *survey)
{
	static const enum move_kind kinds[] = {
		[ROLE_MOVE] = MOVE_COPY,
		[ROLE_RESTORE] = MOVE_RESTORE,
		[ROLE_BRANCH] = MOVE_BRANCH,
		[ROLE_SNAPSHOT] = MOVE_COPY,
	};
	struct move *move = xcalloc(1, sizeof(*move));
	struct volume_move *evidence = codec_new(&volume_move_schema);

	move->volume = volume;
	move->survey = *survey;
	move->survey.standby =
		captures_kind(r) == CAPTURE_STANDBY ||
		(r->request->capture && strv_contains(r->request->capture->standbys, volume->name));
	move->sides[SIDE_SOURCE].machine = survey->from;
	move->sides[SIDE_SOURCE].generation = survey->generation;
	move->sides[SIDE_TARGET].machine = survey->to;
	move->sides[SIDE_TARGET].generation = MAX2(r->lease.epoch, volume->generation) + 1;
	if (survey->role == ROLE_RESTORE && !volume->from_lost) {
		move->sides[SIDE_RETIRED].machine = volume->from;
		move->sides[SIDE_RETIRED].generation = volume->generation;
	}
	move->recorded = survey->role == ROLE_SNAPSHOT;
	move->evidence = evidence;
	evidence->kind = survey->original ? MOVE_ADOPT : (int)kinds[survey->role];
	evidence->source = xstrdup(survey->original);
	evidence->ns = xstrdup(r->ns);
	evidence->volume = xstrdup(volume->name);
	evidence->deploy = xstrdup(r->request->deploy);
	evidence->operator_ = xstrdup(r->request->operator_);
	evidence->from = xstrdup(volume->from);
	evidence->from_generation = volume->from ? volume->generation : 0;
	evidence->to = xstrdup(volume->machine);
	if (survey->role == ROLE_RESTORE || survey->role == ROLE_BRANCH)
		evidence->source =
			xstrdup(survey->role == ROLE_BRANCH ? survey->ns : volume->fill->snapshot);
	return move;
}

void moves_take(struct rollout *r)
{
	const struct deploy_request *request = r->request;

	for (size_t i = 0; i < r->plan->n_volumes; i++) {
		_cleanup_free_ struct move_survey *surveys = NULL;
		size_t count = 0;

		move_add(r->plan, &r->plan->volumes[i],
			 request->lineage ? request->lineage->source : NULL,
			 captures_site(r, r->plan->volumes[i].name), &surveys, &count);
		for (size_t j = 0; j < count; j++)
			*array_add(r->moves, r->n_moves) =
				move_new(r, &r->plan->volumes[i], &surveys[j]);
	}
}

void moves_cancel(struct rollout *r)
{
	for (size_t i = 0; i < r->n_moves; i++) {
		rpc_clear(&r->moves[i]->peers);
		for (enum side side = SIDE_SOURCE; side < SIDES; side++)
			rpc_clear(&r->moves[i]->sides[side].rpc);
	}
}

void moves_clear(struct rollout *r)
{
	moves_cancel(r);
	for (size_t i = 0; i < r->n_moves; i++) {
		ticket_free(r->moves[i]->pass.ticket);
		volume_step_free(r->moves[i]->pass.failed);
		volume_move_free(r->moves[i]->evidence);
		data_age_free(r->moves[i]->age);
		capture_marks_free(r->moves[i]->marks);
		free(r->moves[i]);
	}
	free(steal(r->moves));
	r->n_moves = 0;
}

bool move_is_clone(const struct move *move)
{
	return move->method == METHOD_SNAPSHOT || move->method == METHOD_REFLINK;
}

bool move_has_passes(const struct move *move)
{
	return move->method == METHOD_RSYNC || move->method == METHOD_STREAM;
}

enum side move_retired(const struct move *move)
{
	return move->survey.role == ROLE_MOVE && !move->survey.original ? SIDE_SOURCE
									: SIDE_RETIRED;
}

char *move_origin(const struct move *move)
{
	return move_retired(move) == SIDE_SOURCE ? NULL : (char *)move->survey.ns;
}

bool moves_concern(const struct rollout *r, const struct service *service)
{
	for (size_t i = 0; service && i < service->n_mounts; i++)
		if (move_of(r, service->mounts[i].volume))
			return true;
	return false;
}

/* The head names the new generations only after the commit. */
struct pairs moves_generations(const struct rollout *r, const struct service *service,
			       const char *machine)
{
	struct pairs generations = { NULL, 0 };

	for (size_t i = 0; i < service->n_mounts; i++) {
		const char *name = service->mounts[i].volume;
		const struct move *move = move_of(r, name);
		_cleanup_free_ char *number = NULL;

		if (!move || pairs_get(&generations, name) ||
		    (move->survey.original && !streq(move->survey.to, machine)))
			continue;
		number = xasprintf("%lld", (long long)move->sides[SIDE_TARGET].generation);
		pairs_add(&generations, name, number);
	}
	return generations;
}

enum phase_result moves_poll(struct rollout *r,
			     enum phase_result (*poll)(struct rollout *rollout, struct move *move))
{
	bool all = true;

	for (size_t i = 0; i < r->n_moves; i++) {
		enum phase_result result = poll(r, r->moves[i]);

		if (result == PHASE_FAILED || result == PHASE_LOST)
			return result;
		all &= result == PHASE_DONE;
	}
	return all ? PHASE_DONE : PHASE_WAIT;
}

static void ask(struct rollout *r, struct move *move, enum side which, enum subject_id subject)
{
	const struct move_survey *survey = &move->survey;
	struct move_side *side = &move->sides[which];
	struct volume_order order = { .volume = move->volume->name,
				      .generation = side->generation };
	struct capture capture = { .kind = (int)captures_kind(r), .taken = r->taken };
	_cleanup_free_ char *name = NULL;

	rollout_command(r, &order.command);
	order.source = (char *)survey->original;
	if (which == SIDE_SOURCE || (which == SIDE_TARGET && move_is_clone(move)))
		order.origin = move_origin(move);
	if (which == SIDE_TARGET) {
		order.driver = survey->driver == VOLUME_BTRFS ? VOLUME_BTRFS : VOLUME_AUTO;
		order.basis = move_is_clone(move) ? survey->generation : move->basis;
		order.native = move->method == METHOD_STREAM;
		order.promote = move->method == METHOD_IN_PLACE;
		order.disposable = survey->role == ROLE_BRANCH;
		order.resumable = move->resumable &&
				  !(subject == SUBJECT_COPY_ABORT && r->cancelled && !r->yielded);
		order.fits = move->fits;
		order.tracked = move->tracking == TRACKING_ON;
		order.needed_bytes = move->needed_bytes;
		order.claim = survey->claim;
		order.guarded = move->guarded && survey->role != ROLE_SNAPSHOT;
	}
	if (which == SIDE_TARGET && survey->role == ROLE_SNAPSHOT) {
		name = survey->standby ? xstrdup(STANDBY_NAME) : captures_name(r);
		order.exported = survey->standby && capture.kind == CAPTURE_EXPORT;
		if (survey->standby)
			capture.kind = CAPTURE_STANDBY;
		capture.name = name;
		capture.revision = r->base->revision;
		capture.source = survey->generation;
		capture.proof = move->evidence->proof;
		capture.mark = (char *)move->mark;
		capture.scheduled = request_yields(r->request);
		if (r->request->capture && survey->standby)
			capture.stamp =
				(char *)pairs_get(&r->request->capture->stamps, order.volume);
		order.capture = &capture;
		order.keep = captures_keep(r, move);
		order.migrated = survey->standby ? r->head->migrated : 0;
	} else if (which == SIDE_TARGET) {
		order.quota = volumes_quota(r, move->volume->name);
		order.age = move->age;
		order.marks = move->marks;
	}
	if (subject == SUBJECT_COPY_GUARD) {
		order.mark = (char *)move->mark;
		order.offsite = move->offsite;
	}
	if (subject == SUBJECT_COPY_FREEZE && r->freeze_usec != FREEZE_USEC)
		order.max_pause = r->freeze_usec;
	if (subject == SUBJECT_COPY_TRIM || order.promote)
		order.record = (struct head_volume *)head_volume(r->head, order.volume, NULL);
	rpc_ask(r, &side->rpc, subject, side->machine, &order, AGENT_USEC);
}

enum phase_result move_command(struct rollout *r, struct move *move, enum side which,
			       enum subject_id subject, const void *request)
{
	struct move_side *side = &move->sides[which];
	const struct volume_step *step = side->rpc.answer;

	switch (rpc_verdict(&side->rpc, r->now_usec, NO_ANSWER_USEC)) {
	case VERDICT_ERROR:
		return rollout_rpc_error(r, &side->rpc);
	case VERDICT_ANSWER:
		/* A partial copy must not keep a disk full. */
		move->resumable &= !step->full;
		if (step->state != VOLUME_STEP_RUNNING)
			return PHASE_DONE;
		break;
	case VERDICT_PENDING:
		break;
	}
	if (!rpc_is_due(&side->rpc, r->now_usec, side->repoll))
		return PHASE_WAIT;
	side->repoll = false;
	side->touched = true;
	if (request)
		rpc_ask(r, &side->rpc, subject, side->machine, request, AGENT_USEC);
	else
		ask(r, move, which, subject);
	return PHASE_WAIT;
}

enum phase_result move_step(struct rollout *r, struct move *move, enum side side,
			    enum subject_id subject)
{
	enum phase_result result = move_command(r, move, side, subject, NULL);
	const struct volume_step *step = move->sides[side].rpc.answer;

	if (result != PHASE_DONE || step->state == VOLUME_STEP_DONE)
		return result;
	return rollout_failf(r, FAILURE_FAILED, step->hint ? step->hint : NEXT_REPEAT, "%s",
			     move_reason(step));
}

void move_take_proof(struct volume_move *evidence, const struct volume_step *step, bool native)
{
	evidence->digest = xstrdup(step->digest);
	evidence->contents = xstrdup(step->contents);
	if (step->contents)
		evidence->proof = PROOF_CONTENTS;
	else
		evidence->proof = native ? PROOF_FILE_SYSTEM : PROOF_NONE;
}

const char *move_reason(const struct volume_step *step)
{
	return step->reason ? step->reason : "agentd has given no reason for its failure";
}
