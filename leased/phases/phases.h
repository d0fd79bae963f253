/* The phases of a rollout, their table, and the dispatcher that polls the current phase and makes
 * all transitions. It may use rollout/ and lib/. */
#ifndef PLOYZ_LEASED_PHASES_H
#define PLOYZ_LEASED_PHASES_H

#include "leased/rollout/change.h"
#include "leased/rollout/rollout.h"

/* --- lifetime.c */
struct rollout *rollout_new(const struct rollout_ops *ops, void *userdata, const char *self,
			    const struct deploy_request *request);
void rollout_free(struct rollout *rollout);

/* --- phases.c: the table and the dispatcher */
extern const struct phase_row phases[PHASE_COUNT];
/* Polls the current phase and performs the resulting transitions. */
void rollout_poll(struct rollout *rollout, uint64_t now_usec);
/* Makes the rollout fail at the next poll. Returns -EALREADY if it is too late for that. */
int rollout_cancel(struct rollout *rollout, const char *operator_);
/* Cancels a rollout whose request `yields`, and keeps what it has copied. After a commit, it
 * leaves the clean-up pending. */
void rollout_yield(struct rollout *rollout);
/* Another rollout waits this long for that, or for the lease of a dead holder to expire. */
#define YIELD_WAIT_USEC (2 * LEASE_TERM_USEC)
/* Handles a progress event from agentd by polling the affected instance again. */
void rollout_on_progress(struct rollout *rollout, const struct progress *progress);
/* Records a change in the lease's state; `epoch` and `deadline_usec` are valid only while the lease
 * is held. */
void rollout_lease(struct rollout *rollout, enum held_state state, int64_t epoch,
		   uint64_t deadline_usec, const struct failure *failure);

/* Each row of the table has phase_NAME_start() and phase_NAME_poll(). They are listed by subject;
 * the table has their order. A file phase-NAME.c has only that phase. Every other file has several
 * phases, and is named after their subject. */
#define PHASE(name)                                              \
	enum phase_result name##_start(struct rollout *rollout); \
	enum phase_result name##_poll(struct rollout *rollout)

/* --- namespace-lease.c: the namespace's lease */
PHASE(phase_lease);
PHASE(phase_release);

/* --- phase-head.c, phase-load.c, phase-secrets.c: read what is to be deployed */
PHASE(phase_head);
PHASE(phase_load);
PHASE(phase_secrets);

/* --- phase-preview.c, phase-plan.c: get the plans */
PHASE(phase_preview);
PHASE(phase_plan);

/* --- phase-open.c, phase-list.c, phase-sweep.c: end the earlier deploys */
PHASE(phase_open);
PHASE(phase_list);
PHASE(phase_sweep);

/* --- machine-locks.c: the locks that reserve capacity on the machines */
PHASE(phase_lock);
PHASE(phase_unlock);

/* --- phase-source.c, phase-reuse.c, phase-measure.c: refuse a plan that endangers data */
PHASE(phase_source);
PHASE(phase_reuse);
PHASE(phase_measure);

/* --- phase-claim.c, phase-prepare.c, phase-names.c: provide routes, images and host names */
PHASE(phase_claim);
PHASE(phase_prepare);
PHASE(phase_names);

/* --- phase-volumes.c, phase-provide.c, phase-fill.c: record, create and fill new volumes */
PHASE(phase_volumes);
PHASE(phase_provide);
PHASE(phase_fill);

/* --- volume-records.c: the removal, adoption or import of a volume */
PHASE(phase_survey);
PHASE(phase_adopt);
PHASE(phase_announce);

/* --- branch-source.c: check that the source of a branch does not change */
PHASE(phase_origin);
PHASE(phase_recheck);

/* --- phase-await.c, phase-copy.c: prepare a short pause for the volumes that are copied */
PHASE(phase_await);
PHASE(phase_copy);

/* --- frozen-copies.c: complete the copies whose source stays in use */
PHASE(phase_freeze);
PHASE(phase_capture);
PHASE(phase_thaw);

/* --- snapshots.c, phase-trim.c: keep those copies as snapshots, and remove older ones */
PHASE(phase_guard);
PHASE(phase_keep);
PHASE(phase_trim);

/* --- phase-seal.c, phase-transfer.c, phase-evidence.c: replace a live copy, and record that */
PHASE(phase_seal);
PHASE(phase_transfer);
PHASE(phase_evidence);

/* --- copy-checks.c: compare each new copy with its source */
PHASE(phase_verify);
PHASE(phase_digest);

/* --- compose-project.c: the takeover of a Compose project */
PHASE(phase_takeover);
PHASE(phase_stopped);
PHASE(phase_return);

/* --- phase-start.c, phase-query.c: start the candidates, and check that they stay ready */
PHASE(phase_start);
PHASE(phase_query);

/* --- port-tests.c: check that the services answer as they did before */
PHASE(phase_baseline);
PHASE(phase_compare);

/* --- phase-manifest.c, phase-commit.c: store the release, and commit it */
PHASE(phase_manifest);
PHASE(phase_commit);

/* --- clean-up.c: remove the instances that the commit has replaced */
PHASE(phase_confirm);
PHASE(phase_clean);

/* --- phase-supply.c: copy the images that a failover or a heal would need */
PHASE(phase_supply);

/* --- undo-instances.c: after a failure, remove the candidates and resume the old instances */
PHASE(phase_abort);
PHASE(phase_resume);

/* --- undo-copies.c: after a failure, release the sources and remove the new copies */
PHASE(phase_unseal);
PHASE(phase_discard);

/* --- outcome.c: close a deploy without a commit, and report the outcome */
PHASE(phase_close);
PHASE(phase_end);
#undef PHASE

/* --- what the phases use of each other */

/* Repeats the request that begins with `order`, until its struct volume_step is final. */
enum phase_result phase_provide_step(struct rollout *r, const char *machine,
				     enum subject_id subject, struct agent_command *order);

/* Each sends the first requests of its phase from an earlier one; see leased/rollout/ahead.h. */
void phase_secrets_ahead(struct rollout *r);
void phase_preview_ahead(struct rollout *r);
void phase_claim_ahead(struct rollout *r);
void phase_manifest_ahead(struct rollout *r);
void phase_query_ahead(struct rollout *r);
/* Concludes the rollout and writes its final record. */
void phase_end_record(struct rollout *r);

#endif
