/* Declarations shared by the files of `ployzctl status` and `doctor`. */
#ifndef PLOYZ_PLOYZCTL_STATUS_H
#define PLOYZ_PLOYZCTL_STATUS_H

#include "lib/daemon/check.h"
#include "ployzctl/access/access.h"
#include "ployzctl/ployzctl.h"

#define STATUS_DEPLOYS 8 /* number of recent deploys shown */

/* The result of querying one daemon of one machine. */
struct observed {
	char *machine;
	char *daemon;
	char *version;	/* from the answer to $SRV.PING, or NULL */
	json_t *answer; /* the daemon's status; NULL: see `error` */
	char *error;	/* why there is no answer */
	char *logged;	/* last journal error of a daemon that is not running, or NULL */
	int64_t took_ms;
};

/* The result of querying the routing table of one machine's gateway. */
struct observed_routes {
	char *machine;
	struct route_list *list; /* NULL: routed did not answer */
};

struct status {
	struct ployzctl *ctl;
	const struct snapshot *snapshot;
	bool doctor;		       /* print only the problems */
	uint64_t wait_usec;	       /* timeout of each request */
	uint64_t asked_usec, now_usec; /* CLOCK_REALTIME before and after the requests */
	struct problem_list local;     /* problems found by status_check_local */
	const struct records *records; /* deploy records; NULL: see `records_error` */
	char *records_error;
	struct lease_list *leases; /* NULL if the request failed */
	char *leases_error;
	struct store_usage *usage; /* NULL if the request failed */
	char *usage_error;
	/* The lease, usage and route requests were refused because this machine has no operator. */
	bool lacks_key;
	struct keyring keyring; /* empty if it could not be read */
	char *keyring_error;
	struct observed *observed;
	size_t n_observed;
	struct observed_routes *routes;
	size_t n_routes;

	unsigned pending; /* number of outstanding answers */
	uint64_t begun_usec;
	struct records_read *read;
	struct keyring_reading *keyring_reading;
	struct bus_subscription *pings;
	struct timer *gather;
	struct bus_scatter *scatter;
};

/* --- status-problems.c (pure) */

/* Returns all problems. The caller owns the list. */
struct problem_list *status_problems(const struct status *status);
/* Counts the service's slots that have a ready instance, according to the facts. */
size_t status_ready(const struct snapshot *snapshot, const struct head_service *service);
/* Returns the problems that a daemon reports, or NULL if its answer has no valid list. The caller
 * owns the list. */
struct problem_list *status_reported(const struct observed *observed);
/* Describes where the store runs and whether it is available, or returns NULL if the local meshd
 * does not answer. The caller owns the result. */
char *status_store_summary(const struct status *status);

/* --- status-show.c */

void status_print(const struct status *status, const struct problem_list *problems);
/* Prints the report as one line of JSON. */
void status_print_json(const struct status *status, const struct problem_list *problems);

/* Prints only the problems, for `doctor`. */
void status_print_problems(const struct status *status, const struct problem_list *problems);

/* --- status-local.c: both functions act only if the context is that of the installed system */

/* Checks this machine's keys, directories, programs and limits, and adds any problems to `list`. */
void status_check_local(const struct ployzctl *ctl, struct problem_list *list);
/* Returns the error that a local daemon logged in the last few seconds, or NULL. The caller owns
 * the result. */
char *status_last_error(const struct ployzctl *ctl, const char *daemon);

#endif
