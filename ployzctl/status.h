/* `ployzctl status` and `doctor`: what their files share. */
#ifndef PLOYZ_PLOYZCTL_STATUS_H
#define PLOYZ_PLOYZCTL_STATUS_H

#include "lib/check.h"
#include "ployzctl/ployzctl.h"

#define STATUS_DEPLOYS 8 /* shown of those that have ended */

/* One daemon of one machine, asked now. */
struct observed {
	char *machine;
	char *daemon;
	char *version;	/* from its answer to $SRV.PING; NULL: none */
	json_t *answer; /* its status; NULL: */
	char *error;	/* why there is none */
	char *logged;	/* its last error in the journal, if it does not run; or NULL */
	int64_t took_ms;
};

/* The routing table of one machine's gateway, asked now. */
struct observed_routes {
	char *machine;
	struct route_list *list; /* NULL: it did not answer */
};

struct status {
	struct ployzctl *ctl;
	const struct snapshot *snapshot;
	bool doctor;		       /* only the problems are wanted */
	uint64_t wait_usec;	       /* for each answer */
	uint64_t asked_usec, now_usec; /* CLOCK_REALTIME before and after the requests */
	struct problem_list local;     /* of status_check_local */
	const struct records *records; /* deploys; NULL: */
	char *records_error;
	struct lease_list *leases; /* NULL: */
	char *leases_error;
	struct store_usage *usage; /* NULL: */
	char *usage_error;
	bool lacks_key; /* leases, usage and routes are refused: the requests are not signed */
	struct observed *observed;
	size_t n_observed;
	struct observed_routes *routes;
	size_t n_routes;

	unsigned pending; /* answers that are awaited */
	uint64_t begun_usec;
	struct records_read *read;
	struct bus_subscription *pings;
	struct timer *gather;
	struct bus_scatter *scatter;
};

/* --- status-problems.c (pure) */

/* Everything that is wrong; owned by the caller. */
struct problem_list *status_problems(const struct status *status);
/* Slots of a service whose instance is ready by its machine's last facts. */
size_t status_ready(const struct snapshot *snapshot, const struct head_service *service);
/* The problems that a daemon reports; owned by the caller. NULL: its answer has no valid list. */
struct problem_list *status_reported(const struct observed *observed);
/* Where the store runs and what that means now; NULL: the local meshd does not answer. Owned by the
 * caller. */
char *status_store_summary(const struct status *status);

/* --- status-show.c */

void status_print(const struct status *status, const struct problem_list *problems);
/* The same as one line of JSON. */
void status_print_json(const struct status *status, const struct problem_list *problems);

/* The output of `doctor`. */
void status_print_problems(const struct status *status, const struct problem_list *problems);

/* --- status-local.c; neither finds anything unless the context is that of the installed system */

/* Adds the problems of this machine's keys, directories, programs and limits. */
void status_check_local(const struct ployzctl *ctl, struct problem_list *list);
/* The error that a local daemon has logged in the last seconds, or NULL; owned by the caller. */
char *status_last_error(const struct ployzctl *ctl, const char *daemon);

#endif
