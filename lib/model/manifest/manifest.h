/* Manifest: the desired state of one namespace, in one document. */
#ifndef PLOYZ_MODEL_MANIFEST_H
#define PLOYZ_MODEL_MANIFEST_H

#include "lib/model/manifest/route-options.h"
#include "lib/model/manifest/setting.h"
#include "lib/model/manifest/ulimit.h"
#include "lib/model/time/times.h"

#define MANIFEST_MAX_BYTES (256 * 1024)
#define MANIFEST_MAX_ROUTES 256 /* each host of an HTTP route counts separately */
#define MANIFEST_MAX_SLOTS 2000
#define MANIFEST_MAX_PORTS 10000 /* of all slots together */
/* Maximum length of these lists: a manifest's volumes; a service's ports, published ports and
 * mounts; any list of namespaces. */
#define MANIFEST_MAX_LIST 256
#define MANIFEST_MAX_STRIP 8	/* maximum path segments that `strip` can remove */
#define MANIFEST_MAX_SECRETS 64 /* distinct secrets per manifest */
/* Uptime required by the default probe of a service without a TCP port. */
#define READY_RUNNING_USEC (2 * 1000000ull)
/* A service that runs once may run this much longer than its readiness deadline. */
#define READY_ONCE_USEC (600 * 1000000ull)
/* How long a deploy waits for the readiness of a service in `depends_on_start`. */
#define READY_STARTED_USEC (30 * 1000000ull)
/* Limit for the start period and for the timeout of an image's HEALTHCHECK. */
#define READY_IMAGE_MAX_USEC (1800 * 1000000ull)
#define READY_PERIOD_MAX_USEC (86400 * 1000000ull) /* for `ready.start_period` */
#define READY_PATH_BYTES "/%?&=+,;:@!$'()*"	   /* are not escaped in `ready.http.path` */
#define REPLICAS_MAX 1000
#define REPLICAS_GLOBAL (-1) /* one slot on every eligible machine */

enum protocol { PROTOCOL_TCP, PROTOCOL_UDP };
extern const char *const protocol_names[];

struct port {
	char *name;
	int64_t port;
	int protocol; /* enum protocol */
};

struct publish {
	char *port; /* a key of `ports` */
	int64_t host_port;
	char *address; /* NULL: agentd's default address */
	json_t *unknown;
};

struct http_route {
	char *port;   /* a key of `ports` */
	char **hosts; /* at least one; manifest_parse() gives ROUTE_DEFAULT_HOST to a route without
		       */
	char *path;   /* a prefix: `/api` matches /api and /api/… */
	bool strip;
	struct route_options options;
};
struct tcp_route {
	char *port;
	int64_t listen;
	bool proxy_protocol;
};
struct route_spec { /* either `http` or `tcp` is set */
	struct http_route *http;
	struct tcp_route *tcp;
	json_t *unknown;
};

struct status_range {
	int64_t first, last; /* HTTP status codes, inclusive */
};
struct ready_http {
	char *port;
	char *path;
	char *host; /* the Host header; NULL: the address and port of the container */
	struct status_range status; /* default: 200–399 */
};
struct ready_tcp {
	char *port;
};
struct ready { /* at most one of http, tcp, exec, running, image is set */
	struct ready_http *http;
	struct ready_tcp *tcp;
	char **exec;
	uint64_t running;      /* minimum uptime of the process in µs; 0: not used */
	uint64_t interval;     /* µs */
	uint64_t timeout;      /* µs */
	int64_t retries;       /* consecutive failed probes after which the instance fails */
	uint64_t start_period; /* µs; failed probes in this period do not count */
	bool image;	       /* take the probe from the image */
	bool restart;	       /* restart a process that fails before it was ever ready */
	bool fail_fast; /* a deploy may give up such a process early while old instances are stopped
			 */
	bool any_port;	/* the default probe also accepts the service's other TCP ports */
	/* These apply once the instance has been ready. */
	uint64_t check_interval; /* µs between probes; 0: five times `interval` */
	int64_t check_retries;	 /* consecutive failed probes that make it unready; 0: two */
	bool check_from_image;	 /* the image's HEALTHCHECK provides the defaults of these two */
	uint64_t restart_after;	 /* µs of failed probes after which it is restarted; 0: never */
	bool restart_hung;	 /* it is restarted if it fails its probes and answers nothing */
	bool strict;		 /* no gateway uses it while it is unready, even if none is ready */
};

enum update_order { UPDATE_DEFAULT, UPDATE_START_FIRST, UPDATE_STOP_FIRST };
/* When the old instance of a service without `update` runs until its successor is ready. */
enum overlap_policy {
	OVERLAP_ALWAYS,
	OVERLAP_STATELESS, /* if it listens, and has neither peers nor an unmounted VOLUME */
	OVERLAP_HTTP,	   /* if it answers HTTP, which suffices for OVERLAP_STATELESS too */
};
enum restart_policy { RESTART_UNLESS_STOPPED, RESTART_ALWAYS, RESTART_ON_FAILURE, RESTART_NO };
enum pull_policy { PULL_MISSING, PULL_ALWAYS, PULL_NEVER };
enum network_access {
	NETWORK_OPEN,
	NETWORK_INTERNAL, /* it cannot connect to anything outside the cluster */
	NETWORK_NONE,	  /* it has only a loopback interface */
};
enum traffic_policy {
	TRAFFIC_NEAR, /* gateways and resolvers prefer the replicas of their own region */
	TRAFFIC_ANY,
};
extern const char *const traffic_policy_names[];
extern const char *const update_order_names[];
extern const char *const pull_policy_names[];

struct mount {
	char *volume; /* a key of the manifest's `volumes`, or NULL */
	char *tmpfs;  /* size (`64M`), or NULL */
	char *bind;   /* a path on the machine, or NULL */
	char *target;
	bool readonly;
	char *owner; /* tmpfs only: uid:gid, or NULL */
	char *perm;  /* tmpfs only: octal, or NULL */
	bool exec;   /* tmpfs only: allow executing files */
	json_t *unknown;
};
/* Limits for each container. The defaults prevent one container from exhausting its machine. */
#define RESOURCES_PIDS 4096
#define RESOURCES_OPEN_FILES 65536
#define RESOURCES_LOG (32ll * 1024 * 1024)
struct resources {
	double cpus;	    /* 0: no limit */
	uint64_t memory;    /* bytes; 0: no reservation, and a limit of half the machine's memory */
	int64_t pids;	    /* limit on processes and threads */
	int64_t open_files; /* limit per process */
	uint64_t log;	    /* bytes of output to keep */
	uint64_t shm_size;  /* bytes of /dev/shm; 0: the engine's default */
	struct ulimits ulimits; /* `nofile` overrides open_files */
	double cpu_limit;	/* reserves nothing; 0: `cpus` is the limit */
	uint64_t memory_limit;	/* bytes; reserves nothing; 0: `memory` is the limit */
};
enum spread { SPREAD_ZONE, SPREAD_MACHINE };
struct placement {
	char **machines, **regions, **zones;
	struct pairs labels;
	int spread; /* enum spread */
};
struct pre_deploy {
	char **command;
	uint64_t timeout; /* µs */
	bool with_entrypoint;
};
struct rehearsal_test {
	char **command;
	uint64_t timeout; /* µs */
};
struct job_schedule {
	struct times times;
	uint64_t timeout; /* of one run, in µs */
};

/* The other namespaces whose containers may connect to a service. */
struct reach {
	bool set; /* given in the manifest; otherwise the default applies */
	bool all;
	char **namespaces;
};

struct service {
	char *name; /* its key in the manifest; must be the first member */
	char *image;
	int64_t replicas;	      /* or REPLICAS_GLOBAL */
	char **command, **entrypoint; /* NULL: use the image's value; an empty list clears it */
	struct settings env, files;
	struct port *ports;
	size_t n_ports;
	struct publish *publish;
	size_t n_publish;
	struct route_spec *routes;
	size_t n_routes;
	struct ready *ready; /* NULL: the default, see service_ready() */
	int update;	     /* enum update_order */
	uint64_t stop_grace; /* µs */
	int restart;	     /* enum restart_policy */
	int pull;	     /* enum pull_policy */
	struct mount *mounts;
	size_t n_mounts;
	struct resources resources;
	char *user;
	char **cap_add, **cap_drop;
	struct pairs sysctls;
	char *hostname;
	char *stop_signal;
	struct pairs labels;
	bool privileged;
	bool host_network;
	struct placement placement;
	char **depends_on;
	struct reach reachable_from; /* see manifest_reach() */
	struct pre_deploy *pre_deploy;
	bool once;	 /* the instance is ready when its process has exited with status 0 */
	bool may_finish; /* an exit with status 0 is no failure */
	char **aliases;
	char *compose_project;	 /* a project name, other than the namespace, in its names */
	char **compose_networks; /* networks in its names that do not begin with the project's */
	char **replace_with;	 /* services whose new instances also replace this one's */
	char *working_dir;
	bool init, read_only, tty;
	char **extra_hosts; /* NAME:ADDRESS */
	char **devices;	    /* HOST[:CONTAINER[:PERMISSIONS]] */
	char **group_add;
	char **expand;		       /* keys of `env` that replace $(KEY) in the commands */
	char **depends_on_start;       /* the services of `depends_on` that need not become ready */
	char **create_paths;	       /* host paths that their first deploy creates */
	int network;		       /* enum network_access */
	bool new_privileges;	       /* setuid bits and file capabilities take effect */
	struct job_schedule *schedule; /* NULL: not a job */
	int traffic;		       /* enum traffic_policy */
	char **follow_addresses;       /* like `replace_with`, but only if an address changes */
	char **expose;		       /* TCP ports, in decimal, that only other services use */
	bool movable;		       /* see service_stays_bound() */
	int overlap;		       /* enum overlap_policy */
	bool after_commit;	       /* its process needs the namespace's routes when it starts */
	struct pairs file_owners;      /* see file-owners.h */
	char **backup_exclude;	       /* see outside_is_declined() */
	struct rehearsal_test *rehearsal_test; /* may be NULL */
	struct pairs remembered; /* what the translator of Compose files needs the next time */
	json_t *unknown;
};

enum volume_mode {
	VOLUME_EXCLUSIVE, /* on one machine, with one writer */
	VOLUME_SHARED,	  /* a separate volume on each machine, with any number of writers */
	VOLUME_COLOCATED, /* on one machine, with any number of writers */
};
enum volume_driver { VOLUME_AUTO, VOLUME_BTRFS, VOLUME_ZFS, VOLUME_DIR };
enum snapshot_policy { SNAPSHOT_NEVER, SNAPSHOT_BEFORE_DEPLOY };
#define KEEP_SNAPSHOTS_DEFAULT 3
#define MAX_PAUSE_LIMIT_USEC (24 * 3600 * 1000000LL)
struct volume {
	char *name; /* its key in the manifest; must be the first member */
	int mode;
	int driver;
	uint64_t quota;		/* bytes; 0: no quota */
	char *owner;		/* uid:gid */
	char *perm;		/* octal */
	int snapshot;		/* enum snapshot_policy */
	int64_t keep_snapshots; /* 0: KEEP_SNAPSHOTS_DEFAULT */
	bool backup;		/* an off-site backup saves it */
	bool standby;		/* `volume standby --all` includes it, if `backup` is set too */
	uint64_t max_pause;	/* µs for which a copy may freeze its writers; 0: FREEZE_USEC */
	uint64_t pause_budget;	/* µs of pause in PAUSE_PERIOD_USEC; 0: PAUSE_BUDGET_USEC */
	json_t *unknown;
};

/* Namespaces that may claim paths on a host, or hosts covered by a wildcard. */
struct grant {
	char *host;
	char **namespaces;
};
struct grants {
	struct grant *items;
	size_t count;
};

struct manifest {
	char *ns; /* `namespace` in JSON */
	struct service *services;
	size_t n_services;
	struct volume *volumes;
	size_t n_volumes;
	struct grants grants;
	struct reach reachable_from; /* the default for all services */
	char **variables;	     /* those of a Compose project that had a value */
	struct pairs branch_env;     /* see lib/model/namespace/branch-env.h */
	bool ignores_own_values;     /* the request that has brought it lacks OWN_VALUES_FIELD */
	json_t *unknown; /* here and above: the keys of a later version in a stored manifest */
};
extern const char *const volume_mode_names[];
extern const char *const volume_driver_names[];

DEFINE_MODEL(grant);
DEFINE_MODEL(job_schedule);
DEFINE_MODEL(mount);
DEFINE_MODEL(port);
DEFINE_MODEL(pre_deploy);
DEFINE_MODEL(publish);
DEFINE_MODEL(rehearsal_test);
DEFINE_MODEL(route_spec);
DEFINE_MODEL(placement);
DEFINE_MODEL(service);
DEFINE_MODEL(volume);
DEFINE_MODEL(manifest);

/* Validates one service and its volumes as part of namespace `ns`, except for references to other
 * services. Returns 0, or -EINVAL with the first error in `failure`. */
int manifest_permits(const char *ns, const struct service *service, const struct volume *volumes,
		     size_t n_volumes, struct failure *failure);
/* Validates the size and all rules of a decoded manifest received from another program. The sender
 * may be hostile or run a different version. Returns 0 or a negative errno. */
int manifest_recheck(const struct manifest *manifest, struct failure *failure);
/* Parses and validates JSON or YAML text; `name` is the file name for messages. Returns 0 and sets
 * *ret, or returns a negative errno and sets *ret_errors to a NULL-terminated list of all errors,
 * each as `name:line:column: path: message`. The caller frees whichever is set. */
int manifest_parse(const char *name, const char *text, size_t size, struct manifest **ret,
		   char ***ret_errors);

/* These functions return the item with the given name (borrowed), or NULL. */
const struct service *manifest_service(const struct manifest *manifest, const char *name);
const struct volume *manifest_volume(const struct manifest *manifest, const char *name);
const struct port *service_port(const struct service *service, const char *name);
/* Whether the entry adds `::` to one of the service that has the same ports on 0.0.0.0. */
bool publish_is_twin(const struct service *service, const struct publish *publish);
bool service_mounts(const struct service *service, const char *volume);
bool service_has_volume(const struct service *service);
/* Whether the service can write to an exclusive volume, as a database does. */
bool service_is_sole_writer(const struct manifest *manifest, const struct service *service);
/* Whether the service mounts exactly this host path. */
bool service_binds(const struct service *service, const char *path);
/* Whether its containers are on the containers' network. */
bool service_has_address(const struct service *service);
/* Whether a change of this key of a service leaves its containers as they are. */
bool service_key_is_outside(const char *key);
/* Parses `uid:gid`, both numeric. Returns 0 or -EINVAL. */
int owner_parse(const char *owner, int64_t *ret_uid, int64_t *ret_gid);
/* Returns the service's `reachable_from` if it is set, otherwise the manifest's. The result is
 * borrowed. */
const struct reach *manifest_reach(const struct manifest *manifest, const struct service *service);
extern const struct codec_custom reach_custom;
void reach_copy(void *to, const void *from);
/* Iterates over the secrets in `env` and `files`. Pass NULL to get the first one. Returns a
 * borrowed pointer, or NULL at the end. */
struct setting *service_secret(const struct service *service, const struct setting *last);
/* Like service_secret(), for the secrets of the service's routes, which only gateways get. */
struct setting *service_route_secret(const struct service *service, const struct setting *last);
/* Like service_secret(), for the secrets of both kinds. */
struct setting *service_any_secret(const struct service *service, const struct setting *last);
bool manifest_has_secrets(const struct manifest *manifest);
bool manifest_has_route_secrets(const struct manifest *manifest);
/* Fills `ret` with the service's readiness probe; its pointers are borrowed. The default is a TCP
 * probe of the first TCP port, or an uptime of READY_RUNNING_USEC if there is no such port. */
void service_ready(const struct service *service, struct ready *ret);
/* Returns the time that the schedule gives a process to become ready. */
uint64_t ready_deadline_usec(const struct ready *ready);
/* Returns stop-first if the manifest specifies that order, or if a host port or an exclusive volume
 * requires it; otherwise returns start-first. The optional *ret_why is set to a static explanation.
 */
enum update_order service_update(const struct manifest *manifest, const struct service *service,
				 const char **ret_why);
/* Returns the SHA-256 hash of the fields that affect the container. Replicas, routes, placement,
 * the probe schedule and the times of a job are excluded. If `digest` is not NULL, it replaces the
 * image name. The caller frees the result. */
char *service_hash(const struct service *service, const char *digest);
/* Returns the SHA-256 hash of the manifest. The caller owns it. */
char *manifest_hash(const struct manifest *manifest);

#endif
