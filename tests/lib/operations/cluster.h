/* Simulates a cluster that grants every request of a rollout, and records which phases do
 * something. The rollouts are leased's own code, and the plans are placerd's own. */
#ifndef PLOYZ_TESTS_OPERATIONS_CLUSTER_H
#define PLOYZ_TESTS_OPERATIONS_CLUSTER_H

#include "leased/rollout/state.h"

#define CLUSTER_MACHINES 3 /* m1, m2 and m3 */
#define CLUSTER_SELF "m3"  /* runs leased */
#define CLUSTER_PASSES 6

struct cluster_entry {
	const char *stream;
	char *subject, *text;
	struct head *head; /* NULL: the entry is not a head */
};
struct cluster_machine {
	char *name;
	bool lost;
	struct agent_listed *state; /* its instances, images and snapshots */
};
/* How the machines copy a volume. */
struct cluster_passes {
	int64_t took_ms[CLUSTER_PASSES]; /* of each pass; the last one that is set repeats */
	int64_t wait_ms;		 /* the part of it that a final pass does not need */
	bool older;			 /* agentd lacks `continues`, and reports no `work_ms` */
	/* The remaining fields are results. */
	size_t count;
	uint64_t busy_usec;   /* by which the clock has yet to advance */
	uint64_t limit_usec;  /* of the last freeze; 0: there was none */
	uint64_t frozen_usec; /* the passes since that freeze */
};
struct cluster {
	struct cluster_entry *log; /* of all streams; the sequence is the index plus 1 */
	size_t n_log;
	struct cluster_machine machines[CLUSTER_MACHINES];
	int64_t epoch; /* of the last rollout */
	bool refuses_commit, refuses_snapshot;
	bool exits;   /* leased exits before the commit */
	bool retires; /* an instance that may outlast its deploy does so */
	struct cluster_passes passes;
	uint64_t now_usec; /* the store's time of every entry */
	size_t n_dropped;  /* a history omits this many of the first entries */
};
struct cluster_result {
	bool ran[PHASE_COUNT]; /* the phase has sent, read, written or waited */
	struct deploy *record; /* owned by the caller */
};

/* --- cluster.c */
void cluster_init(struct cluster *cluster);
void cluster_clear(struct cluster *cluster);
/* Executes the request, and returns when its rollout has ended or has taken 5 minutes. */
struct cluster_result cluster_run(struct cluster *cluster, const struct deploy_request *request);

/* --- log.c */
/* Returns the sequence of the new entry. `stream` is borrowed. */
uint64_t cluster_append(struct cluster *cluster, const char *stream, const char *subject,
			const char *text);
/* Returns the sequence of the subject's last entry, or 0. */
uint64_t cluster_last(const struct cluster *cluster, const char *subject);
/* Returns the namespace's head (borrowed), or NULL. `ret_sequence` may be NULL. */
const struct head *cluster_head(const struct cluster *cluster, const char *ns,
				uint64_t *ret_sequence);

/* --- machines.c */
/* Returns the answer of agentd, meshd, routed or dnsd, or NULL and sets `failure`. The caller owns
 * the answer. */
void *machine_answer(struct cluster *cluster, struct cluster_machine *machine,
		     enum subject_id subject, const void *request, struct failure *failure);
/* Returns the machine's copies of the namespace's volumes. The caller owns them. */
struct volume_listed *machine_copies(const struct cluster *cluster,
				     const struct cluster_machine *machine, const char *ns);

/* --- placer.c */
/* The caller owns the plan. */
struct plan *placer_plan(const struct cluster *cluster, const struct plan_request *request);

#endif
