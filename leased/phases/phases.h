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
/* Cancels a rollout whose request `yields`, and keeps what it has copied. */
void rollout_yield(struct rollout *rollout);
/* Another rollout waits this long for that, or for the lease of a dead holder to expire. */
#define YIELD_WAIT_USEC (2 * LEASE_TERM_USEC)
/* Handles a progress event from agentd by polling the affected instance again. */
void rollout_on_progress(struct rollout *rollout, const struct progress *progress);
/* Records a change in the lease's state; `epoch` and `deadline_usec` are valid only while the lease
 * is held. */
void rollout_lease(struct rollout *rollout, enum held_state state, int64_t epoch,
		   uint64_t deadline_usec, const struct failure *failure);

/* --- phase-*.c: phase_NAME_start() and phase_NAME_poll() for each row of the table */
#define PHASE(name)                                              \
	enum phase_result name##_start(struct rollout *rollout); \
	enum phase_result name##_poll(struct rollout *rollout)
PHASE(phase_lease);
PHASE(phase_head);
PHASE(phase_load);
PHASE(phase_origin);
PHASE(phase_secrets);
PHASE(phase_preview);
PHASE(phase_open);
PHASE(phase_list);
PHASE(phase_sweep);
PHASE(phase_survey);
PHASE(phase_adopt);
PHASE(phase_announce);
PHASE(phase_plan);
PHASE(phase_lock);
PHASE(phase_source);
PHASE(phase_reuse);
PHASE(phase_measure);
PHASE(phase_claim);
PHASE(phase_prepare);
PHASE(phase_names);
PHASE(phase_volumes);
PHASE(phase_provide);
PHASE(phase_await);
PHASE(phase_baseline);
PHASE(phase_copy);
PHASE(phase_freeze);
PHASE(phase_capture);
PHASE(phase_thaw);
PHASE(phase_verify);
PHASE(phase_recheck);
PHASE(phase_guard);
PHASE(phase_keep);
PHASE(phase_seal);
PHASE(phase_transfer);
PHASE(phase_digest);
PHASE(phase_takeover);
PHASE(phase_stopped);
PHASE(phase_start);
PHASE(phase_compare);
PHASE(phase_manifest);
PHASE(phase_evidence);
PHASE(phase_query);
PHASE(phase_commit);
PHASE(phase_confirm);
PHASE(phase_clean);
PHASE(phase_trim);
PHASE(phase_supply);
PHASE(phase_abort);
PHASE(phase_unseal);
PHASE(phase_resume);
PHASE(phase_discard);
PHASE(phase_return);
PHASE(phase_close);
PHASE(phase_unlock);
PHASE(phase_release);
PHASE(phase_end);
#undef PHASE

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
