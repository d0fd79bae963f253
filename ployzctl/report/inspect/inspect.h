/* The verbs `status`, `doctor`, `ps`, `logs`, `events`, `route` and `dns`: they show the cluster
 * and change nothing.
 *
 * It may use syntax/, core/, compose/, gateway/, workload/, diagnosis/, deploy/, copies/ and
 * lib/. */
#ifndef PLOYZ_PLOYZCTL_INSPECT_H
#define PLOYZ_PLOYZCTL_INSPECT_H

#include "ployzctl/client/deploy/deploy.h"
#include "ployzctl/client/diagnosis/diagnosis.h"
#include "ployzctl/core/core.h"

#define STATUS_DEPLOYS 8 /* number of recent deploys shown */

/* --- status-brief.c */

#define STATUS_DAEMONS_OK "ok"
/* Returns the condition of a machine's daemons, such as "no answer". The caller owns it. */
char *status_daemons_text(const struct status *status, const char *machine);
/* Prints the verdict, the problems, the machines and the namespaces. */
void status_print_brief(const struct status *status, const struct problem_list *problems);

/* --- status-show.c */

/* Prints the full report. */
void status_print(const struct status *status, const struct problem_list *problems);
/* Returns the report as a new reference. Its heads lack the manifests; see older_add_manifests().
 */
json_t *status_json(const struct status *status, const struct problem_list *problems);

/* --- status-problems.c */

/* Prints the section PROBLEMS. */
void status_list_problems(const struct status *status, const struct problem_groups *groups);
/* Prints all notes or only the first, and returns the number of lines. */
size_t status_list_notes(const struct problem_list *notes, bool all);
/* Prints only the problems, for `doctor`. */
void status_print_problems(const struct status *status, const struct problem_list *problems);
/* Adds the problems of the routes' hosts, and prints the notes too. */
void status_print_doctor(const struct status *status, struct problem_list *problems);

/* --- status.c */

extern const struct verb_options options_status, options_doctor;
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
	struct workload workload;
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
 * owns both results. Returns false for an entry of a routine refresh, which is not shown. */
bool event_lines(struct event_memory *memory, const struct stream_entry *entry, char **ret_about,
		 char ***ret_lines);

/* --- events.c */

extern const struct verb_options options_events;
int verb_events(struct ployzctl *ctl, const struct command *command);

/* --- route.c */

struct route_report {
	struct snapshot *snapshot;
	struct workload workload; /* has only the manifests */
};
/* Reads the log and the committed manifests, for workload_ports(). A manifest that cannot be read
 * is not a failure. Returns like await_answer(). */
int route_report_read(struct ployzctl *ctl, struct route_report *ret, struct failure *failure);
void route_report_clear(struct route_report *report);
int verb_route_ls(struct ployzctl *ctl, const struct command *command);

/* --- dns.c */

extern const struct verb_options options_dns_query;
int verb_dns_query(struct ployzctl *ctl, const struct command *command);

#endif
