/* The verbs `status`, `doctor`, `ps`, `logs`, `events`, `route` and `dns`: they show the cluster
 * and change nothing.
 *
 * It may use ployzctl/, access/, deploy/, volume/, cluster/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_INSPECT_H
#define PLOYZ_PLOYZCTL_INSPECT_H

#include "lib/daemon/check.h"
#include "lib/store/timetable.h"
#include "ployzctl/access/access.h"
#include "ployzctl/census.h"
#include "ployzctl/cluster/cluster.h"
#include "ployzctl/cluster/witnesses.h"
#include "ployzctl/deploy/deploy.h"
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
	struct snapshot *owned; /* `snapshot`, if status_gather() has read it */
	bool doctor;		/* test the firewalls, and skip what only the full report shows */
	bool skips_firewalls;	/* with `doctor`: do not test them */
	uint64_t wait_usec;	/* timeout of each request */
	uint64_t asked_usec, now_usec; /* CLOCK_REALTIME before and after the requests */
	struct problem_list local;     /* problems found by status_check_local */
	struct records *records;       /* deploy records; NULL: see `records_error` */
	char *records_error;
	struct lease_list *leases; /* NULL if the request failed */
	char *leases_error;
	struct store_usage *usage; /* NULL if the request failed */
	char *usage_error;
	/* The lease, usage and route requests were refused because this machine has no operator. */
	bool lacks_key;
	bool leaderless;	/* one of these requests failed because the store has no quorum */
	struct keyring keyring; /* empty if it could not be read */
	char *keyring_error;
	struct cert_list *certificates; /* NULL if no route has TLS, or the request failed */
	char *certificates_error;
	struct timetable timetable;
	char *timetable_error;
	struct offsite_state *offsite; /* NULL without off-site settings or without a record */
	char *offsite_error;
	struct observed *observed;
	size_t n_observed;
	struct observed_routes *routes;
	size_t n_routes;
	struct census census;
	struct witnesses witnesses;
	/* What each agentd's test of the firewall has found; `peer` is the machine. */
	struct problem_list firewalls;
	char **silent;	       /* machines that take no connection of such a test, but its echoes */
	struct pairs untested; /* machine → why it has made no such test */
};

/* --- status-problems.c (pure) */

/* Returns all problems. The caller owns the list. */
struct problem_list *status_problems(const struct status *status);

/* --- status-daemons.c (pure) */

/* Returns how far the clock of meshd's machine is at least ahead of the local one; negative:
 * behind. */
int64_t status_skew_usec(const struct status *status, const struct observed *o);
void status_firewall_problems(const struct status *status, struct problem_list *problems);
/* Returns the quorum according to the local meshd, or NULL. The caller owns it. */
struct quorum *status_quorum(const struct status *status);
/* Whether none of the machine's daemons answers. */
bool status_is_unreachable(const struct status *status, const char *machine);
/* Adds the problems of machines and their daemons. */
void status_daemon_problems(const struct status *status, struct problem_list *problems);
/* Returns the next step for a store that does not answer. */
struct next_step status_outage_step(const struct status *status);
/* Makes a step say so if it must be taken on another machine. */
struct next_step status_on_machine(const struct status *status, const char *machine,
				   struct next_step next);
/* Returns the problems that a daemon reports, or NULL if its answer has no valid list. The caller
 * owns the list. */
struct problem_list *status_reported(const struct observed *observed);
/* Describes where the store runs and whether it is available, or returns NULL if the local meshd
 * does not answer. The caller owns the result. */
char *status_store_summary(const struct status *status);

/* --- status-links.c (pure) */

/* Fills `witnesses`, and the `presence` in the census, from the statuses of the meshds. */
void status_take_witnesses(struct status *status);
/* Whether the meshd of machine `from` has reported that it gets the echoes of `to`. */
bool status_reaches(const struct status *status, const char *from, const char *to);
/* Whether a link between two machines with a store is down. */
bool status_stores_are_apart(const struct status *status);
void status_link_problems(const struct status *status, struct problem_list *problems);

/* --- status-nats.c (pure) */

void status_nats_problems(const struct status *status, struct problem_list *problems);
void status_nats_notes(const struct status *status, struct problem_list *notes);

/* --- status-tls.c (pure) */

/* Adds the problems of certificates, and the namespaces that are paused. */
void status_tls_problems(const struct status *status, struct problem_list *problems);

/* --- status-schedules.c (pure); the caller owns the texts */

char *status_due_text(int64_t time_s);
/* Returns the outcome with its reason, such as `failed with exit code 3`. */
char *status_run_text(const struct schedule_run *run);
/* Returns the last run that is not running (borrowed), or NULL. `state` may be NULL. */
const struct schedule_run *status_ended_run(const struct schedule_state *state);
/* Returns the first due time that has no record yet, or TIMES_NEVER. */
int64_t status_next_due(const struct timetable_row *row);
/* Returns the schedule with its runs, as a new reference. */
json_t *status_schedule_json(const struct timetable_row *row);
void status_schedule_problems(const struct status *status, struct problem_list *problems);

/* --- status-offsite.c (pure) */

/* Returns the secret with the settings (borrowed), or NULL if the cluster has none. */
const struct secret_version *status_offsite_settings(const struct status *status);
/* Returns a line with the age of the last complete backup, or NULL. The caller owns it. */
char *status_offsite_summary(const struct status *status);
void status_offsite_problems(const struct status *status, struct problem_list *problems);
void status_offsite_notes(const struct status *status, struct problem_list *notes);

/* --- status-ipv6.c */

/* May look up the hosts of the routes, for at most a second. */
void status_ipv6_notes(const struct status *status, struct problem_list *notes);

/* --- status-alerts.c (pure) */

/* The next step for a URL that fails; the argument is the alert's name. */
#define NEXT_ALERT_URL "if the URL is wrong, add alert %s again with the right one"
void status_alert_problems(const struct status *status, struct problem_list *problems);

/* --- status-paths.c (pure): paths between machines that drop large packets */

void status_path_problems(const struct status *status, struct problem_list *problems);
/* Returns the machines at the ends of such paths. The caller owns the list. */
char **status_narrow(const struct status *status);

/* --- status-brief.c */

#define STATUS_DAEMONS_OK "ok"
/* Returns the condition of a machine's daemons, such as "no answer". The caller owns it. */
char *status_daemons_text(const struct status *status, const char *machine);
/* Prints the verdict, the problems, the machines and the namespaces. */
void status_print_brief(const struct status *status, const struct problem_list *problems);

/* --- status-show.c */

/* Prints the section PROBLEMS. */
void status_list_problems(const struct problem_list *problems);
/* Prints the full report. */
void status_print(const struct status *status, const struct problem_list *problems);
/* Returns the report as a new reference. Its heads lack the manifests; see older_add_manifests().
 */
json_t *status_json(const struct status *status, const struct problem_list *problems);

/* Prints only the problems and the notes, for `doctor`. */
void status_print_problems(const struct status *status, const struct problem_list *problems);

/* --- status-local.c: both functions act only if the context is that of the installed system */

/* Checks this machine's keys, directories, programs and limits, and adds any problems to `list`. */
void status_check_local(const struct ployzctl *ctl, struct problem_list *list);
/* Returns the error that a local daemon logged since a few seconds before `asked_usec`
 * (CLOCK_REALTIME), or NULL. The caller owns the result. */
char *status_last_error(const struct ployzctl *ctl, const char *daemon, uint64_t asked_usec);

/* --- status-gather.c */

/* Fills `status`, in which the caller has set `ctl` and `doctor`. What does not answer is part of
 * the result, so only the loss of both the store and the mirrors is a failure. Returns like
 * await_answer(). */
int status_gather(struct status *status, struct failure *failure);
void status_clear(struct status *status);

/* --- status.c */

extern const struct verb_options options_status;
int verb_status(struct ployzctl *ctl, const struct command *command);
int verb_doctor(struct ployzctl *ctl, const struct command *command);

/* --- ps-gather.c */

struct ps_listing {
	const char *ns; /* NULL: all namespaces */
	struct snapshot *snapshot;
	struct instance_row {
		char *machine;
		struct instance *instance;
		bool unknown; /* `instance` is only the last report */
	} *rows;	      /* sorted by namespace, service and slot */
	size_t n_rows;
	struct census census;
};
/* The caller clears `ret` in every case. Returns like await_answer(). */
int ps_gather(struct ployzctl *ctl, const char *ns, struct ps_listing *ret,
	      struct failure *failure);
bool ps_is_committed(const struct ps_listing *listing, const struct instance *instance);
/* Returns a new reference. */
json_t *ps_json(const struct ps_listing *listing, const struct instance_row *row);
void ps_clear(struct ps_listing *listing);

/* --- ps.c */

int verb_ps(struct ployzctl *ctl, const struct command *command);

/* --- targets.c: the services selected by the arguments of `logs` */

struct target {
	char *ns;
	char *service; /* NULL: the whole namespace */
};
/* A list of targets without duplicates. */
struct targets {
	struct target *items;
	size_t count;
};
/* Ignores duplicates. */
void targets_add(struct targets *targets, const char *ns, const char *service);
void targets_clear(struct targets *targets);
/* Looks up a name such as `web`, `shop/web` or `shop` in `known` and adds the match to `to`.
 * Returns 0, or a negative errno and sets `failure`. */
int targets_find(const struct targets *known, const char *name, struct targets *to,
		 struct failure *failure);

/* --- since.c */

/* Converts a date, a time, or a duration (counted back from `now_usec`) to CLOCK_REALTIME. A time
 * without a zone is local time. Returns 0, or a negative errno and sets `failure`. */
int since_parse(const char *text, uint64_t now_usec, uint64_t *ret_usec, struct failure *failure);

/* --- logs.c */

extern const struct verb_options options_logs;
int verb_logs(struct ployzctl *ctl, const struct command *command);

/* --- event-lines.c: entries of the log as text */

/* The previous entry of each subject, kept so that only changes are shown. */
struct event_memory {
	struct map facts; /* maps a subject to its struct instances */
	struct map moves; /* maps a deploy to the lines that its commit adds */
};
void event_memory_clear(struct event_memory *memory);
/* Returns one line for each change in the entry, or an error line if the entry cannot be decoded.
 * *ret_about is the namespace concerned, or a category such as "machine" or "region". The caller
 * owns both results. */
void event_lines(struct event_memory *memory, const struct stream_entry *entry, char **ret_about,
		 char ***ret_lines);

/* --- events.c */

extern const struct verb_options options_events;
int verb_events(struct ployzctl *ctl, const struct command *command);

/* --- route.c */

/* route_ready counts the ready servers. route_state returns "served", "held", "unreachable", "no
 * server" or "error". */
size_t route_ready(const struct route_view *route);
const char *route_state(const struct route_view *route);
/* Asks each member's gateway; the value of an answer is a struct route_list. Returns like
 * await_answer(). */
int route_gather(struct ployzctl *ctl, struct answers *ret, struct failure *failure);
int verb_route_ls(struct ployzctl *ctl, const struct command *command);

/* --- dns.c */

extern const struct verb_options options_dns_query;
int verb_dns_query(struct ployzctl *ctl, const struct command *command);

#endif
