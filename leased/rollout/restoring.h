/* The old instances of a rollout that restores a volume (part of rollout.h). */
#ifndef PLOYZ_LEASED_ROLLOUT_RESTORING_H
#define PLOYZ_LEASED_ROLLOUT_RESTORING_H

#include "leased/rollout/rollout.h"

/* Whether all old instances have to end before a new one starts; see plan_is_restoring(). */
bool restoring_applies(const struct rollout *r);
/* Whether PHASE_SEAL stops the candidate's old instance, if that stops first. */
bool restoring_stops_before_seal(const struct rollout *r, const struct candidate *c);
/* Whether PHASE_SEAL removes this listed instance, which an earlier deploy has left. */
bool restoring_removes(const struct rollout *r, const struct instance *instance);
/* Returns the grace period to request for an old instance whose stop was first requested
 * `elapsed_usec` ago. With 0, agentd also kills a process that began to stop with a longer one. */
uint64_t restoring_limit(const struct rollout *r, uint64_t grace_usec, uint64_t elapsed_usec);

#endif
