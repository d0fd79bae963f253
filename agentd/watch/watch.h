/* The health checks that detect external changes to the engine and the kernel, and the usage of
 * resources. It may use engine/, facts/, network/, volume/, instance/, image/, transfer/ and
 * lib/. */
#ifndef PLOYZ_AGENTD_WATCH_H
#define PLOYZ_AGENTD_WATCH_H

#include "agentd/engine/engine.h"
#include "agentd/facts/facts.h"
#include "agentd/instance/instance.h"
#include "agentd/network/network.h"
#include "lib/daemon/health.h"
#include "lib/model/cluster/usage.h"
#include "lib/ployz.h"

/* Durations are measured in polls (one per second), so that time during which agentd is suspended
 * is excluded. */
#define WATCH_UNANSWERED_POLLS 2 /* polls before the engine is reported as unresponsive */
/* Polls before a bridge problem is reported; the engine sets up a bridge in several steps. */
#define WATCH_BRIDGE_POLLS 2
#define WATCH_NETWORK_POLLS 3 /* polls between inspections of a possibly changed network */

struct agentd;

/* --- watch-seen.c: persistent lists of images and chains seen in the engine */

struct seen_file {
	char *path; /* NULL: not read yet */
	char **names;
};
/* Reads the file `name` in the state directory, on the first call only. Errors are logged. */
void seen_file_load(struct seen_file *file, const struct agentd *agentd, const char *name);
/* Takes ownership of `names`, and saves them if they have changed. Errors are logged. */
void seen_file_set(struct seen_file *file, char **names);
void seen_file_clear(struct seen_file *file);

/* --- watch-images.c: whether the engine still has the images of this machine's instances */

struct image_watch {
	struct map images; /* name → struct watched_image */
	struct engine_request *events;
	struct seen_file seen;
};
void image_watch_poll(struct agentd *agentd);
void image_watch_check(const struct agentd *agentd, struct problem_list *list);
void image_watch_clear(struct image_watch *watch);

/* --- watch-runtime.c: containers in which AppArmor may deny signals */

struct runtime_watch {
	struct map containers; /* id → struct watched_runtime */
};
/* Judges Podman's own description of a container (pure). */
bool runtime_denies_signals(const json_t *container);
void runtime_watch_poll(struct agentd *agentd);
/* Returns a new list with NAMESPACE/SERVICE for each such container, or NULL. */
json_t *runtime_watch_status(const struct agentd *agentd);
void runtime_watch_clear(struct runtime_watch *watch);

/* --- watch-bridge.c: the containers' network in the kernel */

struct bridge_watch {
	struct problem_list found; /* problems found by the last poll */
	unsigned faulty;	   /* consecutive polls that found a problem */
	struct seen_file chains;   /* firewall chains in which the engine had rules earlier */
	bool expected;		   /* the bridge was expected to exist at the last poll */
	unsigned index;		   /* the bridge's ifindex at the last inspection of the network */
	unsigned polls;		   /* polls since the last network inspection */
	struct engine_request *inspection;
	struct mnl_socket *netfilter; /* NULL: not open yet */
};
/* Whether the container runs, and should have a port on the bridge. */
bool bridge_watch_expects(const struct agentd *agentd, const struct control *control);
void bridge_watch_poll(struct agentd *agentd);
void bridge_watch_check(struct agentd *agentd, struct problem_list *list);
void bridge_watch_clear(struct bridge_watch *watch);

/* --- watch-addresses.c: the MAC addresses of the containers */

struct address_watch {
	struct engine_request *request;
};
/* Reads the engine's list of containers (pure). Returns the addresses on `network` whose MAC
 * address is not the usual one, each with its MAC address. The caller owns them. */
struct pairs address_watch_read(const json_t *list, const char *network);
void address_watch_poll(struct agentd *agentd);
void address_watch_clear(struct address_watch *watch);

/* --- usage.c */
typedef void (*usage_fn)(const struct machine_usage *usage, void *userdata);
/* Measures the machine, and the instances of `request`, or all if that is NULL. It may call `fn`
 * before it returns. */
void usage_measure(struct agentd *agentd, const struct usage_request *request, usage_fn fn,
		   void *userdata);
void usage_serve(struct bus_call *call, void *request, void *userdata);

/* --- usage-read.c: both leave a value unchanged if it is not accounted for */
/* Reads the engine's statistics of a container. */
void usage_read_container(const json_t *stats, struct resource_use *usage);
/* Returns `daily_write_bytes` for a container that has run for this long. */
int64_t usage_read_daily_writes(const json_t *stats, uint64_t running_usec);
/* Returns the bytes of the largest process in the engine's list, whose last column is the resident
 * size, or USAGE_UNKNOWN. */
int64_t usage_read_processes(const json_t *top);
/* Reads the machine's counters from proc/ and sys/ below `root`. */
void usage_read_machine(const char *root, struct resource_use *usage);

#endif
