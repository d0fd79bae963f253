/* A rehearsal: runs the committed revision in an internal branch, deploys the release there, puts
 * the old code back on the migrated data, and removes the branch. */
#ifndef PLOYZ_PLOYZCTL_REHEARSAL_H
#define PLOYZ_PLOYZCTL_REHEARSAL_H

#include "ployzctl/client/copies/copies.h"
#include "ployzctl/client/deploy/rehearse.h"

enum rehearsal_result {
	REHEARSAL_IMPOSSIBLE, /* nothing is known about the release */
	REHEARSAL_FAILED,
	REHEARSAL_BREAKS_OLD_CODE,
	REHEARSAL_PASSED,
	REHEARSAL_BLOCKS_SITE,
	REHEARSAL_SLOW_MIGRATION, /* and no test has shown whether it blocks the site */
};
enum rehearsal_state {
	CODE_UNTESTED,
	CODE_FAILS,
	CODE_STARTS, /* it has no test */
	CODE_WORKS,
};
/* How one revision has run in the branch. */
struct rehearsal_code {
	enum rehearsal_state state;
	char **pages;	    /* the services that have answered their page */
	char **tests;	    /* the services whose test has passed */
	char *reason;	    /* why it fails, or could not be tested; or NULL */
	char **lookups;	    /* the outside hosts that it has looked up, if it fails */
	char *hint;	    /* the next step that belongs to `reason`, or NULL */
	char *deploy;	    /* that has started it, or NULL */
	bool has_committed; /* its deploy has; `logs --deploy` shows only a failed one */
};
struct rehearsal_migration {
	char *service;
	int64_t took_ms;
	int64_t ended_ms; /* since the deploy began, for a service that runs to an end; or 0 */
};
enum rehearsal_check { CHECK_HEALTH, CHECK_PAGE, CHECK_TEST };
/* By how much a check of the old code has exceeded its usual time, during the release's deploy. */
struct rehearsal_wait {
	char *service; /* NULL: nothing was checked */
	enum rehearsal_check check;
	int64_t took_ms;
};
static constexpr int64_t REHEARSAL_WAIT_MAX_MS = 5000;
struct rehearsal {
	char *source, *ns;
	enum rehearsal_result result;
	char *standbys; /* the machines whose standbys were copied; NULL: the live volumes */
	char *data_at;	/* when the oldest data was current; NULL: there is no volume */
	struct rehearsal_migration *migrations;
	size_t n_migrations;
	struct rehearsal_wait wait; /* the longest */
	int64_t tested_ms; /* for how much of that deploy the old code's test was repeated */
	/* The committed revision on the copied data, the release, and that revision after it. */
	struct rehearsal_code baseline, new_code, old_code;
};
DEFINE_MODEL(rehearsal);

/* --- rehearsal-data.c (pure decision) */

/* Returns the epoch that a standby must exceed, after one more entry of the source's log. `epoch`
 * is the result for the entries before it, or -1. `head` is NULL if it cannot be decoded. */
int64_t rehearsal_last_operation(int64_t epoch, const struct head *head);
/* Makes the lineage's volumes copies of their standbys, if each has a usable one from after
 * `epoch`. Returns the oldest of them (borrowed), or NULL. `inventory` is that of the source. */
const struct inventory_item *rehearsal_choose_standbys(const struct inventory *inventory,
						       const struct manifest *manifest,
						       int64_t epoch, struct lineage *lineage);

/* --- rehearsal-rules.c (pure decision) */

#define REHEARSAL_VARIABLE "PLOYZ_REHEARSAL"

/* Returns the manifest whose tests the old code gets. */
const struct manifest *rehearsal_old_tests(const struct manifest *old, const struct manifest *new);
/* Leaves no snapshots, no time to finish a task, and one replica of each service with a page, which
 * its routes show. Gives every service REHEARSAL_VARIABLE. */
void rehearsal_reduce(struct manifest *manifest);
/* Makes the branch start a container of each service that the source's plan starts, or whose
 * pre_deploy command differs from that in `old`. */
void rehearsal_follow_plan(struct manifest *manifest, const struct manifest *old,
			   const struct plan *plan);
/* Keeps the manifest from migrating, and makes it start its other services again. `finished` names
 * its services that run to an end. */
void rehearsal_drop_migrations(struct manifest *manifest, char *const *finished);
/* Adds the times of the deploy's pre_deploy commands and of its services in `finished`. A wait is
 * cut to the time for which the new code has run, because a busy machine slows a long test too. */
void rehearsal_add_migrations(struct rehearsal *report, const struct deploy *record,
			      char *const *finished);
/* Whether a deploy that has not committed shows a fault of its code. `record` may be NULL. */
bool rehearsal_blames_code(const struct deploy *record);
/* The runs of one repeated check, in µs. */
struct check_times {
	uint64_t usual;	  /* at first that of the run before the deploy */
	uint64_t failing; /* the waits of the slow runs that have just failed */
	uint64_t longest; /* wait */
};
void rehearsal_count_run(struct check_times *times, uint64_t took_usec, bool has_passed);
/* Returns the longest migration (borrowed), or NULL. */
const struct rehearsal_migration *rehearsal_longest_migration(const struct rehearsal *report);
/* Returns REHEARSAL_BLOCKS_SITE, REHEARSAL_SLOW_MIGRATION or REHEARSAL_PASSED. */
enum rehearsal_result rehearsal_judge_times(const struct rehearsal *report);
enum rehearsal_result rehearsal_judge(const struct rehearsal *report);

/* --- rehearsal-checks.c */

/* A revision that runs in the branch. All members are borrowed. */
struct rehearsed_code {
	struct ployzctl *ctl;
	const struct head *head;
	const struct workload *workload; /* as it was after the deploy */
	const struct manifest *original; /* has the routes, which show the pages */
	const struct manifest *tests;
	char *const *finished;	 /* the services that have run to an end */
	bool follows_broken_run; /* of a test, which may have left its data */
};
/* Returns the first slot of a service that keeps running (borrowed), or NULL. */
const struct slot *rehearsal_running_slot(const struct rehearsed_code *code, const char *service);
/* Runs each test once, and sets the state of `result`. Prints the output of one that fails. */
void rehearsal_test(const struct rehearsed_code *code, struct rehearsal_code *result);

/* Repeats the health checks, the pages and the tests of the old code during a deploy. */
struct rehearsal_watch;
/* Runs each once for its usual time. A test that fails changes `result` as above. */
struct rehearsal_watch *rehearsal_watch_new(const struct rehearsed_code *code,
					    struct rehearsal_code *result);
/* It is the `meanwhile` of a struct deploy_task. */
void rehearsal_watch_turn(void *watch);
/* Waits for the checks that still run, and adds the longest wait to the report. Returns whether a
 * run of a test was broken off, as when the deploy has stopped its replica. */
bool rehearsal_watch_finish(struct rehearsal_watch *watch, struct rehearsal *report);
void rehearsal_watch_free(struct rehearsal_watch *watch);
DEFINE_CLEANUP(struct rehearsal_watch, rehearsal_watch_free);

/* --- rehearsal-memory.c */

/* Turns a failure into an untested result if the kernel has killed a process in the branch `ns`: a
 * migration or a page also fails with its database. */
void rehearsal_excuse_kill(struct ployzctl *ctl, const char *ns, struct rehearsal_code *result);

/* --- rehearsal-report.c */

/* Returns the lines of the report (pure). The caller owns them. */
char **rehearsal_lines(const struct rehearsal *report, uint64_t now_usec);
/* Prints the report, and asks if the release would disturb the old code. Returns 0, or the exit
 * code of a release that must not be deployed. */
int rehearsal_conclude(struct ployzctl *ctl, const struct rehearsal *report,
		       const struct rehearsal_order *order);
/* Prints why the report's result is incomplete, and returns the exit code; otherwise returns 0. */
int rehearsal_refuse_incomplete(const struct rehearsal *report);

/* --- rehearsal.c */

/* It is a rehearse_fn. */
int rehearsal_run(struct ployzctl *ctl, struct rehearsal_order *order);

#endif
