/* Streams: non-blocking requests to JetStream's wire API (nats-server 2.10: $JS.API.…, ADR-1 and
 * ADR-17). `domain` is STORE_DOMAIN or a machine's id. */
#ifndef PLOYZ_STREAM_H
#define PLOYZ_STREAM_H

#include "lib/bus/bus.h"
#include "lib/store/stream-seen.h"

/* JetStream's error codes that this library distinguishes (server/errors.json). */
#define JS_ERR_WRONG_LAST_SEQUENCE 10071
#define JS_ERR_WRONG_LAST_SEQUENCE_CONSTANT 10164
#define JS_ERR_UNAVAILABLE 10008
#define JS_ERR_STREAM_OFFLINE 10118
#define JS_ERR_NO_MESSAGE 10037
#define JS_ERR_STREAM_NOT_FOUND 10059
#define JS_ERR_STORE_FAILED 10077
#define JS_ERR_ENTRY_TOO_LARGE 10054

enum stream_outcome {
	STREAM_DONE,	 /* stored at `sequence` */
	STREAM_CONFLICT, /* not stored: another writer appended first; do not retry */
	/* No answer, or an inconclusive one (FAILURE_REFUSED with the store's reason, such as a
	 * full disk). Read the subject back to determine whether the entry was stored. */
	STREAM_UNKNOWN,
	STREAM_REFUSED, /* not stored: `failure` has the reason (full, too large …) */
};
typedef void (*stream_append_fn)(enum stream_outcome outcome, uint64_t sequence,
				 const struct failure *failure, void *userdata);
#define STREAM_ANY UINT64_MAX
struct stream_append {
	const char *subject;
	const void *data;
	size_t size;
	/* The subject's last sequence, as read by the writer. 0: none; STREAM_ANY: no condition. */
	uint64_t expected;
	uint64_t timeout_usec; /* 0: 5 s */
};
/* Appends to the store. `fn` is called once; *ret (may be NULL) can be passed to
 * bus_request_cancel(). */
void stream_append(struct bus *bus, const struct stream_append *append, stream_append_fn fn,
		   void *userdata, struct bus_request **ret);

struct stream_entry {
	const char *subject;
	uint64_t sequence;
	uint64_t time_usec; /* when the entry was stored, CLOCK_REALTIME */
	const char *data;   /* NUL-terminated; `size` excludes the NUL */
	size_t size;
};
/* Reads the last entry that matches a subject or filter from the stream's leader. If both `entry`
 * and `failure` are NULL, no entry matches. Another writer may append at any time, so only a
 * compare-and-set write is conclusive. */
typedef void (*stream_entry_fn)(const struct failure *failure, const struct stream_entry *entry,
				void *userdata);
void stream_last(struct bus *bus, const char *domain, const char *stream, const char *filter,
		 uint64_t timeout_usec, stream_entry_fn fn, void *userdata,
		 struct bus_request **ret);
/* Like stream_last(), for the first matching entry at or after `sequence`. */
void stream_next(struct bus *bus, const char *domain, const char *stream, const char *filter,
		 uint64_t sequence, uint64_t timeout_usec, stream_entry_fn fn, void *userdata,
		 struct bus_request **ret);

/* Reads the entry at a sequence from the stream's leader. If both `entry` and `failure` are NULL,
 * the stream has no such entry. */
void stream_at(struct bus *bus, const char *domain, const char *stream, uint64_t sequence,
	       uint64_t timeout_usec, stream_entry_fn fn, void *userdata, struct bus_request **ret);

typedef void (*stream_done_fn)(const struct failure *failure, void *userdata);
/* Creates, updates or deletes a stream; `config` is the complete StreamConfig (NULL for
 * STREAM_DELETE). STREAM_CREATE fails if the stream already exists with a different configuration.
 * *ret (may be NULL) can be used to cancel the request. */
enum stream_verb { STREAM_CREATE, STREAM_UPDATE, STREAM_DELETE };
void stream_manage(struct bus *bus, const char *domain, enum stream_verb verb, const char *stream,
		   const json_t *config, stream_done_fn fn, void *userdata,
		   struct bus_request **ret);
/* Whether an answer to STREAM.INFO comes from a replica without a leader; such a replica may be out
 * of date. */
bool stream_is_leaderless(const json_t *info);
/* Requests STREAM.INFO from the leader; `info` is borrowed. */
typedef void (*stream_info_fn)(const struct failure *failure, const json_t *info, void *userdata);
void stream_info(struct bus *bus, const char *domain, const char *stream, uint64_t timeout_usec,
		 stream_info_fn fn, void *userdata, struct bus_request **ret);
/* Like stream_info(), and includes `state.subjects`, the number of entries per subject for one page
 * of at most 100,000 subjects, after skipping `offset` of them. `total` is the number of all
 * subjects. */
void stream_info_subjects(struct bus *bus, const char *domain, const char *stream, size_t offset,
			  uint64_t timeout_usec, stream_info_fn fn, void *userdata,
			  struct bus_request **ret);

/* The strings are borrowed, and are all NULL if the server did not answer. */
struct server_health {
	const char *name, *version;
	const char *error; /* NULL if the server is healthy */
	const char *tag;   /* the first in its configuration, or NULL */
};
/* Requests the health of the server that holds a domain's streams; `failure` is set if it did not
 * answer. After a failed write, nats-server 2.14 and later neither stores nor answers appends, and
 * reports the reason here. */
typedef void (*stream_health_fn)(const struct failure *failure, const struct server_health *health,
				 void *userdata);
void stream_health(struct bus *bus, const char *domain, uint64_t timeout_usec, stream_health_fn fn,
		   void *userdata, struct bus_request **ret);
/* Like stream_health(), for the named server; if `server` is NULL, the first answer is used. */
void stream_health_of(struct bus *bus, const char *domain, const char *server,
		      uint64_t timeout_usec, stream_health_fn fn, void *userdata,
		      struct bus_request **ret);
/* Whether a server's error text indicates a full disk; if so, `failure` is set to a message for the
 * operator. `failure` and `server` may be NULL. */
bool stream_disk_full(const char *message, const char *server, struct failure *failure);

/* Follows a stream in order and without gaps, using an ephemeral push consumer with heartbeats.
 * After a missed heartbeat, a missed delivery or a reconnect, a new consumer resumes after the last
 * sequence.
 *
 * The follower is live once it has caught up with the leader's last matching entry; this is checked
 * because a consumer may be on a lagging replica. The check is repeated every 30 s.
 *
 * A stream that was re-created, has lost entries or has a lower store generation is rejected
 * (`lost` gives the reason) until its generation exceeds the last known generation. */
struct stream_follow;
enum stream_from {
	STREAM_FROM_LAST_PER_SUBJECT, /* the last entry of each subject, then new entries */
	STREAM_FROM_ALL,	      /* all retained entries, then new entries */
	STREAM_FROM_NEW,	      /* only entries appended after the first attachment */
	STREAM_FROM_SEQUENCE,	      /* entries starting at `sequence` */
};
struct stream_follow_ops {
	/* Delivers each entry once, in order. */
	void (*entry)(const struct stream_entry *entry, void *userdata);
	/* All entries up to `sequence`, the leader's last sequence at the time of attaching, have
	 * been delivered. Called after each attachment. May free the follower. */
	void (*live)(uint64_t sequence, void *userdata);
	/* Like `live`, but called after a later check; the entries up to `sequence` may have
	 * matched no filter. May be NULL. May free the follower. */
	void (*reached)(uint64_t sequence, void *userdata);
	/* Delivery restarts from the beginning, because the generation is higher or (with
	 * STREAM_FROM_LAST_PER_SUBJECT) the last delivered entry was dropped. May be NULL. */
	void (*restart)(void *userdata);
	/* Called when the follower is detached or cannot attach. It retries automatically (0.1 s,
	 * 0.2 s, … 2 s). May be NULL. */
	void (*lost)(const struct failure *why, void *userdata);
};
struct stream_follow_options {
	const char *domain;
	const char *stream;
	/* NULL-terminated, and must not overlap; NULL: all subjects. */
	const char *const *filters;
	enum stream_from from;
	uint64_t sequence;
	uint64_t heartbeat_usec; /* 0: 5 s */
	/* End after the first `lost` or `live`; retry only if the replica is lagging. */
	bool once;
	/* For a reader that a command waits for: the first attachment takes one round trip instead
	 * of two, and always has flow control. `live` then gets the last matching sequence. It is
	 * ignored with `seen` or STREAM_FROM_NEW. */
	bool eager;
	bool headers_only;		/* entries have empty `data`; `size` is the stored size */
	const struct stream_seen *seen; /* previously seen state, or NULL; copied */
};
struct stream_follow *stream_follow_new(struct bus *bus,
					const struct stream_follow_options *options,
					const struct stream_follow_ops *ops, void *userdata);
/* Frees the follower and deletes the consumer on the server (best effort: the server also deletes
 * inactive consumers). */
void stream_follow_free(struct stream_follow *follow);
DEFINE_CLEANUP(struct stream_follow, stream_follow_free);
/* Reattaches immediately, resuming after the last delivered sequence. */
void stream_follow_kick(struct stream_follow *follow);
/* A quiet follower gets its entries, but has heartbeats and checks only once a day. It may thus
 * have lost its consumer, and its reader must call stream_follow_check() before it acts. */
void stream_follow_set_quiet(struct stream_follow *follow, bool quiet);
/* Checks the follower against the leader's last entries now, then calls `reached`, or reattaches if
 * entries are missing. A follower that is not attached retries at once. */
void stream_follow_check(struct stream_follow *follow);
/* Returns the start time of the last completed check against the leader (boot_now_usec()), or 0 if
 * the follower is not live. */
uint64_t stream_follow_checked(const struct stream_follow *follow);
/* Whether the follower is attached and has missed no entry. */
bool stream_follow_is_live(const struct stream_follow *follow);
/* Whether the stream was rejected when the store last answered. */
bool stream_follow_is_contradicted(const struct stream_follow *follow);
/* Returns the last seen state of the stream; borrowed. */
const struct stream_seen *stream_follow_seen(const struct stream_follow *follow);

#endif
