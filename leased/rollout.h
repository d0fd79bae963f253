/* The model of one rollout: the state of a deploy and its decision logic. Nothing declared here
 * uses the bus, a clock or a file: side effects go through struct rollout_ops, their results are
 * stored in struct rollout, and the dispatcher (phases.c) then polls the current phase. */
#ifndef PLOYZ_LEASED_ROLLOUT_H
#define PLOYZ_LEASED_ROLLOUT_H

#include "lib/ployz.h"

/* --- limits; all in µs of the boot-time clock */

/* Interval at which a request is repeated until it gets a final answer. */
#define REPEAT_USEC 1000000ull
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
/* Maximum number of plans per rollout: the preview, the first real plan, and up to three more if
 * the reply to a lock request contradicts the plan. */
#define PLAN_ATTEMPTS 5
/* Size limit of an encoded head: a fixed part for the manifest plus an allowance per instance. At
 * this limit, the 256 entries that the log keeps per namespace fill an eighth of PLOYZ_INTENT, or
 * three quarters if the namespace has 2,000 instances. */
#define HEAD_BYTES_MAX (128 * 1024)
#define HEAD_BYTES_SLOT 320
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

/* --- one request to another daemon */

enum rpc_state { RPC_IDLE, RPC_WAITING, RPC_ANSWERED, RPC_FAILED };
struct rpc {
	struct rollout *rollout;
	enum rpc_state state;
	enum subject_id subject;
	char *machine;
	struct failure failure; /* set in RPC_FAILED */
	void *answer;		/* set in RPC_ANSWERED; its type is the subject's reply schema */
	uint64_t sent_usec;	/* when the last request was sent (boot-time clock) */
	/* When the last answer arrived (boot-time clock); until the first answer, when the first
	 * request was sent. */
	uint64_t answered_usec;
	void *handle; /* private to the ops that send the request */
};
enum rpc_verdict { VERDICT_PENDING, VERDICT_ANSWER, VERDICT_ERROR };

/* --- one read from the leader, and one compare-and-set write */

struct store_entry {
	char *subject;
	uint64_t sequence;
	char *text;
	size_t size;
};
struct store_read {
	struct rollout *rollout;
	enum rpc_state state;
	struct failure failure;
	struct store_entry *entries; /* empty if the subject has no entries */
	size_t n_entries;
	void *handle;
};
enum write_state {
	WRITE_IDLE,
	WRITE_WAITING,
	WRITE_DONE,
	WRITE_SUPERSEDED, /* stored, but another writer has appended since */
	WRITE_CONFLICT,	  /* not stored: another writer appended first */
	WRITE_REFUSED,	  /* not stored: the store refused it */
	WRITE_UNKNOWN,	  /* may have been stored, or may be stored later */
};
struct store_write {
	struct rollout *rollout;
	enum write_state state;
	uint64_t sequence;
	struct failure failure;
	void *handle;
};
struct store_append {
	const char *stream;
	const char *subject;
	const char *text;
	const char *nonce;
	uint64_t expected;
	bool eager; /* fail at once if the store's disk is full */
};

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
	PHASE_SECRETS,	/* read the sealed secrets that the manifest names */
	PHASE_PREVIEW,	/* preliminary plan; ends the rollout if nothing changes */
	PHASE_OPEN,	/* append the opening entry, which fences earlier holders */
	PHASE_LIST,	/* fence every reachable machine and list its instances */
	PHASE_SWEEP,	/* remove candidates that were never committed */
	PHASE_PLAN,	/* request the final plan */
	PHASE_LOCK,	/* take the participants' locks, all or none */
	PHASE_CLAIM,	/* claim the routes */
	PHASE_PREPARE,	/* fetch the images */
	PHASE_VOLUMES,	/* record the machines of the new volumes */
	PHASE_START,	/* run pre_deploy and start candidates, in depends_on order */
	PHASE_MANIFEST, /* store the release that the commit refers to */
	PHASE_QUERY,	/* check every candidate once more */
	PHASE_COMMIT,
	PHASE_CONFIRM, /* wait until gateways and resolvers have applied the commit */
	PHASE_CLEAN,   /* drain and remove the instances that the commit replaced */
	PHASE_ABORT,   /* without a commit: remove the candidates */
	PHASE_RESUME,  /* resume the instances that were stopped for the candidates */
	PHASE_CLOSE,   /* append the entry that closes an uncommitted deploy */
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
	CANDIDATE_STARTING,
	CANDIDATE_READY,
};
struct candidate {
	struct rollout *rollout;
	const struct plan_slot *slot;  /* points into rollout->plan */
	const struct service *service; /* points into the manifest; NULL if the slot is removed */
	/* enum slot_action; becomes SLOT_KEEP if the image turns out to be unchanged. */
	int action;
	char *instance; /* id of the new or kept instance */
	char *digest, *hash, *address;
	char *reference; /* registry reference of its image (NAME@DIGEST), or NULL */
	enum candidate_state state;
	struct rpc rpc;	     /* request about the candidate or its old instance */
	bool repoll;	     /* a progress event arrived, so the request must be repeated */
	bool old_runs;	     /* the old instance was running when its machine was locked */
	bool prepared;	     /* the image is present on the candidate's machine */
	bool started;	     /* a start request was sent, so the instance may exist */
	int64_t facts;	     /* sequence of the candidate's `ready` fact */
	uint64_t start_usec; /* when the start was requested (boot-time clock) */
	uint64_t old_usec;   /* when the drain or stop of the old instance was first requested */
	bool old_stopped;    /* a command to drain or stop the old instance may have been sent */
	bool resumed;	     /* the old instance was resumed */
	bool ran;	     /* agentd has reported that the new instance's process was started */
	enum effect_result resumption; /* result of resuming the old instance */
	struct draining *draining;
};
/* State of a service's pre_deploy command. */
enum run_state { RUN_WAITING, RUN_RUNNING, RUN_DONE };
struct run {
	const struct candidate *where;
	enum run_state state;
	bool sent;   /* a request was sent, so the command may have run */
	bool exited; /* agentd has reported the command's exit */
	enum effect_result result;
	struct rpc rpc;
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
};
/* An instance that is not in the head but may have been part of an earlier revision. */
struct leftover {
	char *machine, *instance;
	char *service; /* NULL: not known */
	int64_t slot;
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
	const char *ns;		   /* borrowed from the request */
	struct manifest *manifest; /* the manifest to deploy; NULL if the rollout only cleans up */
	struct pairs pinned;	   /* rollback: service → image id */
	char *release_hash;	   /* rollback: hash of the revision's manifest; NULL: not known */
	struct secret **secrets;   /* the sealed secrets that the manifest refers to */
	size_t n_secrets;
	struct deploy *record; /* the current status record */
	uint64_t now_usec;     /* time of the current poll (boot-time clock) */
	uint64_t began_usec, phase_usec;

	enum phase phase;
	bool entered;	/* the phase's start function was called */
	bool stopped;	/* a failpoint holds the rollout before this phase */
	bool repeating; /* a retry in this phase has been reported */
	bool polling;
	bool renewed;	 /* the lease was renewed: renew the locks */
	char *cancelled; /* name of the operator who cancelled, or NULL */
	struct rollout_lease lease;

	int64_t generation; /* generation of the store */
	struct store_read read;
	struct store_write write;
	struct head *head; /* the namespace's head as last read or written; NULL: none yet */
	uint64_t sequence; /* log sequence of `head`; 0: none */
	struct head *base; /* the committed state that this deploy starts from; NULL: none */
	uint64_t opened;   /* sequence of our opening entry; 0: not opened */
	struct open_deploy *orphan; /* the open deploy that our opening entry superseded, or NULL */
	struct deploy *previous;    /* record of the deploy that committed `base`, or NULL */
	struct head *pending_head;  /* the head that is being appended */

	struct rpc planning;
	struct plan *plan;
	int plans;	     /* number of plans made so far */
	int openings;	     /* opening entries sent so far */
	int64_t epoch_floor; /* highest epoch reported by a machine; ours must be higher */
	bool fencing;	     /* PHASE_LIST has sent its requests */
	bool reopening;
	/* The deploy has nothing to change and nothing to clean up. */
	bool nothing;
	struct participant **participants; /* sorted by machine */
	size_t n_participants;
	struct candidate **candidates;
	size_t n_candidates;
	struct run **runs;
	size_t n_runs;
	struct leftover *leftovers;
	size_t n_leftovers;
	struct pairs swept; /* removed instances of earlier deploys: instance → machine */
	struct claiming *claiming;
	int releases; /* number of release appends that conflicted with another writer */
	/* Expected last sequence for re-appending the committed release; 0: no copy is needed. */
	uint64_t copy_after;
	char **uncommitted;		 /* deploys that are known not to have committed */
	char **maybe_committed;		 /* deploys that may have committed */
	int64_t release, release_number; /* sequence and number of the release, for the next head */

	bool committing; /* the commit was sent to the store at least once */
	bool committed;
	bool relisting; /* the clean-up has queried the machines that PHASE_LIST missed */
	bool cleaned;	/* the clean-up has ended; the record lists what was not removed */
	bool unknown;	/* the commit's outcome is not known */
	bool lost;	/* lease lost or rollout fenced: stop sending appends and commands */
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

/* --- lifetime.c */
struct rollout *rollout_new(const struct rollout_ops *ops, void *userdata, const char *self,
			    const struct deploy_request *request);
void rollout_free(struct rollout *rollout);

/* --- rollout.c: the model */
/* The namespace of a request; borrowed. */
const char *request_namespace(const struct deploy_request *request);
/* Records the first failure; later ones become progress notes. Returns PHASE_FAILED. */
enum phase_result rollout_fail(struct rollout *rollout, const struct failure *failure);
enum phase_result rollout_failf(struct rollout *rollout, enum failure_code code, const char *hint,
				const char *format, ...) _printf_(4, 5);
/* Like rollout_fail(), for a failure that ends the rollout at once. Returns PHASE_LOST. */
enum phase_result rollout_lose(struct rollout *rollout, const struct failure *failure);
/* Like rollout_lose(), for a rollout that another deploy has superseded. */
enum phase_result rollout_fenced(struct rollout *rollout, const char *why);
/* Records that this deploy takes over the pending clean-up of the previous deploy. Call it before
 * the commit, because the holder may crash immediately after committing. */
void rollout_supersede(struct rollout *rollout);
/* Records that the commit was acknowledged. */
void rollout_committed(struct rollout *rollout);
/* Maps an rpc whose verdict is VERDICT_ERROR to a phase result: PHASE_LOST if the error is FENCED,
 * otherwise PHASE_FAILED. */
enum phase_result rollout_rpc_error(struct rollout *rollout, const struct rpc *rpc);
/* Whether the current phase may retry its request after this failure. The first retry is
 * reported. */
bool rollout_may_retry(struct rollout *rollout, const struct failure *failure);
/* Returns PHASE_WAIT if the request may be retried, otherwise PHASE_FAILED with this failure. */
enum phase_result rollout_retry(struct rollout *rollout, const struct failure *failure);
/* Polls the pending rollout->read and returns PHASE_DONE when it has an answer. After a transient
 * failure the read becomes idle, and the next poll sends it again. */
enum phase_result rollout_poll_read(struct rollout *rollout);
void rollout_note(struct rollout *rollout, const char *format, ...) _printf_(2, 3);
/* Sets and reports the record's phase. */
void rollout_phase(struct rollout *rollout, enum deploy_phase phase, const char *note);
void rollout_slot(struct rollout *rollout, const struct candidate *candidate,
		  enum progress_state state, const char *message);
void rollout_command(const struct rollout *rollout, struct agent_command *ret);
/* Adds the machine unless it is already a participant; the list stays sorted. */
void rollout_add_participant(struct rollout *rollout, const char *machine);
struct participant *rollout_participant(const struct rollout *rollout, const char *machine);
/* Returns the drain time in µs for an instance of this service, which is the service's stop_grace
 * in `base`. */
uint64_t rollout_grace(const struct rollout *rollout, const char *service);
/* Sets the record's final phase and failure. */
void rollout_conclude(struct rollout *rollout);
/* The watermark that every gateway and resolver must have applied before replaced instances are
 * removed. */
struct watermark rollout_watermark(const struct rollout *rollout);
/* Whether a failpoint stops the rollout at this point; a stop is reported once. */
bool rollout_is_stopped(struct rollout *rollout, const char *point);
/* Whether all dependencies of the candidate's service are ready. */
bool rollout_may_start(const struct rollout *rollout, const struct candidate *candidate);

/* --- phases.c: the table and the dispatcher */
extern const struct phase_row phases[PHASE_COUNT];
/* Polls the current phase and performs the resulting transitions. */
void rollout_poll(struct rollout *rollout, uint64_t now_usec);
/* Makes the rollout fail at the next poll. Returns -EALREADY once PHASE_COMMIT has been reached. */
int rollout_cancel(struct rollout *rollout, const char *operator_);
/* Handles a progress event from agentd by polling the affected instance again. */
void rollout_on_progress(struct rollout *rollout, const struct progress *progress);
/* Records a change in the lease's state; `epoch` and `deadline_usec` are valid only while the lease
 * is held. */
void rollout_lease(struct rollout *rollout, enum held_state state, int64_t epoch,
		   uint64_t deadline_usec, const struct failure *failure);

/* --- rpc.c */
void rpc_ask(struct rollout *rollout, struct rpc *rpc, enum subject_id subject, const char *machine,
	     const void *request, uint64_t timeout_usec);
/* Exactly one of `failure` and `answer` is set. `failure` is borrowed; the rpc takes ownership of
 * `answer`. */
void rpc_answer(struct rpc *rpc, const struct failure *failure, void *answer);
/* Cancels the request, frees its answer and resets its state to RPC_IDLE. */
void rpc_clear(struct rpc *rpc);
/* Whether the request should be sent now: true if it is idle, or if it has completed and
 * REPEAT_USEC has passed since it was sent. `immediately` skips that delay. */
bool rpc_is_due(const struct rpc *rpc, uint64_t now_usec, bool immediately);
/* Whether the caller must keep waiting for the answer to an optional request. The request fails
 * after UNREACHED_USEC if its machine is unreachable from this one. */
bool rpc_await(struct rpc *rpc);
/* Classifies the request's result. An unanswered request is VERDICT_PENDING until `limit_usec` has
 * passed without an answer. */
enum rpc_verdict rpc_verdict(const struct rpc *rpc, uint64_t now_usec, uint64_t limit_usec);

/* --- store.c: the rollout's reads from and writes to the store */
void read_done(struct store_read *read, const struct failure *failure);
struct store_entry *read_add(struct store_read *read, const char *subject, uint64_t sequence,
			     const char *text, size_t size);
void read_clear(struct store_read *read);
void write_done(struct store_write *write, enum write_state state, uint64_t sequence,
		const struct failure *failure);
void write_clear(struct store_write *write);
/* Appends the head by compare-and-set on rollout->sequence. */
void rollout_append_head(struct rollout *rollout, const struct head *head, bool eager);
/* Decodes the head in an entry. Returns NULL and sets `failure` on error. */
struct head *entry_head(const struct store_entry *entry, struct failure *failure);

/* --- heads.c: builds the next entries of a namespace's log */

/* The caller owns the returned heads. */
struct head *head_opened(const struct rollout *rollout, const struct head *before,
			 uint64_t sequence, const char *now, const char *nonce);
struct head *head_closed(const struct head *opened, const char *outcome, const char *now,
			 const char *nonce);
/* Returns the open head with the plan's new volumes, which are marked as uncommitted. */
struct head *head_with_volumes(const struct rollout *rollout, const char *now, const char *nonce);
struct head *head_next(const struct rollout *rollout, const char *now, const char *nonce);
/* Returns the largest encoded size that the result of head_next() can reach once all candidates are
 * ready. Stores the size limit in *ret_limit. */
size_t head_size(struct rollout *rollout, size_t *ret_limit);

/* --- effects.c: what a deploy leaves changed if it does not commit */
/* Replaces the record's effects when it enters `phase`. In DEPLOY_STARTING they are the possible
 * effects of the plan, because the holder may exit before it stores another record. */
void effects_update(struct rollout *rollout, enum deploy_phase phase);

/* --- phase-volumes.c */
enum volume_use {
	VOLUME_UNUSED,	  /* no slot of the plan mounts the volume on this machine */
	VOLUME_PLANNED,	  /* no container that mounts it has been requested */
	VOLUME_REQUESTED, /* a container that mounts it may exist */
	VOLUME_MOUNTED,	  /* a container that mounts it has run */
};
enum volume_use volumes_use(const struct rollout *rollout, const char *volume, const char *machine);
/* Removes from `head` the volumes that this deploy recorded and cannot have created. */
void volumes_drop_unused(const struct rollout *rollout, struct head *head);

/* --- records.c: interprets the records of other deploys */
/* Returns 0 if the deploy belongs to `ns` or `ns` is NULL; otherwise sets `failure` and returns a
 * negative errno. */
int record_check_namespace(const struct deploy *record, const char *ns, struct failure *failure);
/* Sets the record's outcome from `next`, the first entry of its namespace after record->opened.
 * Returns false if `next` is NULL, because the outcome is then undecided. */
bool record_resolve(struct deploy *record, const struct head *next, uint64_t sequence);
/* Marks the record as failed because the deploy wrote no entry to its namespace's log. */
void record_unopened(struct deploy *record);
/* Whether the record shows that the deploy may have committed and has not finished its clean-up. */
bool record_is_pending(const struct deploy *record);
/* Whether the deploy is known not to have committed. */
bool record_is_void(const struct deploy *record);

/* --- planning.c: requests plans from placerd and derives the work from them */
void planning_ask(struct rollout *rollout, bool preview);
enum phase_result planning_poll(struct rollout *rollout);
/* Discards the plan and requests a new one based on the deploy's opening entry. */
void planning_restart(struct rollout *rollout);
/* Checks whether rollout->plan may be executed and, if so, calls planning_take(). */
enum phase_result planning_check(struct rollout *rollout);
/* Creates the candidates, runs and participants for rollout->plan. */
void planning_take(struct rollout *rollout);
/* Frees the candidates and runs. */
void planning_clear(struct rollout *rollout);

/* --- opening.c: raises the epoch above every known one, then appends the opening entry */
enum phase_result opening_poll(struct rollout *rollout);
/* Makes the last entry of the namespace the rollout's starting point. Returns PHASE_FAILED if the
 * entry cannot be decoded or the approved plan is based on a different entry. */
enum phase_result opening_take(struct rollout *rollout, const struct store_read *read);

/* --- participants.c: locks */
void participants_ask(struct rollout *rollout, struct participant *participant, struct rpc *rpc);
/* Returns the resources to reserve for the candidates on a machine; the caller owns the result. */
struct reservation *participants_reserve(const struct rollout *rollout, const char *machine);
/* Called whenever the lease is renewed. Returns PHASE_LOST if a participant has fenced this
 * rollout. */
enum phase_result participants_renew(struct rollout *rollout);
/* Whether every needed lock has been acknowledged recently enough to still be valid. If not,
 * *ret_machine names a machine whose lock may have expired. */
bool participants_are_locked(const struct rollout *rollout, const char **ret_machine);

/* --- candidate.c */
void candidate_free(struct candidate *candidate);
enum phase_result candidate_poll(struct rollout *rollout, struct candidate *candidate);
/* Whether the old instance is stopped before the candidate starts. */
bool candidate_stops_first(const struct candidate *candidate);
const char *candidate_old_machine(const struct candidate *candidate);
/* Sends a drain, stop or resume request for the instance that the candidate replaces. */
void candidate_ask_old(struct rollout *rollout, struct candidate *candidate,
		       enum subject_id subject);
/* Returns how long the candidate may take to become ready after it is started, in µs. */
uint64_t candidate_ready_usec(const struct candidate *candidate);

/* --- run.c: pre_deploy */
void run_free(struct run *run);
enum phase_result run_poll(struct rollout *rollout, struct run *run);
struct run *run_of(const struct rollout *rollout, const char *service);
/* Returns the volumes that a service mounts, for a request to agentd. The caller frees the array;
 * its items are borrowed. *ret_new receives the names of the volumes that may be created on
 * `machine`; the caller frees that list too. */
struct volume *volumes_of(const struct rollout *rollout, const struct service *service,
			  const char *machine, size_t *ret_count, char ***ret_new);

/* --- secrets.c: the sealed secrets that the manifest refers to */
void secrets_clear(struct rollout *rollout);
/* Returns the secrets that a service refers to, with their decryption keys sealed to `machine`, for
 * a request to agentd. The caller frees the array; its items are borrowed. */
struct sealed *secrets_of(const struct rollout *rollout, const struct service *service,
			  const char *machine, size_t *ret_count);
/* Checks that every machine on which the plan starts an instance can decrypt that instance's
 * secrets. Returns PHASE_DONE or PHASE_FAILED. */
enum phase_result secrets_check(struct rollout *rollout);

/* --- logins.c */
/* Reads the credentials for each registry that the plan pulls from. Call it again while it returns
 * PHASE_WAIT. */
enum phase_result logins_read(struct rollout *rollout);
/* Returns the borrowed secret for the registry of the service's image, or NULL if there is none. */
const struct secret *logins_get(const struct rollout *rollout, const struct service *service);

/* --- reaching.c: finds machines unreachable from the holder and from those being cleaned up */
struct reaching;
struct reaching *reaching_new(struct rollout *rollout);
/* Every REPEAT_USEC, requests the peer lists of the holder's machine and of the machines that have
 * instances to remove. */
void reaching_poll(struct reaching *reaching);
/* Whether `machine` has been unreachable for OMIT_USEC from the holder and from every machine that
 * has an instance to remove. The machines in `unresponsive` are ignored, because their instances
 * are not removed. */
bool reaching_may_omit(const struct reaching *reaching, const char *machine,
		       char *const *unresponsive);
void reaching_free(struct reaching *reaching);

/* --- confirmation.c: waits until gateways and resolvers have applied a watermark */

/* Machines that cannot send traffic are skipped and listed in rollout->omitted. */
struct confirmation;
/* Starts collecting confirmations from all current machines. Returns NULL if the machine view is
 * not live. */
struct confirmation *confirmation_new(struct rollout *rollout, const struct watermark *wanted);
/* Returns PHASE_FAILED after CONFIRM_USEC; the failure names a daemon that has not confirmed. */
enum phase_result confirmation_poll(struct confirmation *confirmation);
void confirmation_free(struct confirmation *confirmation);

/* --- draining.c: waits until an instance has no connections or its grace period is over */
struct draining;
struct draining *draining_new(struct rollout *rollout, char *const *instances,
			      const struct watermark *wanted, uint64_t grace_usec);
/* Returns PHASE_WAIT or PHASE_DONE; draining never fails. */
enum phase_result draining_poll(struct draining *draining);
void draining_free(struct draining *draining);

/* --- cleaning.c: lists instances replaced by the commit or left behind by earlier deploys */
struct cleaning_target {
	const char *machine, *instance;
	const char *service; /* NULL: not known */
	int64_t slot;
	uint64_t grace_usec, drain_usec;
};
/* The caller frees the list; its items are borrowed. */
struct cleaning_target *cleaning_targets(const struct rollout *rollout, size_t *ret_count);
/* Appends all instances that are due for removal to the record's `left` list. */
void cleaning_left(struct rollout *rollout, const char *reason);
/* Like cleaning_left(), but only for the machines in rollout->omitted. Also appends any instances
 * on those machines that the commit dropped from the head. Returns the number of instances
 * appended. */
size_t cleaning_left_omitted(struct rollout *rollout, const char *reason);

/* --- removal.c: drains instances, then has agentd remove them */
struct removal;
struct removal *removal_new(struct rollout *rollout);
/* `drain_usec` is how long the instance's connections may continue; 0 skips the drain. A
 * `grace_usec` of UINT64_MAX selects the service's stop_grace. */
void removal_add(struct removal *removal, const char *machine, const char *instance,
		 uint64_t grace_usec, uint64_t drain_usec);
/* Returns PHASE_FAILED at the deadline; `ret` then names the remaining instances and the reason. */
enum phase_result removal_poll(struct removal *removal, struct failure *ret);
void removal_on_progress(struct removal *removal, const char *instance);
/* Adds the instances that have not been removed to the record's `left` list. */
void removal_left(const struct removal *removal, struct deploy *record);
void removal_free(struct removal *removal);

/* --- claiming.c: reads all claims, writes the missing ones, and verifies them */
struct claiming;
struct claiming *claiming_new(struct rollout *rollout);
enum phase_result claiming_poll(struct claiming *claiming);
void claiming_free(struct claiming *claiming);

/* --- phase-*.c: phase_NAME_start() and phase_NAME_poll() for each row of the table */
#define PHASE(name)                                              \
	enum phase_result name##_start(struct rollout *rollout); \
	enum phase_result name##_poll(struct rollout *rollout)
PHASE(phase_lease);
PHASE(phase_head);
PHASE(phase_load);
PHASE(phase_secrets);
PHASE(phase_preview);
PHASE(phase_open);
PHASE(phase_list);
PHASE(phase_sweep);
PHASE(phase_plan);
PHASE(phase_lock);
PHASE(phase_claim);
PHASE(phase_prepare);
PHASE(phase_volumes);
PHASE(phase_start);
PHASE(phase_manifest);
PHASE(phase_query);
PHASE(phase_commit);
PHASE(phase_confirm);
PHASE(phase_clean);
PHASE(phase_abort);
PHASE(phase_resume);
PHASE(phase_close);
PHASE(phase_unlock);
PHASE(phase_release);
PHASE(phase_end);
#undef PHASE

#endif
