/* Declarations for agentd, the only daemon that uses the container engine; it controls this
 * machine's containers and publishes their states as facts. */
#ifndef PLOYZ_AGENTD_H
#define PLOYZ_AGENTD_H

#include <assert.h>
#include <dirent.h>
#include <sys/queue.h>

#include "lib/daemon/health.h"
#include "lib/ployz.h"

#include "agentd/engine/engine.h"
#include "agentd/facts/facts.h"
#include "agentd/image/image.h"
#include "agentd/instance/instance.h"
#include "agentd/locks/locks.h"
#include "agentd/network/network.h"
#include "agentd/output/output.h"
#include "agentd/volume/volume.h"

/* Timeout for reading a head; a healthy store answers within milliseconds. */
#define HEAD_READ_USEC (2 * 1000000ull)
/* Delay before the head is read again if the store's leader has not caught up. */
#define HEAD_RETRY_USEC 250000ull
/* Maximum time a command waits for admission; leased times out after 5 s. */
#define COMMAND_WAIT_USEC (4 * 1000000ull)
#define COMMANDS_WAITING_MAX 256
#define QUERY_USEC (3 * 1000000ull) /* deadline for answering agentd.probe */
/* Poll interval for the head during presumed abort; no event announces a late commit. */
#define ABORT_TICK_USEC 1000000ull
/* Maximum number of output streams per namespace. Each stream opens one engine connection per
 * instance, so without a limit clients could use up the file descriptors that probes need. */
#define LOGS_STREAMS_MAX 32
#define LIST_IMAGES_MAX 2000 /* maximum image names and ids per list request */
/* An output stream ends unless renewed within this time. */
#define LOGS_TERM_USEC (30 * 1000000ull)
/* Streaming container output may use at most 1/LOGS_TIME_DIVISOR of agentd's time. */
#define LOGS_TIME_DIVISOR 5
/* Pause after sending each container's saved output, so that other work can run. */
#define KEPT_SEND_USEC 10000ull

struct agentd;

struct agentd_config {
	struct daemon_config daemon;
	char *engine;	       /* socket URL, such as unix:///var/run/docker.sock */
	char *network;	       /* name of the containers' network in the engine */
	char *bridge;	       /* name of the network's bridge interface */
	char *publish_address; /* default address for published ports */
	char *isolation;       /* namespace isolation: closed, open or off */
	char *wireguard;       /* `none`: there is no mesh between the machines */
	char *wireguard_device;
	char **gateway_http;   /* the gateway's HTTP listen addresses */
	char **machine_port;   /* additional host ports that containers may connect to */
	bool temporary_filter; /* remove the packet filter when agentd exits */
	bool restore_filter;   /* only load the saved packet filter, then exit */
	char *secrets;	       /* directory for decrypted secrets, on a tmpfs */
};

/* Returns the name of the mesh device, or NULL if there is no mesh. */
static inline const char *agentd_mesh(const struct agentd_config *config)
{
	return !config->wireguard || streq(config->wireguard, "none") ? NULL
								      : config->wireguard_device;
}

#include "agentd/participant.h"
#include "agentd/watch.h"

/* --- logs.c */
struct logs;
struct logs *logs_new(struct agentd *agentd);
void logs_free(struct logs *logs);
/* Starts, renews or stops a stream of output to the inbox `reader`. Returns the number of instances
 * in the stream, or -EBUSY if the namespace already has LOGS_STREAMS_MAX streams. */
int64_t logs_serve(struct logs *logs, const struct agent_logs *request, const char *reader);

/* --- policies.c: the resource policies, in a map keyed by namespace */
void policies_clear(struct map *policies);
/* Called before and after the store is read from the beginning. A policy that is not delivered in
 * between stays in effect until the second call, which drops it. */
void policies_reload(struct map *policies);
void policies_reloaded(struct map *policies);
/* Stores a policy entry; returns false if the entry is not a policy. */
bool policies_take(struct map *policies, const struct stream_entry *entry);
/* Checks that the namespace's policy permits another container of this service. Returns 0, or a
 * negative errno with `failure`. */
int policies_permit(const struct agentd *agentd, const struct agent_command *command,
		    const struct service *service, struct failure *failure);
/* --- run.c: pre_deploy commands */
struct runs;
/* `relist` is called when the engine's containers must be listed again to find out whether a
 * pre_deploy container exists. */
struct runs *runs_new(struct agentd *agentd, void (*relist)(struct agentd *agentd));
void runs_free(struct runs *runs);
void runs_order(struct runs *runs, const struct agent_run *order, struct agent_ran *ret);
/* Stops a pre_deploy command and removes its container, even if an earlier agentd process started
 * the command. `name` is the command's instance id. */
void runs_remove(struct runs *runs, const char *name);
/* Stops the pre_deploy commands whose deploy no longer holds its lock. */
void runs_unlocked(struct runs *runs);
/* Removes the namespace's pre_deploy commands that do not belong to `deploy`. */
void runs_sweep(struct runs *runs, const char *ns, const char *deploy);
/* Adopts a listed pre_deploy container; may take ownership of `seen->command`. */
void runs_found(struct runs *runs, struct container_seen *seen);
/* Forgets finished commands whose container no longer exists. `containers` holds the names of all
 * existing pre_deploy containers. */
void runs_adopt(struct runs *runs, const struct map *containers);
void runs_saved(struct runs *runs, int error);
/* Handles the exit event of a pre_deploy container. */
void runs_died(struct runs *runs, const char *name, const char *container);
/* Handles the removal event of a pre_deploy container. */
void runs_destroyed(struct runs *runs, const char *name, const char *container);

/* --- run-output.c: the output of a pre_deploy command */
struct run_output;
/* Forwards the container's output from the beginning. `complete` is called once after
 * run_output_end. `order` is borrowed. */
struct run_output *run_output_new(struct agentd *agentd, const struct agent_run *order,
				  const char *container, loop_fn complete, void *userdata);
/* Notes that the command has exited, and limits the wait for the remaining output. */
void run_output_end(struct run_output *output);
/* Returns the last line of output, borrowed, or NULL. */
const char *run_output_last(const struct run_output *output);
void run_output_free(struct run_output *output);

/* --- adopt.c: reconciles the engine's containers with the facts */
void adopt_begin(struct agentd *agentd);
void adopt_engine_event(struct agentd *agentd, const json_t *event);

/* --- boot.c: starts containers after a reboot, until the facts are loaded */
void boot_begin(struct agentd *agentd);

/* --- list.c */
void list_answer(struct agentd *agentd, struct bus_call *call, const struct agent_list *request);
/* Answers with the namespace's epoch and instances, without a request to the engine. */
void list_fenced(struct agentd *agentd, struct bus_call *call, const char *ns);
/* Appends the controlled instances and the pre_deploy commands of a namespace (NULL: of all
 * namespaces) to the array. */
void list_instances(const struct agentd *agentd, const char *ns, struct instance **instances,
		    size_t *count);

/* --- query.c: agentd.probe, the last query before the commit */
struct queries;
struct queries *queries_new(struct agentd *agentd);
void queries_free(struct queries *queries);
void queries_serve(struct queries *queries, struct bus_call *call,
		   const struct agent_probe *request);
/* Answers the queries that are complete; called after an instance or its fact has changed. */
void queries_poll(struct queries *queries);

/* --- lock-end.c */
/* Called when a lock may have expired or been released. Starts presumed abort, stops orphaned
 * pre_deploy commands, and enables restart policies. */
void locks_ended(struct agentd *agentd);
/* The callback of the timer `lapse`: releases expired locks. `userdata` is the struct agentd. */
void locks_expire(void *userdata);

/* --- follow.c */
/* Starts to follow the member record, the policies and the entries that the packet filter needs. */
void follow_start(struct agentd *agentd);
void follow_stop(struct agentd *agentd);

/* --- bus.c: the endpoints */
int agentd_serve(struct agentd *agentd);

struct agentd {
	struct daemon *daemon;
	const struct agentd_config *config;
	char *key; /* private key that decrypts secrets; NULL: this machine has none */
	struct http *http;
	struct engine *engine;
	struct network network;
	struct stream_follow *follow;  /* follows the member record and all policies */
	struct projection *projection; /* follows the entries that the packet filter needs */
	struct map policies;	       /* namespace → policy; see policies.c */
	struct map readers;	       /* deploy id → inbox that receives its progress */
	struct filter *filter;	       /* NULL: the packet filter is off */
	struct records *records;
	struct facts *facts;
	struct heads *heads;
	struct commands *commands;
	struct queries *queries;
	struct images *images;
	struct exports *exports;
	struct logs *logs;
	struct runs *runs;
	struct bridge_watch bridge_watch;
	struct image_watch image_watch;
	struct locks locks;
	struct aborts *aborts;
	struct announcements announcements;
	struct applied_queue applied;
	struct map unconfirmed;	  /* machine id → uint64_t; see unconfirmed.c */
	struct map controls;	  /* instance id → struct control */
	struct deferred *changed; /* scheduled whenever an instance changes */
	bool adopted;		  /* the engine's containers have been listed and adopted */
	struct timer *end;	  /* at shutdown, limits the wait for pending creations */
	struct engine_request *adopting;
	struct timer *lapse; /* expires locks */
};
/* --- agentd.c */
int agentd_new(struct daemon *daemon, const struct agentd_config *config, struct agentd **ret);
void agentd_free(struct agentd *agentd);
DEFINE_CLEANUP(struct agentd, agentd_free);
int agentd_start(struct agentd *agentd);

#endif
