/* Declarations for the forwarding of queries for other zones: replies, their cache, and the choice
 * of upstreams (part of dnsd.h). */
#ifndef PLOYZ_DNSD_FORWARD_H
#define PLOYZ_DNSD_FORWARD_H

#include <sys/queue.h>

#include "dnsd/client.h"

#define FORWARD_MAX 512	     /* limit on clients waiting for upstreams */
#define FORWARD_UPSTREAMS 16 /* maximum number of upstreams */
/* Delay before the next upstream is also queried, or before the only upstream is queried again. */
#define FORWARD_STEP_USEC (900 * 1000ull)
#define FORWARD_STEPS 5 /* delays before SERVFAIL; stub resolvers retry after 5 s */
/* A late answer is accepted for this long after the last attempt, and cached for the client's
 * retry. */
#define FORWARD_LATE_USEC (10 * 1000000ull)
#define PROBE_USEC (2 * 1000000ull) /* minimum probe interval per upstream */
#define CACHE_ENTRIES_MAX 4096
#define CACHE_BYTES_MAX (4u << 20)
#define CACHE_REPLY_MAX 8192 /* bytes */

/* --- reply.c */

/* The properties of a client's query that determine the form of its answer. */
struct asker {
	uint8_t header[4]; /* id and flags */
	bool tcp, edns, dnssec;
	size_t limit;			     /* largest answer that the client accepts, in bytes */
	size_t question;		     /* bytes of the question section */
	uint8_t wire[KNOT_DNAME_MAXLEN + 4]; /* the question section */
};
#define ASKER_KEY_MAX (10 + KNOT_DNAME_TXT_MAXLEN)
#define ASKER_QUERY_MAX (KNOT_WIRE_HEADER_SIZE + KNOT_DNAME_MAXLEN + 4 + KNOT_EDNS_MIN_SIZE)
/* Returns false unless the query has exactly one question. */
bool asker_parse(const uint8_t *wire, size_t size, bool tcp, size_t limit, struct asker *ret);
/* Writes the query's cache key. Queries that can share an answer have the same key. */
void asker_key(const struct asker *asker, char ret[ASKER_KEY_MAX]);
/* Writes the query for an upstream and returns its size. The last KNOT_EDNS_MIN_SIZE bytes are its
 * OPT record. */
size_t asker_query(const struct asker *asker, uint16_t id, uint8_t ret[ASKER_QUERY_MAX]);
/* Writes an answer without records and returns its size, at most ANSWER_REFUSE_MAX. */
size_t asker_refuse(const struct asker *asker, uint8_t rcode, uint8_t *out);

struct reply {
	size_t size;	 /* size without the OPT record */
	size_t question; /* bytes of the question section */
	uint32_t ttl;	 /* cache lifetime in seconds; 0: do not cache */
	uint8_t wire[] _counted_by_(size);
};
/* Returns NULL if the packet is malformed. Free the result with free(). */
struct reply *reply_new(const uint8_t *wire, size_t size);
/* Writes the answer for a client, `age` seconds after the reply arrived. Returns its size, at most
 * `asker->limit`. */
size_t reply_write(const struct reply *reply, const struct asker *asker, uint32_t age,
		   uint8_t *out);

/* --- cache.c */

TAILQ_HEAD(cached_list, cached);
struct cache {
	struct map entries; /* asker_key → struct cached */
	struct cached_list by_use;
	size_t bytes;
};
struct cache *cache_new(void);
void cache_free(struct cache *cache);
/* Returns the cached reply, borrowed until the next call, or NULL. */
const struct reply *cache_get(struct cache *cache, const char *key, uint64_t now,
			      uint32_t *ret_age);
/* Takes ownership of the reply, and may free it immediately. */
void cache_put(struct cache *cache, const char *key, struct reply *reply, uint64_t now);

/* --- forward.c */

struct upstream {
	struct address address;
	bool loops;	   /* forwards queries back to dnsd, so it is not used */
	bool returned;	   /* the last loop probe came back to dnsd */
	bool unresponsive; /* did not answer its last probe, so it is tried last */
	bool plain;	   /* refuses EDNS */
	bool datagrams;	   /* has answered over UDP at least once */
	bool stream;	   /* answers over TCP only */
	uint64_t probed;   /* time of the last probe; CLOCK_BOOTTIME, µs; 0: never */
};
struct forward_query;
struct forward_client {
	struct client client;
	struct asker asker;
	struct share *share;	     /* the share that this query is charged to, or NULL */
	struct forward_query *query; /* borrowed */
	unsigned steps;		     /* FORWARD_STEP_USEC intervals spent waiting */
	TAILQ_ENTRY(forward_client) in_query;
	TAILQ_ENTRY(forward_client) by_age;
};
TAILQ_HEAD(forward_clients, forward_client);
enum forward_probe {
	PROBE_NONE,  /* a client's query */
	PROBE_ALIVE, /* tests whether the upstream answers at all */
	PROBE_LOOP,  /* tests whether the query comes back to dnsd */
};
struct forward_query {
	char *key; /* asker_key; NULL: a probe */
	enum forward_probe probe;
	uint16_t id; /* message id used with the upstreams */
	uint8_t wire[ASKER_QUERY_MAX];
	size_t size;
	struct forward_clients clients;
	uint8_t asked[FORWARD_UPSTREAMS]; /* number of attempts per upstream */
	uint32_t refused;		  /* bit mask: upstreams that failed or are unreachable */
	uint32_t plain;			  /* bit mask: upstreams queried without EDNS */
	size_t at;			  /* index of the upstream that was asked last */
	struct reply *refusal;		  /* fallback reply if no upstream succeeds, or NULL */
	bool truncated;			  /* `refusal` is truncated; TCP is being tried */
	unsigned steps;			  /* timer ticks since the truncated reply */
	uint64_t asked_at;		  /* time of the last attempt; CLOCK_BOOTTIME, µs */
	uint64_t due;			  /* time of the next step; CLOCK_BOOTTIME, µs */
	LIST_ENTRY(forward_query) by_id;
	TAILQ_ENTRY(forward_query) by_due;
	/* The remaining fields belong to attempt.c. */
	struct udp_port *ports[FORWARD_UPSTREAMS]; /* per upstream: source port */
	struct tcp_attempt *stream;		   /* attempt over TCP, or NULL */
};
LIST_HEAD(forward_ids, forward_query);
TAILQ_HEAD(forward_queries, forward_query);
struct forward {
	struct upstream *upstreams;
	size_t n_upstreams;
	struct map queries;	       /* key → struct forward_query */
	struct forward_ids ids[1024];  /* hash table by message id */
	struct forward_queries by_due; /* all queries, sorted by `due` */
	size_t n_queries;
	struct forward_clients clients; /* the oldest first */
	size_t n_clients;
	char token[17]; /* random label in loop probes */
};
enum forward_verdict {
	FORWARD_IGNORE, /* not the answer to this query */
	FORWARD_ANSWER,
	FORWARD_TRUNCATED, /* a truncated UDP answer */
	FORWARD_PLAIN,	   /* ask again without EDNS */
	FORWARD_REFUSED,   /* error rcode; another upstream may succeed */
};
/* Copies the addresses. */
struct forward *forward_new(const struct address *upstreams, size_t count);
/* All queries must be closed first. */
void forward_free(struct forward *forward);
/* Whether any upstream can be asked. */
bool forward_usable(const struct forward *forward);
/* Returns the pending query with this key, or NULL. */
struct forward_query *forward_find(const struct forward *forward, const char *key);
struct forward_query *forward_by_id(const struct forward *forward, uint16_t id);
/* Creates a pending query without sending it. `id` must be unused. */
struct forward_query *forward_open(struct forward *forward, const struct asker *asker,
				   const char *key, uint16_t id);
/* Creates a probe for one upstream without sending it. `id` must be unused. */
struct forward_query *forward_open_probe(struct forward *forward, enum forward_probe probe,
					 size_t upstream, uint16_t id);
/* Frees a query, which must have no clients. */
void forward_close(struct forward *forward, struct forward_query *query);
/* Resets a query whose clients have all left, so that every upstream may be tried again. */
void forward_restart(struct forward_query *query);
/* Adds a client to a query. A retransmitted UDP query does not add the client again. */
void forward_join(struct forward *forward, struct forward_query *query, const struct client *client,
		  const struct asker *asker, struct share *share);
/* Frees the client. */
void forward_leave(struct forward *forward, struct forward_client *client);
/* Returns the client to evict (the oldest client of the share with the most pending queries), or
 * NULL if the limit has not been reached. */
struct forward_client *forward_surplus(const struct forward *forward);
/* If the limit is reached, returns a query that has no clients and can be evicted; otherwise NULL.
 */
struct forward_query *forward_spare(const struct forward *forward);
/* Sets query->at to the next upstream, and sets *ret_tcp if TCP should be tried too. Returns false
 * if all upstreams have failed. */
bool forward_next(const struct forward *forward, struct forward_query *query, bool *ret_tcp);
/* Schedules the query's next step. */
void forward_wait(struct forward *forward, struct forward_query *query, uint64_t now);
/* Classifies a packet from an upstream, and updates what is known about that upstream. */
enum forward_verdict forward_classify(struct forward *forward, struct forward_query *query,
				      size_t upstream, bool tcp, const uint8_t *wire, size_t size);
/* Whether the query is one of this dnsd's own loop probes. If so, *ret_upstream is the upstream
 * that it was sent to. */
bool forward_takes_probe(struct forward *forward, const struct asker *asker, size_t *ret_upstream);

/* --- address.c */

/* Parses the `nameserver` lines of a resolv.conf into *ret, and returns the number of addresses.
 * Values that are not addresses are returned in *ret_others. The caller owns both arrays. */
size_t addresses_of_resolv_conf(const char *text, struct address **ret, char ***ret_others);

#endif
