/* Streams: the configuration of each stream and bucket of the store, and of a machine's local
 * mirrors (pure). `init` and `dev` create them once; a migration restores them. */
#ifndef PLOYZ_STREAMS_H
#define PLOYZ_STREAMS_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum streams_id {
	STREAMS_INTENT,
	STREAMS_FACTS,
	STREAMS_MANIFESTS,
	STREAMS_SECRETS,
	STREAMS_STATUS,
	STREAMS_LEASES,
	STREAMS_COUNT,
};
struct streams_row {
	const char *name;    /* stream name; begins with KV_ for a bucket */
	const char *subject; /* subject filter for the stream's entries */
	int64_t per_subject; /* entries kept per subject; 0: no limit */
	uint64_t max_bytes;
	uint64_t max_age_usec; /* 0: none */
	bool discard_old;      /* when full, drop old entries instead of refusing new ones */
	bool mirrored;	       /* every machine has a local mirror */
	/* Size limit of an entry including its headers; needed because every reader holds entries
	 * in memory. 0: the bus's payload limit. */
	uint64_t max_entry;
};
extern const struct streams_row streams_rows[STREAMS_COUNT];
/* Returns the row for the named stream, or NULL if there is none. `name` may be NULL. */
const struct streams_row *streams_find(const char *name);

#define STREAM_ALARM_PERCENT 80
/* Whether a stream's size has reached STREAM_ALARM_PERCENT of its limit. */
bool stream_alarm(uint64_t bytes, uint64_t max_bytes);

/* Metadata keys of a stream's configuration (nats-server 2.10: StreamConfig.metadata). */
#define STREAMS_GENERATION "ployz.generation" /* a decimal number */
#define STREAMS_STORE "ployz.store"	      /* random id assigned when the store is created */
/* Set in a stream whose limits were changed. nats-server 2.10 then saves the time
 * of its own start as the stream's creation time, and reports that after its next start. */
#define STREAMS_UPDATED "ployz.updated"
/* Changes when a damaged replica has given up the leadership. A reader may have got an incomplete
 * view from it, and reads the stream again. */
#define STREAMS_REREAD "ployz.reread"

/* The server deletes any consumer that has had no subscriber for this long. Every reader of a
 * stream can create consumers, and each one uses server memory. */
#define STREAMS_INACTIVE_USEC 60000000ull

/* JetStream's StreamConfig; a new reference. */
json_t *streams_config(enum streams_id id, int replicas, int64_t generation, const char *store);
/* Returns the StreamConfig for a machine's local mirror of the stream. */
json_t *streams_mirror_config(enum streams_id id);
/* Sets the metadata of a StreamConfig, as streams_config does; a local mirror carries the metadata
 * of the store from which the mirror was created. Other metadata keys are preserved. */
void streams_mark(json_t *config, int64_t generation, const char *store);
/* Pauses or resumes a stream by changing its StreamConfig. A paused stream listens only on a
 * subject that no writer uses, so appends get no responder and are retried. */
void streams_pause(json_t *config, enum streams_id id, bool paused);
bool streams_is_paused(const json_t *config);
/* Returns the subject of a paused stream; the caller owns it. */
char *streams_paused_subject(enum streams_id id);
/* Reads the metadata from a STREAM.INFO answer: the generation (0: none) and the store's id (NULL:
 * none; borrowed from `info`). */
int64_t streams_generation(const json_t *info);
const char *streams_store(const json_t *info);
const char *streams_reread(const json_t *info); /* the value of STREAMS_REREAD, or "" */
bool streams_is_updated(const json_t *info);	/* has STREAMS_UPDATED */
/* Returns the subject of the health request, which the servers' configuration imports. The caller
 * owns the result. */
char *stream_health_subject(const char *domain);

#endif
