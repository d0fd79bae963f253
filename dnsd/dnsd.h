/* dnsd: resolver for the zone ployz.internal, and forwarder for all other names. The other headers
 * declare the decision logic; the functions declared here perform the I/O. It may use lib/. */
#ifndef PLOYZ_DNSD_H
#define PLOYZ_DNSD_H

#include <netinet/in.h>
#include <sys/queue.h>
#include <sys/socket.h>

#include "dnsd/answer.h"
#include "dnsd/client.h"
#include "dnsd/forward.h"
#include "dnsd/message.h"
#include "dnsd/withheld.h"
#include "dnsd/zone.h"
#include "lib/daemon/health.h"
#include "lib/store/waiters.h"

#define DNSD_BATCH 64  /* packets per system call */
#define DNSD_BATCHES 8 /* maximum batches per wake-up */
/* After a batch of at least DNSD_GATHER_MIN queries, dnsd pauses for DNSD_GATHER_NSEC so that the
 * next batch is larger. */
#define DNSD_GATHER_MIN 4
#define DNSD_GATHER_NSEC 100000	     /* 0.1 ms */
#define DNSD_SOCKET_BUFFER (4 << 20) /* bytes: buffers queries during a zone rebuild */
/* The stored view is served if neither the store nor the local mirror has answered within this
 * time. */
#define SAVED_VIEW_AFTER_USEC (2 * 1000000ull)
#define SAVED_VIEW_MAX_BYTES (256u << 20)
#define TCP_IDLE_USEC (10 * 1000000ull) /* RFC 7766 recommends a few seconds */
#define TCP_CONNECTIONS 128		/* maximum over all listeners */
#define TCP_UNSENT (256u * 1024)	/* unsent bytes at which reading pauses */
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

struct listener;
struct connection;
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
	int n_inherited;	     /* inherited sockets; closed once the bridge is bound */
	struct timer *bind_timer;    /* retries binding the bridge's address */
	uint32_t bridge;	     /* bound address of the bridge, host order; 0: none yet */
	struct failure bridge_error; /* why the bridge is not bound */
	struct udp_batch *batch;     /* buffers for UDP queries and answers */
	struct memo *memo;	     /* cached answers from the served zone */
	uint64_t next_id;	     /* next id for a listener or connection */
	struct connection_list connections; /* the most recently used first */
	size_t n_connections;
	struct newcomer newcomers[64];
	struct deferred_list deferred; /* deferred queries, oldest first */
	size_t n_deferred;
	struct timer *defer_timer; /* earliest deadline of a deferred query */
	struct map shares;	   /* client → struct share */
	struct map withheld;	   /* see withheld.h */
	struct forward *forward;
	char *resolv_conf;	/* the text that was last read; NULL: none */
	client_fn forward_done; /* receives the answer to a forwarded query */
	const struct attempt_ops *attempt_ops;
	struct udp_port *ports[FORWARD_UPSTREAMS]; /* per upstream: port for new queries */
	struct timer *reread_timer;		   /* NULL: the resolvers are configured */
	struct timer *forward_timer;		   /* next step of a pending query */
	struct cache *cache;
	uint16_t random[3]; /* state of nrand48 */
	struct dnsd_counts counts;
};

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

/* Parses a value of `dns-listen`. Returns 0, or a negative errno after logging the reason. */
int listen_parse(const char *text, struct address *ret);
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

/* --- resolvers.c: the caller frees *ret, also after a failure */

#define REREAD_USEC 1000000ull /* interval between reads of RESOLV_CONF */
#define RESOLV_CONF "/etc/resolv.conf"
/* Parses the option `forward`. Returns 0, or a negative errno after logging the reason. */
int resolvers_configured(const struct dnsd_config *config, struct address **ret, size_t *ret_count);
/* Reads RESOLV_CONF. Returns true if its resolvers are not the current upstreams. */
bool resolvers_reread(struct dnsd *dnsd, struct address **ret, size_t *ret_count);

/* --- upstream.c */

/* Sets up the upstreams from the configuration or /etc/resolv.conf. `done` receives the answers.
 * Returns 0, or a negative errno after logging the reason. */
int upstream_start(struct dnsd *dnsd, client_fn done);
/* Replaces the upstreams, and empties the cache. */
void upstream_set(struct dnsd *dnsd, const struct address *addresses, size_t count);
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
