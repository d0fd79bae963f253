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

#include "lib/health.h"
#include "lib/ployz.h"

#include "lib/address.h"
#include "lib/view.h"
#include "lib/waiters.h"

DEFINE_CLEANUP(knot_pkt_t, knot_pkt_free);

#define DNSD_PORT 53
#define DNSD_TTL 1	  /* seconds: bounds how long an answer outlives a commit */
#define DNSD_UDP_MIN 512  /* bytes: RFC 1035, a client without EDNS */
#define DNSD_UDP_MAX 1232 /* bytes: fits every path unfragmented */
#define DNSD_PACKET 4096  /* bytes: the largest packet accepted from an upstream over UDP */
#define DNSD_BATCH 64	  /* packets per system call */
#define DNSD_BATCHES 8	  /* at most, per wake-up */
/* After so many queries at once, the next ones may wait for each other for so long. */
#define DNSD_GATHER_MIN 4
#define DNSD_GATHER_NSEC 100000	     /* 0.1 ms */
#define DNSD_SOCKET_BUFFER (4 << 20) /* bytes: holds a burst while the zone is rebuilt */
/* The store has 1 s and then the local mirror has this long before the saved view is served. */
#define SAVED_VIEW_AFTER_USEC (2 * 1000000ull)
#define SAVED_VIEW_MAX_BYTES (256u << 20)
#define TCP_IDLE_USEC (10 * 1000000ull)	  /* RFC 7766: a few seconds; less under load */
#define TCP_CONNECTIONS 128		  /* of all listeners */
#define TCP_UNSENT (256u * 1024)	  /* bytes unsent beyond which no query is read */
#define FORWARD_MAX 512			  /* clients that wait for an upstream's answer */
#define FORWARD_UPSTREAMS 16		  /* at most */
#define SHARE_RATE 2000			  /* queries per second of one client over UDP */
#define SHARE_BURST_USEC (1000 * 1000ull) /* as many at once as in this time */
#define SHARES_MAX 4096			  /* clients; beyond that, idle ones are forgotten */
#define SHARE_LOG_USEC (60 * 1000000ull)  /* between two log lines about one client */
/* Until the next upstream is asked as well, or the only one again. */
#define FORWARD_STEP_USEC (900 * 1000ull)
#define FORWARD_STEPS 5 /* until a client gets SERVFAIL: stub resolvers ask again after 5 s */
/* An answer that comes so long after the last attempt is still taken: clients ask again. */
#define FORWARD_LATE_USEC (10 * 1000000ull)
#define PROBE_USEC (2 * 1000000ull) /* between two probes of an upstream */
#define CACHE_ENTRIES_MAX 4096
#define CACHE_BYTES_MAX (4u << 20)
#define CACHE_REPLY_MAX 8192 /* bytes */
/* The facts of a container that has just started arrive long before that. */
#define DEFER_USEC (1000 * 1000ull)
#define DEFER_FORGET_USEC (10 * 1000000ull) /* without a query: another container may have it */
#define DEFER_MAX 256			    /* queries */
#define DEFER_MAX_OF_ADDRESS 16
#define BIND_RETRY_USEC (5 * 1000000ull) /* while the bridge's address cannot be bound */

struct dnsd_config {
	struct daemon_config daemon;
	char **listen;	/* --dns-listen */
	char **forward; /* --forward */
};

/* Where an answer goes, however long it takes. */
struct client {
	uint64_t listener;   /* id of the UDP listener, or 0 */
	uint64_t connection; /* id of the TCP connection, or 0 */
	struct address from;
};

/* What a client uses. */
struct share {
	size_t forwards;    /* pending forwarded queries */
	size_t connections; /* TCP */
	uint64_t due;	    /* boot time, µs, at which the queries so far fit the rate */
	uint64_t limited;   /* queries beyond the rate */
	uint64_t logged;    /* boot time, µs, of the last log line about that */
};

struct listener;
struct connection;
struct forward_query;
struct save;
TAILQ_HEAD(connection_list, connection);
struct deferred_query;
TAILQ_HEAD(deferred_list, deferred_query);

/* An address of this machine's subnet that sent queries and that no fact names. */
struct newcomer {
	uint32_t address;     /* host order; 0: no row */
	uint64_t first, last; /* query, boot time, µs */
};

struct dnsd;
/* How the listeners hand queries to the layer above them. */
struct listen_ops {
	/* Returns true if the answer in `out`, of *ret_size bytes, must be sent now. */
	bool (*query)(struct dnsd *dnsd, const struct client *client, const uint8_t *wire,
		      size_t size, uint8_t *out, size_t *ret_size);
	/* Returns the share that a TCP connection counts against; borrowed, see share_get. */
	struct share *(*share)(struct dnsd *dnsd, const struct address *from);
};
/* How attempts report to the layer above them. Both functions may free the query. */
struct attempt_ops {
	/* An upstream has sent a packet. Returns false if it does not answer the query. */
	bool (*received)(struct dnsd *dnsd, struct forward_query *query, size_t upstream, bool tcp,
			 const uint8_t *wire, size_t size);
	/* The upstream has refused or closed the connection, or its network is unreachable. */
	void (*failed)(struct dnsd *dnsd, struct forward_query *query, size_t upstream, bool tcp);
};
/* Receives a packet that belongs to a client, after the client's query has had to wait. */
typedef void (*client_fn)(struct dnsd *dnsd, const struct client *client, const uint8_t *wire,
			  size_t size);

struct dnsd_counts {
	uint64_t udp, tcp;  /* packets received */
	uint64_t answered;  /* from the zone */
	uint64_t forwarded; /* names of other zones */
	uint64_t cached;    /* of these, answered from the cache */
	uint64_t joined;    /* of these, waited for another client's answer */
	uint64_t failed;    /* SERVFAIL: no upstream answered */
	uint64_t dropped;   /* not a query, or its answer could not be sent */
	uint64_t limited;   /* over UDP, beyond the client's rate */
};

struct dnsd {
	const struct dnsd_config *config;
	struct daemon *daemon;	       /* borrowed */
	sd_event *loop;		       /* borrowed */
	struct bus *bus;	       /* borrowed; NULL before dnsd_connect */
	const char *machine;	       /* this machine's id; borrowed */
	struct projection *projection; /* NULL before dnsd_connect */
	struct observer *observer;     /* unreachable machines; NULL before dnsd_connect */
	uint64_t started;	       /* CLOCK_REALTIME */
	struct zone *zone;	       /* what the projection delivered */
	bool loaded;		       /* the projection has settled once: `zone` is served */
	bool settled;		       /* no entry was delivered since the projection settled */
	struct watermark applied;      /* of `zone`; all 0 before `loaded` */
	struct stored_view *saved;    /* stored by an earlier process, until `loaded`; NULL: none */
	struct zone *saved_zone;      /* built from it, served until `loaded`; NULL: not served */
	struct timer *saved_timer;    /* when it is served, unless `loaded` */
	struct watermark stored;      /* of the view in the state directory; all 0: none */
	bool changed;		      /* `view` has entries that are in no file */
	struct save *save;	      /* stores `view` */
	struct watermark saving;      /* of the view that is being stored */
	struct waiters confirmations; /* `applied` requests */
	const struct listen_ops *listen_ops;
	struct listener **listeners;
	size_t n_listeners;
	int n_inherited;	  /* sockets from the service manager, until the bridge is bound */
	struct timer *bind_timer; /* while the bridge's address cannot be bound */
	uint32_t bridge;	  /* bound address of the bridge, host order; 0: none yet */
	char *bridge_error;	  /* why it is not bound, or NULL */
	struct udp_batch *batch;  /* of queries and answers over UDP */
	struct memo *memo;	  /* of the zone that is served */
	uint64_t next_id;	  /* of listeners and connections */
	struct connection_list connections; /* the most recently used first */
	size_t n_connections;
	struct newcomer newcomers[64];
	struct deferred_list deferred; /* queries of newcomers, the oldest first */
	size_t n_deferred;
	struct timer *defer_timer; /* earliest deadline of a deferred query */
	struct map shares;	   /* client → struct share */
	struct forward *forward;
	client_fn forward_done; /* receives the answer to a forwarded query */
	const struct attempt_ops *attempt_ops;
	struct udp_port *ports[FORWARD_UPSTREAMS]; /* that new queries to each upstream use */
	struct timer *forward_timer;		   /* next step of a pending query */
	struct cache *cache;
	uint16_t random[3]; /* state of nrand48 */
	struct dnsd_counts counts;
};

/* stored-view.c, pure: the last decodable entry of each subject, as text, and the file that holds
 * them. */
struct stored_view {
	struct map entries;	  /* subject → struct stored_entry */
	struct watermark applied; /* of a view that is stored */
	char *seen;		  /* the same: projection_seen, or NULL */
};
struct stored_entry {
	size_t size;
	char data[]; /* zero-terminated beyond `size` */
};
struct stored_view *stored_view_new(void);
void stored_view_free(struct stored_view *view);
DEFINE_CLEANUP(struct stored_view, stored_view_free);
/* `data` NULL: the entry is gone. */
void stored_view_put(struct stored_view *view, const char *subject, const char *data, size_t size);
/* Borrowed; NULL: there is none. */
const struct stored_entry *stored_view_get(const struct stored_view *view, const char *subject);
/* The file's contents, owned by the caller. */
char *stored_view_encode(const struct stored_view *view, size_t *ret_size);
/* Reads them back; 0, or -EBADMSG when they are incomplete. */
int stored_view_decode(const char *text, size_t size, struct stored_view **ret);

/* zone.c, pure: the zone built from heads, members and facts. */
struct zone_slot {
	int64_t slot;
	char *instance;
	char *machine;
	uint32_t address; /* host order; 0: none */
	int state;	  /* enum instance_state of its last fact; -1: no fact */
	bool ready;	  /* its last fact says so, and it has an address */
	bool running;	  /* has an address and is starting, unready or ready */
	int observed;	  /* enum observed_state of its machine */
};
/* The ready or the running slots of a service. Answers contain only those whose machines have the
 * best observed state; if no machine is reachable, they contain all slots of the set. */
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
	struct zone_slot *slots; /* by number */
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
	/* Built from these by zone_settle: */
	bool unknown; /* the head exists, and none has been decoded and taken effect */
	char *deploy; /* of the committed head */
	int64_t revision;
	struct map services;   /* name → struct zone_service: what the head names */
	char *open;	       /* the open deploy, or NULL */
	struct map candidates; /* name → struct zone_service: what the open deploy has started */
	struct zone_hosts hosts;
};
enum zone_role {
	ZONE_OTHER,	/* of an earlier deploy, or of one that has ended */
	ZONE_CANDIDATE, /* of the open deploy, not committed */
	ZONE_COMMITTED, /* the head names it */
};
/* The instance that has an address: its namespace when it asks, its name in a reverse lookup. */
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
	struct zone_hosts hosts[4096]; /* by address */
};
struct zone *zone_new(void);
void zone_free(struct zone *zone);
DEFINE_CLEANUP(struct zone, zone_free);
/* Takes the last entry of a subject; `data` NULL: it is gone. A head waits for zone_apply, and all
 * answers change with zone_settle. 1; 0 when the zone needs nothing of this subject; -EBADMSG when
 * the entry cannot be decoded (the last good one is kept, zone_error names it). */
int zone_entry(struct zone *zone, const char *subject, uint64_t sequence, const char *data,
	       size_t size);
/* Everything up to `applied` was taken: heads whose facts are among it take effect (NULL: all). The
 * streams of heads and facts have no common order. */
bool zone_apply(struct zone *zone, const struct watermark *applied);
/* Whether a head of a namespace (NULL: of any) has not taken effect. */
bool zone_waits(const struct zone *zone, const char *ns);
/* Rebuilds what changed since; the number of namespaces rebuilt. */
size_t zone_settle(struct zone *zone);
/* From now on answers leave out the machines that this one does not reach (NULL: none). Borrowed;
 * called again after each of its changes. */
void zone_observe(struct zone *zone, const struct observation *observation);
/* Takes an earlier entry of a subject whose last one could not be decoded, or is a head that waits:
 * it takes effect until that does, and the error stays. As zone_entry. */
int zone_restore(struct zone *zone, const char *subject, const char *data, size_t size);
/* Why the last entry of a subject could not be decoded, or NULL; borrowed. */
const char *zone_error(const struct zone *zone, const char *subject);
/* The same for any item of a namespace (NULL: of all namespaces), except facts of non-members. */
const char *zone_held(const struct zone *zone, const char *ns);
/* Borrowed until the next zone_settle; NULL: there is none. */
const struct zone_namespace *zone_find(const struct zone *zone, const char *ns);
const struct zone_service *zone_service(const struct zone_namespace *ns, const char *service);
const struct zone_service *zone_candidate(const struct zone_namespace *ns, const char *service);
const struct zone_slot *zone_slot(const struct zone_service *service, int64_t slot);
/* The instance that has this address: ready ones before others, then committed ones and candidates
 * before others. */
const struct zone_host *zone_host(const struct zone *zone, uint32_t address);
/* Whether the address (host order) is in a member's subnet, or in that of this one. */
bool zone_is_inside(const struct zone *zone, uint32_t address);
bool zone_is_on(const struct zone *zone, const char *machine, uint32_t address);
/* The bridge's address of a machine: the first of its subnet, host order. False: no subnet. */
bool zone_bridge(const struct zone *zone, const char *machine, uint32_t *ret);

/* name.c, pure: parses a name. */
enum name_kind {
	NAME_FOREIGN, /* not of the zone: forwarded */
	NAME_APEX,
	NAME_SERVICE,
	NAME_SLOT,
	NAME_PORT,     /* _http._tcp.web.shop */
	NAME_PROTOCOL, /* _tcp.web.shop: an empty non-terminal */
	NAME_REVERSE,
	NAME_REVERSE_ZONE,    /* of a /24 */
	NAME_REVERSE_INVALID, /* below one of a /24, but no address can have it */
	NAME_LOCALHOST,	      /* `localhost` and all names below it */
	NAME_INVALID,	      /* of the zone, but no service can have it */
};
struct name {
	int kind;
	char service[64];
	char ns[64]; /* empty: the caller's own */
	char port[64];
	int protocol; /* enum protocol */
	int64_t slot;
	uint32_t address; /* NAME_REVERSE and its kin, host order */
	bool single;	  /* one label, NAME_SERVICE or NAME_INVALID */
};
/* Parses a name in wire form, lower case. */
void name_parse(const uint8_t *wire, struct name *ret);
/* Writes text (`web.shop.ployz.internal`, no escapes) as a wire name; false: not a name. */
bool name_write(const char *text, uint8_t ret[KNOT_DNAME_MAXLEN]);

/* lookup.c, pure: a name and a caller against the zone. */
struct caller {
	const char *ns; /* namespace of the caller, or NULL */
	bool candidate; /* a candidate of its open deploy: it also finds the deploy's candidates */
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
	LOOKUP_EMPTY,	  /* the name exists, or a name below it, but it has no records */
	LOOKUP_NO_CALLER, /* needs the caller's namespace, and the caller has none */
	LOOKUP_NO_NAMESPACE,
	LOOKUP_NO_SERVICE,
	LOOKUP_NO_SLOT,
	LOOKUP_NO_PORT,
	LOOKUP_NO_HOST,
	LOOKUP_INVALID,
	LOOKUP_UNKNOWN, /* the namespace's head cannot be decoded: nothing can be denied */
};
/* Which slots of `service` are the answer. */
enum lookup_set {
	LOOKUP_COMMITTED, /* ready ones that the head names */
	LOOKUP_READY,	  /* ready candidates */
	LOOKUP_RUNNING,	  /* running candidates */
};
struct lookup {
	int verdict;
	int set; /* enum lookup_set */
	const struct zone_namespace *ns;
	const struct zone_service *service; /* of the set */
	const struct zone_slot *slot;
	const struct zone_port *port;
	const struct zone_host *host;
};
void lookup(const struct zone *zone, const struct caller *caller, const struct name *name,
	    uint16_t type, struct lookup *ret);
/* Whether the name exists (NOERROR). */
bool lookup_exists(const struct lookup *lookup);
/* Whether this slot of `lookup->service` belongs to the answer; how many do. */
bool lookup_has(const struct lookup *lookup, const struct zone_slot *slot);
size_t lookup_count(const struct lookup *lookup);
/* The reason for the answer; owned by the caller. */
char *lookup_why(const struct lookup *lookup, const struct name *name, const struct caller *caller,
		 uint16_t type);

/* message.c, pure: the sections of a packet. */
struct record {
	size_t ttl_at; /* of its time to live */
	size_t data, end;
	uint32_t ttl;
	uint16_t type;
};
/* Bytes of the question section; 0: it is not one whole question. */
size_t message_question(const uint8_t *wire, size_t size);
/* Whether both have the same question: the name may differ in case, type and class may not. */
bool message_same_question(const uint8_t *a, size_t a_size, const uint8_t *b, size_t b_size);
/* The record at `at`; false: it is malformed or incomplete. */
bool message_record(const uint8_t *wire, size_t size, size_t at, struct record *ret);
/* How many records the header promises. */
size_t message_records(const uint8_t *wire);
/* The OPT record; false: there is none before the end, or before the first malformed record. */
bool message_edns(const uint8_t *wire, size_t size, struct record *ret);
/* Appends an OPT record, KNOT_EDNS_MIN_SIZE bytes; the new size. `extended`: the upper bits of the
 * rcode. */
size_t message_put_edns(uint8_t *wire, size_t size, uint8_t extended, bool dnssec);
/* The header of an answer without rcode and sections. */
void message_answer_header(const uint8_t *query, uint8_t *out);

/* answer.c, pure: a query's bytes in, the answer's bytes out. */
enum answer_verdict {
	ANSWER_DROP, /* not a query */
	ANSWER_SEND,
	ANSWER_FORWARD, /* a name of another zone: nothing was written */
};
struct answer_caller {
	struct caller caller;
	bool allowed; /* may use this resolver */
	bool tcp;
	bool loaded;	   /* the zone is known */
	uint32_t rotation; /* random: which address is the first */
	uint32_t self;	   /* the resolver's own address, host order, or 0 */
};
/* Takes a query of at most 65535 bytes. Writes the answer into `out` (65535 bytes over TCP,
 * DNSD_UDP_MAX over UDP) and its size into *ret_size. ANSWER_FORWARD: *ret_size is the largest
 * answer that the client accepts. */
enum answer_verdict answer_make(const struct zone *zone, const struct answer_caller *caller,
				const uint8_t *query, size_t size, uint8_t *out, size_t *ret_size);
/* The query's question with this rcode and no records but OPT (`truncated`: and TC). The answer's
 * size, at most ANSWER_REFUSE_MAX. */
#define ANSWER_REFUSE_MAX (KNOT_WIRE_HEADER_SIZE + KNOT_DNAME_MAXLEN + 4 + KNOT_EDNS_MIN_SIZE)
size_t answer_refuse(const uint8_t *query, size_t size, uint8_t rcode, bool truncated,
		     uint8_t *out);

/* memo.c, pure: answers of the zone over UDP, by the bytes of their queries. */
struct memo *memo_new(void);
void memo_free(struct memo *memo);
/* The zone, or what else answers depend on, has changed. */
void memo_clear(struct memo *memo);
/* As answer_make with ANSWER_SEND; false: the query must be answered from the zone. */
bool memo_get(struct memo *memo, const struct answer_caller *caller, const uint8_t *query,
	      size_t size, uint8_t *out, size_t *ret_size);
void memo_put(struct memo *memo, const struct answer_caller *caller, const uint8_t *query,
	      size_t size, const uint8_t *answer, size_t answered);

/* reply.c, pure: an upstream's answer, as each client gets it. */
/* How a client asked: the answer depends on it. */
struct asker {
	uint8_t header[4]; /* id and flags */
	bool tcp, edns, dnssec;
	size_t limit;			     /* bytes: the largest answer that it accepts */
	size_t question;		     /* bytes of the question section */
	uint8_t wire[KNOT_DNAME_MAXLEN + 4]; /* the question section */
};
#define ASKER_KEY_MAX (10 + KNOT_DNAME_TXT_MAXLEN)
#define ASKER_QUERY_MAX (KNOT_WIRE_HEADER_SIZE + KNOT_DNAME_MAXLEN + 4 + KNOT_EDNS_MIN_SIZE)
/* False: the query has not exactly one question. */
bool asker_parse(const uint8_t *wire, size_t size, bool tcp, size_t limit, struct asker *ret);
/* The same text for all who can share an answer. */
void asker_key(const struct asker *asker, char ret[ASKER_KEY_MAX]);
/* The query that an upstream gets; its size. The last KNOT_EDNS_MIN_SIZE bytes are its OPT
 * record. */
size_t asker_query(const struct asker *asker, uint16_t id, uint8_t ret[ASKER_QUERY_MAX]);
/* An answer without records; its size, at most ANSWER_REFUSE_MAX. */
size_t asker_refuse(const struct asker *asker, uint8_t rcode, uint8_t *out);

struct reply {
	size_t size;	 /* without OPT */
	size_t question; /* bytes of the question section */
	uint32_t ttl;	 /* seconds for which it may be kept; 0: it may not */
	uint8_t wire[];
};
/* NULL: malformed. Freed with free(). */
struct reply *reply_new(const uint8_t *wire, size_t size);
/* The client's answer, `age` seconds after the reply came; its size, at most `asker->limit`. */
size_t reply_write(const struct reply *reply, const struct asker *asker, uint32_t age,
		   uint8_t *out);

/* cache.c, pure: replies of upstreams until their time to live is over, the last used first. */
TAILQ_HEAD(cached_list, cached);
struct cache {
	struct map entries; /* asker_key → struct cached */
	struct cached_list by_use;
	size_t bytes;
};
struct cache *cache_new(void);
void cache_free(struct cache *cache);
/* Borrowed until the next call; NULL: there is none. */
const struct reply *cache_get(struct cache *cache, const char *key, uint64_t now,
			      uint32_t *ret_age);
/* Takes ownership of the reply, which may be freed at once. */
void cache_put(struct cache *cache, const char *key, struct reply *reply, uint64_t now);

/* forward.c, pure: questions that are pending at upstreams, and the clients that wait for each. */
struct upstream {
	struct address address;
	bool loops;	 /* sends dnsd's questions back to dnsd: not asked */
	bool returned;	 /* its last probe has come back */
	bool silent;	 /* did not answer its last probe: asked last */
	bool plain;	 /* refuses EDNS */
	bool datagrams;	 /* has answered over UDP */
	bool stream;	 /* answers over TCP only */
	uint64_t probed; /* boot time, µs; 0: never */
};
struct forward_query;
struct forward_client {
	struct client client;
	struct asker asker;
	struct share *share;	     /* of the client, which counts this; NULL: none */
	struct forward_query *query; /* borrowed */
	unsigned steps;		     /* since it asked */
	TAILQ_ENTRY(forward_client) in_query;
	TAILQ_ENTRY(forward_client) by_age;
};
TAILQ_HEAD(forward_clients, forward_client);
enum forward_probe {
	PROBE_NONE,  /* a client's question */
	PROBE_ALIVE, /* does the upstream answer at all? */
	PROBE_LOOP,  /* does the question come back? */
};
struct forward_query {
	char *key; /* asker_key; NULL: a probe */
	enum forward_probe probe;
	uint16_t id; /* sent to the upstreams */
	uint8_t wire[ASKER_QUERY_MAX];
	size_t size;
	struct forward_clients clients;
	uint8_t asked[FORWARD_UPSTREAMS]; /* how often */
	uint32_t refused; /* bits: upstreams that answered with an error, or cannot be reached */
	uint32_t plain;	  /* bits: upstreams that are asked without EDNS */
	size_t at;	  /* index of the upstream that was asked last */
	struct reply *refusal; /* for clients when no upstream has an answer, or NULL */
	bool truncated;	       /* `refusal` is a truncated answer, and TCP is tried */
	unsigned steps;	       /* since that */
	uint64_t asked_at;     /* boot time, µs, of the last attempt */
	uint64_t due;	       /* of the next step */
	LIST_ENTRY(forward_query) by_id;
	TAILQ_ENTRY(forward_query) by_due;
	/* attempt.c's: */
	struct udp_port *ports[FORWARD_UPSTREAMS]; /* from which it was sent */
	struct tcp_attempt *stream;		   /* TCP, or NULL */
};
LIST_HEAD(forward_ids, forward_query);
TAILQ_HEAD(forward_queries, forward_query);
struct forward {
	struct upstream *upstreams;
	size_t n_upstreams;
	struct map queries;	       /* key → struct forward_query */
	struct forward_ids ids[1024];  /* by the id's last bits */
	struct forward_queries by_due; /* all of them, the next one first */
	size_t n_queries;
	struct forward_clients clients; /* the oldest first */
	size_t n_clients;
	char token[17]; /* of the probes that find loops */
};
enum forward_verdict {
	FORWARD_IGNORE, /* not the answer to this query */
	FORWARD_ANSWER,
	FORWARD_TRUNCATED, /* over UDP */
	FORWARD_PLAIN,	   /* ask again without EDNS */
	FORWARD_REFUSED,   /* an error: another upstream may have the answer */
};
/* Copies the addresses. */
struct forward *forward_new(const struct address *upstreams, size_t count);
/* All queries and clients have gone. */
void forward_free(struct forward *forward);
/* Whether any upstream can be asked. */
bool forward_usable(const struct forward *forward);
/* The pending query that the clients of a key share; NULL: none. */
struct forward_query *forward_find(const struct forward *forward, const char *key);
struct forward_query *forward_by_id(const struct forward *forward, uint16_t id);
/* A query that is not sent yet. `id` must be free. */
struct forward_query *forward_open(struct forward *forward, const struct asker *asker,
				   const char *key, uint16_t id);
/* The same for a probe of one upstream. */
struct forward_query *forward_open_probe(struct forward *forward, enum forward_probe probe,
					 size_t upstream, uint16_t id);
/* Frees the query, whose clients have gone. */
void forward_close(struct forward *forward, struct forward_query *query);
/* A client asks what others have given up: every upstream may be asked again. */
void forward_restart(struct forward_query *query);
/* The client waits for the answer; one that asks again waits once. */
void forward_join(struct forward *forward, struct forward_query *query, const struct client *client,
		  const struct asker *asker, struct share *share);
/* Frees the client. */
void forward_leave(struct forward *forward, struct forward_client *client);
/* The client that must go before another can wait, or NULL: the oldest one of those with the same
 * share, of the share with the most. */
struct forward_client *forward_surplus(const struct forward *forward);
/* A query without clients that must go before another is opened, or NULL. */
struct forward_query *forward_spare(const struct forward *forward);
/* The next upstream to ask, in query->at; false: all have refused. *ret_tcp: over TCP as well. */
bool forward_next(const struct forward *forward, struct forward_query *query, bool *ret_tcp);
/* The query waits for its next step. */
void forward_wait(struct forward *forward, struct forward_query *query, uint64_t now);
/* What a packet of an upstream means, and what it says about the upstream. */
enum forward_verdict forward_judge(struct forward *forward, struct forward_query *query,
				   size_t upstream, bool tcp, const uint8_t *wire, size_t size);
/* Whether the question is a probe of this dnsd that came back, and from which upstream. */
bool forward_takes_probe(struct forward *forward, const struct asker *asker, size_t *ret_upstream);

/* share.c, pure: what each client uses. */
/* The share of a client: a namespace or an address. Borrowed until the client uses nothing and
 * another one is added. `now` is the boot time, µs. */
struct share *share_get(struct map *shares, const char *client, uint64_t now);
enum share_verdict {
	SHARE_ANSWER,
	SHARE_TRUNCATE, /* over the rate: the client may ask again over TCP */
	SHARE_DROP,
};
/* What to do with one more query over UDP. */
enum share_verdict share_take(struct share *share, uint64_t now);

/* address.c, pure */
/* The `nameserver` lines of a resolv.conf; the number of addresses, owned by the caller, as are the
 * words that are none in *ret_others. */
size_t addresses_of_resolv_conf(const char *text, struct address **ret, char ***ret_others);

/* served.c: which zone is served, and how current it is. */
/* The zone of the projection; until that is loaded, the zone of the stored view, or NULL. */
const struct zone *served_zone(const struct dnsd *dnsd);
const struct watermark *served_watermark(const struct dnsd *dnsd);
/* CLOCK_REALTIME since when the zone may be out of date; 0 if it is current. */
uint64_t served_stale_since(const struct dnsd *dnsd);
/* Sets STATUS= for the service manager. */
void served_report(struct dnsd *dnsd);

/* listen.c: sockets on the wanted addresses. */
/* Those of the configuration; a negative errno after logging which one and why. */
int listen_start(struct dnsd *dnsd, const struct listen_ops *ops);
/* The bridge's, once this machine's subnet is known. */
void listen_bridge(struct dnsd *dnsd);
void listen_free(struct dnsd *dnsd);
/* The UDP socket of a listener, or -1 when the listener is closed. */
int listen_socket(const struct dnsd *dnsd, uint64_t id);
/* Whether dnsd itself listens there. */
bool listen_is_own(const struct dnsd *dnsd, const struct address *address);
/* The addresses of all listeners, for status. */
json_t *listen_status(const struct dnsd *dnsd);

/* udp.c */
/* A bound descriptor or a negative errno; `free_bind` binds an address that does not exist yet. */
int udp_open(const struct address *address, bool free_bind);
struct udp_batch;
/* Freed with free(). */
struct udp_batch *udp_batch_new(void);
void udp_read(struct dnsd *dnsd, uint64_t listener, int fd);
void udp_send(int fd, const struct address *to, const uint8_t *wire, size_t size);

/* tcp.c */
int tcp_open(const struct address *address, bool free_bind);
void tcp_accept(struct dnsd *dnsd, int fd);
void tcp_send(struct dnsd *dnsd, uint64_t connection, const uint8_t *wire, size_t size);
void tcp_free(struct dnsd *dnsd);

/* query.c: a client's query from its arrival to its answer. */
/* Fills `allowed` and `caller` of an empty *ret: a container is identified by its address; only
 * loopback and addresses of members' subnets are allowed. */
void query_identify(const struct zone *zone, const struct client *client,
		    struct answer_caller *ret);
/* Whether an answer is to be sent now; its size in *ret_size. */
bool query_answer(struct dnsd *dnsd, const struct client *client, const uint8_t *wire, size_t size,
		  uint8_t *out, size_t *ret_size);
extern const struct listen_ops query_listen_ops;
/* Sends the answer to a query that was forwarded or deferred. */
void query_answered(struct dnsd *dnsd, const struct client *client, const uint8_t *wire,
		    size_t size);

/* defer.c: queries of containers that no fact names yet. */
/* Whether the query waits; it is answered by query_answer_later. */
bool defer_query(struct dnsd *dnsd, const struct client *client, uint32_t address,
		 const uint8_t *wire, size_t size, client_fn resume);
/* The zone has changed. */
void defer_settled(struct dnsd *dnsd);
void defer_free(struct dnsd *dnsd);

/* upstream.c: queries to other resolvers. */
/* The upstreams of the configuration, or of /etc/resolv.conf. 0 or a negative errno after logging
 * why. */
int upstream_start(struct dnsd *dnsd, client_fn done);
/* Probes the upstreams that are left out or asked last, each at most every PROBE_USEC. */
void upstream_probe(struct dnsd *dnsd);
/* Whether an answer is to be sent now; its size in *ret_size. Otherwise query_answered sends it.
 * `limit` is the largest that the client accepts. */
bool upstream_query(struct dnsd *dnsd, const struct client *client, struct share *share,
		    const uint8_t *wire, size_t size, size_t limit, uint8_t *out, size_t *ret_size);
void upstream_free(struct dnsd *dnsd);

/* attempt.c: one question to one upstream. What comes back goes to upstream_take. */
/* 0 or a negative errno. */
int attempt_udp(struct dnsd *dnsd, struct forward_query *query, size_t upstream);
int attempt_tcp(struct dnsd *dnsd, struct forward_query *query, size_t upstream);
/* The query needs no more answers. */
void attempt_end(struct dnsd *dnsd, struct forward_query *query);

/* save.c: writes a file durably on a thread of its own, because fsync blocks. */
typedef void (*save_fn)(int error, void *userdata);
/* `path` is copied. `fn` gets 0 or the negative errno of each write. NULL: errno says why. */
struct save *save_new(sd_event *loop, const char *path, save_fn fn, void *userdata);
/* Takes ownership of `text`. Must not be called while a write runs. */
void save_start(struct save *save, char *text, size_t size);
bool save_is_running(const struct save *save);
const char *save_path(const struct save *save);
/* Waits for a write that runs. */
void save_free(struct save *save);

/* confirmation.c: `applied` requests, and the stored view that they depend on. */
/* Reads the stored view. 0 or a negative errno after logging why. */
int confirmation_start(struct dnsd *dnsd);
/* The projection has started: the stored view is served if it does not settle in time. */
void confirmation_follow(struct dnsd *dnsd);
/* Serves the stored view unless a newer one is served. Whether any is. */
bool confirmation_serve_stored(struct dnsd *dnsd, const char *why);
/* Takes ownership of the call. */
void confirmation_add(struct dnsd *dnsd, struct bus_call *call);
/* Answers every request that the stored view satisfies; stores the view for the others. */
void confirmation_poll(struct dnsd *dnsd);
void confirmation_free(struct dnsd *dnsd);

/* --- follow.c: updates the zone from the store */
/* Returns 0, or a negative errno after logging the reason. */
int dnsd_follow(struct dnsd *dnsd);
void dnsd_unfollow(struct dnsd *dnsd);

/* --- bus.c: the endpoints */
/* Returns 0, or a negative errno after logging the reason. */
int dnsd_serve(struct dnsd *dnsd);
extern const struct health_ops dnsd_health; /* problems.c */

struct dnsd *dnsd_new(struct daemon *daemon, const struct dnsd_config *config);
void dnsd_free(struct dnsd *dnsd);
DEFINE_CLEANUP(struct dnsd, dnsd_free);
/* Listens. 0 or a negative errno after logging why. */
int dnsd_start(struct dnsd *dnsd);
/* Once there is a bus: follows the store and opens the endpoints. As dnsd_start. */
int dnsd_connect(struct dnsd *dnsd);

#endif
