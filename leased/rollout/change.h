/* The removal and the adoption of volumes: rollouts without a manifest whose commit changes only
 * the volume records of the head. */
#ifndef PLOYZ_LEASED_ROLLOUT_CHANGE_H
#define PLOYZ_LEASED_ROLLOUT_CHANGE_H

#include "leased/rollout/rollout.h"

/* Both return 0, or a negative errno and set `failure`. */
int change_check_removal(const struct deploy_request *request, struct failure *failure);
int change_check_adoption(const struct deploy_request *request, struct failure *failure);
/* An import is an adoption whose data is an archive. */
bool change_imports(const struct rollout *rollout);
/* Whether the rollout is a change other than the import of a snapshot. */
bool change_commits(const struct rollout *r);
bool change_adopts(const struct rollout *rollout);
/* Returns the first record of this volume that the change drops (borrowed), or NULL. */
const struct head_volume *change_dropped(const struct rollout *rollout, const char *volume);
/* Returns the snapshot (borrowed) that an adoption names as its source, if its machine has listed
 * it and can promote it; otherwise NULL. */
const struct volume_copy *change_snapshot(const struct rollout *r);
/* Decides from the participants' answers to agentd.volume.list whether the change is safe, and sets
 * the outcome and the generation to adopt. `manifest` is the committed one; NULL: not known. */
enum phase_result change_judge(struct rollout *rollout, const struct manifest *manifest);
/* Returns the commit: the next revision, with the same release and slots. The caller owns it. */
struct head *change_head(const struct rollout *rollout, const char *now, const char *nonce);
/* Returns the result of copy_ranking_offer() for the copies that the participants have listed.
 * `manifest` and `record` may be NULL. */
char *change_offer(const struct rollout *r, const struct manifest *manifest, const char *volume,
		   const struct head_volume *record);

#endif
