/* The `origin` and `recheck` phases: read the head of a branch's source before and after its data
 * is captured. A branch does not take the source's lease, so it never delays a deploy there; it
 * fails instead if the data may not belong to the revision that it runs. `origin` also applies the
 * safeguards of a branch, to every deploy of it. */
#include "leased/phases/phases.h"
#include "lib/model/rules/safeguards.h"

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

/* A snapshot that has begun since changes no data. */
static enum phase_result judge(struct rollout *r, const struct head *head)
{
	const struct lineage *lineage = r->request->lineage;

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

enum phase_result phase_origin_start(struct rollout *r)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (apply_safeguards(r, &failure) < 0)
		return rollout_fail(r, &failure);
	/* The volumes of a restored branch were imported before its deploy. */
	if (!r->request->lineage || (rollout_recovers(r) && !(r->head && r->head->n_services)))
		return PHASE_DONE;
	if (r->head && !head_is_empty(r->head))
		return refuse(r, FAILURE_REFUSED,
			      xasprintf("choose another name, or first run `ployzctl ns rm %s "
					"--volumes`",
					r->ns),
			      xstrdup("that namespace exists"));
	/* A late commit that the opening entry finds must not be replaced either. */
	r->request->plan_seq = r->head ? (int64_t)head_committed(r->head, r->sequence) : 0;
	return phase_origin_poll(r);
}

enum phase_result phase_origin_poll(struct rollout *r)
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
	    r->now_usec - r->phase_usec < YIELD_WAIT_USEC) {
		r->ops->ask_to_yield(r, r->origin->ns);
		read_clear(&r->read); /* the next tick reads again */
		return PHASE_WAIT;
	}
	result = judge(r, r->origin);
	return result == PHASE_DONE && r->phase == PHASE_ORIGIN ? inherit_safeguards(r) : result;
}

enum phase_result phase_recheck_start(struct rollout *r)
{
	if (!r->request->lineage || !r->n_moves || rollout_recovers(r))
		return PHASE_DONE;
	return phase_origin_poll(r);
}

enum phase_result phase_recheck_poll(struct rollout *r)
{
	return phase_origin_poll(r);
}
