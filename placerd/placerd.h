/* placerd: plans which machine runs each slot, using live probes and no state of its own. It
 * may use planner/, recovery/ and lib/. */
#ifndef PLOYZ_PLACERD_H
#define PLOYZ_PLACERD_H

#include <sys/queue.h>

#include "placerd/planner/planner.h"
#include "placerd/snapshot.h"

/* For a request with a deadline, the first three are extended while the machine answers echoes. */
#define AGENT_USEC (2 * 1000000ull) /* agentd lists containers in tens of milliseconds */
/* Timeout for probing another machine: AGENT_USEC plus the network round trip. */
#define PROBE_USEC (3 * 1000000ull)
#define LISTING_USEC (5 * 1000000ULL) /* for the copies of all namespaces */
/* For each round of requests to the witnesses, which answer from memory. */
#define WITNESS_USEC 1500000ull
#define WITNESS_REPEAT_USEC 500000ull
/* A machine that dies during its probe is lost this long after the probe was sent. */
#define SILENCE_USEC (4 * 1000000ull)
/* Time allowed for a killed store to restart and for the NATS leaf node to reconnect. */
#define LOST_USEC (2 * 1000000ull)
/* Timeout for the snapshot of PLOYZ_INTENT. Together with PROBE_USEC it must stay below leased's
 * timeout for a plan (10 s). */
#define SNAPSHOT_USEC (4 * 1000000ull)
/* Timeout for reading one manifest from PLOYZ_MANIFESTS; manifests are read during the probes. */
#define MANIFEST_USEC (3 * 1000000ull)
/* Time for ployzctl to submit a deploy after its plan, and for leased to take the lease. */
#define PREVIEW_USEC (3 * 1000000ull)
#define MANIFESTS_AT_ONCE 32 /* concurrent reads, of at most 256 KiB each */

struct placerd_config {
	struct daemon_config daemon;
	char *proc;	      /* mount point of procfs */
	char **gateway_http;  /* HTTP listen addresses, as configured for routed */
	char **gateway_https; /* see gateway_https_addresses() */
	char *gateway_fallback_https;
	char *gateway_address; /* listen address for tcp routes, as configured for routed */
};

struct placerd {
	const struct placerd_config *config;
	struct daemon *daemon;
	LIST_HEAD(, gathering) gatherings;   /* plans in progress */
	LIST_HEAD(, probing) probings;	     /* probes of this machine in progress */
	LIST_HEAD(, assessment) assessments; /* answers to placerd.risk in progress */
	LIST_HEAD(, need_search) searches;   /* answers to placerd.image.needs in progress */
	struct map sizes;		     /* machine → its last measured listing; see sizes.c */
	struct snapshot *last;		     /* of the last plan, or NULL */
	struct preview *preview;	     /* the last plan for ployzctl, or NULL */
	uint64_t plans;			     /* number of plans made since startup */
	uint64_t probes;
};

/* --- placerd.c */

struct placerd *placerd_new(struct daemon *daemon, const struct placerd_config *config);
int placerd_start(struct placerd *placerd);
void placerd_free(struct placerd *placerd);
DEFINE_CLEANUP(struct placerd, placerd_free);

/* --- bus.c */

int placerd_serve(struct placerd *placerd);

/* --- proc.c */

/* Returns a value from /proc/meminfo in bytes, or 0 if the key is missing. */
uint64_t proc_meminfo(const char *text, const char *key);
/* Returns the first number in /proc/loadavg, or 0 if it cannot be parsed. */
double proc_loadavg(const char *text);
/* Parses one of /proc/net/{tcp,tcp6,udp,udp6} and adds its listening ports to the probe, each with
 * its address and without an owner. Ports that the probe already has are skipped. */
void proc_listeners(const char *text, enum protocol protocol, struct probe *probe);
/* Whether a line of /proc/net/tcp or tcp6 describes a socket that does not listen. */
bool proc_is_connection(const char *line);

/* --- probe.c */

struct probing;
typedef void (*probe_fn)(struct probe *probe, void *userdata);
/* Probes this machine. `fn` is called once, after probe_make has returned, and takes ownership of
 * the probe. */
struct probing *probe_make(struct placerd *placerd, const struct probe_request *request,
			   const struct deadline *deadline, probe_fn fn, void *userdata);
/* Cancels the probe without calling `fn`. */
void probe_drop(struct probing *probing);

/* --- silence.c */

struct silence;
/* Sets the `liveness` of each member that has not answered its probe, and on which namespace `ns`
 * has a slot or a volume; then calls `done` from the loop. Until `until_usec`, it waits for such a
 * machine to be lost. Returns NULL, and does not call `done`, if there is no such member. */
struct silence *silence_judge(struct placerd *placerd, struct snapshot *snapshot, const char *ns,
			      uint64_t until_usec, loop_fn done, void *userdata);
/* Accepts NULL. */
void silence_free(struct silence *silence);

/* --- inquiry.c: stores the answers in the snapshot's members */

struct inquiry {
	struct placerd *placerd;
	struct snapshot *snapshot;
	loop_fn done; /* called from the loop when no answer is pending */
	void *userdata;
	struct deadline deadline; /* of the request that it serves */
	bool unprobed;		  /* all members are asked for their copies */
	struct bus_scatter *probes, *copies, *usages;
	struct probing *own; /* probe of this machine, made without the bus */
};
/* `absent`, which may be NULL, are not asked. */
void inquiry_probe(struct inquiry *inquiry, const struct probe_request *request,
		   char *const *absent);
/* Has the members measure their spare memory and the instances of `source`. */
void inquiry_measure(struct inquiry *inquiry, const char *source);
/* Asks the members whose probes show an engine. */
void inquiry_list_copies(struct inquiry *inquiry, const struct volume_list *request, uint64_t usec);
void inquiry_clear(struct inquiry *inquiry);

/* --- views.c (pure) */

/* The snapshot, converted to the planner's input format. The arrays are owned; their contents are
 * borrowed. */
struct views {
	struct machine_view *machines;
	struct namespace_view *others;
	size_t n_others;
	const struct head **heads;
	struct route_known routes;
};

/* `others` gets all namespaces except `own`, which may be NULL. */
void views_make(struct views *views, const struct snapshot *s, const char *own);
void views_clear(struct views *views);

/* --- sizes.c */

/* Adds the last known sizes to a machine's listing. Returns false if they are missing or outdated;
 * the machine is then measuring them. */
bool sizes_fill(struct placerd *placerd, const char *machine, struct volume_listed *listed);
void sizes_clear(struct placerd *placerd);

/* --- assessment.c */

/* The handler of placerd.risk; `userdata` is the placerd. */
void assessment_start(struct bus_call *call, void *request, void *userdata);
void assessment_drop(struct assessment *assessment);

/* --- needs.c */

/* The handler of placerd.image.needs; `userdata` is the placerd. */
void needs_start(struct bus_call *call, void *request, void *userdata);
void needs_drop(struct need_search *search);

/* --- gather.c */

void gather_start(struct placerd *placerd, struct bus_call *call,
		  const struct plan_request *request);
void gather_drop(struct gathering *gathering);
/* Returns the number of plans in progress. */
size_t gather_count(const struct placerd *placerd);

#endif
