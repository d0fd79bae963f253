/* The verb `describe`: one summary of the cluster, as data, as text and as JSON.
 *
 * It may use core/, workload/, diagnosis/, copies/, inspect/ and lib/. */
#ifndef PLOYZ_PLOYZCTL_OVERVIEW_H
#define PLOYZ_PLOYZCTL_OVERVIEW_H

#include "ployzctl/client/copies/copies.h"
#include "ployzctl/client/diagnosis/figures.h"
#include "ployzctl/report/inspect/inspect.h"

/* The size limit of the output. A front end with a limit of 16 KB can add a few lines. */
#define OVERVIEW_BYTES_MAX 15000

/* --- model.c (pure): the schemas, whose notes describe the fields
 *
 * Machines are ids, and times are RFC 3339. In an item of intent, a field that begins with
 * `observed_` is observation, and one that begins with `status_` is status. */

struct overview_totals {
	int64_t problems, effects;
	int64_t groups; /* of the problems; not encoded */
	int64_t machines, observed_machines;
	int64_t namespaces, status_failed;
	int64_t replicas, observed_ready, observed_unknown;
	char *observed_store, *status_offsite;
};
struct overview_gap {
	char *what;
};
struct overview_problem {
	char *kind, *object, *what, *since, *next;
	int64_t alike;
	struct problem_cause *cause;
	/* The others are not encoded. */
	size_t position;   /* in the order of the groups */
	int64_t turn;	   /* those with the lowest number are left out last */
	const char *label; /* NULL: it begins a group */
	int64_t folded;	   /* the number of the problems with `is_folded` in that group */
	bool has_step;	   /* the text shows `next` */
	bool is_folded;	   /* the text only counts it */
};
enum overview_lease { LEASE_SEEN_UNKNOWN, LEASE_SEEN_FREE, LEASE_SEEN_HELD, LEASE_SEEN_EXPIRED };
extern const char *const overview_lease_names[];
/* An open deploy, a held lease, or both. */
struct overview_operation {
	char *ns, *deploy, *verb, *operator_, *why, *machine, *since;
	char *status_phase;
	enum overview_lease observed_lease;
	char *next;
};
struct overview_failure {
	char *ns, *deploy, *verb, *operator_, *why, *at, *reason, *next;
	bool has_effects, has_output, superseded;
};
struct overview_machines {
	char *region, *role;
	enum life_cycle life_cycle;
	char *observed_daemons;
	int64_t count;
	char **ids, **names;
};
struct overview_namespace {
	char *name, *at;
	int64_t revision, services, routes, volumes;
	char *source;
	int64_t source_revision;
	char *branched;
	int64_t replicas, observed_ready, observed_unknown;
};
struct overview_service {
	char *ns, *name, *image;
	bool job;
	int64_t n_machines;
	char **machines;
	int64_t replicas, observed_ready, observed_unknown;
};
struct overview_route {
	char *ns, *key, *service;
	int64_t observed_gateways, observed_serving;
	char *observed_fault;
	struct route_figures *observed_traffic;
};
struct overview_port {
	char *ns, *service, *label;
	bool loopback;
	int64_t n_machines;
	char **machines;
};
struct overview_volume {
	char *ns, *name, *machine;
	char *observed_state;
	char *observed_standby, *observed_standby_at;
	bool observed_standby_unknown;
	int64_t observed_snapshots;
	char *observed_snapshot, *observed_snapshot_at;
	bool observed_snapshots_unknown;
	char *status_offsite_at;
	bool status_offsite_unknown;
};
struct overview_schedule {
	char *name, *times, *command, *due;
	bool paused;
	char *status_run, *status_run_at;
};
struct overview_change {
	char *at, *operator_, *what, *why;
};

/* The lists of an overview, in the order of the output. */
enum overview_part {
	PART_UNKNOWN,
	PART_PROBLEMS,
	PART_OPERATIONS,
	PART_FAILURES,
	PART_MACHINES,
	PART_NAMESPACES,
	PART_SERVICES,
	PART_ROUTES,
	PART_PORTS,
	PART_VOLUMES,
	PART_SCHEDULES,
	PART_CHANGES,
	PART_COUNT,
};
extern const char *const overview_part_names[];
struct overview_omission {
	enum overview_part part;
	int64_t count, urgent;
	bool shortened;
	char *command;
};

struct overview {
	char *at;
	char *ns; /* NULL: the whole cluster */
	bool stale;
	struct overview_totals totals;
	int64_t other_problems;
	struct overview_gap *unknown;
	struct overview_problem *problems;
	struct overview_operation *operations;
	struct overview_failure *failures;
	struct overview_machines *machines;
	struct overview_namespace *namespaces;
	struct overview_service *services;
	struct overview_route *routes;
	struct overview_port *ports;
	struct overview_volume *volumes;
	struct overview_schedule *schedules;
	struct overview_change *changes;
	size_t counts[PART_COUNT];
	/* This many items of a list need attention; not encoded. Other than problems, they are at
	 * its start. */
	size_t urgent[PART_COUNT];
	struct overview_omission *left_out;
	size_t n_left_out;
};
DEFINE_MODEL(overview);
DEFINE_MODEL(overview_omission);

/* Returns the schema of a list's items. */
const struct codec_schema *overview_item_schema(enum overview_part part);
/* Returns an item, which is borrowed. */
void *overview_item(const struct overview *overview, enum overview_part part, size_t index);
/* Appends an item to a list, or with `urgent` to the urgent items at its start. It takes what the
 * item owns. */
void overview_add(struct overview *overview, enum overview_part part, const void *item,
		  bool urgent);

/* --- problems.c, activity.c and state.c (pure): fill an overview, in which `ns` is set */

void overview_add_problems(struct overview *overview, const struct status *status,
			   const struct problem_list *problems);
/* Adds the operations, the failures, the schedules and the changes. `written` maps a machine to the
 * time of its record. */
void overview_add_activity(struct overview *overview, const struct status *status,
			   const struct pairs *written);
struct overview_traffic {
	char **namespaces; /* the names and patterns that were asked for */
	struct answers answers;
	bool partial; /* a gateway was not asked */
};
/* Adds the machines, and the namespaces with their services, routes and volumes. */
void overview_add_state(struct overview *overview, const struct status *status,
			const struct inventory *inventory, const struct overview_traffic *traffic);
/* Whether the overview includes a namespace. */
static inline bool overview_covers(const struct overview *overview, const char *ns)
{
	return !overview->ns || streq(overview->ns, ns);
}

/* --- text.c (pure) */

/* Returns the lines, which are escaped and have the machines' names. The caller owns the list. */
char **overview_lines(const struct overview *overview);

/* --- abridge.c (pure) */

enum overview_format { OVERVIEW_TEXT, OVERVIEW_JSON };
/* Returns the number of bytes that ployzctl prints. */
size_t overview_size(const struct overview *overview, enum overview_format format);
/* Shortens long texts, drops items until the size is at most OVERVIEW_BYTES_MAX, and records both
 * in `left_out`. Urgent items are dropped last. */
void overview_abridge(struct overview *overview, enum overview_format format);

/* --- overview-gather.c */

/* Gathers one namespace, or all if `ns` is NULL, without a size limit. What does not answer is part
 * of the result. The caller owns *ret. Returns like await_answer(). */
int overview_gather(struct ployzctl *ctl, const char *ns, struct overview **ret,
		    struct failure *failure);

/* --- describe.c */

int verb_describe(struct ployzctl *ctl, const struct command *command);

#endif
