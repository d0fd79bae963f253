/* The head of a namespace: one log entry that holds the namespace's complete state except for the
 * manifest. */
#ifndef PLOYZ_MODEL_NAMESPACE_H
#define PLOYZ_MODEL_NAMESPACE_H

#include "lib/model/cluster/watermark.h"
#include "lib/model/namespace/lineage.h"

/* Size limit of an encoded head: a fixed part for the manifest plus an allowance per instance. At
 * this limit, the 256 entries that the log keeps per namespace fill an eighth of PLOYZ_INTENT, or
 * three quarters if the namespace has 2,000 instances. */
#define HEAD_BYTES_MAX (128 * 1024)
#define HEAD_BYTES_SLOT 320
#define NEXT_HEAD_SIZE "split the namespace, or shorten its routes, ports and `reachable_from`"

struct slot {
	int64_t slot; /* 0, 1, … */
	char *instance;
	char *machine;
	char *address;	      /* IPv4 address of the instance at the time of the commit */
	char *deploy;	      /* deploy that started the instance */
	char *hash;	      /* service_hash() of the instance's service */
	bool restart_pending; /* it may still use an instance that a commit has replaced */
};
/* The keys of `ready` that apply to running instances, and change without replacing them. */
struct head_checks {
	uint64_t interval, timeout, check_interval, restart_after; /* µs */
	int64_t check_retries;
	bool check_from_image, restart_hung, strict;
};
struct head_service {
	char *name;
	char *digest;	  /* image id */
	char *reference;  /* NAME@DIGEST of that image in a registry, or NULL */
	int64_t built_ms; /* when that image was built, since the epoch; 0: unknown */
	struct port *ports;
	size_t n_ports;
	uint64_t stop_grace;	     /* µs */
	struct reach reachable_from; /* from the service, or else from the manifest */
	struct slot *slots;
	size_t n_slots;
	char **aliases;
	char *compose_project, **compose_networks;
	bool followed;		       /* only in an open deploy: a `replace_with` names it */
	struct job_schedule *schedule; /* NULL: not a job */
	struct head_checks *checks;    /* NULL: a job, or an older version wrote the head */
	bool near;		       /* TRAFFIC_NEAR is in effect */
	bool may_fail;		       /* it runs once, and a rollback has accepted its failure */
	/* Epoch of the last commit that has run its pre_deploy command or, if it can finish, its
	 * process. 0: it has neither, or an older version has written the head. */
	int64_t ran_epoch;
	/* The key, `pre_deploy` or `once`, of a migration that a failover had to repeat, and that
	 * has not succeeded since; otherwise NULL. */
	char *unmigrated;
	int64_t page_status; /* of `GET /` when a release last requested it; 0: not known */
	char **replaced; /* the instances that were last replaced or removed; the log may drop them
			  */
};
/* One route. An http route with several hosts has one entry per host. */
struct head_route {
	char *key; /* route_key_http or route_key_tcp */
	char *service;
	char *port; /* name of one of the service's ports */
	char *host; /* NULL for a tcp route */
	char *path; /* only for http routes */
	bool strip;
	int64_t listen; /* only for tcp routes */
	struct route_options options;
};
/* The deploys with an epoch above `after` and below `before`. A volume's data does not descend from
 * the snapshots that they took. */
struct gap {
	int64_t after; /* of the snapshot on which a failover continued; 0: the data is new */
	int64_t before;
};
/* Whether the passes of a volume read only its changed blocks, or why they read each changed file.
 */
enum tracking {
	TRACKING_UNKNOWN,
	TRACKING_ON,
	TRACKING_OLDER,	      /* one of the two machines runs an earlier release */
	TRACKING_FILE_SYSTEM, /* it is not ext4 */
	TRACKING_JOURNAL,     /* data=journal */
	TRACKING_MULTIPATH,
	TRACKING_KERNEL,  /* it is locked down, or the machine is a container */
	TRACKING_CANARY,  /* a test write was not traced */
	TRACKING_STOPPED, /* the tracker has not answered */
	TRACKING_MISSED,  /* the tracker has missed a write, and is turned off */
};
extern const char *const tracking_names[];
/* The freeze for the last standby or backup of a volume. */
struct volume_pause {
	uint64_t took; /* µs; with `refused`, what it would have taken */
	char *at;      /* when its deploy began; RFC 3339 */
	bool refused;  /* the copy has failed, because the freeze may not last that long */
	bool overran;  /* the last freeze has ended at its limit */
	bool exceeded; /* the last freeze was longer than `took`; the next such one replaces it */
	enum tracking tracking;
};
/* The location of a volume's data. An exclusive volume has one such record; a shared volume has one
 * per machine. The record is kept even after the service that mounts the volume is removed. */
struct head_volume {
	char *name;
	char *machine;
	int mode;	    /* enum volume_mode */
	int driver;	    /* enum volume_driver */
	int64_t generation; /* starts at 1; incremented when the data is moved or restored */
	/* The deploy that recorded the volume, until a commit mounts it; otherwise NULL. That
	 * deploy may have ended before it created the volume. */
	char *uncommitted;
	struct gap *gaps; /* oldest first */
	size_t n_gaps;
	/* What the last restore or failover has discarded, or NULL. Unlike `gaps`, it keeps no
	 * snapshot from being used or replaced. */
	struct gap *rewound;
	struct gap *rewinds; /* the same for the earlier ones that it has not undone */
	size_t n_rewinds;
	char **standbys; /* the machines on which a deploy has last seen a standby */
	bool unsaved;	 /* the last manifest that named it had `backup: false` */
	uint64_t max_pause, pause_budget;   /* as in that manifest */
	struct volume_pause *standby_pause; /* NULL: not known */
	char *standby_failure;		    /* why the last routine refresh has failed, or NULL */
	struct volume_pause *backup_pause;  /* NULL unless it was refused */
};
struct open_deploy {
	char *deploy;
	int64_t epoch;
	int64_t generation; /* generation of the store */
	char *machine;	    /* machine whose leased daemon executes the deploy */
	char *verb;
	char *operator_; /* wire: `operator` */
	char *since;
	char **sources;	 /* for a branch: as from lineage_sources() */
	char **failover; /* the volumes on whose recorded copies nothing may start */
	bool yields;	 /* as in struct capture_request */
	bool internal;	 /* it creates an internal branch */
	/* For the candidates' resolvers, if the manifest has `aliases` or `replace_with`: the name
	 * and aliases of each service, and the kept slots of those that a `replace_with` names. */
	struct head_service *services;
	size_t n_services;
};
/* What a rollback needs of a revision whose own entries the log may have dropped. */
struct head_revision {
	int64_t revision;
	int64_t release;
	char *hash;
	char *deploy;
	char *verb;
	char *branch; /* as from head_branch() */
};
#define HEAD_EARLIER_MAX 10

/* ployz.v1.intent.namespace.<ns> */
struct head {
	char *ns;
	int64_t revision; /* incremented by each commit; 0 before the first commit */
	/* Sequence of the entry that committed this revision; 0: this entry itself. */
	int64_t committed;
	char *deploy;		/* deploy that committed this state */
	char *verb;		/* deploy, remove, rollback … */
	char *operator_;	/* name of the operator; `operator` on the wire */
	char *from;		/* machine on which the command was run */
	char *why;		/* free text, or NULL */
	char *at;		/* RFC 3339 */
	char *writer;		/* the deploy that wrote this entry */
	int64_t epoch;		/* epoch of `writer` */
	int64_t generation;	/* store generation known to the writer */
	char *nonce;		/* lets the writer recognise its own entry */
	char *hash;		/* release_manifest_hash() of its release */
	int64_t release_number; /* release.number of the committed manifest */
	int64_t release;	/* sequence of the committed manifest in PLOYZ_MANIFESTS; 0: none */
	/* Sequence in PLOYZ_FACTS at which the committed instances were ready; a gateway or
	 * resolver serves this head only after it has applied that sequence. */
	int64_t facts;
	struct head_service *services; /* in the same order as in the manifest */
	size_t n_services;
	struct head_route *routes;
	size_t n_routes;
	struct grant *grants;
	size_t n_grants;
	struct head_volume *volumes;
	size_t n_volumes;
	/* Volumes that no commit has mounted. They have their own list because earlier versions
	 * expect every entry of `volumes` to exist and to belong to a revision. */
	struct head_volume *uncommitted;
	size_t n_uncommitted;
	struct lineage *lineage; /* NULL: not a branch; an empty head keeps it for a rollback */
	bool internal;		 /* `offsite restore --internal` has isolated it like a branch */
	char *copy_of; /* the source of a removed or failed branch that has had this name */
	/* The last revision that has followed one without services and is no rollback; 0: none. It
	 * distinguishes a namespace from a removed one with its name. */
	int64_t first_revision;
	int64_t migrated; /* epoch of the last deploy that has begun a migration; 0: none */
	/* Set by a rollback to a revision of a removed branch: the deploy that made that branch. */
	char *former_branch;
	/* It is empty after `ns rm` without --volumes, and keeps its images for a rollback. */
	bool down;
	char *restored;	  /* the id of the last off-site backup that was restored; otherwise NULL */
	char **held_jobs; /* the jobs of a restored namespace, which begin paused */
	struct pairs
		held_since; /* job → sequence of the log, before which a `resume` does not count */
	char *note_hashes;  /* of the notes about the Compose files; only ployzctl reads them */
	char *project;	    /* identifies the Compose project for ployzctl; may be NULL */
	int64_t project_since;	/* the first revision with that value */
	struct pairs hostnames; /* those that are not the default; see hostname.h */
	/* The images that Compose had built for a project that was taken over, as keys from
	 * image_keys(). Their names do not show the owner. An empty head keeps them, because the
	 * images stay. */
	char **builds;
	/* What a rollback needs of the last revisions, whose own entries the log may drop. */
	struct head_revision *earlier; /* oldest first */
	size_t n_earlier;
	struct open_deploy *open; /* NULL: none */
	bool routine;		  /* the entry opens or closes a routine refresh */
	char *outcome;		  /* outcome of the deploy that this entry closes, if any */
};
#define NOTE_HASHES_MAX 1024
DEFINE_MODEL(slot);
DEFINE_MODEL(open_deploy);
DEFINE_MODEL(head_service);
DEFINE_MODEL(volume_pause);
DEFINE_MODEL(head_volume);
DEFINE_MODEL(head_revision);
DEFINE_MODEL(head);

/* Returns the sequence of the entry that committed this state. `sequence` is the sequence of `head`
 * itself. */
uint64_t head_committed(const struct head *head, uint64_t sequence);
/* Returns the namespaces from which this one is branched, or is being branched; the caller owns the
 * list. */
char **head_sources(const struct head *head);
/* Whether the namespace has neither services nor volumes, so that its name is free. */
bool head_is_empty(const struct head *head);
bool head_is_rehearsal(const struct head *head);
/* Identifies the branch whose credentials the revision has (borrowed), or returns NULL. */
const char *head_branch(const struct head *head);
/* Returns the head's own revision, which borrows its strings. */
struct head_revision head_own_revision(const struct head *head);
/* Returns the revision that the deploy has committed, or 0 if the head, which may be NULL, does not
 * know one. */
int64_t head_revision_of(const struct head *head, const char *deploy);
/* Returns the instances of `before` that `after`, which may be NULL, lacks; or NULL. The caller
 * owns the result. */
char **head_service_gone(const struct head_service *before, const struct head_service *after);
/* Adds the revisions that `entry` knows to head->earlier, which keeps HEAD_EARLIER_MAX. It drops
 * first those of a restart, a heal or a scheduled scale, and then the oldest. */
void head_remember(struct head *head, const struct head *entry);
const struct head_service *head_service(const struct head *head, const char *name);
/* Returns the slot that holds this instance (borrowed), or NULL. `ret_service` may be NULL. */
const struct slot *head_instance(const struct head *head, const char *instance,
				 const struct head_service **ret_service);
/* Counts the head's instances on `machine`. */
size_t head_instances_on(const struct head *head, const char *machine);
/* Returns the port with the given name (borrowed), or NULL. */
const struct port *head_service_port(const struct head_service *service, const char *name);
/* Iterates over the committed volumes, then the uncommitted ones. Returns NULL at the end. */
const struct head_volume *head_volume_at(const struct head *head, size_t index);
/* Looks up a volume on `machine`, or on any machine if `machine` is NULL. Returns a borrowed
 * pointer, or NULL if the volume does not exist. */
const struct head_volume *head_volume(const struct head *head, const char *name,
				      const char *machine);
#define UNMIGRATED_PRE_DEPLOY "pre_deploy"
#define UNMIGRATED_ONCE "once"
/* Returns the command that repeats a service's pre_deploy command, or else its process. The caller
 * owns it. */
char *migration_command(const char *ns, const char *service, bool pre_deploy);
const struct head_route *head_route(const struct head *head, const char *key);
/* Whether a route of the head needs the gateways' HTTPS port. */
bool head_has_tls(const struct head *head);
/* Whether a reader at watermark `applied` may serve this head. Heads and facts are in separate
 * streams with no common order, so a head served before its facts would refer to instances that do
 * not yet appear ready. Sequences of different generations are not compared: the facts of an older
 * generation count as applied, and those of a newer one as missing. */
bool head_may_serve(const struct head *head, const struct watermark *applied);
/* Adds a service of the manifest, without its slots and its image. */
struct head_service *head_add_service(struct head *head, const struct manifest *manifest,
				      const struct service *wanted);
/* Replaces the routes and grants of `head` with those of the manifest. */
void head_take_routes(struct head *head, const struct manifest *manifest);

#endif
