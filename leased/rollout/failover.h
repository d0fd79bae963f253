/* The checks of a failover, and the standbys that a rollout sees (part of rollout.h). */
#ifndef PLOYZ_LEASED_ROLLOUT_FAILOVER_H
#define PLOYZ_LEASED_ROLLOUT_FAILOVER_H

#include "leased/rollout/state.h"

/* --- failover-rules.c (pure decision) */
/* Returns the volumes of which the request is a failover, or NULL. `head` may be NULL. The caller
 * owns the list. */
char **failover_volumes(const struct deploy_request *request, const struct head *head);
/* Returns the request for the machine's copies, or NULL if it was not asked. */
const struct rpc *failover_list_request(struct rpc *const *rpcs, size_t count, const char *machine);
enum failover_copy {
	FAILOVER_COPY_GONE, /* its machine is removed, or answers and has no complete copy */
	FAILOVER_COPY_PRESENT,
	FAILOVER_MACHINE_RUNS,	 /* a daemon answers, but the copies are not listed */
	FAILOVER_MACHINE_SILENT, /* no daemon answers, so the witnesses must be asked */
};
/* Judges a recorded copy by the ended requests to the daemons of the volumes' machines. Sets
 * *ret_daemon (static) with FAILOVER_MACHINE_RUNS. */
enum failover_copy failover_judge_copy(struct rpc *const *rpcs, size_t count, const char *ns,
				       const struct head_volume *record, const char **ret_daemon);

/* --- failover.c: a restore whose new copy is on another machine than the volume */
/* Checks that the recorded copies of those volumes are lost. Call it again while it returns
 * PHASE_WAIT. Each phase gets its own answers. */
enum phase_result failover_poll(struct rollout *rollout);
/* Returns `result`. If that is the failure of `ployzctl failover`, records the service. */
enum phase_result failover_blame(struct rollout *r, const struct candidate *c,
				 enum phase_result result);
void failover_clear(struct rollout *rollout);

/* --- standbys.c (pure) */
/* Iterates over the snapshots and guarded copies of a volume that a machine has reported when it
 * was fenced; *cursor is 0 at first. */
const struct volume_copy *standbys_next(const struct participant *participant, const char *volume,
					size_t *cursor);
/* Updates the machines with a standby in each record of `head`. */
void standbys_record(const struct rollout *rollout, struct head *head);
/* Sets `standby_failure` in the entry that closes a refresh. */
void standbys_record_failure(const struct rollout *rollout, struct head *head);
/* Refuses a plan that uses a recorded copy although a newer one exists. */
enum phase_result standbys_check_ahead(struct rollout *rollout);

#endif
