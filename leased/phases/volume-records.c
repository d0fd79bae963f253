/* The `survey`, `adopt` and `announce` phases, which prepare the commit of a volume's removal or
 * adoption. Other rollouts skip them. */
#include "leased/phases/phases.h"

#include "lib/model/rules/restore-placement.h"

/* --- survey: lists the copies, and reads the committed manifest */

static bool has_release(const struct rollout *r)
{
	return r->head->release && r->head->n_services;
}

enum phase_result phase_survey_start(struct rollout *r)
{
	struct volume_list list = { .ns = (char *)r->ns };

	if (!r->request->change)
		return PHASE_DONE;
	list.volumes = r->request->change->volumes;
	for (size_t i = 0; i < r->n_participants; i++)
		if (r->participants[i]->listed)
			rpc_ask(r, &r->participants[i]->rpc, SUBJECT_COPY_LIST,
				r->participants[i]->machine, &list, AGENT_USEC);
	return phase_survey_poll(r);
}

/* The size of a snapshot decides whether it is copied. Returns true while it is being measured. */
static bool measures(struct rollout *r)
{
	const struct volume_list list = { .ns = (char *)r->ns,
					  .volumes = r->request->change->volumes,
					  .measure = true };
	const struct volume_copy *copy = change_snapshot(r);
	const struct volume_listed *listed = NULL;
	struct rpc *rpc = NULL;

	if (!copy)
		return false;
	rpc = &rollout_participant(r, r->request->change->machine)->rpc;
	listed = rpc->answer;
	if (!listed->measuring && (copy->bytes >= 0 || copy->error))
		return false;
	if (rpc_is_due(rpc, r->now_usec, !listed->measuring))
		rpc_ask(r, rpc, SUBJECT_COPY_LIST, r->request->change->machine, &list, AGENT_USEC);
	return true;
}

/* Returns true if a replaced instance that is still stopping mounts one of the listed copies. */
static bool await_user(struct rollout *r, struct leftover *left)
{
	const struct volume_listed *listed = rollout_participant(r, left->machine)->rpc.answer;

	for (size_t i = 0; listed && i < listed->n_copies; i++) {
		if (!strv_contains(listed->copies[i].users, left->instance))
			continue;
		left->retiring = false;
		r->removal = removal_new(r);
		removal_await(r->removal, left, listed->copies[i].volume);
		return true;
	}
	return false;
}

enum phase_result phase_survey_poll(struct rollout *r)
{
	_cleanup_(release_freep) struct release *release = NULL;
	enum phase_result result;

	if (r->removal) {
		result = phase_await_poll(r);
		return result == PHASE_DONE ? phase_survey_start(r) : result;
	}
	if (has_release(r) && r->read.state == RPC_IDLE) {
		r->read.state = RPC_WAITING;
		r->ops->read_at(&r->read, STREAM_MANIFESTS, (uint64_t)r->head->release);
	}
	result = has_release(r) ? rollout_poll_read(r) : PHASE_DONE;
	if (result != PHASE_DONE)
		return result;
	for (size_t i = 0; i < r->n_participants; i++)
		if (rpc_await(&r->participants[i]->rpc))
			return PHASE_WAIT;
	for (size_t i = 0; change_commits(r) && i < r->n_leftovers; i++)
		if (r->leftovers[i].retiring && await_user(r, &r->leftovers[i]))
			return PHASE_WAIT;
	if (measures(r))
		return PHASE_WAIT;
	/* If the store has lost the manifest, only the containers show what is mounted. */
	if (r->read.n_entries)
		codec_parse(&release_schema, r->read.entries[0].text, r->read.entries[0].size,
			    CODEC_LENIENT, (void **)&release, NULL);
	return change_judge(r, release && release_is_of(release, r->ns, r->head->revision)
				       ? release->manifest
				       : NULL);
}

/* --- adopt: locks the machine, which confirms the copy. Without a commit, agentd undoes that when
 * the lock ends. */

static void ask_adoption(struct rollout *r, struct participant *p, enum subject_id subject)
{
	const struct volume_change *change = r->request->change;
	struct volume_order order = { .volume = change->volumes[0],
				      .generation = change->generation,
				      .source = change_imports(r) ? NULL : change->source,
				      .input = change_imports(r) && !change->moment,
				      .moment = change_imports(r) ? change->moment : 0,
				      .fits = r->adoption_fits,
				      .driver = change_imports(r) ? change->driver : VOLUME_AUTO,
				      .promote = r->adopts_in_place,
				      .capture = change->snapshot };

	if (order.moment && change->snapshot)
		order.needed_bytes = room_for_copy(change->snapshot->bytes);
	if (order.input && change->source && str_starts(change->source, RESTORATION_LABEL))
		order.claim = CLAIM_RECOVERY;
	if (order.promote)
		order.record = (struct head_volume *)head_volume(r->head, order.volume, NULL);
	rollout_command(r, &order.command);
	if (p->locked)
		rpc_ask(r, &p->rpc, subject, p->machine, &order, AGENT_USEC);
	else
		participants_ask(r, p, &p->rpc);
}

static void report_copy(struct rollout *r, const struct volume_step *step)
{
	struct progress progress = {
		.kind = PROGRESS_COPY,
		.machine = r->request->change->machine,
		.slot = -1,
		.volume = r->request->change->volumes[0],
		.pass = 1,
		.done_bytes = step->done_bytes,
		.total_bytes = step->total_bytes,
		.rate = step->elapsed_ms > 0 ? step->done_bytes / step->elapsed_ms * 1000 : 0,
	};

	if (step->total_bytes)
		r->ops->progress(r, &progress);
}

enum phase_result phase_adopt_start(struct rollout *r)
{
	return change_adopts(r) && !r->nothing ? phase_adopt_poll(r) : PHASE_DONE;
}

enum phase_result phase_adopt_poll(struct rollout *r)
{
	const struct volume_change *change = r->request->change;
	struct participant *p = rollout_participant(r, change->machine);
	enum rpc_verdict verdict = rpc_verdict(&p->rpc, r->now_usec, NO_ANSWER_USEC);
	const struct volume_step *step = p->locked ? p->rpc.answer : NULL;
	const bool keeps = p->locked && p->rpc.subject == SUBJECT_COPY_KEEP;

	if (verdict == VERDICT_ERROR)
		return rollout_rpc_error(r, &p->rpc);
	if (verdict == VERDICT_ANSWER && !p->locked) {
		p->locked = true;
		p->locked_usec = p->rpc.sent_usec;
		rpc_clear(&p->rpc);
	}
	if (step && step->state == VOLUME_STEP_DONE && change->snapshot && !keeps) {
		ask_adoption(r, p, SUBJECT_COPY_KEEP);
		return PHASE_WAIT;
	}
	if (step && step->state == VOLUME_STEP_DONE) {
		r->adopted_contents = xstrdup(step->contents);
		return PHASE_DONE;
	}
	if (step && step->state == VOLUME_STEP_FAILED)
		return rollout_failf(r, FAILURE_FAILED, step->hint, "%s", move_reason(step));
	if (!rpc_is_due(&p->rpc, r->now_usec, r->copy_ended))
		return PHASE_WAIT;
	r->copy_ended = false;
	if (step)
		report_copy(r, step);
	ask_adoption(r, p, keeps ? SUBJECT_COPY_KEEP : SUBJECT_COPY_ADOPT);
	return PHASE_WAIT;
}

/* --- announce: appends an entry to the history of each volume whose record changes */

static void append_entry(struct rollout *r, const char *subject, char *volume)
{
	const struct volume_change *change = r->request->change;
	const struct head_volume *before = change_dropped(r, volume);
	_cleanup_free_ char *now = r->ops->now_text(r), *nonce = r->ops->nonce(r);
	bool adopts = change_adopts(r);
	const struct volume_move move = {
		.kind = change_imports(r) ? MOVE_IMPORT
			: adopts	  ? MOVE_ADOPT
					  : MOVE_REMOVE,
		.ns = (char *)r->ns,
		.volume = volume,
		.deploy = r->request->deploy,
		.operator_ = r->request->operator_,
		.from = before ? before->machine : NULL,
		.from_generation = before ? before->generation : 0,
		.to = adopts ? change->machine : NULL,
		.generation = adopts ? change->generation : 0,
		.source = adopts ? change->source : NULL,
		.contents = r->adopted_contents,
		.proof = r->adopted_contents ? PROOF_CONTENTS : PROOF_NONE,
		.in_place = r->adopts_in_place,
		.at = now,
		.nonce = nonce,
	};
	_cleanup_free_ char *text = codec_print(&volume_move_schema, &move);
	const struct store_append append = {
		.stream = STREAM_INTENT,
		.subject = subject,
		.text = text,
		.nonce = nonce,
		.expected = r->read.n_entries ? r->read.entries[0].sequence : 0,
	};

	r->write.state = WRITE_WAITING;
	r->ops->append(&r->write, &append);
}

static enum phase_result announce(struct rollout *r, char *volume)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_VOLUME_MOVE, r->ns, volume);
	enum phase_result result;

	if (r->read.state == RPC_IDLE) {
		read_begin(&r->read, STREAM_INTENT, subject);
	}
	result = rollout_poll_read(r);
	if (result != PHASE_DONE)
		return result;
	if (r->write.state == WRITE_IDLE)
		append_entry(r, subject, volume);
	if (r->write.state == WRITE_WAITING)
		return PHASE_WAIT;
	if (r->write.state != WRITE_DONE && r->write.state != WRITE_SUPERSEDED)
		return rollout_failf(
			r, FAILURE_FAILED, NEXT_REPEAT,
			"cannot append to the history of volume %s/%s: %s", r->ns, volume,
			r->write.failure.message ? r->write.failure.message
						 : "another deploy has appended first");
	read_clear(&r->read);
	write_clear(&r->write);
	return PHASE_DONE;
}

enum phase_result phase_announce_start(struct rollout *r)
{
	r->next_volume = 0;
	return change_commits(r) && !r->nothing ? phase_announce_poll(r) : PHASE_DONE;
}

enum phase_result phase_announce_poll(struct rollout *r)
{
	for (char *volume; (volume = r->request->change->volumes[r->next_volume]);
	     r->next_volume++) {
		enum phase_result result = change_adopts(r) || change_dropped(r, volume)
						   ? announce(r, volume)
						   : PHASE_DONE;

		if (result != PHASE_DONE)
			return result;
	}
	return PHASE_DONE;
}
