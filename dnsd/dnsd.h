/* dnsd: resolver for the zone ployz.internal, and forwarder for all other names. */
#ifndef PLOYZ_DNSD_H
#define PLOYZ_DNSD_H

#include <netinet/in.h>
#include <sys/queue.h>
#include <sys/socket.h>

#include <libknot/libknot.h>
#include <libknot/rrtype/opt.h>
/* libknot defines attributes with the same names. */
#undef _cleanup_
#undef _noreturn_
#undef _unused_

#include "lib/daemon/health.h"
#include "lib/ployz.h"

#include "lib/base/address.h"
#include "lib/store/view.h"
#include "lib/store/waiters.h"

DEFINE_CLEANUP(knot_pkt_t, knot_pkt_free);

#define DNSD_PORT 53
#define DNSD_TTL 1	  /* seconds; limits how long stale answers are cached */
#define DNSD_UDP_MIN 512  /* bytes; limit without EDNS (RFC 1035) */
#define DNSD_UDP_MAX 1232 /* bytes; avoids fragmentation on any path */
#define DNSD_PACKET 4096  /* bytes; largest UDP answer from an upstream */
#define DNSD_BATCH 64	  /* packets per system call */
#define DNSD_BATCHES 8	  /* maximum batches per wake-up */
/* After a batch of at least DNSD_GATHER_MIN queries, dnsd pauses for DNSD_GATHER_NSEC so that the
 * next batch is larger. */
#define DNSD_GATHER_MIN 4
#define DNSD_GATHER_NSEC 100000	     /* 0.1 ms */
#define DNSD_SOCKET_BUFFER (4 << 20) /* bytes: buffers queries during a zone rebuild */
/* The stored view is served if neither the store nor the local mirror has answered within this
 * time. */
#define SAVED_VIEW_AFTER_USEC (2 * 1000000ull)
#define SAVED_VIEW_MAX_BYTES (256u << 20)
#define TCP_IDLE_USEC (10 * 1000000ull)	  /* RFC 7766 recommends a few seconds */
#define TCP_CONNECTIONS 128		  /* maximum over all listeners */
#define TCP_UNSENT (256u * 1024)	  /* unsent bytes at which reading pauses */
#define FORWARD_MAX 512			  /* limit on clients waiting for upstreams */
#define FORWARD_UPSTREAMS 16		  /* maximum number of upstreams */
#define SHARE_RATE 2000			  /* UDP queries per second per client */
#define SHARE_BURST_USEC (1000 * 1000ull) /* burst allowance, in µs of traffic at SHARE_RATE */
#define SHARES_MAX 4096			  /* idle shares are freed above this count */
#define SHARE_LOG_USEC (60 * 1000000ull)  /* minimum log interval per client */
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
/* Maximum delay of a deferred query. The facts of a new container normally arrive sooner. */
#define DEFER_USEC (1000 * 1000ull)
#define DEFER_FORGET_USEC (10 * 1000000ull) /* idle time after which an address is forgotten */
#define DEFER_MAX 256			    /* limit on deferred queries */
#define DEFER_MAX_OF_ADDRESS 16
#define BIND_RETRY_USEC (5 * 1000000ull) /* retry interval for binding the bridge */

struct dnsd_config {
	struct daemon_config daemon;
	char **listen;	/* --dns-listen */
	char **forward; /* --forward */
};

/* Identifies the recipient of an answer. The struct remains valid after the socket is closed. */
struct client {
	uint64_t listener;   /* id of the UDP listener, or 0 */
	uint64_t connection; /* id of the TCP connection, or 0 */
	struct address from;
};

/* The resources that one client is using. Times are CLOCK_BOOTTIME in µs. */
struct share {
	size_t forwards;    /* pending forwarded queries */
	size_t connections; /* open TCP connections */
	uint64_t due;	    /* when the rate limiter's token bucket will be full */
	uint64_t limited;   /* queries that exceeded the rate limit */
	uint64_t logged;    /* time at which the rate limit was last logged */
};

struct listener;
struct connection;
struct forward_query;
struct save;
TAILQ_HEAD(connection_list, connection);
struct deferred_query;
TAILQ_HEAD(deferred_list, deferred_query);

/* An address in this machine's subnet that has sent queries but does not appear in any fact yet. */
struct newcomer {
	uint32_t address;     /* host order; 0 if the entry is unused */
	uint64_t first, last; /* times of its first and last query; CLOCK_BOOTTIME, µs */
};

struct dnsd;
/* Callbacks through which the listeners pass queries to the layer above. */
struct listen_ops {
	/* Returns true if the answer in `out`, of *ret_size bytes, must be sent now. */
	bool (*query)(struct dnsd *dnsd, const struct client *client, const uint8_t *wire,
		      size_t size, uint8_t *out, size_t *ret_size);
	/* Returns the share that a TCP connection counts against; borrowed, see share_get. */
	struct share *(*share)(struct dnsd *dnsd, const struct address *from);
};
/* Callbacks through which attempts report their results to the layer above. Both functions may free
 * the query. */
struct attempt_ops {
	/* An upstream has sent a packet. Returns false if the packet is not an answer to the
	 * query. */
	bool (*received)(struct dnsd *dnsd, struct forward_query *query, size_t upstream, bool tcp,
			 const uint8_t *wire, size_t size);
	/* The upstream has refused or closed the connection, or its network is unreachable. */
	void (*failed)(struct dnsd *dnsd, struct forward_query *query, size_t upstream, bool tcp);
};
/* Callback that receives a deferred query, or the answer to a forwarded query. */
typedef void (*client_fn)(struct dnsd *dnsd, const struct client *client, const uint8_t *wire,
			  size_t size);

struct dnsd_counts {
	uint64_t udp, tcp;  /* packets received */
	uint64_t answered;  /* queries answered from the zone */
	uint64_t forwarded; /* queries for other zones */
	uint64_t cached;    /* forwarded queries answered from the cache */
	uint64_t joined;    /* forwarded queries that joined a pending query */
	uint64_t failed;    /* SERVFAIL: no upstream answered */
	uint64_t dropped;   /* non-query packets, and answers that could not be sent */
	uint64_t limited;   /* UDP queries that exceeded the rate limit */
};

struct dnsd {
	const struct dnsd_config *config;
	struct daemon *daemon;	       /* borrowed */
	sd_event *loop;		       /* borrowed */
	struct bus *bus;	       /* borrowed; NULL before dnsd_connect */
	const char *machine;	       /* this machine's id; borrowed */
	struct projection *projection; /* NULL before dnsd_connect */
	struct observer *observer;     /* unreachable machines; NULL before dnsd_connect */
	uint64_t started;	       /* CLOCK_REALTIME of startup */
	struct zone *zone;	       /* built from the projection's entries */
	bool loaded;		       /* initial load is complete, so `zone` is served */
	bool settled;		       /* no entry has arrived since the projection settled */
	struct watermark applied;      /* watermark of `zone`; zero before `loaded` */
	/* View stored by an earlier process; NULL if there is none or `loaded` is set. */
	struct stored_view *saved;
	struct zone *saved_zone;      /* built from `saved`; NULL unless being served */
	struct timer *saved_timer;    /* starts serving `saved` unless `loaded` is set */
	struct watermark stored;      /* watermark of the view on disk; zero if none */
	bool changed;		      /* `zone` has entries that are not stored */
	struct save *save;	      /* writes the view to disk */
	struct watermark saving;      /* watermark of the view being written */
	struct waiters confirmations; /* `applied` requests */
	const struct listen_ops *listen_ops;
	struct listener **listeners;
	size_t n_listeners;
	int n_inherited;	  /* inherited sockets; closed once the bridge is bound */
	struct timer *bind_timer; /* retries binding the bridge's address */
	uint32_t bridge;	  /* bound address of the bridge, host order; 0: none yet */
	char *bridge_error;	  /* why the bridge is not bound, or NULL */
	struct udp_batch *batch;  /* buffers for UDP queries and answers */
	struct memo *memo;	  /* cached answers from the served zone */
	uint64_t next_id;	  /* next id for a listener or connection */
	struct connection_list connections; /* the most recently used first */
	size_t n_connections;
	struct newcomer newcomers[64];
	struct deferred_list deferred; /* deferred queries, oldest first */
	size_t n_deferred;
	struct timer *defer_timer; /* earliest deadline of a deferred query */
	struct map shares;	   /* client → struct share */
	struct forward *forward;
	client_fn forward_done; /* receives the answer to a forwarded query */
	const struct attempt_ops *attempt_ops;
	struct udp_port *ports[FORWARD_UPSTREAMS]; /* per upstream: port for new queries */
	struct timer *forward_timer;		   /* next step of a pending query */
	struct cache *cache;
	uint16_t random[3]; /* state of nrand48 */
	struct dnsd_counts counts;
};

/* --- stored-view.c */

struct stored_view {
	struct map entries;	  /* subject → struct stored_entry */
	struct watermark applied; /* watermark at which the view was stored */
	char *seen;		  /* projection_seen() when the view was stored, or NULL */
};
struct stored_entry {
	size_t size;
	char data[]; /* `size` bytes, followed by a NUL terminator */
};
struct stored_view *stored_view_new(void);
void stored_view_free(struct stored_view *view);
DEFINE_CLEANUP(struct stored_view, stored_view_free);
/* Copies the entry into the view; a NULL `data` removes the subject. */
void stored_view_put(struct stored_view *view, const char *subject, const char *data, size_t size);
/* Returns the entry (borrowed), or NULL. */
const struct stored_entry *stored_view_get(const struct stored_view *view, const char *subject);
/* Serializes the view; the caller owns the result. */
char *stored_view_encode(const struct stored_view *view, size_t *ret_size);
/* Parses a serialized view. Returns 0, or -EBADMSG if it is incomplete or malformed. */
int stored_view_decode(const char *text, size_t size, struct stored_view **ret);

/* --- zone.c */

struct zone_slot {
	int64_t slot;
	char *instance;
	char *machine;
	uint32_t address; /* host order; 0: none */
	int state;	  /* enum instance_state of its last fact; -1: no fact */
	bool ready;	  /* reported as ready, and has an address */
	bool running;	  /* has an address and is starting, unready or ready */
	int observed;	  /* enum observed_state of its machine */
};
/* Counts either the ready or the running slots of a service. Answers contain only the slots on the
 * machines with the best reachability. If no machine is reachable, answers contain every slot of
 * the set. */
struct zone_set {
	size_t count;
	int nearest; /* enum observed_state */
	size_t answered;
};
struct zone_port {
	char *name;
	int64_t port;
	int protocol; /* enum protocol */
};
struct zone_service {
	char *name;
	struct zone_slot *slots; /* sorted by slot number */
	size_t n_slots;
	struct zone_set ready, running;
	struct zone_port *ports;
	size_t n_ports;
};
LIST_HEAD(zone_hosts, zone_host);
struct zone_namespace {
	char *ns;
	const struct head *head; /* the head in effect, borrowed from the view; or NULL */
	struct map facts;	 /* machine → struct instances, borrowed from the view */
	bool dirty;
	/* zone_settle derives the remaining fields. */
	bool unknown; /* a head exists but is undecodable or still waiting */
	char *deploy; /* deploy of the committed head */
	int64_t revision;
	struct map services;   /* name → struct zone_service: committed services */
	char *open;	       /* the open deploy, or NULL */
	struct map candidates; /* name → struct zone_service of the open deploy */
	struct zone_hosts hosts;
};
enum zone_role {
	ZONE_OTHER,	/* belongs to an earlier or finished deploy */
	ZONE_CANDIDATE, /* belongs to the open deploy; not committed */
	ZONE_COMMITTED, /* listed in the committed head */
};
/* Maps an address to its instance, to identify callers and to answer reverse lookups. */
struct zone_host {
	uint32_t address;	   /* host order */
	struct zone_namespace *ns; /* borrowed from the zone */
	char *service;
	int64_t slot; /* -1: a pre_deploy container */
	int state;
	int role; /* enum zone_role */
	LIST_ENTRY(zone_host) in_bucket;
	LIST_ENTRY(zone_host) in_namespace;
};
struct zone_machine {
	char *id;
	struct subnet subnet;
};
struct zone {
	struct view view;		       /* the decoded entries */
	struct stored_view *texts;	       /* the text of each entry in effect */
	struct map namespaces;		       /* ns → struct zone_namespace */
	const struct observation *observation; /* see zone_observe */
	struct zone_machine *machines;
	size_t n_machines;
	struct zone_hosts hosts[4096]; /* hash table by address */
};
struct zone *zone_new(void);
void zone_free(struct zone *zone);
DEFINE_CLEANUP(struct zone, zone_free);
/* Records the latest entry of a subject. Returns the same values as view_take(). A head takes
 * effect only in zone_apply(), and DNS answers change only in zone_settle(). */
int zone_entry(struct zone *zone, const char *subject, uint64_t sequence, const char *data,
	       size_t size);
/* Applies each waiting head whose facts are covered by `applied`, or all waiting heads if `applied`
 * is NULL. Returns whether any head took effect. */
bool zone_apply(struct zone *zone, const struct watermark *applied);
/* Whether a namespace (NULL: any namespace) has a head that is waiting for its facts. */
bool zone_waits(const struct zone *zone, const char *ns);
/* Rebuilds the namespaces that have changed, and returns how many were rebuilt. */
size_t zone_settle(struct zone *zone);
/* Excludes instances on unreachable machines from answers. `observation` is borrowed and may be
 * NULL. Call this function again whenever the observation changes. */
void zone_observe(struct zone *zone, const struct observation *observation);
/* Applies a stored entry unless its subject already has an entry in effect; see view_restore(). */
int zone_restore(struct zone *zone, const char *subject, const char *data, size_t size);
/* Why the last entry of a subject could not be decoded, or NULL; borrowed. */
const char *zone_error(const struct zone *zone, const char *subject);
/* The first decoding error in a namespace (NULL: in any entry), or NULL; borrowed. Facts of
 * machines that are not members are ignored. */
const char *zone_held(const struct zone *zone, const char *ns);
/* These functions return NULL if there is no match. The result is borrowed until the next
 * zone_settle. */
const struct zone_namespace *zone_find(const struct zone *zone, const char *ns);
const struct zone_service *zone_service(const struct zone_namespace *ns, const char *service);
const struct zone_service *zone_candidate(const struct zone_namespace *ns, const char *service);
const struct zone_slot *zone_slot(const struct zone_service *service, int64_t slot);
/* Returns the instance with this address, or NULL. If several match, ready instances take
 * precedence, followed by committed instances and candidates. */
const struct zone_host *zone_host(const struct zone *zone, uint32_t address);
/* Whether the instance is stopped or failed; it then has no PTR record. */
bool zone_host_has_ended(const struct zone_host *host);
/* Whether the address (host order) is in the subnet of any member, or of the given machine. */
bool zone_is_inside(const struct zone *zone, uint32_t address);
bool zone_is_on(const struct zone *zone, const char *machine, uint32_t address);
/* Gets a machine's bridge address (the first address of its subnet) in host order. Returns false if
 * the machine has no subnet. */
bool zone_bridge(const struct zone *zone, const char *machine, uint32_t *ret);

/* --- name.c */

enum name_kind {
	NAME_FOREIGN, /* outside the zone: forwarded */
	NAME_APEX,
	NAME_SERVICE,
	NAME_SLOT,
	NAME_PORT,     /* _http._tcp.web.shop */
	NAME_PROTOCOL, /* _tcp.web.shop: an empty non-terminal */
	NAME_REVERSE,
	NAME_REVERSE_ZONE,    /* reverse zone of a /24 */
	NAME_REVERSE_INVALID, /* in a reverse zone, but not an address */
	NAME_LOCALHOST,	      /* `localhost` and all names below it */
	NAME_INVALID,	      /* inside the zone, but not a valid service name */
};
struct name {
	int kind;
	char service[64];
	char ns[64]; /* empty for the caller's own namespace */
	char port[64];
	int protocol; /* enum protocol */
	int64_t slot;
	uint32_t address; /* for the NAME_REVERSE kinds; host order */
	bool single;	  /* the name consists of a single label */
};
/* Parses a lower-case name in wire format. */
void name_parse(const uint8_t *wire, struct name *ret);
/* Converts a name such as `web.shop.ployz.internal` to wire format. Returns false if it is
 * invalid. */
bool name_write(const char *text, uint8_t ret[KNOT_DNAME_MAXLEN]);

/* --- lookup.c */

struct caller {
	const char *ns; /* namespace of the caller, or NULL */
	bool candidate; /* belongs to the open deploy, so it can resolve candidates */
};
enum lookup_verdict {
	LOOKUP_FORWARD,
	LOOKUP_APEX,
	LOOKUP_SERVICE,
	LOOKUP_SLOT,
	LOOKUP_PORT,
	LOOKUP_REVERSE,
	LOOKUP_REVERSE_ZONE,
	LOOKUP_LOCALHOST,
	LOOKUP_EMPTY,	  /* the name exists but has no records (NODATA) */
	LOOKUP_NO_CALLER, /* needs the caller's namespace, and the caller has none */
	LOOKUP_NO_NAMESPACE,
	LOOKUP_NO_SERVICE,
	LOOKUP_NO_SLOT,
	LOOKUP_NO_PORT,
	LOOKUP_NO_HOST,
	LOOKUP_INVALID,
	LOOKUP_UNKNOWN, /* no head is in effect, so NXDOMAIN could be wrong */
};
/* Selects the slots of `service` that form the answer. */
enum lookup_set {
	LOOKUP_COMMITTED, /* ready committed instances */
	LOOKUP_READY,	  /* ready candidates */
	LOOKUP_RUNNING,	  /* running candidates */
};
struct lookup {
	int verdict;
	int set; /* enum lookup_set */
	const struct zone_namespace *ns;
	const struct zone_service *service; /* the service that `set` refers to */
	const struct zone_slot *slot;
	const struct zone_port *port;
	const struct zone_host *host;
};
void lookup(const struct zone *zone, const struct caller *caller, const struct name *name,
	    uint16_t type, struct lookup *ret);
/* Whether the name exists (NOERROR). */
bool lookup_exists(const struct lookup *lookup);
/* lookup_has() tests whether a slot of `lookup->service` is part of the answer, and lookup_count()
 * counts those slots. */
bool lookup_has(const struct lookup *lookup, const struct zone_slot *slot);
size_t lookup_count(const struct lookup *lookup);
/* Explains the answer; the caller owns the string. */
char *lookup_why(const struct lookup *lookup, const struct name *name, const struct caller *caller,
		 uint16_t type);

/* --- message.c */

struct record {
	size_t ttl_at; /* offset of the TTL field */
	size_t data, end;
	uint32_t ttl;
	uint16_t type;
};
/* Returns the size of the question section, or 0 if it is not exactly one complete question. */
size_t message_question(const uint8_t *wire, size_t size);
/* Whether both packets have the same question. Names are compared case-insensitively. */
bool message_same_question(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size);
/* Parses the record at offset `at`. Returns false if it is malformed or incomplete. */
bool message_record(const uint8_t *wire, size_t size, size_t at, struct record *ret);
/* Returns the number of records that the header declares. */
size_t message_records(const uint8_t *wire);
/* Finds the OPT record. Returns false if there is none, or if a malformed record precedes it. */
bool message_edns(const uint8_t *wire, size_t size, struct record *ret);
/* Appends an OPT record of KNOT_EDNS_MIN_SIZE bytes and returns the new size. `extended` holds the
 * upper bits of the rcode. */
size_t message_put_edns(uint8_t *wire, size_t size, uint8_t extended, bool dnssec);
/* Writes the header of an answer to `query`, with rcode and section counts set to zero. */
void message_answer_header(const uint8_t *query, uint8_t *out);

/* --- answer.c */

enum answer_verdict {
	ANSWER_DROP, /* not a query */
	ANSWER_SEND,
	ANSWER_FORWARD, /* the name is in another zone; nothing was written */
};
struct answer_caller {
	struct caller caller;
	bool allowed; /* may use this resolver */
	bool tcp;
	bool loaded;	   /* the zone has been loaded */
	uint32_t rotation; /* random number that selects which address is listed first */
	uint32_t self;	   /* the resolver's own address, host order, or 0 */
};
/* Answers a query of at most 65535 bytes. Writes the answer into `out` (65535 bytes over TCP,
 * DNSD_UDP_MAX over UDP) and its size into *ret_size. For ANSWER_FORWARD, *ret_size is the size of
 * the largest answer that the client accepts. */
enum answer_verdict answer_make(const struct zone *zone, const struct answer_caller *caller,
				const uint8_t *query, size_t size, uint8_t *out, size_t *ret_size);
/* Writes an answer with the query's question, this rcode, the TC bit if `truncated` is set, and no
 * records except OPT. Returns its size, at most ANSWER_REFUSE_MAX. */
#define ANSWER_REFUSE_MAX (KNOT_WIRE_HEADER_SIZE + KNOT_DNAME_MAXLEN + 4 + KNOT_EDNS_MIN_SIZE)
size_t answer_refuse(const uint8_t *query, size_t size, uint8_t rcode, bool truncated,
		     uint8_t *out);

/* --- memo.c */

struct memo *memo_new(void);
void memo_free(struct memo *memo);
/* Invalidates all answers. Call it when the zone or any other input of an answer changes. */
void memo_clear(struct memo *memo);
/* Writes a cached answer as answer_make would. Returns false if there is none. */
bool memo_get(struct memo *memo, const struct answer_caller *caller, const uint8_t *query,
	      size_t size, uint8_t *out, size_t *ret_size);
void memo_put(struct memo *memo, const struct answer_caller *caller, const uint8_t *query,
	      size_t size, const uint8_t *answer, size_t answered);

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
	uint8_t wire[];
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

/* --- share.c */

/* Returns the resource accounting entry for `client`, a namespace or an address. An idle share may
 * be freed by a later call. `now` is CLOCK_BOOTTIME in µs. */
struct share *share_get(struct map *shares, const char *client, uint64_t now);
enum share_verdict {
	SHARE_ANSWER,
	SHARE_TRUNCATE, /* rate exceeded; the client may retry over TCP */
	SHARE_DROP,
};
/* Counts a UDP query against the rate limit and returns how to handle it. */
enum share_verdict share_take(struct share *share, uint64_t now);

/* --- address.c */

/* Parses the `nameserver` lines of a resolv.conf into *ret, and returns the number of addresses.
 * Values that are not addresses are returned in *ret_others. The caller owns both arrays. */
size_t addresses_of_resolv_conf(const char *text, struct address **ret, char ***ret_others);

/* --- served.c */

/* Returns the projection's zone once it has loaded. Until then, returns the stored view's zone, or
 * NULL. */
const struct zone *served_zone(const struct dnsd *dnsd);
const struct watermark *served_watermark(const struct dnsd *dnsd);
/* Returns the time (CLOCK_REALTIME) at which the zone became stale, or 0 if it is current. */
uint64_t served_stale_since(const struct dnsd *dnsd);
/* Sets STATUS= for the service manager. */
void served_report(struct dnsd *dnsd);

/* --- listen.c */

/* Listens on the configured addresses. Returns 0, or a negative errno after logging the reason. */
int listen_start(struct dnsd *dnsd, const struct listen_ops *ops);
/* Listens on the bridge's address, if this machine's subnet is known. */
void listen_bridge(struct dnsd *dnsd);
void listen_free(struct dnsd *dnsd);
/* The UDP socket of a listener, or -1 when the listener is closed. */
int listen_socket(const struct dnsd *dnsd, uint64_t id);
/* Whether dnsd itself listens on this address. */
bool listen_is_own(const struct dnsd *dnsd, const struct address *address);
/* The addresses of all listeners, for status. */
json_t *listen_status(const struct dnsd *dnsd);

/* --- udp.c */

/* Returns a bound socket or a negative errno. With `free_bind`, the address need not exist yet. */
int udp_open(const struct address *address, bool free_bind);
struct udp_batch;
/* Free the result with free(). */
struct udp_batch *udp_batch_new(void);
void udp_read(struct dnsd *dnsd, uint64_t listener, int fd);
void udp_send(int fd, const struct address *to, const uint8_t *wire, size_t size);

/* --- tcp.c */

int tcp_open(const struct address *address, bool free_bind);
void tcp_accept(struct dnsd *dnsd, int fd);
void tcp_send(struct dnsd *dnsd, uint64_t connection, const uint8_t *wire, size_t size);
void tcp_free(struct dnsd *dnsd);

/* --- query.c */

/* Sets `allowed` and `caller` in *ret, which must be zeroed. A container is identified by its
 * address. Only loopback addresses and addresses in members' subnets are allowed. */
void query_identify(const struct zone *zone, const struct client *client,
		    struct answer_caller *ret);
/* Handles a client's query. Returns true if the answer in `out`, of *ret_size bytes, must be sent
 * now. */
bool query_answer(struct dnsd *dnsd, const struct client *client, const uint8_t *wire, size_t size,
		  uint8_t *out, size_t *ret_size);
extern const struct listen_ops query_listen_ops;
/* Sends the answer to a query that was forwarded or deferred. */
void query_answered(struct dnsd *dnsd, const struct client *client, const uint8_t *wire,
		    size_t size);

/* --- defer.c */

/* Returns true if the query is deferred; `resume` is called later to process it. */
bool defer_query(struct dnsd *dnsd, const struct client *client, uint32_t address,
		 const uint8_t *wire, size_t size, client_fn resume);
/* Resumes the deferred queries whose senders are now known. Call it after the zone has changed. */
void defer_settled(struct dnsd *dnsd);
void defer_free(struct dnsd *dnsd);

/* --- upstream.c */

/* Sets up the upstreams from the configuration or /etc/resolv.conf. `done` receives the answers.
 * Returns 0, or a negative errno after logging the reason. */
int upstream_start(struct dnsd *dnsd, client_fn done);
/* Probes the looping, unresponsive and TCP-only upstreams, each at most once per PROBE_USEC. */
void upstream_probe(struct dnsd *dnsd);
/* Forwards a query. Returns true if the answer in `out`, of *ret_size bytes, must be sent now;
 * otherwise `done` receives it later. `limit` is the largest answer that the client accepts. */
bool upstream_query(struct dnsd *dnsd, const struct client *client, struct share *share,
		    const uint8_t *wire, size_t size, size_t limit, uint8_t *out, size_t *ret_size);
void upstream_free(struct dnsd *dnsd);

/* --- attempt.c */

/* These functions send the query to one upstream and return 0 or a negative errno. The result is
 * reported through `attempt_ops`. */
int attempt_udp(struct dnsd *dnsd, struct forward_query *query, size_t upstream);
int attempt_tcp(struct dnsd *dnsd, struct forward_query *query, size_t upstream);
/* Cancels all attempts of the query. */
void attempt_end(struct dnsd *dnsd, struct forward_query *query);

/* --- save.c */

typedef void (*save_fn)(int error, void *userdata);
/* `path` is copied. `fn` receives the result of each write: 0 or a negative errno. On failure,
 * returns NULL and sets errno. */
struct save *save_new(sd_event *loop, const char *path, save_fn fn, void *userdata);
/* Starts a write and takes ownership of `text`. No other write may be in progress. */
void save_start(struct save *save, char *text, size_t size);
bool save_is_running(const struct save *save);
const char *save_path(const struct save *save);
/* Blocks until a write in progress has finished. */
void save_free(struct save *save);

/* --- confirmation.c */

/* Reads the stored view. Returns 0, or a negative errno after logging the reason. */
int confirmation_start(struct dnsd *dnsd);
/* Starts a timer. If the projection has not loaded when the timer expires, the stored view is
 * served. */
void confirmation_follow(struct dnsd *dnsd);
/* Serves the stored view unless the projection has loaded. Returns whether any zone is served. */
bool confirmation_serve_stored(struct dnsd *dnsd, const char *why);
/* Takes ownership of the call. */
void confirmation_add(struct dnsd *dnsd, struct bus_call *call);
/* Answers the requests that the stored view satisfies, and stores the view if other requests need
 * it. */
void confirmation_poll(struct dnsd *dnsd);
void confirmation_free(struct dnsd *dnsd);

/* --- follow.c */

/* Returns 0, or a negative errno after logging the reason. */
int dnsd_follow(struct dnsd *dnsd);
void dnsd_unfollow(struct dnsd *dnsd);

/* --- bus.c */

/* Returns 0, or a negative errno after logging the reason. */
int dnsd_serve(struct dnsd *dnsd);

/* --- problems.c */

extern const struct health_ops dnsd_health;

/* --- dnsd.c */

struct dnsd *dnsd_new(struct daemon *daemon, const struct dnsd_config *config);
void dnsd_free(struct dnsd *dnsd);
DEFINE_CLEANUP(struct dnsd, dnsd_free);
/* Starts listening and forwarding. Returns 0, or a negative errno after logging the reason. */
int dnsd_start(struct dnsd *dnsd);
/* Follows the store and registers the endpoints; the bus must be connected. Returns 0, or a
 * negative errno after logging the reason. */
int dnsd_connect(struct dnsd *dnsd);

#endif
