/* What `machine drain`, `region set NAME draining`, `rebalance` and `heal` share: one deploy of the
 * committed revision for each namespace, and the report of what has moved and what stays. */
#ifndef PLOYZ_PLOYZCTL_DRAIN_H
#define PLOYZ_PLOYZCTL_DRAIN_H

#include "ployzctl/client/copies/copies.h"
#include "ployzctl/cluster/machines/machines.h"

enum drain_state {
	DRAIN_IDLE,
	DRAIN_QUEUED,
	DRAIN_BUSY,    /* waits for the store, for placerd or for a deploy */
	DRAIN_PLANNED, /* has a plan that is not submitted yet */
};
/* The deploys of a heal in one namespace, as lists of services. All zero at the start. */
struct heal_attempts {
	char **selected; /* of the current deploy; NULL: it is the last one, and takes all */
	char **deferred; /* they have failed or lagged */
	char **done;
	bool progressed; /* a deploy has committed since `deferred` was last empty */
	bool singly;	 /* a deploy was refused, so each service gets its own */
};
/* The work for one namespace. */
struct drain_job {
	struct drain *drain;
	enum drain_state state;
	struct head *first;	/* the head when the command began */
	struct pairs approved;	/* volume that may move → the target that was shown */
	char **shown;		/* their records, as from volume_record_key() */
	struct failure refusal; /* why no volume may move */
	bool may_attach;	/* an open deploy with the same verb is followed first */
	bool pending;		/* the last commit has left a clean-up */
	bool restart_failed;	/* a commit's followers have not been restarted */
	struct waiting waiting;
	bool displaced; /* a scheduled heal has met another change of the namespace */
	struct heal_attempts attempts;
	/* The remaining fields belong to the last attempt. */
	struct head *head; /* names `release` */
	struct release *release;
	struct plan *plan;
	struct failure failure;
	int exit_code;
	bool refused; /* leased or an agentd refused the deploy before it had any effect */
	struct bus_request *request;
	char *deploy; /* id of the deploy that is being followed */
	struct follow_chain *follow;
};
struct drain {
	struct ployzctl *ctl;
	const char *verb;	      /* drain, rebalance or heal */
	const char *why;	      /* may be NULL */
	char *command;		      /* the command line that continues the work */
	struct relocation relocation; /* owns `from` and `finished` */
	struct keyring keyring;
	struct map jobs; /* namespace → struct drain_job */
};

/* --- drain-jobs.c: the int functions run the session's loop, and return like await_answer() */

#define DRAIN_AT_ONCE 4 /* namespaces that are planned or deployed at the same time */

/* Reads the last head of each namespace into `ret` (namespace → struct head), sorted by name. */
int drain_heads_read(struct ployzctl *ctl, struct map *ret, struct failure *failure);
void drain_heads_clear(struct map *heads);
/* Adds a job in state DRAIN_IDLE; the head is copied. */
struct drain_job *drain_job_add(struct drain *drain, const struct head *head);
/* Records that the operator has been shown the volumes that the job's plan moves. */
void drain_job_approve(struct drain_job *job);
/* Prints one line for each slot that the job's plan changes. */
void drain_job_print(const struct drain_job *job, FILE *to);
/* Prints the plan's warnings about services; the report covers machines and volumes. */
void drain_job_warn(const struct drain_job *job);
/* Plans the queued jobs. The failure of a job is kept in that job. */
int drain_jobs_plan(struct drain *drain);
/* Plans and deploys the queued jobs, at most `at_once` at a time. */
int drain_jobs_move(struct drain *drain, size_t at_once);
void drain_clear(struct drain *drain);

/* --- heal-attempts.c (pure decision) */

/* Returns the services (borrowed) that the next deploy takes from the plan, or NULL for all. */
char **heal_attempts_select(struct heal_attempts *attempts, const struct plan *plan);
/* Takes the final record of that deploy, and returns whether another one follows. */
bool heal_attempts_repeat(struct heal_attempts *attempts, const struct deploy *record);
void heal_attempts_clear(struct heal_attempts *attempts);

/* --- drain-tally.c (pure) */

/* A slot or volume that has moved or stays, or else a whole namespace. */
struct drain_item {
	char *ns;
	char *service; /* NULL: not a slot */
	int64_t slot;  /* -1: not a slot */
	char *volume;
	char *snapshot; /* name of a snapshot or standby of that volume, or NULL */
	char *machine;	/* where it was, or where it stays */
	char *to;	/* NULL: it stays, or it was removed */
	char *reason;	/* why it stays */
	char *hint;
};
struct drain_tally {
	struct drain_item *moved, *stays;
	size_t n_moved, n_stays;
	char **pending;	 /* namespaces whose clean-up is pending */
	char **unlisted; /* machines that may have snapshots, and have not listed their copies */
};
DEFINE_MODEL(drain_tally);
/* Whether the head has a slot, or a volume, on one of the machines. */
bool drain_has_slots(const struct head *head, char *const *machines);
bool drain_has_volumes(const struct head *head, char *const *machines);
/* Whether the service mounts `volume` in the job's release, or any volume if `volume` is NULL. */
bool drain_job_mounts(const struct drain_job *job, const char *service, const char *volume);
/* Whether the job failed because its namespace is outside the operator's scope. */
bool drain_job_is_foreign(const struct drain_job *job);
/* Compares the current `heads` with those of the jobs; the caller owns the result. */
struct drain_tally *drain_tally_make(const struct drain *drain, const struct map *heads,
				     const struct records *records);
/* Adds the snapshots and standbys on the drained machines to what stays. */
void drain_tally_copies(struct drain_tally *tally, const struct drain *drain,
			const struct inventory *inventory);
/* Returns the lines that list what stays and what is pending; the caller owns the list. */
char **drain_tally_lines(const struct drain_tally *tally);

/* --- drain-report.c */

/* Prints the plans of a dry run; with --json, adds them to `document` instead. */
void drain_show_plans(const struct drain *drain, json_t *document);
/* Reads the heads and the deploy records again, and prints the tally under the heading `subject`;
 * with --json, adds it to `document` instead. Returns the number of items that stay or may stay, or
 * a negative errno after printing an error. */
int drain_report(struct drain *drain, const char *subject, json_t *document);

/* --- drain.c */

struct drain_options {
	bool all, no_move;
	uint64_t rate;
};
/* Returns 0, or an exit code after printing an error. */
int drain_options_check(const struct drain_options *options);
/* Marks and drains a region in an open session; returns the exit code. */
int drain_region(struct ployzctl *ctl, const struct region_set *request,
		 const struct drain_options *options);

#endif
