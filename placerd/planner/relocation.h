/* Relocations: the plans of a migration, a drain and a rebalance, and the slots that a restore
 * leaves alone. It also declares the functions that add the row of one slot. */
#ifndef PLOYZ_PLACERD_RELOCATION_H
#define PLOYZ_PLACERD_RELOCATION_H

#include "placerd/planner/planner.h"

/* --- slots-row.c */

/* Keeps or replaces a slot on its machine. Returns the plan's row, or NULL if it cannot stay. */
struct plan_slot *slots_stay_one(struct placing *placing, const struct slot *slot);
char *slots_with_changes(const struct placing *placing, const char *why);
struct plan_slot *slots_replace_here(struct placing *placing, struct host *host,
				     const struct slot *slot, const struct instance *seen,
				     const char *why);
/* Starts slot `number` on `host`, in place of the committed `slot` unless that is NULL. */
void slots_start(struct placing *placing, int64_t number, const struct slot *slot,
		 struct host *host, const char *why);

/* --- move.c */

/* Services and volumes that can only move together. */
struct move {
	struct planning *planning;
	struct placing **services;
	size_t n_services;
	const struct head_volume **volumes;
	size_t n_volumes;
	const char *unrecorded; /* a volume that a slot mounts and the head lacks, or NULL */
	int64_t slot;		/* the only slot to move; -1: all */
};
/* Returns the service together with all that share a volume with it, directly or not. */
struct move move_of(struct placing *placing);
void move_clear(struct move *move);
/* Whether a slot or a volume is on another machine than this one. */
bool move_changes(const struct move *move, const char *machine);
/* Checks what does not depend on the target. Returns 0, or a negative errno and sets `failure`,
 * whose message is a reason. */
int move_check_source(const struct move *move, struct failure *failure);
/* The same for the data that the slots have in their images' VOLUMEs. `to` may be nullptr. */
int move_check_written(const struct move *move, const char *to, struct failure *failure);
/* Returns the filter that the target fails and sets `failure`, or returns FILTER_COUNT. */
enum filter move_check_target(const struct move *move, struct host *host, struct failure *failure);
/* Makes these checks and returns the best target, or returns NULL and sets `failure`. */
struct host *move_choose(const struct move *move, struct failure *failure);
void move_plan(const struct move *move, struct host *host, const char *why);
/* Plans the move of one slot, and warns about what it leaves behind. */
void move_slot(struct placing *placing, const struct slot *slot, struct host *host,
	       const char *why);

/* --- migrate.c, drain.c, rebalance.c: each plans the slots that its relocation concerns */

void migrate_plan(struct planning *planning);
void drain_plan(struct planning *planning);
void rebalance_plan(struct planning *planning);

/* --- restart.c */

void restart_plan(struct planning *planning);

/* --- bystanders.c */

/* Finds the bystanders, and keeps their slots that run or must wait. Call it before slots_stay().
 */
void bystanders_plan(struct planning *planning);
/* For a bystander, drops the refusals from index `first` on, and keeps its remaining slots. */
void bystanders_drop_refusals(struct placing *placing, size_t first);

/* --- paths.c */

/* Refuses a plan after which a branch would write to a host path of one of its sources, whichever
 * of the two namespaces the plan is for. */
void paths_check_branches(struct planning *planning);

/* --- hint.c */

/* Returns the next step for a mounted volume without a record. */
char *hint_removed_volume(const struct planning *planning, const char *volume);
/* Returns why no machine is eligible, and the next step. The caller owns both. */
char *hint_explain(const struct placing *placing, char **ret_hint);
/* Adds a refusal that gives the relevant manifest field and each machine's reason for being
 * ineligible. A `slot` of -1 refers to the whole service. */
void hint_refuse(const struct placing *placing, int64_t slot);

#endif
