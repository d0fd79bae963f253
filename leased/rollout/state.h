/* The state of one rollout, its limits, and the table of its side effects (part of rollout.h). */
#ifndef PLOYZ_LEASED_ROLLOUT_STATE_H
#define PLOYZ_LEASED_ROLLOUT_STATE_H

#include "leased/rollout/requests.h"
#include "lib/model/namespace/operations.h"
#include "lib/ployz.h"

/* --- limits; all in µs of the boot-time clock */

/* Interval at which a request is repeated until it gets a final answer. */
#define REPEAT_USEC 1000000ull
/* How late a small deploy notices that a request is due, or that a wait has ended. */
#define TICK_USEC 200000ULL
/* Time limit for one plan: placerd reads the store and probes all machines. */
#define PLAN_USEC (10 * 1000000ull)
/* Time limit for a request to agentd, which replies at once and runs long operations in the
 * background. */
#define AGENT_USEC (5 * 1000000ull)
/* Time limit for reading several entries from the leader. */
#define STORE_READ_USEC (5 * 1000000ull)
/* Time limit for a reply from a machine that is unreachable from this one. The request is still
 * sent, because it is routed through the store's server, which may have a connection to that
 * machine. */
#define UNREACHED_USEC 1000000ull
/* How long a request is retried, in case the target daemon is restarting. The limit applies only
 * before any instance has been started. */
#define RETRY_LIMIT_USEC (10 * 1000000ull)
/* How long a request to the store is retried. An election takes up to 9 s, and a read sent just
 * before the election ends fails only after STORE_READ_USEC. */
#define STORE_RETRY_LIMIT_USEC (20 * 1000000ull)
/* An uncommitted deploy fails if an agentd does not answer for this long. The limit is shorter than
 * the lifetime of agentd's lock; when the lock expires, agentd presumes that the deploy was
 * aborted. */
#define NO_ANSWER_USEC (25 * 1000000ull)
/* Time limit for one `applied` request to a gateway or resolver. */
#define APPLIED_USEC (2 * 1000000ull)
/* Time limit for all confirmations; if it expires, the clean-up stays pending. */
#define CONFIRM_USEC (30 * 1000000ull)
/* Time allowed for the container engine in addition to stop_grace. */
#define REMOVE_EXTRA_USEC (30 * 1000000ull)
/* How long the rollout waits for a required fact to be stored. */
#define FACT_USEC (25 * 1000000ull)
#define RESUME_USEC (20 * 1000000ull) /* time limit for resuming stopped instances */
#define DEFAULT_GRACE_USEC                                                    \
	(10 * 1000000ull) /* stop_grace for a service that is not in the head \
			   */
/* A machine must be unreachable for this long before a deploy stops waiting for its gateway to
 * confirm the commit. The value is more than twice the time that gateways take to withdraw the
 * addresses of an unreachable machine. After a shorter outage, gateways restore the addresses at
 * once (lib/store/observation.h). */
#define OMIT_USEC (10 * 1000000ull)
/* The uptime after which a quiet candidate without a probe is ready while a service is paused. */
#define PAUSED_UPTIME_USEC 1000000ull
/* Maximum number of plans per rollout: the preview, the first real plan, and up to three more if
 * the reply to a lock request contradicts the plan. */
#define PLAN_ATTEMPTS 5
/* Maximum number of route keys that one namespace may have claimed. Past claims count, because the
 * log keeps the most recent claims on each key. */
#define CLAIMS_MAX 2048
/* Size limit for all claims of one namespace (a quarter of PLOYZ_INTENT), and the size of one claim
 * excluding its key. The key is stored twice: in the entry and in the subject. */
#define CLAIMS_BYTES_MAX (64ull << 20)
#define CLAIM_BYTES 400
/* Maximum attempts to append a release. Retries are needed if an earlier holder's release arrives
 * late. */
#define RELEASES_MAX 8
/* The committed release is appended again after this many newer ones; PLOYZ_MANIFESTS keeps 64 per
 * namespace. */
#define RELEASES_BEFORE_COPY 48

struct rollout;

/* --- side effects of the model. Every member except `stopped` is required. */

struct rollout_ops {
	/* Sends the request; rpc_answer() is called asynchronously, never before this function
	 * returns. */
	void (*ask)(struct rpc *rpc, const void *request, uint64_t timeout_usec);
	void (*cancel_rpc)(struct rpc *rpc);
	/* Each read function calls read_done() asynchronously, never before it returns. */
	void (*read_last)(struct store_read *read, const char *stream, const char *subject);
	void (*read_at)(struct store_read *read, const char *stream, uint64_t sequence);
	/* Reads every entry of the subject in PLOYZ_INTENT, oldest first. */
	void (*read_history)(struct store_read *read, const char *subject);
	/* Reads the last entry of each namespace and of each route claim. */
	void (*read_claims)(struct store_read *read);
	void (*cancel_read)(struct store_read *read);
	/* Calls write_done() asynchronously, never before this function returns. */
	void (*append)(struct store_write *write, const struct store_append *append);
	void (*cancel_write)(struct store_write *write);
	/* Lease operations; rollout_lease() stores their results in rollout->lease. */
	void (*lease_take)(struct rollout *rollout);
	void (*lease_raise)(struct rollout *rollout, int64_t epoch_floor);
	void (*lease_release)(struct rollout *rollout);
	bool (*ask_to_yield)(struct rollout *rollout, const char *ns); /* see lib/store/yield.h */
	/* Checks that the machine view is at least as recent as `since_usec` (boot-time clock; 0
	 * means the start of the rollout) and that the store has not lost entries. Returns 1 while
	 * a check is pending; the rollout is polled when the check completes. Returns 0 if both
	 * checks are complete or cannot be made. Returns -EPERM and sets `failure` if the store has
	 * lost entries and no operator has accepted the loss. */
	int (*checking)(struct rollout *rollout, uint64_t since_usec, struct failure *failure);
	/* Stores in *ret the sorted ids of the machines that take part in deploys; the caller frees
	 * the list. Returns false if the machine view is not loaded or not live. */
	bool (*members)(struct rollout *rollout, char ***ret);
	/* False if the local meshd reports that `machine` does not answer echo requests. */
	bool (*reaches)(struct rollout *rollout, const char *machine);
	/* Whether a failpoint stops the rollout here; rollout_poll() is called when it may
	 * continue. */
	bool (*stopped)(struct rollout *rollout, const char *point);
	/* `progress` publishes a progress event; `record` writes the durable record. */
	void (*progress)(struct rollout *rollout, struct progress *progress);
	void (*record)(struct rollout *rollout, bool final);
	/* Marks another deploy's record as ended, unless it has already ended; best effort. */
	void (*close_record)(struct rollout *rollout, const char *deploy, enum deploy_phase phase,
			     const char *note);
	char *(*nonce)(struct rollout *rollout);    /* owned by the caller */
	char *(*now_text)(struct rollout *rollout); /* RFC 3339, owned by the caller */
	/* Schedules a call of rollout_poll(). */
	void (*schedule)(struct rollout *rollout);
};

/* --- phases */

enum phase_result {
	PHASE_WAIT,   /* poll again after an answer or a tick */
	PHASE_DONE,   /* go to the row's `next` */
	PHASE_FAILED, /* rollout->failure has the reason; go to the row's `on_failure` */
	/* The lease is lost or the rollout is fenced: end it without further action. */
	PHASE_LOST,
};
enum phase {
	PHASE_LEASE,	/* take the namespace's lease */
	PHASE_HEAD,	/* read the head; refuse an approved plan that is out of date */
	PHASE_LOAD,	/* rollback: the stored release becomes the manifest */
	PHASE_ORIGIN,	/* branch: check the source, and that the name is free */
	PHASE_SECRETS,	/* read the sealed secrets that the manifest names */
	PHASE_PREVIEW,	/* preliminary plan; ends the rollout if nothing changes */
	PHASE_OPEN,	/* append the opening entry, which fences earlier holders */
	PHASE_LIST,	/* fence every reachable machine and list its instances */
	PHASE_SWEEP,	/* remove candidates that were never committed */
	PHASE_SURVEY,	/* volume.rm, volume.adopt: list the copies, and check the change */
	PHASE_ADOPT,	/* volume.adopt: confirm the copy */
	PHASE_ANNOUNCE, /* volume.rm, volume.adopt: append to the volumes' histories */
	PHASE_PLAN,	/* request the final plan */
	PHASE_LOCK,	/* take the participants' locks, all or none */
	PHASE_SOURCE,	/* refuse a plan that would leave newer data behind */
	PHASE_REUSE,	/* refuse a new volume that would get old data */
	PHASE_MEASURE,	/* check that the volumes can be moved */
	PHASE_CLAIM,	/* claim the routes */
	PHASE_PREPARE,	/* fetch the images */
	PHASE_NAMES,	/* find the host names of the slots with data */
	PHASE_VOLUMES,	/* record the machines of the new volumes */
	PHASE_PROVIDE,	/* create the volumes that have the driver btrfs */
	PHASE_FILL,	/* copy the files of the images into new volumes that services share */
	PHASE_AWAIT,	/* wait for the replaced instances that use a volume which moves */
	PHASE_BASELINE, /* find the ports on which the old instances answer */
	PHASE_COPY,	/* send the volumes while their services run */
	PHASE_FREEZE,	/* pause the writers of the volumes that are captured */
	PHASE_CAPTURE,	/* complete the copies of a branch, a snapshot or a restore */
	PHASE_THAW,
	PHASE_VERIFY,	/* have both machines confirm those copies */
	PHASE_RECHECK,	/* branch: check the source again */
	PHASE_GUARD,	/* standby: keep the source from starting without the head */
	PHASE_KEEP,	/* make the copies snapshots */
	PHASE_SEAL,	/* stop the services whose copies are replaced, and seal those */
	PHASE_TAKEOVER, /* stop a Compose project */
	PHASE_TRANSFER, /* send the final pass */
	PHASE_DIGEST,	/* have both machines confirm each volume */
	PHASE_START,	/* run pre_deploy and start candidates, in depends_on order */
	PHASE_COMPARE,	/* test the pages of the kept services that use a new instance */
	PHASE_MANIFEST, /* store the release that the commit refers to */
	PHASE_EVIDENCE, /* store the record of each move */
	PHASE_STOPPED,	/* check that the Compose project has stayed stopped */
	PHASE_QUERY,	/* check every candidate once more */
	PHASE_COMMIT,	/* a failover first checks once more that its source is lost */
	PHASE_CONFIRM,	/* wait until gateways and resolvers have applied the commit */
	PHASE_CLEAN,	/* drain and remove the instances that the commit replaced */
	PHASE_TRIM,	/* remove the snapshots that the new ones supersede */
	PHASE_SUPPLY,	/* copy the images that a failover or a heal would need */
	PHASE_ABORT,	/* without a commit: remove the candidates */
	PHASE_UNSEAL,	/* release the volumes that were to be moved */
	PHASE_RESUME,	/* resume the instances that were stopped for the candidates */
	PHASE_RETURN,	/* start the Compose project again */
	PHASE_DISCARD,	/* remove the new copies */
	PHASE_CLOSE,	/* append the entry that closes an uncommitted deploy */
	PHASE_UNLOCK,
	PHASE_RELEASE,
	PHASE_END,
	PHASE_COUNT,
};
struct phase_row {
	const char *name;
	enum phase_result (*start)(struct rollout *rollout);
	enum phase_result (*poll)(struct rollout *rollout);
	enum phase next, on_failure;
};

/* --- candidates */

enum candidate_state {
	CANDIDATE_WAITING,  /* waiting for its dependencies or for pre_deploy */
	CANDIDATE_DRAINING, /* stop-first: the old instance gets no new connections */
	CANDIDATE_STOPPING, /* stop-first: the old instance is stopping */
	CANDIDATE_STOPPED,  /* the old instance has stopped, and the new one has to wait */
	CANDIDATE_STARTING,
	CANDIDATE_READY,
};
/* The exits of a candidate's process. */
struct crashes {
	int64_t restarts, recent_exits; /* as agentd has last reported them */
	int64_t total;
	int64_t own;		 /* those since one of its dependencies was last missing */
	int64_t unexplained;	 /* those since it could last have waited for another service */
	uint64_t last_usec;	 /* when the last one was seen; 0: never */
	uint64_t period_usec;	 /* the time from the previous one, or from the start */
	bool after_ready;	 /* its readiness does not show that it works */
	bool printed;		 /* the output of a replica of its service has been sent */
	uint64_t explained_usec; /* when `unexplained` was last reset; 0: never */
};
struct candidate {
	struct rollout *rollout;
	const struct plan_slot *slot;  /* points into rollout->plan */
	const struct service *service; /* points into the manifest; NULL if the slot is removed */
	/* enum slot_action; becomes SLOT_KEEP if the image turns out to be unchanged. */
	int action;
	char *instance; /* id of the new or kept instance */
	char *digest, *hash, *address;
	char *reference;	 /* registry reference of its image (NAME@DIGEST), or NULL */
	struct image_seen *seen; /* the image as its machine has it, or NULL */
	enum candidate_state state;
	struct rpc rpc;	     /* request about the candidate or its old instance */
	bool repoll;	     /* a progress event arrived, so the request must be repeated */
	bool reported_ready; /* as in the last event about the candidate */
	bool old_lingers;    /* it was still finishing a task when the new one started */
	bool old_runs;	     /* the old instance was running when its machine was locked */
	bool prepared;	     /* the image is present on the candidate's machine */
	bool started;	     /* a start request was sent, so the instance may exist */
	int64_t facts;	     /* sequence of the candidate's `ready` fact */
	uint64_t start_usec; /* when the start was requested (boot-time clock) */
	uint64_t ready_usec; /* when it was first found ready; 0: never */
	uint64_t old_usec;   /* when the drain or stop of the old instance was first requested */
	bool old_stopped;    /* a command to drain or stop the old instance may have been sent */
	bool awaited;	     /* another candidate waits until the old instance has stopped */
	bool resumed;	     /* the old instance was resumed */
	bool ran;	     /* agentd has reported that the new instance's process was started */
	enum effect_result resumption; /* result of resuming the old instance */
	struct draining *draining;
	uint64_t ran_usec;	     /* when `ran` was set */
	uint64_t deadline_usec;	     /* set if it waits for a job; see ordering_find_job() */
	bool observed;		     /* crashes_observe() at the last poll of PHASE_QUERY */
	bool awaits_engine;	     /* that wait has been reported */
	bool overdue;		     /* its wait for a job has been reported */
	bool finished, old_finished; /* the process of the new, or of the old, instance */
	bool quiet;		     /* its service has no ports, and none depends on it */
	bool late;		     /* it cannot be ready before a pause has begun */
	uint64_t drained_usec;	     /* when `old_stopped` was set */
	struct crashes crashes;
	bool slow;		      /* it may take long to stop, and no site needs it */
	struct port_checks *expected; /* as in struct agent_start */
	bool failed;	       /* it has finished with a failure, which the rollout accepts */
	char *shown_miss;      /* the last failure of its probe that was reported, or NULL */
	uint64_t shown_usec;   /* when that was */
	uint64_t error_usec;   /* since when its page has had status 500; 0: it has not */
	int64_t page_status;   /* as in struct head_service; 0: it was not requested */
	bool error_page;       /* it has that status now, even if that is excused */
	uint64_t listens_usec; /* since when it listens without being ready; 0: it does not */
	bool filled;	       /* a container of its image has been requested to fill its volumes */
};
/* State of a service's pre_deploy command. */
enum run_state { RUN_WAITING, RUN_STARTED, RUN_DONE };
struct run {
	const struct candidate *where;
	enum run_state state;
	bool sent;			 /* a request was sent, so the command may have run */
	bool exited;			 /* agentd has reported the command's exit */
	uint64_t began_usec, ended_usec; /* 0: not yet */
	enum effect_result result;
	struct rpc rpc;
	struct map waiters; /* set of the names of the services that start after the command */
};
/* A machine that takes part in the rollout, with its instance list and its lock. */
struct participant {
	char *machine;
	struct rpc list;    /* list request of PHASE_LIST */
	struct rpc rpc;	    /* lock, final query or unlock request */
	struct rpc renewal; /* lock renewal request, sent whenever the lease is renewed */
	bool listed;	    /* answered the last list request and is fenced */
	bool unreachable;   /* did not answer the list request */
	bool unresponsive;  /* its agentd stopped answering, so the deploy failed */
	bool needed;	    /* the plan involves this machine */
	bool locked;
	bool lock_sent;	      /* a lock request was sent, so the lock may be held */
	uint64_t locked_usec; /* send time of the last acknowledged lock request */
	bool trimmed;	      /* PHASE_TRIM has nothing left to remove there */
	size_t supplied;      /* number of services for which PHASE_SUPPLY is done */
	bool repoll;	      /* a progress event arrived, so `rpc` must be repeated */
};
/* An instance that is not in the head but may have been part of an earlier revision. */
struct leftover {
	char *machine, *instance;
	char *service; /* NULL: not known */
	int64_t slot;
	char **writes;	 /* as in struct instance */
	bool image_data; /* it has written to a VOLUME of its image */
	bool retiring;	 /* as in struct instance */
};

/* --- the rollout */

struct rollout_lease {
	enum held_state state;
	int64_t epoch;
	uint64_t deadline_usec; /* time until which this holder may act (boot-time clock) */
	struct failure failure;
};

struct rollout {
	const struct phase_row *table; /* `phases`, unless a test replaces it */
	const struct rollout_ops *ops;
	void *userdata;	  /* context for the functions in `ops` */
	const char *self; /* this machine's id; borrowed */
	struct deploy_request *request;
	struct operator_record *signer; /* of the request, or NULL */
	/* The containers of a takeover. */
	enum { ORIGINALS_RUN, ORIGINALS_STOPPING, ORIGINALS_STOPPED, ORIGINALS_RETURNED } originals;
	const char *ns;		   /* borrowed from the request */
	struct manifest *manifest; /* the manifest to deploy; NULL if the rollout only cleans up */
	struct pairs pinned;	   /* stored revision: service → image id */
	char *release_hash;	   /* rollback: hash of the revision's manifest; NULL: not known */
	char *split_hash;	   /* of the stored release that it reuses, or NULL */
	char *release_branch;	   /* of the revision to roll back to, as from head_branch() */
	uint64_t lag_usec;	   /* of this machine's clock behind the store's */
	bool has_lag;		   /* that has been measured */
	int64_t oldest_known;	 /* rollback: a revision whose release is read for earlier ones; 0:
				    none */
	int64_t release_epoch;	 /* rollback: of the deploy that has stored the release */
	struct secret **secrets; /* the sealed secrets that the manifest refers to */
	size_t n_secrets;
	struct deploy *record; /* the current status record */
	uint64_t now_usec;     /* time of the current poll (boot-time clock) */
	uint64_t began_usec, phase_usec;

	enum phase phase;
	bool entered;	/* the phase's start function was called */
	bool stopped;	/* a failpoint holds the rollout before this phase */
	bool repeating; /* a retry in this phase has been reported */
	bool polling;
	bool renewed; /* the lease was renewed: renew the locks */
	bool yielded; /* it ends early in favour of another change, and will be repeated */
	uint64_t earliest_usec; /* it does not ask for the lease before this time; may be 0 */
	char *cancelled;	/* name of the operator who cancelled, or NULL */
	struct rollout_lease lease;
	bool awaits_lease; /* no client could repeat it, so it waits for another holder */

	int64_t generation; /* generation of the store */
	struct ahead *ahead;
	struct store_read read;
	struct store_write write;
	struct head *head; /* the namespace's head as last read or written; NULL: none yet */
	uint64_t sequence; /* log sequence of `head`; 0: none */
	struct head *base; /* the committed state that this deploy starts from; NULL: none */
	uint64_t opened;   /* sequence of our opening entry; 0: not opened */
	struct open_deploy *orphan; /* the open deploy that our opening entry superseded, or NULL */
	struct deploy *previous;    /* record of the deploy that committed `base`, or NULL */
	struct head *origin;	    /* the head of a branch's source, or NULL */
	struct pairs hostnames;	    /* from PHASE_NAMES; see lib/model/rules/hostname.h */
	struct head *pending_head;  /* the head that is being appended */

	struct rpc planning;
	struct plan *plan;
	int plans;	     /* number of plans made so far */
	int openings;	     /* opening entries sent so far */
	int64_t epoch_floor; /* highest epoch reported by a machine; ours must be higher */
	bool remembered;     /* PHASE_LOAD has added the earlier revisions to the head */
	bool fencing;	     /* PHASE_LIST has sent its requests */
	bool reopening;
	/* The deploy has nothing to change and nothing to clean up. */
	bool nothing;
	struct participant **participants; /* sorted by machine */
	size_t n_participants;
	struct candidate **candidates;
	size_t n_candidates;
	uint64_t slack_usec; /* see rpc_set_slack() */
	uint64_t wake_usec;  /* a poll is useful at this time, between two ticks */
	struct run **runs;
	size_t n_runs;
	struct move **moves;
	size_t n_moves;
	int rounds;  /* rounds of PHASE_COPY that have begun */
	int repeats; /* those that followed a pass that ended early */
	/* When the current round began, and how long the previous one took. */
	uint64_t round_usec, previous_round_usec;
	bool freezes;		/* the captures need a freeze */
	uint64_t freeze_usec;	/* its limit */
	uint64_t estimate_usec; /* of the freeze, from the last round that was finished */
	bool overran;		/* the freeze has ended at its limit */
	uint64_t overrun_usec;	/* what it would take or has taken, if that is more; otherwise 0 */
	struct instant instant; /* the current attempt; `limit` is 0 if there is none */
	uint64_t frozen_usec;	/* the sum of the freezes that have ended */
	char *taken;		/* when they were made; RFC 3339 */
	bool copy_ended;	/* agentd has reported the end of a step of a copy */
	int adopted_driver;	/* enum volume_driver of the copy that is adopted */
	int64_t adopted_epoch; /* of the adopted snapshot, if the volume descends from it; else 0 */
	bool gives_way;	       /* a refresh was asked to yield, perhaps too late to cancel it */
	bool adoption_fits;    /* as `fits` in struct volume_order */
	bool adopts_in_place;  /* that copy is a snapshot, which agentd promotes */
	/* When the old instances were drained or frozen, had stopped, and the final pass began. */
	uint64_t paused_usec, sealing_usec, transfer_usec;
	struct leftover *leftovers;
	size_t n_leftovers;
	struct pairs swept;	/* removed instances of earlier deploys: instance → machine */
	char *adopted_contents; /* digest of the bytes that an adoption has copied, or NULL */
	size_t next_volume;	/* index of the volume that the current phase is at */
	size_t next_candidate;	/* likewise */
	size_t next_spare, next_target; /* indexes of the copy that PHASE_SUPPLY is at */
	struct claiming *claiming;
	struct loss_check *loss_check;
	int releases; /* number of release appends that conflicted with another writer */
	/* Expected last sequence for re-appending the committed release; 0: no copy is needed. */
	uint64_t copy_after;
	char **uncommitted;		 /* deploys that are known not to have committed */
	char **maybe_committed;		 /* deploys that may have committed */
	int64_t release, release_number; /* sequence and number of the release, for the next head */

	bool committing; /* the commit was sent to the store at least once */
	bool committed;
	bool relisting;	 /* the clean-up has queried the machines that PHASE_LIST missed */
	bool oom_killed; /* the kernel has killed a process of a container that it has started */
	bool cleaned;	 /* the clean-up has ended; the record lists what was not removed */
	bool unknown;	 /* the commit's outcome is not known */
	bool lost;	 /* lease lost or rollout fenced: stop sending appends and commands */
	/* Why the deploy failed or, after the commit, why its clean-up is pending. */
	struct failure failure;
	char *outcome; /* outcome text for the closing entry */
	struct confirmation *confirmation;
	/* Machines whose gateways and resolvers have not confirmed the commit. Instances on these
	 * machines are not removed. */
	char **omitted;
	struct removal *removal;
	char **unserved; /* routes that a gateway cannot serve */
	bool ended;
};

#endif
