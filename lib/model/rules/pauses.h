/* The limit of a freeze, and the budget for the freezes of `protect`. */
#ifndef PLOYZ_MODEL_PAUSES_H
#define PLOYZ_MODEL_PAUSES_H

#include "lib/model/namespace/volume.h"

#define PAUSE_BUDGET_USEC (3 * 1000000ULL)
#define PAUSE_PERIOD_USEC (15 * 60 * 1000000ULL)

/* Whether `usec` is so much less than `other_usec` that chance does not explain it. */
bool pauses_is_shorter(uint64_t usec, uint64_t other_usec);
/* Returns the freeze, with a margin, that follows a pass of this duration over so many entries. */
uint64_t pauses_estimate_usec(uint64_t pass_usec, int64_t files);
/* Returns the `took` and `exceeded` to record after a pause of `usec`. `last` may be NULL, and the
 * estimate 0. */
struct volume_pause pauses_record(const struct volume_pause *last, uint64_t usec,
				  uint64_t estimate_usec);
/* Returns the least multiple of `every_usec` at which this pause keeps the namespace's budget. */
uint64_t pauses_interval_usec(const struct head *head, uint64_t pause_usec, uint64_t every_usec);
/* Gives the volumes of a new head the keys of its manifest, and drops the recorded pauses that no
 * longer apply. `base` is the previous commit, or NULL. */
void pauses_take_manifest(struct head *head, const struct manifest *manifest,
			  const struct head *base);
/* Returns the `max_pause` to recommend for a pause of `usec`. The caller owns the result. */
char *pauses_limit_text(uint64_t usec);
/* Returns how a volume is copied, and why; or NULL if that is not known. */
const char *pauses_tracking_text(enum tracking tracking);
/* Returns the ways to a copy whose pause would take `usec`. `command` is the one that takes
 * --max-pause, or NULL. The caller owns the result. */
char *pauses_refusal_step(uint64_t usec, const char *command);

#endif
