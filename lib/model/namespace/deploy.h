/* The stored record of a deploy, its transient progress events, and its requests. */
#ifndef PLOYZ_MODEL_DEPLOY_H
#define PLOYZ_MODEL_DEPLOY_H

#include "lib/model/manifest/manifest.h"
#include "lib/model/namespace/plan.h"
#include "lib/model/namespace/volume.h"

enum deploy_phase {
	DEPLOY_PLANNING,
	DEPLOY_STARTING,
	DEPLOY_COMMITTING,
	DEPLOY_CLEANING,
	DEPLOY_DONE,
	DEPLOY_FAILED,
	DEPLOY_CLEANUP_PENDING,
	DEPLOY_REFUSED,
	DEPLOY_UNKNOWN, /* commit not acknowledged; `deploy attach` finds the outcome */
};
extern const char *const deploy_phase_names[];
bool deploy_phase_is_end(enum deploy_phase phase);

/* The wire representation of struct failure. */
struct error {
	int code; /* enum failure_code */
	char *message;
	char *hint;
	char *path;
};
DEFINE_MODEL(error);

struct phase_change {
	int phase;
	char *at; /* RFC 3339 */
	char *machine;
	int64_t elapsed_ms; /* time since the deploy began, on leased's CLOCK_BOOTTIME */
	char *note;
};

/* An instance that a committed deploy has not cleaned up yet. */
struct left {
	char *instance;
	char *machine;
	char *reason;
};

enum effect_kind {
	EFFECT_DRAIN,	   /* a committed instance was drained, and not stopped */
	EFFECT_STOP,	   /* a committed instance was stopped */
	EFFECT_START,	   /* a new instance was started with writable volumes */
	EFFECT_PRE_DEPLOY, /* a pre_deploy command was started */
	EFFECT_VOLUME,	   /* a volume was created */
	EFFECT_REMOVE,	   /* an instance that an earlier deploy had left was removed */
	EFFECT_SNAPSHOT,   /* a snapshot or standby was kept */
};
extern const char *const effect_kind_names[];
/* For EFFECT_DRAIN and EFFECT_STOP, the result is that of resuming the instance. */
enum effect_result {
	EFFECT_POSSIBLE, /* planned or requested, and not confirmed */
	EFFECT_UNFINISHED,
	EFFECT_DONE,
	EFFECT_FAILED,
	EFFECT_RESULTS,
};
extern const char *const effect_result_names[];
/* A change that remains although the deploy did not commit. */
struct effect {
	int kind;   /* enum effect_kind */
	int result; /* enum effect_result */
	char *machine;
	char *service;
	char *instance;
	char **volumes; /* the volume that was created or captured, or the writable mounts */
	char *snapshot;
};

/* A new instance of a deploy. Its times count from the deploy's beginning; -1: not reached. */
struct slot_start {
	char *service;
	int64_t slot;
	char *machine;
	bool placed; /* the deploy has chosen the machine, so `why` is also the reason for that */
	char *why;
	int64_t started_ms, ready_ms;
	int64_t pre_deploy_ms; /* how long that command has run on its machine; -1: it has not */
};
DEFINE_MODEL(slot_start);
#define DEPLOY_STARTS_MAX 200 /* a record has only the first ones */

/* What a release changes. Every key may read a record, so it hides the values that a plan hides. */
struct deploy_changes {
	int64_t revision; /* with which it is compared; 0: the namespace is new */
	struct differences differences;
	int64_t omitted; /* further differences */
};
DEFINE_MODEL(deploy_changes);
#define DEPLOY_DIFFERENCES_MAX 100

/* ployz.v1.status.deploy.<ns>.<deploy> */
struct deploy {
	char *deploy;
	char *ns;
	char *verb;
	char *operator_;
	char *from;
	char *why;
	char *machine; /* machine whose leased daemon executes the deploy */
	int64_t epoch;
	int phase;
	int64_t revision;  /* revision that the deploy committed; 0: none */
	int64_t sequence;  /* sequence of the commit in the log; 0: none */
	bool changed;	   /* the deploy committed a revision */
	bool refresh;	   /* it only makes standbys */
	int64_t opened;	   /* sequence of the log entry that opened the deploy; 0: none */
	struct left *left; /* in cleanup_pending: instances not yet removed */
	size_t n_left;
	/* Earlier deploys with pending clean-up, which this deploy takes over on commit. */
	char **supersedes;
	char **unserved; /* routes of this deploy that a gateway cannot serve, with the reason */
	/* Services that the deploy started before it failed; their output is kept. */
	char **aborted;
	char *failed_service; /* in a failover: the service that could not start, or NULL */
	char **followers, **unready_followers; /* after a commit: as in struct plan */
	char *next_deploy;    /* the restart that leased has begun after this deploy, or NULL */
	char **next_services; /* the services that it restarts */
	struct effect *effects;
	size_t n_effects;
	bool effects_known; /* the deploy had no effect that `effects` does not list */
	struct phase_change *phases;
	size_t n_phases;
	struct slot_start *starts;
	size_t n_starts;
	struct deploy_changes *changes; /* until the commit; NULL: not known, or no release */
	struct error *failure;
	bool oom_killed; /* it has failed after the kernel had killed one of its processes */
	char *at;	 /* when this record was written */
};
DEFINE_MODEL(deploy);
/* Empties the list of effects and clears `effects_known`. */
void deploy_clear_effects(struct deploy *record);
/* Whether the deploy ended without a commit, and may have restarted or written something. */
bool deploy_has_effects(const struct deploy *record);
/* Whether the deploy has ended, and will not commit. */
bool deploy_has_failed(const struct deploy *record);
/* Counts the phases that the deploy has timed itself. A later command has added the others. */
size_t deploy_own_phases(const struct deploy *record);
/* Returns the time (borrowed) of the commit, or else of the last of those phases. */
const char *deploy_time(const struct deploy *record);

/* A change to the volumes that a namespace's head names. */
struct volume_change {
	char **volumes;	    /* the volumes to remove, or the one to adopt */
	char *machine;	    /* adopt: machine that has the data; remove: NULL for all machines */
	int64_t generation; /* adopt: generation of the copy on that machine; 0 with `source` */
	/* adopt: engine volume whose data is copied; import: names the archive; may be NULL */
	char *source;
	struct capture *snapshot; /* import: the data becomes this snapshot, without a commit */
	int64_t moment; /* import: the generation of an earlier state, in place of an archive */
	int driver;	/* import: enum volume_driver; VOLUME_AUTO: a plain directory */
};
DEFINE_MODEL(volume_change);
/* Snapshots of several volumes at one instant. */
struct capture_request {
	char **volumes;
	int kind; /* enum capture_kind */
	char *name;
	char *machine;	     /* for a standby: the machine that gets it */
	struct pairs sites;  /* for an export: volume → machine that gets it, if not its own */
	char **marked;	     /* for the export of a backup: the volumes that get its mark */
	char **standbys;     /* those of `sites` whose copy becomes the volume's standby */
	bool backup;	     /* the export is that of a backup */
	int64_t rate;	     /* as in struct relocation */
	bool yields;	     /* it ends when another change needs the namespace */
	bool routine;	     /* it is the due refresh of a schedule, and leaves few traces */
	struct pairs stamps; /* for a standby: volume → its stamp before this request */
};
DEFINE_MODEL(capture_request);

/* leased.deploy, and every other request that starts a rollout */
struct deploy_request {
	/* Id chosen by the client; repeating a request with the same id does not start a second
	 * deploy. */
	char *deploy;
	char *ns; /* set for rollback and sweep; a deploy uses the namespace of its manifest */
	struct manifest *manifest; /* deploy only */
	char *verb;		   /* see operations.def */
	char *operator_;
	char *from;
	char *why;
	bool yes;	  /* permit a plan that removes everything */
	int64_t plan_seq; /* sequence of the commit that the approved plan is based on; -1: any */
	char *approved;	  /* approval_digest() that the executed plan must have; NULL: any */
	int64_t to;	  /* revision to roll back to; 0: the previous revision */
	struct relocation *relocation;	 /* migrate only */
	struct volume_change *change;	 /* volume.rm, volume.adopt and volume.import only */
	struct capture_request *capture; /* volume.snapshot only */
	struct lineage *lineage;	 /* branch and recover only */
	struct fill *fills;		 /* restore, recover and failover only */
	size_t n_fills;
	struct pairs digests;	 /* with `manifest`: image id that each service must run */
	struct pairs references; /* recover: NAME@DIGEST of those that a registry has */
	char *backup;		 /* recover: the id of the off-site backup */
	char *note_hashes;	 /* as in struct head; NULL keeps those of the last revision */
	char *project;		 /* likewise */
	bool restart_followers;	 /* an older client restarts them itself */
	struct pairs hostnames;	 /* recover: as in the head of the backup */
	char **builds;		 /* likewise */
	struct pairs versions;	 /* rollback: secret → the version that replaces the revision's */
	char **pull;		 /* as in struct plan_request */
	bool for_good;		 /* a removal: the namespace needs no images afterwards */
	bool no_port_check;	 /* a new instance need not answer as the old one does */
	bool internal;		 /* recover: as in struct head */
	bool not_a_copy;	 /* the name of a removed copy may become an ordinary namespace */
	uint64_t max_pause;	 /* replaces that of the volumes; 0: it does not */
	struct failover_terms *failover; /* failover only */
	struct takeover *takeover;	 /* deploy only */
};
DEFINE_MODEL(deploy_request);
struct deploy_accepted {
	char *deploy;
	struct deploy *record; /* the deploy's record */
};
DEFINE_MODEL(deploy_accepted);
struct deploy_ref { /* leased.attach, leased.cancel */
	char *deploy;
	char *operator_; /* cancel: the operator's name */
	char *ns;	 /* if NULL, leased searches its own rollouts and the status stream */
};
DEFINE_MODEL(deploy_ref);

enum progress_kind {
	PROGRESS_PHASE, /* the deploy entered `phase` */
	PROGRESS_SLOT,	/* an instance changed to `state` */
	PROGRESS_PULL,	/* an image is being fetched */
	PROGRESS_NOTE,	/* a message for the operator */
	PROGRESS_PLAN,	/* `plan` is the plan to execute */
	PROGRESS_LINE,	/* a line of pre_deploy output or of a container's log */
	PROGRESS_END,	/* the final event; `record` is the outcome */
	PROGRESS_COPY,	/* a pass of `volume` is being sent to `machine` */
};
extern const char *const progress_kind_names[];

/* The state of an instance or a pull; a pull is only pulling, ready or failed. */
enum progress_state {
	PROGRESS_NO_STATE,
	PROGRESS_PULLING,
	PROGRESS_CREATED,
	PROGRESS_STARTING,
	PROGRESS_READY,
	PROGRESS_UNREADY,
	PROGRESS_DRAINING,
	PROGRESS_STOPPED,
	PROGRESS_GONE,
	PROGRESS_FAILED,
	PROGRESS_STOPPING, /* the instance waits until the one that it replaces has stopped */
};
extern const char *const progress_state_names[];
/* Converts an enum instance_state. */
#define PROGRESS_STATE_OF(instance_state) (PROGRESS_PULLING + (int)(instance_state))
_Static_assert(PROGRESS_STATE_OF(INSTANCE_FAILED) == PROGRESS_FAILED, "the orders must match");

/* ployz.v1.progress.<machine>.<id> */
struct progress {
	int kind;
	char *at; /* RFC 3339 */
	char *machine;
	char *ns;
	char *service;
	int64_t slot; /* slot number; -1: none */
	char *instance;
	int phase; /* enum deploy_phase */
	int state; /* enum progress_state */
	char *message;
	char *absent;	    /* the machine without which a note says that the deploy continues */
	bool warns;	    /* the note is a warning */
	bool heading;	    /* the note introduces the lines of output that follow it */
	char *stream;	    /* source of a line of output: stdout or stderr */
	char *bytes;	    /* the line in base64 if it is not valid UTF-8, or NULL */
	char *written;	    /* when the container wrote the line; NULL: unknown */
	int64_t done_bytes; /* bytes pulled */
	int64_t total_bytes;
	char *volume;
	int64_t pass; /* 1, 2, … */
	int64_t rate; /* bytes per second */
	/* The target has a similar or a partial copy, so only a part of `total_bytes` is sent. */
	bool has_basis;
	struct plan *plan;
	struct deploy *record;
	int64_t elapsed_ms;
};
DEFINE_MODEL(progress);

/* Converts a failure to its wire form and back. */
struct error *error_from_failure(const struct failure *failure);
void error_to_failure(const struct error *error, struct failure *failure);

#endif
