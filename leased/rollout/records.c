/* Interprets the status records of other deploys (pure). */
#include "leased/rollout/rollout.h"

int record_check_namespace(const struct deploy *record, const char *ns, struct failure *failure)
{
	if (!ns || streq(record->ns, ns))
		return 0;
	return failure_set(
		failure, FAILURE_INVALID, "run `ployzctl deploy ls` to list the deploys",
		"cannot use deploy %s for namespace %s: the deploy belongs to namespace %s",
		record->deploy, ns, record->ns);
}

bool record_is_pending(const struct deploy *record)
{
	return record->phase == DEPLOY_CLEANUP_PENDING || record->phase == DEPLOY_UNKNOWN ||
	       !deploy_phase_is_end((enum deploy_phase)record->phase);
}

bool record_is_void(const struct deploy *record)
{
	return !record->sequence && deploy_has_failed(record);
}

/* If the list of leftover instances was recorded before the commit, it lacks the instances that the
 * commit replaced. Clearing the list makes the next clean-up query every machine. */
static void forget_left(struct deploy *record)
{
	struct deploy *forgotten = codec_new(&deploy_schema);

	forgotten->left = steal(record->left);
	forgotten->n_left = record->n_left;
	record->n_left = 0;
	deploy_free(forgotten);
}

bool record_resolve(struct deploy *record, const struct head *next, uint64_t sequence)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	if (!next)
		return false;
	error_free(steal(record->failure));
	if (!next->open && streq(next->deploy, record->deploy) &&
	    streq(next->writer, record->deploy) && !next->committed) {
		record->phase = DEPLOY_CLEANUP_PENDING;
		forget_left(record);
		deploy_clear_effects(record);
		record->revision = next->revision;
		record->sequence = (int64_t)sequence;
		record->changed = true;
		deploy_changes_free(steal(record->changes));
		failure_set(&failure, FAILURE_CLEANUP_PENDING, NEXT_SWEEP,
			    "deploy %s committed revision %lld, but its clean-up is pending",
			    record->deploy, (long long)next->revision);
	} else {
		record->phase = DEPLOY_FAILED;
		failure_set(&failure, FAILURE_FAILED, NEXT_DEPLOY,
			    "deploy %s did not commit: it was superseded by entry %llu of "
			    "namespace %s, written by deploy %s",
			    record->deploy, (unsigned long long)sequence, record->ns,
			    next->writer ? next->writer : "unknown");
	}
	record->failure = error_from_failure(&failure);
	operation_adapt_record(record->verb, record);
	return true;
}

void record_unopened(struct deploy *record)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	record->phase = DEPLOY_FAILED;
	deploy_clear_effects(record);
	record->effects_known = true;
	failure_set(&failure, FAILURE_FAILED, NEXT_DEPLOY,
		    "deploy %s did not commit: it wrote no entry to the log of namespace %s",
		    record->deploy, record->ns);
	error_free(record->failure);
	record->failure = error_from_failure(&failure);
	operation_adapt_record(record->verb, record);
}
