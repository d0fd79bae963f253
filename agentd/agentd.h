/* agentd: controls this machine's containers and publishes their states as facts. The files at the
 * top start the daemon, adopt the existing containers, follow the log and serve the requests.
 * It may use engine/, output/, facts/, locks/, network/, volume/, instance/, stream/, image/,
 * transfer/, deploy/, attach/, watch/ and lib/. */
#ifndef PLOYZ_AGENTD_H
#define PLOYZ_AGENTD_H

#include <assert.h>
#include <dirent.h>
#include <sys/queue.h>

#include "lib/daemon/authority.h"
#include "lib/daemon/health.h"
#include "lib/ployz.h"

#include "agentd/attach/attach.h"
#include "agentd/deploy/deploy.h"
#include "agentd/engine/engine.h"
#include "agentd/facts/facts.h"
#include "agentd/image/image.h"
#include "agentd/instance/instance.h"
#include "agentd/locks/locks.h"
#include "agentd/network/network.h"
#include "agentd/output/output.h"
#include "agentd/stream/stream.h"
#include "agentd/transfer/transfer.h"
#include "agentd/volume/volume.h"
#include "agentd/watch/memory.h"
#include "agentd/watch/watch.h"

/* Maximum number of output streams per namespace. Each stream opens one engine connection per
 * instance, so without a limit clients could use up the file descriptors that probes need. */
#define LOGS_STREAMS_MAX 32
#define LIST_IMAGES_MAX 2000 /* maximum image names and ids per list request */
/* An output stream ends unless renewed within this time. */
#define LOGS_TERM_USEC (30 * 1000000ull)
/* A client that has not read its backlog may be waiting for a pager. */
#define LOGS_BACKLOG_TERM_USEC (3600 * 1000000ULL)
/* Streaming container output may use at most 1/LOGS_TIME_DIVISOR of agentd's time. */
#define LOGS_TIME_DIVISOR 5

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
	char **gateway_https;  /* see gateway_https_addresses() */
	char *gateway_address; /* the listen address of tcp routes */
	int64_t mtu;	       /* accepted, but not used */
	char **machine_port;   /* additional host ports that containers may connect to */
	/* ports that the firewall closes to strangers on purpose */
	char **restricted_port;
	int64_t wireguard_port;
	bool temporary_filter;		     /* remove the packet filter when agentd exits */
	bool restore_filter;		     /* only load the saved packet filter, then exit */
	char *secrets;			     /* directory for decrypted secrets, on a tmpfs */
	char *volume_socket;		     /* socket of ployz-volume */
	char *btrfs_pool;		     /* directory for volumes with that driver, or NULL */
	uint64_t audit_interval;	     /* µs between the audits of a standby */
	char *image_budget, *history_budget; /* see image_budget_parse() */
};

/* Returns the name of the mesh device, or NULL if there is no mesh. */
static inline const char *agentd_mesh(const struct agentd_config *config)
{
	return !config->wireguard || streq(config->wireguard, "none") ? NULL
								      : config->wireguard_device;
}

/* --- logs.c */
struct logs;
struct logs *logs_new(struct agentd *agentd);
void logs_free(struct logs *logs);
/* Starts, continues or stops a stream of output, and answers the call. */
void logs_serve(struct logs *logs, struct bus_call *call, const struct agent_logs *request);

/* --- live-logs.c */
struct kept_log;
struct live_logs *live_logs_new(struct agentd *agentd);
void live_logs_free(struct live_logs *live);
/* Call it when a container may have been started or removed. */
void live_logs_changed(struct live_logs *live);
/* Calls `fn` for the container of each instance of `ns`, or of all namespaces if that is NULL. */
void live_logs_each(const struct agentd *agentd, const char *ns,
		    void (*fn)(const struct kept_log *log, void *userdata), void *userdata);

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

/* --- obstacles.c */
/* Fills `obstacles`, `unenforced` and `devices`. */
void obstacles_list(const struct agentd *agentd, struct agent_listed *listed);

/* --- follow.c */
/* Starts to follow the member record, the policies and the entries that the packet filter needs. */
void follow_start(struct agentd *agentd);
/* Applies the probe settings of the heads that arrived before the containers were adopted. */
void follow_apply_checks(struct agentd *agentd);
void follow_stop(struct agentd *agentd);

/* --- problems.c */

extern const struct health_ops agentd_health;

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
	struct projection *projection; /* follows the heads, and what the packet filter needs */
	struct map early_heads;	       /* namespace → head that arrived before `adopted` */
	struct map removed;	       /* the set of empty namespaces, which the status omits */
	struct map policies;	       /* namespace → policy; see policies.c */
	struct map readers;	       /* deploy id → inbox that receives its progress */
	struct filter *filter;	       /* NULL: the packet filter is off */
	char **migrated;	       /* namespaces from a store of format 1 */
	struct copies *copies;
	struct image_dirs image_dirs;
	struct freezer *freezer;
	struct records *records;
	struct facts *facts;
	struct heads *heads;
	struct commands *commands;
	struct queries *queries;
	struct trial *trial; /* NULL: the firewall is not being tested */
	unsigned trials;     /* how many have begun */
	struct images *images;
	/* images.c sets it for stored.c, which is below it. */
	bool (*uses_image)(const struct images *images, const struct stored_image *image);
	struct old_images *old_images;
	struct image_ids image_ids;
	struct map known_layers; /* see bases.c */
	struct tickets *tickets;
	struct exports *exports;
	struct transfers transfers;
	struct logs *logs;
	struct kept *kept;
	struct live_logs *live_logs;
	unsigned measurements; /* usage requests in progress */
	struct runs *runs;
	struct attachments attachments;
	struct bridge_watch bridge_watch;
	struct address_watch address_watch;
	struct image_watch image_watch;
	struct runtime_watch runtime_watch;
	struct disk_watch *disk_watch;
	struct memory_watch memory_watch;
	struct locks locks;
	struct aborts *aborts;
	struct seals seals;
	struct settle *settle;
	struct takeovers *takeovers;
	struct announcements announcements;
	struct applied_queue applied;
	struct map unconfirmed; /* machine id → uint64_t; see unconfirmed.c */
	struct map controls;	/* instance id → struct control */
	struct writers writers;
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
