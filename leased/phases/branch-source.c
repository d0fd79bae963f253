/* The `origin` and `recheck` phases: read the head of a branch's source before and after its data
 * is captured. A branch does not take the source's lease, so it never delays a deploy there; it
 * fails instead if the data may not belong to the revision that it runs. `origin` also applies the
 * safeguards of a branch, to every deploy of it. */
#include "leased/phases/phases.h"
#include "lib/model/rules/safeguards.h"
#include "lib/store/bucket.h"

static enum phase_result refuse(struct rollout *r, enum failure_code code, char *hint, char *reason)
{
	rollout_failf(r, code, hint, "cannot branch namespace %s as %s: %s",
		      r->request->lineage->source, r->ns, reason);
	free(hint);
	free(reason);
	return PHASE_FAILED;
}

static bool names_copies(const struct head *head, const struct lineage *lineage)
{
	for (size_t i = 0; i < lineage->n_volumes; i++) {
		const struct fill *fill = &lineage->volumes[i];
		const struct head_volume *record = head_volume(head, fill->volume, fill->from);

		if (!fill->snapshot && (!record || record->generation != fill->generation))
			return false;
	}
	return true;
}

static bool reads_earlier_state(const struct lineage *lineage)
{
	for (size_t i = 0; i < lineage->n_volumes; i++)
		if (!lineage->volumes[i].snapshot)
			return false;
	return lineage->data_at != nullptr;
}

/* A snapshot that has begun since changes no data. */
static enum phase_result judge(struct rollout *r, const struct head *head)
{
	const struct lineage *lineage = r->request->lineage;

	if (head && reads_earlier_state(lineage))
		return PHASE_DONE;
	if (head && head->open &&
	    !(r->phase == PHASE_RECHECK && operation_has(head->open->verb, TRAIT_ONLY_COPIES)))
		return refuse(r, FAILURE_LEASE_HELD,
			      lease_next_step(head->open->verb, head->open->deploy),
			      xasprintf("deploy %s of the source is open", head->open->deploy));
	if (!head || head->revision != lineage->revision || !names_copies(head, lineage))
		return refuse(r, FAILURE_STALE, xstrdup(NEXT_REPEAT),
			      xasprintf("the source has changed since revision %lld",
					(long long)lineage->revision));
	return PHASE_DONE;
}

/* The manifest of a released ployzctl, or of an earlier revision, may lack the safeguards. */
static int apply_safeguards(struct rollout *r, struct failure *failure)
{
	const struct lineage *lineage = rollout_lineage(r);

	if (!lineage || !r->manifest || !(lineage->internal || lineage->auth || lineage->tls))
		return 0;
	safeguards_apply(lineage, r->base, r->manifest);
	return safeguards_check(lineage, r->manifest, failure)
		       ?: manifest_recheck(r->manifest, failure);
}

/* A released ployzctl can also branch a branch. */
static enum phase_result inherit_safeguards(struct rollout *r)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (r->origin->lineage)
		safeguards_inherit(r->request->lineage, r->origin->lineage);
	return apply_safeguards(r, &failure) < 0 ? rollout_fail(r, &failure) : PHASE_DONE;
}

/* A rollback to a revision that was no branch's brings an ordinary namespace back. */
static int check_name(const struct rollout *r, struct failure *failure)
{
	const bool isolates = safeguards_next_internal(r->head, r->request);

	if (!r->manifest || !r->manifest->n_services)
		return 0;
	for (size_t i = 0; isolates && i < r->manifest->n_services; i++)
		if (safeguards_check_service(r->ns, &r->manifest->services[i], failure) < 0)
			return -EPERM;
	if (operation_has(r->request->verb, TRAIT_GOES_BACK) && !r->release_branch)
		return 0;
	return safeguards_check_name(r->head, r->request, failure);
}

/* The volumes of a restored branch were imported before its deploy. */
static bool reads_source(const struct rollout *r)
{
	return r->request->lineage && !(rollout_recovers(r) && !(r->head && r->head->n_services));
}

/* Reads the store's time from the lease, which has just been written, so that a slow clock does not
 * date a branch in the past. A slow clock of the store is ignored for the same reason. */
static enum phase_result measure_lag(struct rollout *r)
{
	const struct lineage *lineage = rollout_lineage(r);
	_cleanup_free_ char *stream = nullptr, *subject = nullptr, *now = nullptr;
	uint64_t now_usec = 0;
	enum phase_result result;

	if (r->has_lag || !lineage || !lineage->expire)
		return PHASE_DONE;
	if (r->read.state == RPC_IDLE) {
		stream = bucket_stream(BUCKET_LEASES);
		subject = bucket_subject(BUCKET_LEASES, r->ns);
		read_begin(&r->read, stream, subject);
	}
	result = rollout_poll_read(r);
	if (result != PHASE_DONE)
		return result;
	now = r->ops->now_text(r);
	if (r->read.n_entries && time_parse(now, &now_usec) == 0)
		r->lag_usec = MAX2(r->read.entries->time_usec, now_usec) - now_usec;
	r->has_lag = true;
	read_clear(&r->read);
	return PHASE_DONE;
}

static enum phase_result poll_source(struct rollout *r)
{
	_cleanup_free_ char *subject =
		subject_make(SUBJECT_NAMESPACE, r->request->lineage->source, NULL);
	enum phase_result result;

	if (r->read.state == RPC_IDLE) {
		read_begin(&r->read, STREAM_INTENT, subject);
	}
	result = rollout_poll_read(r);
	if (result != PHASE_DONE)
		return result;
	head_free(r->origin);
	r->origin = r->read.n_entries ? entry_head(&r->read.entries[0], NULL) : NULL;
	if (r->phase == PHASE_ORIGIN && r->origin && r->origin->open && r->origin->open->yields &&
	    !reads_earlier_state(r->request->lineage) &&
	    r->now_usec - r->phase_usec < YIELD_WAIT_USEC) {
		r->ops->ask_to_yield(r, r->origin->ns);
		read_clear(&r->read); /* the next tick reads again */
		return PHASE_WAIT;
	}
	result = judge(r, r->origin);
	return result == PHASE_DONE && r->phase == PHASE_ORIGIN ? inherit_safeguards(r) : result;
}

enum phase_result phase_origin_start(struct rollout *r)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (check_name(r, &failure) < 0 || apply_safeguards(r, &failure) < 0)
		return rollout_fail(r, &failure);
	if (reads_source(r) && r->head && !head_is_empty(r->head))
		return refuse(r, FAILURE_REFUSED,
			      xasprintf("choose another name, or first run `ployzctl ns rm %s "
					"--volumes`",
					r->ns),
			      xstrdup("that namespace exists"));
	/* A late commit that the opening entry finds must not be replaced either. */
	if (reads_source(r))
		r->request->plan_seq = r->head ? (int64_t)head_committed(r->head, r->sequence) : 0;
	return phase_origin_poll(r);
}

enum phase_result phase_origin_poll(struct rollout *r)
{
	const enum phase_result result = measure_lag(r);

	return result == PHASE_DONE && reads_source(r) ? poll_source(r) : result;
}

enum phase_result phase_recheck_start(struct rollout *r)
{
	if (!r->request->lineage || !r->n_moves || rollout_recovers(r))
		return PHASE_DONE;
	return poll_source(r);
}

enum phase_result phase_recheck_poll(struct rollout *r)
{
	return poll_source(r);
}
