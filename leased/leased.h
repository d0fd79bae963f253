/* leased: executes deploys under a lease. The holder of a namespace's lease runs the phases of a
 * rollout and commits it. The folders hold the state and the decision logic; the files at the top
 * serve the requests and perform the I/O. It may use rollout/, phases/ and lib/. */
#ifndef PLOYZ_LEASED_H
#define PLOYZ_LEASED_H

#include <sys/queue.h>

#include "leased/phases/phases.h"

#define RECORDS_KEPT 16 /* finished deploys kept in memory for `deploy attach` */
/* Attempts to write the final record before the outcome is reported; ended.c then keeps trying. */
#define RECORD_TRIES 10
/* How long a deploy waits for meshd's store check; meshd replies within 3 s. */
#define STORE_CHECK_USEC 4000000ull
/* Time limit for looking up a deploy's id in the status stream. */
#define RECOGNISE_USEC (15 * 1000000ull)

struct leased_config {
	struct daemon_config daemon;
};

struct ended;
struct execution;
struct attaching;
struct breaking;
struct policy_write;
struct reattachment;
struct sealing;

struct leased {
	struct daemon *daemon;
	const struct leased_config *config;
	const char *machine;	       /* this machine's id; borrowed from the configuration */
	char *incarnation;	       /* unique id of this leased process, new at each start */
	struct lease_watch *watch;     /* watches the lease bucket */
	struct projection *projection; /* the machine view: the member records in the log */
	struct indexer *indexer;       /* of the deploy records; NULL until a check needs it */
	struct present *present;       /* likewise */
	struct observer *observer;     /* tracks which machines are unreachable from this one */
	struct map members; /* set of the ids of the machines that take part in deploys */
	struct reattachment *reattachment;
	/* Clients on other machines that are following deploys, oldest first. */
	struct reader *readers;
	size_t n_readers;
	LIST_HEAD(, execution) executions;  /* rollouts in progress */
	LIST_HEAD(, attaching) attachings;  /* deploys whose records are being read or resolved */
	LIST_HEAD(, breaking) breakings;    /* leases that are being broken */
	LIST_HEAD(, policy_write) policies; /* policies that are being written */
	LIST_HEAD(, sealing) sealings;	    /* secrets that are being written */
	/* Records of the most recently ended deploys, oldest first. */
	struct ended *ended[RECORDS_KEPT];
	size_t n_ended;
	uint64_t executed; /* number of deploys since the daemon started */
	/* Directory that holds the failpoint files of a test; NULL: none. */
	const char *failpoints;
	sd_event_source *failpoint_watch; /* watches the `failpoints` directory */
};

/* --- leased.c */
struct leased *leased_new(struct daemon *daemon, const struct leased_config *config);
int leased_start(struct leased *leased);
void leased_free(struct leased *leased);
DEFINE_CLEANUP(struct leased, leased_free);

/* --- follow.c: member records, leases and reachability */
/* Returns 0, or a negative errno after logging the reason. */
int leased_follow(struct leased *leased);
/* Stores in *ret the sorted ids of the machines that take part in deploys; the caller frees the
 * list. Returns false if the machine view is not live. */
bool leased_members(const struct leased *leased, char ***ret);
int64_t leased_generation(const struct leased *leased);

/* --- bus.c */

/* Registers the endpoints. Returns 0, or a negative errno after logging the reason. */
int leased_serve(struct leased *leased);
void breakings_free(struct leased *leased);

/* --- reattachment.c */
struct reattachment *reattachment_new(const struct daemon *daemon);
/* Returns whether the bus has just returned. If so, the call is served again a moment later. */
bool reattachment_delays(struct reattachment *reattachment, struct bus_call *call);
void reattachment_free(struct reattachment *reattachment);

/* --- policy.c: writes policies, pauses and the trusted proxies */
void policy_serve(struct bus_call *call, void *request, void *userdata);
void policy_serve_pause(struct bus_call *call, void *request, void *userdata);
void policy_serve_trust(struct bus_call *call, void *request, void *userdata);
void policy_writes_free(struct leased *leased);
/* --- quota.c: checks the storage quota for a namespace's secrets */
struct quota;
/* Called once, after quota_check() has returned. `failure` is NULL if the entry is within the
 * quota. The callback may free the quota. */
typedef void (*quota_fn)(const struct failure *failure, void *userdata);
/* Checks whether the entry `next`, whose encoded length is `size` bytes, fits into the quota.
 * `next` is borrowed only for this call. */
struct quota *quota_check(struct bus *bus, const struct secret *next, size_t size, quota_fn fn,
			  void *userdata);
void quota_free(struct quota *quota);
/* --- reclaim.c: has meshd compact the store */
struct reclaim;
/* Called once, after reclaim_start() has returned; it may free the reclaim. `report` describes the
 * compaction or its failure, and is NULL if none was needed. */
typedef void (*reclaim_fn)(const char *report, void *userdata);
/* Compacts the streams that are nearly full or, with `secrets`, that stream at any size. */
struct reclaim *reclaim_start(struct leased *leased, bool secrets, reclaim_fn fn, void *userdata);
/* Returns the name of a stream that was found nearly full, or NULL. */
const char *reclaim_stream(const struct reclaim *reclaim);
void reclaim_free(struct reclaim *reclaim);
/* --- sealing.c: writes secrets, which arrive sealed */

/* Both handlers take ownership of the call. */
void sealing_set(struct leased *leased, struct bus_call *call);
void sealing_remove(struct leased *leased, struct bus_call *call);
void sealings_free(struct leased *leased);

/* --- failpoint.c: stops a rollout at a phase, for tests */
/* Watches the directory in PLOYZ_FAILPOINT, if the variable is set. Returns 0, or a negative errno
 * after logging the reason. */
int failpoint_start(struct leased *leased);
bool failpoint_is_set(const struct leased *leased, const char *ns, const char *point);

/* --- execution.c: connects one rollout to the bus, the store, the lease and the machine view */
struct execution {
	LIST_ENTRY(execution) entry;
	struct leased *leased;
	struct rollout *rollout;
	uint64_t began_usec; /* start of the execution (boot-time clock) */
	struct held_lease *lease;
	struct bus_request *store_check; /* pending request for meshd's store check */
	struct failure store_error;	 /* set if meshd reports that the store has lost entries */
	/* Subscription to agentd's progress events for this deploy. */
	struct bus_subscription *progress;
	struct timer *tick;
	struct deferred *poll;
	struct record_writer *writer;
	bool reported; /* the deploy's outcome has been reported */
	bool unstored; /* all attempts to write its final record have failed */
	/* Pending writes that close the records of other deploys. */
	LIST_HEAD(, record_closing) closings;
	char **unready_followers; /* of earlier deploys; they are restarted after this one */
	/* May be NULL; called before the execution is freed. */
	void (*done)(struct execution *execution);
};
struct execution *execution_new(struct leased *leased, const struct deploy_request *request);
void execution_free(struct execution *execution);
/* Returns the local execution of this deploy, or NULL. */
struct execution *execution_find(const struct leased *leased, const char *deploy);
/* Returns the record (borrowed) of a deploy that is running here or ended recently, or NULL. */
const struct deploy *execution_record(const struct leased *leased, const char *deploy);

/* --- ended.c: the records of the last deploys */
/* Keeps a copy of the execution's record, and stores it later if the execution could not. */
void ended_add(const struct execution *execution);
/* Returns the record (borrowed), or NULL. */
const struct deploy *ended_find(const struct leased *leased, const char *deploy);
void ended_clear(struct leased *leased);

/* --- execution-store.c: reads and appends of a rollout */
void execution_read_last(struct store_read *read, const char *stream, const char *subject);
void execution_read_at(struct store_read *read, const char *stream, uint64_t sequence);
void execution_read_history(struct store_read *read, const char *subject);
void execution_read_claims(struct store_read *read);
void execution_cancel_read(struct store_read *read);
void execution_append(struct store_write *write, const struct store_append *append);
void execution_cancel_write(struct store_write *write);
/* Extends the deadline of the pending append after a renewal of the lease. */
void execution_extend_write(struct execution *execution);

/* --- record.c: the durable status record, and progress events */
/* Returns NULL if there is no entry, or if it cannot be decoded. The caller owns the record. */
struct deploy *record_decode(const struct stream_entry *entry);
/* Appends the record if the last sequence of its subject is `expected`, or that is STREAM_ANY. */
void record_append(struct leased *leased, const struct deploy *record, uint64_t expected,
		   stream_append_fn fn, void *userdata, struct bus_request **ret);
void record_write(struct execution *execution, bool final);
/* Reports the outcome once the rollout has ended and its record is written. */
void record_report(struct execution *execution);
void record_writer_free(struct record_writer *writer);
/* Marks another deploy's record as ended, unless it has already ended. Failures are not retried. */
void record_close(struct execution *execution, const char *deploy, enum deploy_phase phase,
		  const char *note);
void record_closings_free(struct execution *execution);
void progress_send(struct execution *execution, struct progress *progress);
/* Publishes the final progress event of a deploy, which includes its record. */
void progress_send_end(struct leased *leased, const struct deploy *record, uint64_t elapsed_usec);

/* --- readers.c: forwards progress to clients on other machines */
/* Subscribes the sender of `call` to the deploy's progress events if the sender is on another
 * machine. `ns` is the namespace for which the request was authorised; NULL: every namespace. */
void readers_add(struct leased *leased, const char *deploy, const char *ns,
		 const struct bus_call *call);
/* Sends an event to each remote client that follows the deploy that `record` describes. */
void readers_send(const struct leased *leased, const struct deploy *record,
		  const struct progress *progress);
/* Like readers_send(), and also publishes the shared copy, which has this header. */
#define HEADER_FORWARDED "Ployz-Forwarded"
void readers_publish(const struct leased *leased, const struct deploy *record,
		     const struct progress *progress);
/* Removes the readers of `deploy`, or of all deploys if it is NULL. */
void readers_remove(struct leased *leased, const char *deploy);

/* --- attach.c: reports the record of any deploy, and resolves unknown outcomes */
void attach_serve(struct leased *leased, struct bus_call *call, const struct deploy_ref *ref);
/* Executes the request, unless the status stream already has a record of its deploy. Takes
 * ownership of the call. */
void attach_or_execute(struct leased *leased, struct bus_call *call,
		       const struct deploy_request *request);
void attachings_free(struct leased *leased);

/* --- present.c */

struct present *present_new(struct bus *bus);
/* Returns the namespaces that are not removed, and the sequence of the last head, as a new
 * reference; or NULL if a check should read all namespaces. `present` may be NULL. */
json_t *present_status(struct present *present);
void present_free(struct present *present);

#endif
