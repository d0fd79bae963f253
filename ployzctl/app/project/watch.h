/* `deploy --watch`: compares the errors and restarts after a commit with those before it. */
#ifndef PLOYZ_PLOYZCTL_PROJECT_WATCH_H
#define PLOYZ_PLOYZCTL_PROJECT_WATCH_H

#include "ployzctl/client/deploy/deploy.h"
#include "ployzctl/client/diagnosis/figures.h"

#define WATCH_STEP_MS 1000 /* of the gateways' histories */
#define WATCH_BEFORE_MS 300000

/* --- watch-model.c (pure): the result, whose schema describes the fields */

/* Up to WATCH_REGRESSED, a revision has the highest verdict of its routes and services. */
enum watch_verdict {
	WATCH_OFF, /* a route with `max_errors: off` */
	WATCH_GOOD,
	WATCH_UNMEASURED, /* the gateways cannot read the responses of a route */
	WATCH_TOO_FEW,
	WATCH_NO_WORSE, /* it fails, but did so before */
	WATCH_UNKNOWN,
	WATCH_REGRESSED,
	WATCH_UNCHANGED,
	WATCH_SUPERSEDED,
	WATCH_INTERRUPTED,
};
enum watch_rollback {
	ROLLBACK_NONE,
	ROLLBACK_DONE,
	ROLLBACK_IMPOSSIBLE,
	ROLLBACK_SUPERSEDED,
	ROLLBACK_FAILED,
	ROLLBACK_UNKNOWN,
	ROLLBACK_WITHHELD,
};
struct watch_requests {
	int64_t requests, errors, abandoned;
	bool partial;
};
struct watch_route {
	char *key, *service;
	enum watch_verdict verdict;
	int64_t max_errors;
	struct watch_requests before, after;
	char *instance, *next;
	bool burst;
	/* The remaining fields are not encoded. */
	struct watch_requests settled; /* the part of `after` that is no longer asked for */
	struct route_limits limits;
	bool in_burst;
	unsigned bursts;
	bool replica_failed; /* before the deploy */
};
struct watch_replicas {
	int64_t replicas, failing, unknown;
};
struct watch_service {
	char *name;
	enum watch_verdict verdict;
	int64_t restarts;
	char *reason;
	struct watch_replicas before, after;
};
struct watch_result {
	char *ns, *deploy;
	int64_t revision;
	enum watch_verdict verdict;
	char *reason;
	int64_t watched_ms;
	struct watch_route *routes;
	size_t n_routes;
	struct watch_service *services;
	size_t n_services;
	char **logs;
	enum watch_rollback rollback;
};
DEFINE_MODEL(watch_result);

/* Returns the figures of each route, and of each service with something to report. The caller owns
 * the list. */
char **watch_lines(const struct watch_result *result);
/* Adds the commands that show why routes and services fail. `since` is a value for --since. */
void watch_add_logs(struct watch_result *result, const char *since);

/* --- watch-judge.c (pure) */

/* One observation of the namespace. */
struct watch_sample {
	const struct head *head; /* NULL: the namespace does not exist */
	const struct workload *workload;
	const struct answers *traffic;
	/* Since the watch began. Before the deploy: since the commit of `head`. */
	int64_t elapsed_ms;
};
struct watch_judge {
	struct watch_result *result; /* borrowed */
	struct watch_sample before;
	int64_t head_revision; /* the deploy's, or that of the last restart of its followers */
	int64_t duration_ms;

	int64_t settled_ms;   /* earlier requests are in `settled`, or are left out */
	struct map instances; /* id → what has been seen of it */
	bool was_silent;      /* the previous sample lacked a machine */
	bool was_ever_silent;
	bool undecided; /* a route has failures that have neither lasted nor ended */
};
/* Returns the history that the gateways must report for a sample at this time. */
int64_t watch_history_ms(const struct watch_judge *judge, int64_t elapsed_ms);
/* Updates the result, and returns whether its verdict is final. */
bool watch_judge(struct watch_judge *judge, const struct watch_sample *sample);
/* Whether the revision has ended a failure, which a rollback would bring back. */
bool watch_has_repaired(const struct watch_result *result);
void watch_judge_clear(struct watch_judge *judge);

/* --- watch.c: the int functions return 0, or an exit code after printing an error */

struct watch_view {
	struct ns_view ns;
	struct answers traffic;
};
struct watch {
	uint64_t duration_usec; /* 0: the deploy is not watched */
	bool rollback;
	struct watch_view before;
	uint64_t before_usec; /* when that was observed, since the epoch */
};
/* Takes the options; `duration` may be NULL. */
int watch_init(struct watch *watch, const char *duration, bool rollback);
/* Observes the namespace before an attempt to deploy it. */
int watch_prepare(struct watch *watch, const struct deploy_task *task);
/* Watches the deploy, which has ended with `code`, and returns the command's exit code. */
int watch_run(const struct watch *watch, const struct deploy_task *task, int code);
void watch_clear(struct watch *watch);

#endif
