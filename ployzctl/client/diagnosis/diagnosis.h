/* The diagnosis: gather.c asks the cluster once, and pure files derive the problems from the
 * answers. `status`, `doctor`, `describe`, alerts, metrics and the page show the result.
 *
 * It may use core/, secrets/, gateway/, workload/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_DIAGNOSIS_H
#define PLOYZ_PLOYZCTL_DIAGNOSIS_H

#include "lib/model/cluster/quorum.h"
#include "lib/model/recovery/risk.h"
#include "lib/store/timetable.h"
#include "ployzctl/client/diagnosis/groups.h"
#include "ployzctl/client/diagnosis/records.h"
#include "ployzctl/client/diagnosis/witnesses.h"
#include "ployzctl/client/workload/workload.h"
#include "ployzctl/core/core.h"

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

/* How much status_gather() reads. Each extent finds the same problems. Only the cost of the first
 * grows with the cluster's age, and with its replicas times its gateways. */
enum status_extent {
	/* Every record and server, the daemons' versions and the namespaces' sizes. */
	EXTENT_WHOLE,
	EXTENT_PROBLEMS, /* `doctor` implies this */
	EXTENT_RELEASES, /* also the record of each last release that has failed */
	EXTENT_HISTORY,	 /* also the records of the last commits and failures */
	EXTENT_COUNTS,	 /* also the numbers of the records that were not read */
};

struct status {
	struct ployzctl *ctl;
	const struct snapshot *snapshot;
	struct snapshot *owned; /* `snapshot`, if status_gather() has read it */
	bool doctor;		/* test the firewalls, and skip what only the full report shows */
	bool skips_firewalls;	/* with `doctor`: do not test them */
	bool skips_protection;	/* plan no failovers and backups */
	enum status_extent extent;
	char **present;		       /* the namespaces that were read; NULL: all */
	const char *history_ns;	       /* limits EXTENT_HISTORY; NULL: all namespaces */
	uint64_t wait_usec;	       /* timeout of each request */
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
	struct risk *protection; /* NULL: no volume is protected, or see `protection_unknown` */
	char *protection_error;
	bool protection_unknown; /* the check was skipped, or is incomplete */
	struct observed *observed;
	size_t n_observed;
	struct observed_routes *routes;
	size_t n_routes;
	struct answers traffic; /* asked for only if a route has had errors, or a probe is slow */
	char *traffic_error;
	struct workload workload;
	struct witnesses witnesses;
	/* What each agentd's test of the firewall has found; `peer` is the machine. */
	struct problem_list firewalls;
	char **silent;	       /* machines that take no connection of such a test, but its echoes */
	struct pairs untested; /* machine → why it has made no such test */
};

/* --- problems.c (pure) */

/* Returns all problems with their causes and final steps, in the order of their groups. The caller
 * owns the list. */
struct problem_list *status_problems(const struct status *status);
/* Adds the advice that is no problem. */
void status_notes(const struct status *status, struct problem_list *notes);
/* Ends a list of problems or notes: marks those of branches, drops those of rehearsals, names the
 * schedules that will repair them, and sorts the list. */
void status_conclude(const struct status *status, struct problem_list *list);
/* Returns the namespace that the problem concerns, or NULL. The caller owns it. */
char *status_namespace_of(const struct snapshot *snapshot, const struct problem *problem);

/* --- causes.c (pure) */

/* Sets each problem's `cause` to a problem without one. A site gets the step of its cause. */
void causes_find(const struct status *status, struct problem_list *problems);

/* --- repairs.c (pure) */

/* `head` is that of the problem's namespace. */
void repairs_advise(const struct status *status, const struct head *head, struct problem *problem);

/* --- sites.c (pure) */

/* Whether the route of an earlier `site-errors` has too few good answers to prove their end. */
bool site_may_have_errors(const struct status *status, const struct problem *problem);
/* Returns how far a time in RFC 3339 is from that of the check; UINT64_MAX if there is none. */
uint64_t status_age_usec(const struct status *status, const char *time);
/* Also corrects the next step in the list's problems of instances that are only slow. */
void status_site_problems(const struct status *status, struct problem_list *problems);
/* Adds a note for each route with a high usual share of abandoned requests. */
void status_abandoned_notes(const struct status *status, struct problem_list *notes);
/* Adds those, and a note for each route whose responses the gateways cannot read. */
void status_site_notes(const struct status *status, struct problem_list *notes);

/* --- daemons.c (pure) */

/* Returns how far the clock of meshd's machine is at least ahead of the local one; negative:
 * behind. */
int64_t status_skew_usec(const struct status *status, const struct observed *o);
void status_firewall_problems(const struct status *status, struct problem_list *problems);
/* Adds the problems of machines and their daemons. */
void status_daemon_problems(const struct status *status, struct problem_list *problems);
/* Adds a note for what the daemons report as in need of a restart. */
void status_restart_notes(const struct status *status, struct problem_list *notes);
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

/* --- quorum.c (pure); the caller owns the texts */

/* Describes in one line where the store runs and how many failures it tolerates. `machines` is the
 * size of the cluster. */
char *quorum_summary(const struct quorum *quorum, size_t machines);
/* Like quorum_summary, but `stores` is the number of stores that answer. */
char *quorum_observed_summary(const struct quorum *quorum, size_t machines, size_t stores);

/* --- routes.c (pure) */

/* route_ready counts the ready servers. route_state returns "served", "held", "unreachable", "no
 * server" or "error". */
size_t route_ready(const struct route_view *route);
const char *route_state(const struct route_view *route);
bool route_is_held(const struct route_view *route);
/* Returns the route (borrowed), or NULL. */
const struct route_view *route_view_of(const struct route_list *list, const char *ns,
				       const char *key);
/* Whether the gateway has applied the head. */
bool route_list_has_head(const struct status *status, const struct route_list *list,
			 const struct snapshot_head *at);
/* Whether the service has an instance that is ready now, and also according to the facts that the
 * gateway has applied, which end at sequence `facts`. */
bool route_has_ready_instance(const struct workload *workload, const struct head_service *service,
			      int64_t facts);
void status_route_problems(const struct status *status, struct problem_list *problems);

/* --- deploys.c (pure) */

/* Whether the problem is an ordinary stage of a deploy that is running. */
bool status_expects(const struct status *status, const struct problem *problem);
void status_deploy_problems(const struct status *status, struct problem_list *problems);

/* --- reboots.c (pure) */

#define REBOOT_MINUTES 5 /* the longest reboot of ordinary length */
/* Whether the machine has announced a shutdown within that time. `facts` may be NULL. */
bool reboot_is_recent(const struct machine_facts *facts, uint64_t now_usec);
/* The same for a machine of the cluster, or with NULL for any. */
bool reboot_is_going_on(const struct status *status, const char *machine);
/* Whether such a reboot may have caused the problem. That is never so for those of a site. */
bool reboot_explains(const struct status *status, const struct problem *problem);
/* Replaces the next step for a machine that is absent because of one. */
void reboot_advise(const struct status *status, struct problem_list *problems);

/* --- store-change.c (pure) */

/* Whether a machine reports that the store is being changed, or has just been. */
bool store_change_runs(const struct status *status);
/* Whether that may have caused the problem. */
bool store_change_explains(const struct status *status, const struct problem *problem);

/* --- key-holders.c (pure) */

/* Adds a problem for the operator keys, and one for the secrets, that would be lost with `losses`
 * machines. Adds nothing in a cluster that has no further machine. */
void key_holders_dependence(const struct keyring *keyring, size_t losses,
			    struct problem_list *list);
/* Adds the problems that `doctor` reports: the dependence on one machine, secrets that no member
 * can decrypt, and operators of removed machines. */
void key_holders_problems(const struct keyring *keyring, struct problem_list *list);

/* --- hidden.c (pure) */

/* Whether the check could not have found the problem. `userdata` is the struct status. */
bool status_hides(const struct problem *problem, const void *userdata);

/* --- links.c (pure) */

/* Fills `witnesses`, and the `presence` in the workload, from the statuses of the meshds. */
void status_take_witnesses(struct status *status);
/* Whether the meshd of machine `from` has reported that it gets the echoes of `to`. */
bool status_reaches(const struct status *status, const char *from, const char *to);
/* Whether a link between two machines with a store is down. */
bool status_stores_are_apart(const struct status *status);
void status_link_problems(const struct status *status, struct problem_list *problems);
/* Returns the quorum according to the local meshd, or NULL. The caller owns it. */
struct quorum *status_quorum(const struct status *status);
/* Whether none of the machine's daemons answers. */
bool status_is_unreachable(const struct status *status, const char *machine);

/* --- nats.c (pure) */

void status_nats_problems(const struct status *status, struct problem_list *problems);
void status_nats_notes(const struct status *status, struct problem_list *notes);

/* --- tls.c (pure) */

/* Adds the problems of certificates, and the namespaces that are paused. */
void status_tls_problems(const struct status *status, struct problem_list *problems);

/* --- schedules.c (pure); the caller owns the texts */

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

/* --- gather-present.c */

/* Returns the namespaces that a check must read, which the caller owns, or NULL for all. */
char **status_present_namespaces(struct ployzctl *ctl);
/* Adds the heads of the removed namespaces that a record, an instance or a restore names. */
void status_add_removed(struct status *status);

/* --- room.c (pure) */

/* Returns a machine (borrowed) that has a standby of the volume, and no room to refresh it; or
 * NULL.
 */
const char *status_full_site(const struct status *status, const struct head *head,
			     const struct head_volume *volume);
void status_image_notes(const struct status *status, struct problem_list *notes);

/* --- offsite.c (pure) */

/* Returns the secret with the settings (borrowed), or NULL if the cluster has none. */
const struct secret_version *status_offsite_settings(const struct status *status);
/* Returns a line with the age of the last complete backup, or NULL. The caller owns it. */
char *status_offsite_summary(const struct status *status);
void status_offsite_problems(const struct status *status, struct problem_list *problems);
void status_offsite_notes(const struct status *status, struct problem_list *notes);

/* --- addresses.c */

/* May look up the hosts of the routes, and connect to those of removed machines. */
void status_check_hosts(const struct status *status, struct problem_list *problems,
			struct problem_list *notes);

/* --- alerts.c (pure) */

/* The next step for a URL that fails; the argument is the alert's name. */
#define NEXT_ALERT_URL "if the URL is wrong, add alert %s again with the right one"
void status_alert_problems(const struct status *status, struct problem_list *problems);

/* --- links.c (pure): paths between machines that drop large packets */

void status_path_problems(const struct status *status, struct problem_list *problems);
/* Returns the machines at the ends of such paths. The caller owns the list. */
char **status_narrow(const struct status *status);

/* --- local.c: both functions act only if the context is that of the installed system */

/* Checks this machine's keys, directories, programs and limits, and adds any problems to `list`. */
void status_check_local(const struct ployzctl *ctl, struct problem_list *list);
/* Returns the error that a local daemon logged since a few seconds before `asked_usec`
 * (CLOCK_REALTIME), or NULL. The caller owns the result. */
char *status_last_error(const struct ployzctl *ctl, const char *daemon, uint64_t asked_usec);

/* --- gather-risk.c */

struct risk_request;
/* Completes the request with the quorum and the backups, and asks placerd. The caller owns *ret.
 * Returns like await_answer(). */
int risk_gather(struct ployzctl *ctl, const struct risk_request *request, struct risk **ret,
		struct failure *failure);
/* Sets `protection` and its two companions, after the daemons have answered. */
void status_gather_protection(struct status *status);

/* --- gather.c: the traffic */

/* Sets `traffic` or `traffic_error`, after the gateways have listed their routes. */
void status_gather_traffic(struct status *status);

/* --- gather.c */

/* Fills `status`, in which the caller has set `ctl`, and `doctor` or `extent`. What does not answer
 * is part of the result, so only the loss of both the store and the mirrors is a failure. Returns
 * like await_answer(). */
int status_gather(struct status *status, struct failure *failure);
void status_clear(struct status *status);

/* --- gather-settled.c */

/* Like status_gather(), but waits for the end of a change of the store that causes problems. */
int status_gather_settled(struct status *status, struct failure *failure);

/* --- risk-text.c */

/* Adds the service's routes as visitors name them. */
void risk_add_sites(const struct risk_service *service, char ***sites);
/* The short form merges equal lines, and has one line for each branch. */
struct risk_view {
	FILE *to;
	bool is_brief;
	char **branches; /* NULL unless it is the short form */
};
struct risk_view risk_view_of(struct ployzctl *ctl, FILE *to);
void risk_view_clear(struct risk_view *view);
/* Prints the indented lines about the services and the data after a failover. */
void risk_print_failover(const struct risk_view *view, const struct risk_loss *loss);
/* Prints those that describe one loss. */
void risk_print_loss(const struct risk_view *view, const struct risk_loss *loss);
void risk_print_table(const struct risk *risk);

/* --- open-routes.c (pure) */

/* `snapshot` may be NULL. */
void open_route_problems(const struct snapshot *snapshot, struct problem_list *problems);

#endif
