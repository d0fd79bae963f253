/* The state of one rollout, and the operations on it that all phases share. */
#include "leased/rollout/rollout.h"
#include "leased/rollout/differences.h"
#include "lib/model/problem/next.h"
#include "lib/model/rules/safeguards.h"

const char *request_namespace(const struct deploy_request *request)
{
	return request->manifest ? request->manifest->ns : request->ns;
}

bool rollout_redeploys(const struct rollout *r)
{
	return operation_has(r->request->verb, TRAIT_REDEPLOYS);
}

bool rollout_recovers(const struct rollout *r)
{
	return operation_has(r->request->verb, TRAIT_RECOVERS);
}

void rollout_send_note(struct rollout *r, struct progress note, const char *format, ...)
{
	_cleanup_free_ char *text = NULL, *message = NULL;
	va_list args;

	va_start(args, format);
	text = xvasprintf(format, args);
	va_end(args);
	note.kind = PROGRESS_NOTE;
	note.slot = -1;
	note.message = message = xasprintf("%s%s", note.warns ? "warning: " : "", text);
	r->ops->progress(r, &note);
}

void rollout_slot(struct rollout *r, const struct candidate *c, enum progress_state state,
		  const char *message)
{
	const bool of_old = state == PROGRESS_STOPPING;
	struct progress progress = {
		.kind = PROGRESS_SLOT,
		.machine = of_old ? (char *)candidate_old_machine(c) : c->slot->machine,
		.service = c->slot->service,
		.slot = c->slot->slot,
		.instance = of_old || !c->instance ? c->slot->old : c->instance,
		.state = state,
		.message = (char *)message,
	};

	r->ops->progress(r, &progress);
}

static void change_phase(struct rollout *r, enum deploy_phase phase, const char *note)
{
	struct phase_change *change = array_add(r->record->phases, r->record->n_phases);

	free(r->record->at);
	r->record->at = r->ops->now_text(r);
	r->record->phase = (int)phase;
	effects_update(r, phase);
	starts_update(r);
	differences_update(r);
	change->phase = (int)phase;
	change->at = xstrdup(r->record->at);
	change->machine = xstrdup(r->self);
	change->elapsed_ms = (int64_t)((r->now_usec - r->began_usec) / 1000);
	change->note = xstrdup(note);
}

void rollout_phase(struct rollout *r, enum deploy_phase phase, const char *note)
{
	struct progress progress = { .kind = PROGRESS_PHASE, .slot = -1, .message = (char *)note };

	if (r->record->n_phases && r->record->phase == (int)phase)
		return;
	change_phase(r, phase, note);
	r->ops->record(r, false);
	r->ops->progress(r, &progress);
}

/* The snapshot must not keep an operator from deploying a repair. */
static void offer_no_snapshot(struct rollout *r)
{
	_cleanup_free_ char *hint = NULL;
	bool copying =
		r->phase == PHASE_MEASURE || (r->phase >= PHASE_COPY && r->phase <= PHASE_KEEP);

	if (!copying || !r->manifest || !r->failure.hint || !r->n_moves ||
	    r->moves[0]->survey.role != ROLE_SNAPSHOT)
		return;
	hint = steal(r->failure.hint);
	r->failure.hint = xasprintf("%s; or deploy without the volume's key `snapshot`", hint);
}

enum phase_result rollout_fail(struct rollout *r, const struct failure *failure)
{
	/* The first failure determines the outcome; failures that occur while the deploy is being
	 * aborted are only reported. */
	if (failure_is_set(&r->failure)) {
		rollout_note(r, "%s", failure->message);
	} else {
		failure_copy(&r->failure, failure);
		offer_no_snapshot(r);
	}
	return PHASE_FAILED;
}

enum phase_result rollout_failf(struct rollout *r, enum failure_code code, const char *hint,
				const char *format, ...)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	va_list args;

	va_start(args, format);
	failure_vset(&failure, code, hint, format, args);
	va_end(args);
	return rollout_fail(r, &failure);
}

void rollout_committed(struct rollout *r)
{
	head_free(r->head);
	r->head = steal(r->pending_head);
	r->sequence = r->write.sequence;
	r->committed = true;
	r->record->revision = r->head->revision;
	r->record->sequence = (int64_t)r->sequence;
	r->record->changed = true;
	if (r->plan) {
		r->record->followers = strv_copy(r->plan->followers);
		r->record->unready_followers = strv_copy(r->plan->unready_followers);
	}
}

enum phase_result rollout_lose(struct rollout *r, const struct failure *failure)
{
	bool pending = r->committing && !r->committed;

	/* A pending commit may already have been acknowledged. Otherwise its outcome is unknown:
	 * the entry may have been stored, or may be stored later. */
	if (pending && (r->write.state == WRITE_DONE || r->write.state == WRITE_SUPERSEDED))
		rollout_committed(r);
	else if (pending && (r->write.state == WRITE_WAITING || r->write.state == WRITE_UNKNOWN))
		r->unknown = true;
	rollout_fail(r, failure);
	return PHASE_LOST;
}

enum phase_result rollout_fenced(struct rollout *r, const char *why)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *hint = xasprintf(
		"run `ployzctl ns history %s` to find the other deploy, then " NEXT_DEPLOY, r->ns);

	failure_set(&failure, FAILURE_FENCED, hint, "cannot continue deploy %s: %s",
		    r->request->deploy, why);
	return rollout_lose(r, &failure);
}

enum phase_result rollout_fail_reason(struct rollout *r, const char *step, const char *hint,
				      const char *format, ...)
{
	_cleanup_free_ char *message = NULL, *reason = NULL;
	va_list args;

	va_start(args, format);
	message = xvasprintf(format, args);
	va_end(args);
	reason = next_strip(message, step);
	if (r->oom_killed)
		hint = "free memory on that machine, or raise the service's limit if it has one, "
		       "then " NEXT_DEPLOY;
	if (strcasestr(message, strerror(ENOSPC)))
		hint = "free up space on that machine, then " NEXT_DEPLOY;
	return rollout_failf(r, FAILURE_FAILED, step ?: hint, "%s", reason);
}

enum phase_result rollout_rpc_error(struct rollout *r, const struct rpc *rpc)
{
	struct participant *p = rollout_participant(r, rpc->machine);

	if (rpc->failure.code == FAILURE_FENCED)
		return rollout_lose(r, &rpc->failure);
	if (p && streq(subjects[rpc->subject].owner, "agentd"))
		p->unresponsive = failure_is_no_answer(&rpc->failure);
	return rollout_fail(r, &rpc->failure);
}

bool rollout_may_retry(struct rollout *r, const struct failure *failure)
{
	uint64_t limit =
		failure->code == FAILURE_NO_QUORUM ? STORE_RETRY_LIMIT_USEC : RETRY_LIMIT_USEC;

	if (!failure_is_transient(failure) || r->now_usec - r->phase_usec > limit)
		return false;
	if (!r->repeating)
		rollout_note(r, "%s; retrying", failure->message);
	r->repeating = true;
	return true;
}

enum phase_result rollout_retry(struct rollout *r, const struct failure *failure)
{
	return rollout_may_retry(r, failure) ? PHASE_WAIT : rollout_fail(r, failure);
}

enum phase_result rollout_poll_read(struct rollout *r)
{
	enum phase_result result;

	if (r->read.state == RPC_ANSWERED)
		return PHASE_DONE;
	if (r->read.state != RPC_FAILED)
		return PHASE_WAIT;
	result = rollout_retry(r, &r->read.failure);
	if (result == PHASE_WAIT)
		read_clear(&r->read);
	return result;
}

void rollout_command(const struct rollout *r, struct agent_command *ret)
{
	*ret = (struct agent_command){
		.ns = (char *)r->ns,
		.epoch = r->lease.epoch,
		.deploy = r->request->deploy,
		.generation = r->generation,
		/* A container starts when its resolver has this entry, so it must be the one with
		   the names. */
		.opened = (int64_t)(r->phase == PHASE_START && head_needs_names(r) ? r->sequence
										   : r->opened),
	};
}

struct participant *rollout_participant(const struct rollout *r, const char *machine)
{
	for (size_t i = 0; i < r->n_participants; i++)
		if (streq(r->participants[i]->machine, machine))
			return r->participants[i];
	return NULL;
}

void rollout_add_participant(struct rollout *r, const char *machine)
{
	struct participant *added;
	size_t at = r->n_participants;

	if (rollout_participant(r, machine))
		return;
	added = xcalloc(1, sizeof(*added));
	added->machine = xstrdup(machine);
	*array_add(r->participants, r->n_participants) = added;
	for (; at > 0 && strcmp(r->participants[at - 1]->machine, machine) > 0; at--)
		r->participants[at] = r->participants[at - 1];
	r->participants[at] = added;
}

uint64_t rollout_grace(const struct rollout *r, const char *name)
{
	const struct head_service *service = r->base && name ? head_service(r->base, name) : NULL;

	return service ? service->stop_grace : DEFAULT_GRACE_USEC;
}

struct watermark rollout_watermark(const struct rollout *r)
{
	struct watermark wanted = {
		.generation = r->generation,
		.intent = (int64_t)r->sequence,
		.facts = r->head ? r->head->facts : 0,
	};

	for (size_t i = 0; i < r->n_candidates; i++)
		wanted.facts = MAX2(wanted.facts, r->candidates[i]->facts);
	return wanted;
}

/* Returns the failure code that determines ployzctl's exit status. After the commit, a failure
 * means that the clean-up is pending. */
static enum failure_code end_code(const struct rollout *r)
{
	enum failure_code code = (enum failure_code)r->failure.code;

	if (r->unknown)
		return FAILURE_UNKNOWN;
	if (r->committed)
		return FAILURE_CLEANUP_PENDING;
	return failure_exit(code) == EXIT_UNREACHABLE || failure_exit(code) == EXIT_NO
		       ? FAILURE_FAILED
		       : code;
}

static enum deploy_phase end_phase(const struct rollout *r)
{
	if (!failure_is_set(&r->failure))
		return DEPLOY_DONE;
	if (r->unknown)
		return DEPLOY_UNKNOWN;
	if (r->committed)
		return DEPLOY_CLEANUP_PENDING;
	/* This deploy has succeeded: the pending clean-up belongs to an earlier deploy, whose
	 * record stays pending. */
	if (r->failure.code == FAILURE_CLEANUP_PENDING && r->manifest)
		return DEPLOY_DONE;
	if (r->failure.code == FAILURE_LEASE_HELD || r->failure.code == FAILURE_STALE ||
	    r->failure.code == FAILURE_INVALID)
		return DEPLOY_REFUSED;
	return DEPLOY_FAILED;
}

void rollout_supersede(struct rollout *r)
{
	const struct deploy *previous = r->previous;

	if (!previous)
		return;
	for (char **id = previous->supersedes; id && *id; id++)
		strv_push(&r->record->supersedes, xstrdup(*id));
	strv_push(&r->record->supersedes, xstrdup(previous->deploy));
}

void rollout_conclude(struct rollout *r)
{
	struct failure unknown = FAILURE_INIT;
	_cleanup_free_ char *hint = xasprintf(
		"run `ployzctl deploy attach %s` to determine the outcome", r->request->deploy);

	if (r->unknown) {
		failure_set(&unknown, FAILURE_UNKNOWN, hint,
			    "cannot determine whether the commit of deploy %s was stored: %s",
			    r->request->deploy,
			    r->failure.message ? r->failure.message : "the store did not answer");
		failure_move(&r->failure, &unknown);
	}
	if (r->failure.code == FAILURE_LEASE_LOST && r->opened && !r->committed && !r->unknown) {
		free(r->failure.hint);
		r->failure.hint = xasprintf("run `ployzctl deploy sweep %s` to clean up after this "
					    "deploy, or " NEXT_DEPLOY,
					    r->ns);
	}
	r->record->unserved = strv_copy(r->unserved);
	if (failure_is_set(&r->failure)) {
		r->record->failure = error_from_failure(&r->failure);
		r->record->failure->code = (int)end_code(r);
		r->record->oom_killed = r->oom_killed;
		operation_adapt_record(r->request->verb, r->record);
	}
	change_phase(r, end_phase(r), r->failure.message ? r->failure.message : r->outcome);
	/* Without a commit, the previous deploy remains responsible for the clean-up. After a
	 * commit, this record keeps the ids of the superseded deploys, because closing their
	 * records may fail. */
	if (!r->committed && !r->unknown)
		strv_free(steal(r->record->supersedes));
}

bool rollout_is_stopped(struct rollout *r, const char *point)
{
	bool stopped = r->ops->stopped && r->ops->stopped(r, point);

	for (enum phase phase = r->phase; stopped && phase < PHASE_COUNT; phase++)
		ahead_drop(r, phase);
	if (stopped && !r->stopped)
		rollout_note(r, "failpoint: waiting before phase %s", point);
	r->stopped = stopped;
	return stopped;
}

const struct lineage *rollout_lineage(const struct rollout *r)
{
	return r->request->lineage ?: safeguards_lineage(r->base, r->request->verb);
}

bool rollout_is_internal(const struct rollout *r)
{
	const struct lineage *lineage = rollout_lineage(r);

	return (lineage && lineage->internal) || safeguards_next_internal(r->head, r->request);
}
