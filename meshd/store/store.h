/* The store's streams and their local mirrors: polls them, checks them against the marker, and
 * changes, copies and measures them.
 *
 * It may use state/, nats/ and lib/. */
#ifndef PLOYZ_MESHD_STORE_H
#define PLOYZ_MESHD_STORE_H

#include "lib/model/cluster/lost.h"
#include "lib/model/cluster/store.h"
#include "lib/ployz.h"
#include "lib/store/cas.h"
#include "lib/store/streams.h"
#include "meshd/nats/nats.h"
#include "meshd/state/state.h"

/* Timeout for connecting as the administrator; the store is on loopback and has just answered. */
#define ADMIN_CONNECT_USEC 500000ull
/* A local mirror that is behind the store and has not advanced for this long is rebuilt. After a
 * link outage a mirror normally reattaches within 17 s. */
#define MIRROR_STALLED_USEC 30000000ull
/* A stream up to this size is rebuilt at once if its mirror is behind and has not attached. */
#define MIRROR_SMALL_BYTES (16ull << 20)
/* The key of `complete_from` in a mirror's metadata. */
#define MIRROR_COMPLETE_FROM "ployz.complete-from"
/* Time limit for writing one of this machine's records. */
#define RECORD_USEC 10000000ull
/* Time limits for store.usage and for each step of store.compact. */
#define USAGE_USEC 15000000ull
#define COMPACT_USEC 30000000ull
#define COMPACT_POLL_USEC 200000ull

/* An entry without its data. */
struct lost_entry {
	int64_t sequence, time_usec;
	char *subject;
};

/* An entry of a local mirror that the store may have lost. */
enum suspect_state {
	SUSPECT_OPEN,	   /* the store has not answered yet */
	SUSPECT_CLEARED,   /* the store has the entry, or may have dropped it on purpose */
	SUSPECT_MISSING,   /* the store must have the entry, and does not return it */
	SUSPECT_DIFFERENT, /* the store has another entry at that sequence */
};
struct suspect {
	enum streams_id stream;
	int64_t generation;
	struct lost_entry entry; /* without a subject, only its time is compared */
	/* The limit of its subject cannot drop the entry before the stream has this sequence; 0:
	 * not known. */
	int64_t kept_until;
	enum suspect_state state;
};
#define SUSPECTS_MAX 32
struct suspects {
	struct suspect *list;
	size_t count;
};

/* --- poll.c: reads the state of the store's streams and the local mirrors */

enum poll_result { POLL_UNANSWERED, POLL_ABSENT, POLL_PRESENT };
struct polled_stream {
	enum poll_result result;
	int64_t generation; /* generation in its metadata; 0: none */
	char *store;	    /* store id in its metadata; NULL: none */
	uint64_t messages, bytes, max_bytes;
	int64_t last_sequence;
	int64_t last_time_usec; /* of the entry at `last_sequence`; 0: there is none */
	int64_t stated_usec;	/* that time according to STREAM.INFO */
	int64_t per_subject;	/* entries kept per subject; 0: no limit */
	int64_t replicas;
	json_t *config;	 /* its whole StreamConfig */
	json_t *cluster; /* its ClusterInfo, or NULL */
	char *leader;	 /* in the store: the machine whose store answers for it, or NULL */
	bool attached;	 /* a mirror has had a consumer since the local bus started */
	bool guarded;	 /* a mirror attaches through attach.c */
	bool continued;	 /* the store is known to have a mirror's last entry */
	/* The first sequence that a mirror has received without a snapshot; 0: not known. */
	int64_t complete_from;
};
struct poll {
	uint64_t began; /* CLOCK_BOOTTIME */
	struct polled_stream store[STREAMS_COUNT];
	/* Only for streams that streams_rows marks as `mirrored`. */
	struct polled_stream mirrors[STREAMS_COUNT];
	/* The store's PLOYZ_INTENT entry at the marker's sequence; 0 if it was dropped or not
	 * read. */
	struct seen marked;
	/* The suspects of the audits, and the last entries of the mirrors that wait to attach. */
	struct suspects suspects;
	bool stores_agree;	   /* more than one store has contradicted this machine */
	struct failure unanswered; /* the error behind a POLL_UNANSWERED result */
};
void poll_free(struct poll *poll);
DEFINE_CLEANUP(struct poll, poll_free);
/* Whether a migration has paused a stream of the store. Accepts NULL. */
bool poll_is_paused(const struct poll *poll);
struct polling;
/* The callback takes ownership of `poll`. Called once, after poll_start has returned, unless
 * cancelled. */
typedef void (*poll_fn)(struct poll *poll, void *userdata);
struct polling *poll_start(struct meshd *meshd, poll_fn fn, void *userdata);
void poll_cancel(struct polling *polling);
/* Schedules the next poll in bootstrap.c to start within `usec`. */
void poll_within(struct meshd *meshd, uint64_t usec);

/* State for detecting a local mirror that is behind and not advancing. */
struct stall {
	int64_t sequence; /* the mirror's last sequence */
	uint64_t since;	  /* CLOCK_BOOTTIME when it stopped advancing; 0: not behind */
};
/* Returns the prefix to which a mirror sends its requests; the caller frees it. */
char *poll_mirror_api(const struct meshd *meshd);

/* --- verdict.c: checks the store against the marker and the local mirrors (pure) */

enum store_state {
	STORE_UNKNOWN,	     /* not polled yet */
	STORE_UNREACHABLE,   /* the store does not answer */
	STORE_UNINITIALISED, /* no streams, no marker, no request to create them */
	STORE_CREATE,	     /* the streams that `init` requested do not exist yet */
	STORE_TAKE,	     /* good, but the marker is missing or has an older generation */
	STORE_GOOD,
	/* Errors: nothing is written to the store until an operator intervenes. */
	STORE_FOREIGN,	/* creation was requested, but another store's streams exist */
	STORE_MISSING,	/* previously seen streams are missing */
	STORE_OTHER,	/* not the store that this machine belongs to */
	STORE_MIXED,	/* its streams have different generations */
	STORE_OLDER,	/* a lower generation than this machine has seen */
	STORE_BEHIND,	/* a stream ends before the last previously seen entry */
	STORE_DIVERGED, /* an entry differs from the one that was seen */
	STORE_DAMAGED,	/* the store does not return an entry that a local mirror has */
};
extern const char *const store_state_names[];
struct store_verdict {
	enum store_state state;
	enum streams_id stream; /* the stream that shows the error */
	int64_t seen, is;	/* generations (OLDER, MIXED) or sequences (BEHIND and later) */
};
bool store_is_error(enum store_state state);
/* Returns the latest store state that this machine has seen: the marker, updated from local mirrors
 * of the same store and generation. Without a marker, the newest mirrors are used. The caller owns
 * the result, which is NULL if nothing has been seen. */
struct marker *store_known(const struct marker *marker, const struct poll *poll);
/* `marker`, `known` and `request` may each be NULL. */
struct store_verdict store_judge(const struct marker *marker, const struct marker *known,
				 const struct init_request *request, const struct poll *poll);
/* Describes how the store contradicts what a machine has seen. `witness` is that machine, or NULL
 * for this one. Returns NULL for other verdicts. The caller frees the result. */
char *store_reason(const struct store_verdict *verdict, const struct marker *known,
		   const struct poll *poll, const char *witness);
/* Returns the next steps after such a verdict; the caller frees them. `damaged` is the machine
 * whose store is damaged, or NULL. `poll` may be NULL. */
char *store_hint(const struct poll *poll, const char *damaged);
/* Builds the error message and hint for a verdict. */
void store_failure(const struct store_verdict *verdict, const struct marker *known,
		   const struct init_request *request, const struct poll *poll,
		   struct failure *ret);
/* Returns the new marker after a verdict of STORE_TAKE or STORE_GOOD; the caller owns it.
 * *ret_changed is set if the marker must be saved. */
struct marker *store_mark(const struct marker *marker, const struct marker *known,
			  const struct init_request *request, const struct poll *poll,
			  const char *now, bool *ret_changed);
/* These functions return the store id and generation to assign to all streams when this store is
 * accepted. The id is borrowed. */
const char *store_accept_id(const struct marker *known, const struct init_request *request,
			    const struct poll *poll);
int64_t store_accept_generation(const struct marker *known, const struct poll *poll);
/* Whether a stream will soon refuse changes: it is nearly full and does not drop old entries. */
bool stream_refuses(enum streams_id id, const struct polled_stream *stream);
/* Whether the stream may have dropped entries of subjects that are below their usual limit. */
bool stream_was_compacted(enum streams_id id, const struct polled_stream *stream);
/* The action to take on a local mirror once the store and marker have been verified. */
enum mirror_step {
	MIRROR_LEAVE,
	MIRROR_CREATE,	/* the mirror is missing; the stream is empty */
	MIRROR_DELETE,	/* the mirror is outdated; the stream is empty */
	MIRROR_UPDATE,	/* the mirror's per-subject limit is wrong */
	MIRROR_REBUILD, /* the mirror of a non-empty stream is missing or must be replaced */
};
enum mirror_step mirror_decide(const struct polled_stream *mirror,
			       const struct polled_stream *stream, const struct marker *marker,
			       int64_t per_subject, bool stalled);
/* Whether the store continues the entries of a local mirror. */
bool mirror_may_attach(const struct store_verdict *verdict, const struct marker *known,
		       const struct poll *poll, enum streams_id id);
/* Tracks a mirror's progress across polls; returns true if it has stalled. */
bool mirror_stalled(struct stall *stall, const struct polled_stream *mirror,
		    const struct polled_stream *stream, uint64_t now);
/* Whether a local mirror was created from another store or generation. */
bool mirror_outdated(const struct polled_stream *mirror, const struct marker *marker);

/* --- account.c: counts the bytes and entries of each namespace (pure) */

struct account;
struct account *account_new(void);
void account_free(struct account *account);
/* Counts one entry of a stream: its subject and the size of its payload. */
void account_entry(struct account *account, const char *subject, int64_t sequence, size_t size);
/* These functions add a namespace's current head or a current route claim to the account. */
void account_head(struct account *account, const struct head *head);
void account_claim(struct account *account, const char *subject, const char *ns);
/* Fills `usage` with the namespaces, sorted by name. */
void account_usage(const struct account *account, struct store_usage *usage);
/* Returns how many entries per subject PLOYZ_MANIFESTS must retain so that every head keeps its
 * manifest (at least 1). */
int64_t account_manifests_kept(const struct account *account);
/* Adds the revisions that an entry of a namespace names: first for its head, after account_head(),
 * and then for each entry that account_unread() returns. */
void account_revisions(struct account *account, const struct head *head, int64_t sequence);
/* Returns the sequence of the next entry of PLOYZ_INTENT that may name one of a namespace's last
 * revisions, or 0. There are such entries only if a head does not list those revisions. */
int64_t account_unread(struct account *account);
/* Returns how many entries per subject the stream of intent or of manifests must retain for the
 * last revisions and the evidence of moves. *ret_subject (borrowed) needs that many; it is set only
 * if the result is above 1. */
int64_t account_needed(const struct account *account, enum streams_id id, const char **ret_subject);
/* Returns the number of entries per subject at which that stream has about half of its size. */
int64_t account_half(const struct account *account, enum streams_id id);

/* --- usage.c: store.usage */

struct usage;
struct accounting;
/* The callback receives either a failure or the account, and takes ownership of the account. Called
 * once unless cancelled. */
typedef void (*accounting_fn)(const struct failure *failure, struct account *account,
			      void *userdata);
struct accounting *accounting_start(struct meshd *meshd, accounting_fn fn, void *userdata);
void accounting_cancel(struct accounting *accounting);
void usage_serve(struct bus_call *call, void *request, void *userdata);
void usage_free(struct meshd *meshd);

/* --- intent.c: `id` fills the wildcard of `subject` */

/* Reads the last entry of a subject, like stream_last(). */
void intent_read(struct meshd *meshd, enum subject_id subject, const char *id, stream_entry_fn fn,
		 void *userdata, struct bus_request **ret);
/* Appends `record` if the subject's last sequence is `expected`, like cas_append(). `nonce` points
 * to the record's nonce field, which is given a new value first. */
[[nodiscard]] struct cas *intent_write(struct meshd *meshd, enum subject_id subject, const char *id,
				       const struct codec_schema *schema, void *record,
				       char **nonce, uint64_t expected, cas_fn fn, void *userdata);

/* --- operations.c: runs several stream changes and waits for all of them */

struct operations;
/* `failure` is the first failure, or NULL. Called once, never before operations_run has
 * returned. */
typedef void (*operations_fn)(const struct failure *failure, void *userdata);
struct operations *operations_new(struct meshd *meshd, operations_fn fn, void *userdata);
/* Queues an operation on a stream of the store or, if `mirror` is set, on its local mirror. Takes
 * ownership of `config`, which is NULL for STREAM_DELETE. */
void operations_add(struct operations *operations, enum stream_verb verb, enum streams_id id,
		    bool mirror, json_t *config);
size_t operations_count(const struct operations *operations);
/* Sends the changes. The callback is called from the loop even if there are none. */
void operations_run(struct operations *operations);
void operations_free(struct operations *operations);
/* Connects to this machine's store as USER_ADMIN or USER_SYSTEM; blocks for at most 1 s. Returns 0,
 * or a negative errno with `failure` set. */
int operations_connect(const struct meshd *meshd, const char *user, struct bus **ret,
		       struct failure *failure);
/* Returns the StreamConfig for a local mirror of the store named in the marker, as a new
 * reference. meshd->poll must be set. */
json_t *operations_mirror_config(const struct meshd *meshd, enum streams_id id);

/* --- snapshot.c: copies a stream to and from a file */

/* Returns a new unnamed file in `directory`, or a negative errno with `failure` set. */
int snapshot_file(const char *directory, struct failure *failure);
/* Decodes a reply from nats-server and returns a new reference, or NULL. `failure` is also set if
 * the server refused the request. */
json_t *snapshot_answer(int error, const struct bus_message *reply, struct failure *failure);
struct snapshot_copy;
/* `state` is the stream's StreamState, borrowed. The callback runs once, from the loop, and may
 * free the copy. */
typedef void (*snapshot_copy_fn)(const struct failure *failure, json_t *state, void *userdata);
/* `fd` is borrowed until the copy is freed. */
[[nodiscard]] struct snapshot_copy *snapshot_save(struct bus *bus, const char *domain,
						  const char *stream, int fd, snapshot_copy_fn fn,
						  void *userdata);
/* Restores the stream described by `config`; the stream must not exist yet. Fails with
 * FAILURE_NOT_READY if the server refuses to start the restore, and with FAILURE_INVALID if the
 * server is too old for the snapshot. */
[[nodiscard]] struct snapshot_copy *snapshot_restore(struct bus *bus, const char *domain,
						     json_t *config, json_t *state, int fd,
						     snapshot_copy_fn fn, void *userdata);
void snapshot_copy_free(struct snapshot_copy *copy);

/* --- lost-compare.c: finds the entries of an outdated mirror that the store lacks (pure) */

struct lost_entries {
	int64_t generation;
	struct lost_entry *list; /* in the order of their sequences */
	size_t count;
	int64_t first; /* for the store: the sequence from which it was read */
};
DEFINE_MODEL(lost_entries);
void lost_entries_clear(struct lost_entries *entries);
/* Keeps the last entry of each subject, for the LOST_KEPT subjects that have changed last. Returns
 * false if the entry is not newer than the one that is kept. */
#define LOST_KEPT 1000
bool lost_entries_keep(struct lost_entries *entries, const struct stream_entry *entry);
/* Adds the records of the lost entries to `report`, and returns the number of those entries. */
size_t lost_compare(const struct lost_entries *mirror, const struct lost_entries *store,
		    struct lost_report *report);

/* --- audit-compare.c: finds the entries of a mirror that the store should have returned (pure) */

void suspects_clear(struct suspects *suspects);
/* Adds a copy, unless the list is full or has that entry. */
void suspects_add(struct suspects *suspects, const struct suspect *suspect);
struct audit_reading {
	enum streams_id stream;
	struct lost_entries mirror, store;
	/* Both lists have all entries from this sequence on, and none of them was compacted; 0:
	 * only the last entry of each subject is required. */
	int64_t complete_from;
};
void audit_compare(const struct audit_reading *reading, struct suspects *suspects);
/* Returns the filters for the stream's entries of the cluster itself, and for the heads and secrets
 * of these namespaces. Returns NULL, for all entries, if `namespaces` is. The caller owns the list.
 */
char **audit_filters(enum streams_id stream, char *const *namespaces);
/* Whether the mirror lacks the last entry of a subject, although it has later entries. */
bool audit_finds_hole(const struct audit_reading *reading);
/* Judges a suspect that the store does not return. `last_of_subject` is the sequence that the store
 * has returned afterwards as the last one of its subject, or 0. */
enum suspect_state suspect_judge(const struct suspect *suspect, const struct polled_stream *stream,
				 int64_t last_of_subject);

/* --- audit.c: compares the entries of the local mirrors with those of the store */

struct audit;
/* `complete` is false if a reading has failed or has exceeded the time limit. The callback runs
 * once, from the loop, and must free the audit. */
typedef void (*audit_fn)(bool complete, void *userdata);
#define AUDIT_SHORT_USEC 1000000ull /* time limit for an audit of the last entries */
/* Adds the suspects to meshd->audits. Without `whole`, only the last entries of the subjects on
 * which a change is based are compared. `namespaces` limits them as in audit_filters(). */
struct audit *audit_start(struct meshd *meshd, bool whole, char *const *namespaces,
			  uint64_t limit_usec, audit_fn fn, void *userdata);
void audit_free(struct audit *audit);
/* The audits in the background. Times are CLOCK_BOOTTIME. */
struct audits {
	struct suspects suspects; /* those that no poll has cleared */
	struct audit *running;
	uint64_t due, ended;
	uint64_t retry_usec;
	unsigned count;		   /* how many have begun */
	unsigned inconclusive;	   /* consecutive ones that have failed, or have named suspects */
	bool holes[STREAMS_COUNT]; /* the local mirror is damaged */
	bool awaited; /* audits_permit() has refused; the store is polled after the audit */
};
/* Call this after each poll and its verdict. `before` is the previous poll, or NULL. */
void audits_polled(struct meshd *meshd, const struct poll *before);
/* Has the next poll start an audit. */
void audits_request(struct meshd *meshd);
/* Whether a local mirror may give up entries, because an audit has just found them in the store. If
 * not, an audit starts, and the store is polled afterwards. */
bool audits_permit(struct meshd *meshd);
void audits_free(struct meshd *meshd);

/* --- attach.c: lets a local mirror attach only to a store that continues its entries */

struct attach {
	struct bus_subscription *subscription;
	struct attach_request *held[STREAMS_COUNT]; /* NULL: the mirror does not wait */
	uint64_t passed[STREAMS_COUNT]; /* CLOCK_BOOTTIME when a request was last passed on */
};
/* Returns 0, or a negative errno after logging the reason. */
int attach_start(struct meshd *meshd);
/* Call this after each poll, when the next one has been scheduled. */
void attach_polled(struct meshd *meshd);
/* Whether a mirror has sent its first request before meshd was connected. nats-server repeats that
 * request only after 40 s. */
bool attach_was_missed(const struct meshd *meshd, enum streams_id id);
void attach_free(struct meshd *meshd);

/* --- tail.c: remembers the last entries of a local mirror */

struct tail {
	struct meshd *meshd;
	enum streams_id id;
	struct lost_entries *entries;
	struct stream_follow *follow; /* NULL: the mirror has not been seen yet */
	struct stream_follow *store;  /* NULL: this machine runs no store */
	uint64_t began;		      /* CLOCK_BOOTTIME when `follow` was created */
	struct timer *save;
};
struct tail *tail_new(struct meshd *meshd, enum streams_id id);
void tail_free(struct tail *tail);
/* Call this after each poll. */
void tail_polled(struct tail *tail, const struct polled_stream *mirror);
/* Whether the mirror has been read, or has had time for that. */
bool tail_is_ready(const struct tail *tail);

/* --- lost.c: reports the entries that a generation has lost, until an operator dismisses them */

struct lost {
	struct lost_report *report;	   /* the contents of lost.json; NULL: none */
	int64_t compared[STREAMS_COUNT];   /* the generation that each mirror was compared with */
	struct tail *tails[STREAMS_COUNT]; /* NULL: the stream is not compared */
	struct lost_reading *reading;	   /* NULL: no comparison is running */
};
/* Returns 0, or a negative errno with `failure` set. */
int lost_load(struct meshd *meshd, struct failure *failure);
void lost_free(struct meshd *meshd);
/* Call this after each poll. */
void lost_polled(struct meshd *meshd);
/* Whether the local mirror may be replaced. If not, it is being compared with the store, which is
 * polled afterwards. */
bool lost_is_settled(struct meshd *meshd, enum streams_id id);
/* An operator has accepted the loss that leads to this generation. */
void lost_accept(struct meshd *meshd, int64_t generation);
void lost_check(const struct meshd *meshd, struct problem_list *list);
/* Answers store.dismiss. */
void lost_serve(struct bus_call *call, void *request, void *userdata);

/* --- rebuild.c: rebuilds a local mirror from a snapshot of the store */

struct rebuilding;
/* Only one rebuild runs at a time; meshd->rebuilding is set until it ends, and the store is then
 * polled. */
void rebuild_start(struct meshd *meshd, enum streams_id id);
bool rebuild_is_of(const struct meshd *meshd, enum streams_id id);
void rebuild_free(struct meshd *meshd);

/* --- lease-copy.c */

struct lease_copy {
	struct bus_request *request; /* the pending request, or NULL */
	bool failed;		     /* the last attempt failed and was logged */
};

/* Creates the local bus's mirror of the lease bucket if it is missing, or deletes an obsolete one.
 * meshd->marker must be set. */
void lease_copy_update(struct meshd *meshd);

/* --- watch.c: reports the results of a poll in the log and the status */
void watch_report(struct meshd *meshd);
json_t *watch_status(const struct meshd *meshd);
/* Returns a static string that describes the current activity. */
const char *watch_step_text(const struct meshd *meshd);
/* Sets `error` and `hint` of a status object, if the failure is set. */
void watch_add_error(json_t *json, const struct failure *failure);

#endif
