/* Machine probes (the input to placement) and deploy plans (its output). */
#ifndef PLOYZ_MODEL_PLAN_H
#define PLOYZ_MODEL_PLAN_H

#include "lib/model/cluster/machine.h"
#include "lib/model/namespace/difference.h"
#include "lib/model/namespace/image.h"
#include "lib/model/namespace/instance.h"
#include "lib/model/namespace/lineage.h"
#include "lib/model/namespace/namespace.h"
#include "lib/model/problem/warning.h"

/* Resources that are reserved on a machine for as long as a deploy holds that machine's lock. */
struct reservation {
	char *ns;
	int64_t epoch;
	char *deploy;
	uint64_t memory; /* bytes */
	double cpus;
	struct host_port *host_ports;
	size_t n_host_ports;
	char **volumes; /* <ns>/<volume> */
	char **routes;	/* route keys: host and path, or tcp/<port> */
};
struct host_port {
	int64_t port;
	int protocol;
	char *owner;   /* <ns>/<service>; NULL if a program outside Ployz listens there */
	char *address; /* local address of the socket; NULL if unknown (may be the wildcard) */
};
/* A condition on a machine that makes the start of a container fail. */
enum obstacle_scope { OBSTACLE_ALL, OBSTACLE_SECRETS, OBSTACLE_SECRET_FILES };
struct obstacle {
	int scope; /* enum obstacle_scope: the containers that it concerns */
	char *reason;
	char *hint;
};
/* The answer to placerd.probe: the current state of one machine. It is never stored. */
struct probe {
	char *machine;
	int64_t cores;
	double load;	      /* 1-minute load average */
	uint64_t memory;      /* bytes */
	uint64_t memory_free; /* bytes available (MemAvailable) */
	uint64_t disk;	      /* size in bytes of the file system that holds the engine's data */
	uint64_t disk_free;
	uint64_t image_disk, image_disk_free; /* 0 unless the images are on another disk */
	bool btrfs;  /* it has a pool for volumes with that driver */
	bool engine; /* whether the engine is reachable */
	char *engine_version;
	char *engine_error; /* why the engine is unreachable */
	bool agentd_silent; /* agentd has not answered, so nothing is known about the engine */
	bool slow;	    /* `engine` is false only because of a time-out */
	char *arch;
	struct instance *instances; /* current containers that have Ployz labels */
	size_t n_instances;
	struct reservation *reservations; /* reservations held under the current locks */
	size_t n_reservations;
	struct host_port *host_ports; /* ports taken on the machine */
	size_t n_host_ports;
	struct image_seen *images; /* one for each requested image */
	size_t n_images;
	char **gateway_http;   /* ADDRESS:PORT on which the gateway listens for HTTP */
	char **gateway_https;  /* the same for HTTPS, while a route needs it */
	bool passes_https;     /* the gateway has those also without a route, for its fallback */
	char *gateway_address; /* listening address for tcp routes; `*`: all addresses */
	struct obstacle *obstacles;
	size_t n_obstacles;
	char **unenforced;	 /* keys of `resources` that the kernel cannot enforce */
	char **devices;		 /* the CDI devices that the engine can give to a container */
	char **others;		 /* ids of the instances outside `focus` that hold capacity */
	int64_t other_addresses; /* addresses that the instances outside `focus` hold */
	char **firewalls;	 /* the active ones of firewall_tool_names */
};
DEFINE_MODEL(host_port);
DEFINE_MODEL(obstacle);
DEFINE_MODEL(probe);
DEFINE_MODEL(reservation);
struct probe_request {
	char **images;	 /* images whose digests the answer should contain */
	char *focus;	 /* the only namespace whose instances are listed in full; NULL: all */
	char *images_of; /* as in struct agent_list */
	char **image_namespaces; /* likewise */
	char **sockets_of;	 /* likewise */
};
DEFINE_MODEL(probe_request);

enum slot_action { SLOT_KEEP, SLOT_START, SLOT_REPLACE, SLOT_REMOVE };
extern const char *const slot_action_names[];

/* The reasons of a slot that is simply kept. */
#define WHY_UNCHANGED "unchanged"
#define WHY_SAME_CONTAINER "needs no new container"

struct plan_slot {
	char *service;
	int64_t slot;
	int action;
	char *machine;	/* machine of the new instance, or of the instance to remove */
	char *from;	/* replace: machine of the old instance, if different */
	char *instance; /* keep: the kept instance; otherwise NULL until the deploy assigns an id */
	char *old;	/* replace, remove: the instance that is removed */
	char *digest;	/* image id; NULL if it is unknown until the image is pulled */
	int update;	/* enum update_order; only for a replacement */
	char *why;	/* reason for the action and the choice of machine */
	char *why_update;
	char **after; /* old instances of other slots that stop before the new instance starts */
	/* keep: why the slot stays although it should move or does not run. The deploy neither
	 * contacts its machine nor checks its instance. NULL for an ordinary slot. */
	char *stays;
	char *stays_hint; /* next step for `stays` */
	char **new_paths; /* the host paths to create if they are absent */
	/* start: the slot leaves an unavailable machine, and no other one has shown whether its
	 * image has a VOLUME. If it has, the deploy fails. */
	bool without_data;
	bool keeps_address; /* replace: the new instance gets the address of the old one */
	bool finished; /* the new instance counts as finished, and its process is not started */
	/* replace with start-first: the old instance gets its stop signal before the new one
	 * starts, and may finish its task beside it. */
	bool signal_first;
};
/* The location of a new or existing volume that is mounted by a service in the manifest. */
struct plan_volume {
	char *name;
	char *machine;
	int mode;	    /* enum volume_mode */
	int driver;	    /* enum volume_driver */
	int64_t generation; /* as recorded in the head; 1 for a new volume */
	bool new_;	    /* `new` on the wire: the deploy creates the volume on this machine */
	char *uncommitted;  /* as recorded in the head */
	/* Machine of the copy that a new one on `machine` replaces, or NULL. The data moves from
	 * there unless there is a `fill`. */
	char *from;
	bool from_lost;	 /* that machine is unavailable */
	int from_driver; /* enum volume_driver; VOLUME_AUTO: the same as `driver` */
	struct fill *fill;
	char *source;  /* in a takeover: the engine volume or the path whose data it gets */
	bool snapshot; /* the deploy takes a snapshot before it starts anything */
};
/* The image that all instances of a service run, and a source for it. A service has further rows
 * if its machines need sources of different architectures. */
struct plan_image {
	char *service;
	char *digest;		   /* image id */
	char *reference;	   /* NAME@DIGEST in a registry, or NULL */
	char *machine;		   /* a machine that has the image */
	struct image_seen *source; /* the image as that machine has it; NULL: it did not answer */
	char **targets;		   /* the machines that use this row; NULL in the first row */
};
/* A machine that the deploy needs. */
struct plan_participant {
	char *machine;
	char **fetches; /* images that the machine must fetch, or NULL */
};
enum route_action { ROUTE_ADD, ROUTE_KEEP, ROUTE_CHANGE, ROUTE_REMOVE };
extern const char *const route_action_names[];
struct plan_route {
	char *key;     /* shop.example/ or tcp/5432 */
	char *service; /* service that gets the route; NULL: the route is removed */
	int action;    /* enum route_action */
};
struct plan {
	char *ns;
	int64_t sequence; /* sequence of the commit that the plan is based on; 0: none */
	int64_t head;	  /* sequence of the namespace's last entry at planning time; 0: none */
	int64_t revision; /* revision on which the plan is based */
	bool changes;
	bool removes_all; /* the plan removes everything, so the request must set `yes` */
	struct differences differences; /* from the committed revision; none for a new namespace */
	bool compared; /* false: the committed manifest is missing, or placerd is older */
	struct plan_slot
		*slots; /* services in the manifest's order, slots by number, removals last */
	size_t n_slots;
	struct plan_volume *volumes;
	size_t n_volumes;
	struct plan_image *images; /* only images that are already on some machine */
	size_t n_images;
	/* One row for each copy that an image without a registry still needs after the commit. Its
	 * `targets` are the machines to try, the best first. */
	struct plan_image *spares;
	size_t n_spares;
	/* For a service with another namespace's build: the namespaces, separated by spaces, of
	 * which the operator needs one. */
	struct pairs image_owners;
	char **builds;	   /* what a takeover adds to the head's `builds` */
	char **unresolved; /* services without slots whose committed image id is of another name */
	struct plan_participant *participants; /* sorted by machine */
	size_t n_participants;
	struct plan_route *routes;
	size_t n_routes;
	struct published_port *ports; /* see published.h; an older placerd sends none */
	size_t n_ports;
	char **warnings;
	struct warning *warning_details; /* the same as fields */
	size_t n_warning_details;
	struct plan_refusal *refusals; /* any refusal prevents the execution of the plan */
	size_t n_refusals;
	char **unreachable; /* machines that did not answer the probe */
	char *hash;	    /* manifest_hash */
	char **unready;	    /* kept instances that run but are not ready */
	char **finishing;   /* replaced instances of jobs whose runs may finish */
	/* In a failover: the services whose pre_deploy command, or whose process if they run once,
	 * has to run again. A failure of these does not fail the deploy. */
	char **migrations;
	/* Services that are restarted after the commit, in further deploys. */
	char **followers, **unready_followers;
	/* For a new copy: a machine that lacks the memory for the services of the volumes that it
	 * would get, and then the other machines that lack that much. */
	char **lack_memory;
	char **near;	   /* the services that get `near` in the head */
	char *digest;	   /* set only by `ployzctl plan`; see approval_digest() */
	bool is_committed; /* the manifest is the committed one, although its hash differs */
};
struct plan_refusal {
	char *path; /* services.web.publish[0] */
	char *message;
	char *hint;
	bool invalid;  /* the service needs a privilege that the namespace lacks */
	bool complete; /* the message names the operation that is refused */
};
DEFINE_MODEL(plan_slot);
DEFINE_MODEL(plan_refusal);
DEFINE_MODEL(plan);
/* Returns the code with which a refused plan is reported. */
enum failure_code plan_failure_code(const struct plan *plan);
/* What a deploy of the committed revision moves or restarts; exactly one of `service`, `from`,
 * `spread` and `restart` is set. All other slots are kept as they are. */
struct relocation {
	char *service; /* migrate: the service to move to machine `to` */
	int64_t slot;  /* its slot; -1: all */
	char *to;
	char **from;	/* drain: the machines to empty */
	bool volumes;	/* drain: also move volumes, and the slots that mount them */
	char **only;	/* the volumes, or with `heal` the services, that may move; NULL: all */
	bool heal;	/* with `from`: only what may start while the old instance still runs */
	bool spread;	/* rebalance: spread the slots without a volume */
	int64_t rate;	/* limit for the passes while the services run, bytes per second; 0: none */
	char **restart; /* the services whose instances are replaced on their machines */
	bool pre_deploy; /* with `restart`: their pre_deploy commands run first */
	bool yields;	 /* a heal or a restart ends when another change needs the namespace */
	bool shutdown;	 /* with `heal`: machines that answer have announced a shutdown */
	char **finished; /* with `heal`: ids of the instances on `from` that have finished */
};
DEFINE_MODEL(relocation);
/* Accepts a NULL relocation. */
bool relocation_restarts(const struct relocation *relocation, const char *service);
/* What the operator of a failover has agreed to. */
struct failover_terms {
	char **machines;      /* the data in the VOLUMEs of their instances' images is given up */
	struct pairs skipped; /* service → why it gets no new instance */
	bool leave_paths;     /* a service whose volume is filled may leave its host paths behind */
	char **finished;      /* ids of the instances on `machines` that have finished */
};
DEFINE_MODEL(failover_terms);
struct plan_request {
	struct manifest *manifest;
	/* The requesting deploy, whose own reservations and candidates are ignored; NULL for a
	 * preview. */
	char *deploy;
	int64_t head;		       /* minimum sequence of the namespace's last entry; 0: any */
	struct pairs digests;	       /* for a rollback: image id that each service must run */
	struct pairs references;       /* for a recovery: NAME@DIGEST of those in a registry */
	struct relocation *relocation; /* NULL for a deploy or rollback */
	struct lineage *lineage;       /* of a new copy, or NULL */
	struct fill *fills;
	size_t n_fills;
	struct assumptions *assumed;	 /* for the preview of a restore; otherwise NULL */
	char **pull;			 /* the services that are treated as with `pull: always` */
	struct failover_terms *failover; /* NULL for other deploys */
	struct takeover *takeover;	 /* likewise */
	bool for_good;			 /* as in struct deploy_request */
};
DEFINE_MODEL(plan_request);

/* Returns the host port used by an entry of `service->publish`. The `address` in the result is
 * borrowed. */
struct host_port host_port_of(const struct service *service, const struct publish *publish);
/* Whether two host ports conflict, so that they cannot both be bound. */
bool host_ports_overlap(const struct host_port *a, const struct host_port *b);
/* Returns the name of the registry secret if the slot's machine may have to pull the image of
 * `service`, otherwise NULL. `service` may be NULL. The caller frees the result. */
char *plan_slot_registry(const struct plan_slot *slot, const struct service *service);
/* Whether the service names this dependency in `replace_with` or `follow_addresses`. */
bool service_follows(const struct service *service, const char *dependency);
/* Returns the first such dependency (borrowed) whose change replaces the service, or NULL. `head`
 * is the committed state. */
const char *plan_replaces_with(const struct plan *plan, const struct head *head,
			       const struct service *service);

/* Whether the plan changes the service's `file_owners`, which needs new instances. */
bool plan_changes_owners(const struct plan *plan, const char *service);
/* Returns a route (borrowed) of a service other than `caller` that answers no request from the
 * start of the new instances until the commit, or NULL. */
const struct plan_route *plan_closed_route(const struct plan *plan, const char *caller);

/* Whether the row's volume has no data of any revision, on any machine. */
bool plan_volume_is_fresh(const struct plan *plan, const struct plan_volume *volume);
/* Returns the first such row (borrowed), or NULL. In a rollback, that volume has been deleted. */
const struct plan_volume *plan_fresh_volume(const struct plan *plan);

/* Adds a warning, as text and as fields, and frees it. */
void plan_add_warning(struct plan *plan, struct warning *warning);
/* Whether the service is in `followers` or in `unready_followers`. */
bool plan_has_follower(const struct plan *plan, const char *service);
/* Like plan_add_warning(), unless the plan already has that text. Returns true if it was added. */
bool plan_add_warning_once(struct plan *plan, struct warning *warning);

#endif
