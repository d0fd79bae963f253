/* routed: configures the running HAProxy gateway from the committed routes. table.h declares the
 * wanted state, and haproxy.h the gateway; the functions declared here keep the two equal.
 * It may use lib/. */
#ifndef PLOYZ_ROUTED_H
#define PLOYZ_ROUTED_H

#include "lib/daemon/health.h"
#include "lib/ployz.h"
#include "lib/store/waiters.h"
#include "routed/haproxy.h"
#include "routed/keys.h"
#include "routed/table.h"
#include "routed/traffic.h"

/* Interval for polling HAProxy's connections and process id. */
#define POLL_USEC 1000000ull
/* This often, a poll reads HAProxy's whole state, to find changes that routed has not made. */
#define READ_USEC 30000000ull
/* Poll interval while a `drained` request is pending; HAProxy does not report closed
 * connections. */
#define DRAIN_USEC 50000ull
/* HAProxy counts as unresponsive after this long without an answer. This is several poll intervals,
 * but less than SESSION_USEC. */
#define SILENT_USEC 3000000ull
/* Timeout for a reload, from the request until the new process answers. */
#define RELOAD_USEC 15000000ull
/* Delay before retrying after a failed session. */
#define RETRY_USEC 1000000ull
/* If only the watermark has changed, the table is saved at most this often, unless a request is
 * waiting for the save. */
#define SAVE_USEC 1000000ull
/* A save encodes all facts, so SAVE_USEC applies for this many instances, up to SAVE_MAX_USEC. */
#define SAVE_INSTANCES 200
#define SAVE_MAX_USEC 10000000ull
/* An `applied` request that cannot be confirmed within this time is refused. */
#define APPLIED_WAIT_USEC 10000000ull
/* Shorter timeout for `applied` requests while a known error prevents confirmation. */
#define APPLIED_ERROR_USEC 1000000ull
/* Maximum `wait_ms` of a `drained` request. */
#define DRAIN_MAX_MS 3600000

struct routed_config {
	struct daemon_config daemon;
	bool prepare;	       /* --prepare */
	char **gateway_http;   /* --gateway-http: HTTP listen addresses */
	char **gateway_https;  /* --gateway-https: see gateway_https_addresses() */
	char *certificates;    /* --certificates: directory of certd's supply */
	char *keys;	       /* --gateway-keys: directory of HAProxy's certificates */
	char *gateway_address; /* --gateway-address: where tcp routes listen */
	char *gateway_ipv6;    /* --gateway-ipv6: see render_ipv6_bind(); or NULL */
	char **trust;	       /* --gateway-trust: trusted load balancers */
	bool gateway_wait;
	int64_t head;		  /* --gateway-head: maximum size of request headers, bytes */
	int64_t connections;	  /* --gateway-connections: limit per namespace and address */
	int64_t pool;		  /* --pool: number of predeclared HTTP backends */
	bool proxy_protocol;	  /* --gateway-proxy-protocol */
	bool access_log;	  /* --gateway-access-log */
	bool passthrough;	  /* --gateway-passthrough */
	struct fallback fallback; /* --gateway-fallback-* */
};

/* --- sync.c */

enum sync_state {
	SYNC_IDLE,	       /* waiting for the next poll */
	SYNC_BACKOFF,	       /* waiting to retry after an error */
	SYNC_PUSHING,	       /* sending a change without reading HAProxy's state first */
	SYNC_READING,	       /* reading HAProxy's state */
	SYNC_GLANCING,	       /* reading a small part of it: see glance.c */
	SYNC_WRITING,	       /* sending the difference between that state and the table */
	SYNC_LISTING,	       /* asking the master for its list of old processes */
	SYNC_COUNTING,	       /* reading the connection counts of the old processes */
	SYNC_RELOAD_REQUESTED, /* waiting for the master's reply to `reload` */
	SYNC_RELOAD_WAITING,   /* waiting before checking again for the new process */
	SYNC_RELOAD_READING,   /* checking whether the new process answers */
	SYNC_STATES,
};
/* Identifies a table. The watermark is not enough, because a listen error changes the table but not
 * its watermark. */
struct mark {
	uint64_t version;
	struct watermark watermark;
};

#define NEXT_RETRYING "retrying every second" /* ends `files_error` and the errors of ports */

struct routed {
	const struct routed_config *config;
	struct daemon *daemon;
	sd_event *loop;
	struct bus *bus;
	struct projection *projection;
	struct observer *observer; /* tracks unreachable machines */
	struct view view;
	bool partial;	      /* entries arrived since the last complete view */
	bool loaded;	      /* `table` was built from the store, not read from table.json */
	json_t *last_good;    /* entries from table.json, kept until `loaded` is set; or NULL */
	struct table *table;  /* the wanted state; replaced as a whole */
	uint64_t version;     /* incremented whenever `table` is replaced */
	struct actual actual; /* HAProxy's state when it was last read */
	struct actual older;  /* servers of old HAProxy processes */
	struct diff diff;     /* being sent to HAProxy */
	int64_t *taken;	      /* ports of the HTTP gateway */
	size_t n_taken;
	char **https;	  /* HTTPS listen addresses */
	char **trust;	  /* the trusted proxies of this machine and of the cluster */
	char **unlimited; /* as in struct render */
	bool waits;	  /* with --gateway-wait: the HTTP ports are left to other programs */
	char *http_error; /* why they are, although a route needs them; or NULL */
	char **proxied;	  /* those of them that use the PROXY protocol */
	const char *ipv6; /* --gateway-ipv6, unless the kernel lacks IPv6 */
	char *ipv6_error; /* why it is not used, or NULL */
	struct keys keys;
	struct loader *loader;
	struct map records;			      /* namespace → struct traffic_record */
	struct sampler *sampler;		      /* adds the counters to the records */
	struct receiver *receiver;		      /* adds the failed requests */
	struct greeter *http_greeter, *https_greeter; /* NULL without that fallback */
	struct closer *closer;			      /* NULL without a fallback for HTTPS */
	struct inspector *inspector;		      /* likewise */
	char *socket, *master, *relay, *log_socket, *map_path, *config_path, *saved_path;
	char *rendered;		 /* last written content of haproxy.cfg */
	char *rendered_map;	 /* last written content of the map file */
	uint64_t saved;		 /* version in table.json; 0 if not saved by this process */
	uint64_t saved_usec;	 /* CLOCK_BOOTTIME of the last save */
	bool rewritten;		 /* haproxy.cfg or the map changed since the last save */
	struct session *session; /* the current session, or NULL */
	int session_error;	 /* result of the session that has just ended */
	char *const *replies;	 /* that session's replies; valid only during EVENT_SESSION */
	enum sync_state state;
	bool changed;			/* the table changed during a session */
	bool known;			/* `actual` reflects a running HAProxy */
	bool sent;			/* commands were sent since `actual` was read */
	uint64_t answered_usec;		/* CLOCK_BOOTTIME of HAProxy's last answer, or 0 */
	uint64_t read_usec;		/* CLOCK_BOOTTIME of the last read of its whole state */
	uint64_t retried_usec;		/* CLOCK_BOOTTIME at which a glance last looked for work */
	char **glanced;			/* the backends whose connections the glance reads */
	struct mark syncing;		/* table that is being applied */
	struct mark reached;		/* table that is in effect in HAProxy */
	struct mark applied;		/* table that is both in effect and saved */
	int64_t reload_pid;		/* process that the current reload replaces */
	uint64_t master_until;		/* CLOCK_BOOTTIME: the master may restart until then */
	uint64_t reload_until;		/* CLOCK_BOOTTIME: reload deadline, or time of the retry */
	int64_t reloads;		/* number of reloads that this process requested */
	bool postponed;			/* only the opening commands precede the reload */
	char *reload_error;		/* why the last reload failed, or NULL */
	const char *reload_step;	/* the next step with which it ends, or NULL */
	char *proxy_error;		/* why the last session failed, or NULL */
	char *files_error;		/* error from writing the gateway's files, or NULL */
	struct map listen_errors;	/* tcp port → error from listening on it */
	struct timer *timer;		/* timeout for states that have no session */
	struct waiters applied_waiters; /* `applied` requests */
	struct waiters drained_waiters; /* `drained` requests */
	struct waiters routes_waiters;	/* `routes` requests that wait for current connections */
	struct timer *routes_timer;	/* answers them */
	struct session *streams;	/* reads HAProxy's sessions for them, or NULL */
	uint64_t streams_usec;		/* CLOCK_BOOTTIME at which it has last begun */
};
void sync_start(struct routed *routed);
void sync_free(struct routed *routed);
/* Rebuilds the table from the view, which must be complete up to `watermark`, and applies it. */
void sync_table(struct routed *routed, const struct watermark *watermark);
/* Applies a change in the set of reachable machines. */
void sync_observed(struct routed *routed);
/* Reads HAProxy's state now rather than at the next poll. */
void sync_poll(struct routed *routed);
/* If any requests are waiting for the table that is in effect, saves the table and answers those
 * requests. */
void sync_confirm(struct routed *routed);

/* --- glance.c */

/* Whether `actual` is current apart from what a glance reads. */
bool glance_suffices(const struct routed *routed);
/* Returns the commands of a glance, or NULL if reading everything is cheaper. The caller frees
 * them. */
char **glance_commands(struct routed *routed);
/* Updates `actual` from the replies. Returns false if the whole state must be read. */
bool glance_take(struct routed *routed, char *const *replies);
/* Whether the last glance, or a recent read, has counted the connections of these instances. */
bool glance_has_counted(const struct routed *routed, char *const *instances);
/* Whether another diff or save could have an effect, although the table is the same. */
bool glance_leaves_work(struct routed *routed);

/* --- ports.c */

/* Sets an error on each tcp route whose port is in use by another program, and does the same for
 * the HTTPS port. */
void ports_check(struct routed *routed);
/* Returns why HAProxy could not listen with changed settings, or NULL. The caller frees it. */
char *ports_settings_error(const struct routed *routed);
/* Whether any port in `listen_errors` has become available. */
bool ports_any_freed(const struct routed *routed);
/* Returns why HAProxy cannot listen for HTTPS, or NULL. The caller frees it. */
char *ports_https_error(const struct routed *routed);
/* Returns 0 if all HTTP addresses can be bound, or a negative errno after logging the reason. */
int ports_check_http(const struct routed_config *config);

/* --- prepare.c */

/* Returns the last saved table, or an empty table. If `ret_entries` is not NULL, it receives the
 * entries from which the table was built (see view_settle). */
struct table *prepare_saved(const struct routed_config *config, json_t **ret_entries);
/* Writes haproxy.cfg and its map if they have changed. Returns 0, or a negative errno after logging
 * the reason. */
int prepare_write(struct routed *routed);
bool prepare_save_is_due(const struct routed *routed);
/* Saves the table and the view in the state directory. Returns 0, or a negative errno after logging
 * the reason. */
int prepare_save(struct routed *routed);
/* Derives the paths of the sockets and files from the configuration. */
void prepare_paths(struct routed *routed);
/* Reads certd's supply if it has changed, and applies it to the table. */
void prepare_options(struct routed *routed);
/* Writes HAProxy's files from the saved table. Returns 0, or a negative errno after logging the
 * reason. */
int prepare_files(struct routed *routed);

/* --- problems.c */

/* Returns why this gateway does not serve a route, or NULL if the route is served. The caller frees
 * the result. */
char *routed_route_error(const struct routed *routed, const struct table_route *route);
/* Returns what a served route still needs for HTTPS or `auth` (borrowed), or NULL. */
const char *routed_route_lack(const struct routed *routed, const struct table_route *route);
/* Returns why HAProxy is not serving any routes, or NULL if no error is known. The caller frees the
 * result. */
char *routed_proxy_error(const struct routed *routed);
/* The error that currently prevents confirmations, or NULL; borrowed. */
const char *routed_error(const struct routed *routed);
extern const struct health_ops routed_health;

/* --- confirmation.c */

enum confirmation_answer { CONFIRMATION_WAIT, CONFIRMATION_APPLIED, CONFIRMATION_HELD };
/* Decides how to answer an `applied` request now (pure). `table` is built from the newest complete
 * view; `table` and `applied` are each NULL until first available. */
enum confirmation_answer confirmation_decide(const struct table *table,
					     const struct watermark *applied,
					     const struct applied_request *request);
/* Takes ownership of the call. Returns true if the request is waiting only for the table to be
 * saved. */
bool confirmation_add_applied(struct routed *routed, struct bus_call *call);
/* Takes ownership of the call. Returns true if the request is waiting for a connection count. */
bool confirmation_add_drained(struct routed *routed, struct bus_call *call);
/* Answers the `applied` requests that are satisfied or have timed out. */
void confirmation_answer_applied(struct routed *routed);
/* Answers the `drained` requests that are satisfied or have timed out; call it once per poll. */
void confirmation_answer_drained(struct routed *routed);
/* Looks for `drained` requests that wait only for streams. `processes` is the reply to `show proc`.
 */
void confirmation_find_streams(struct routed *routed, const char *processes);

/* --- traffic.c */

struct sampler *traffic_sampler_new(struct routed *routed);
void traffic_sampler_free(struct sampler *sampler);
/* Starts to read the counters now. Accepts NULL. */
void traffic_sample(struct sampler *sampler);
void traffic_serve(struct bus_call *call, void *request, void *userdata);

/* --- receiver.c */

struct receiver *receiver_new(struct routed *routed);
void receiver_free(struct receiver *receiver);
void receiver_serve(struct bus_call *call, void *request, void *userdata);

/* --- greeter.c */

#define PROXY_HEADER "PROXY TCP4 127.0.0.1 127.0.0.1 1 1\r\n"
/* Tests the fallback for HTTPS or for HTTP at intervals. Returns NULL if there is none. */
struct greeter *greeter_new(sd_event *loop, const struct fallback *fallback, bool tls);
/* These accept NULL. */
void greeter_free(struct greeter *greeter);
void greeter_check(const struct greeter *greeter, struct problem_list *list);

/* --- inspector.c: all but the first accept NULL */

struct inspector *inspector_new(struct routed *routed);
void inspector_free(struct inspector *inspector);
/* Returns a list with the names of each known certificate of the fallback, separated by spaces. */
json_t *inspector_status(const struct inspector *inspector);
void inspector_check(const struct inspector *inspector, struct problem_list *list);

/* --- closer.c */

struct closer *closer_new(struct routed *routed);
void closer_free(struct closer *closer);
/* Call it when HAProxy has the table. Accepts NULL. */
void closer_sync(struct closer *closer);

/* --- bus.c */

int routed_serve(struct routed *routed);

/* --- follow.c */

/* Returns 0, or a negative errno after logging the reason. */
int routed_follow(struct routed *routed);

/* --- routed.c */

struct routed *routed_new(struct daemon *daemon, const struct routed_config *config);
int routed_start(struct routed *routed);
/* Implements --prepare. Returns 0, or a negative errno after logging the reason. */
int routed_prepare(const struct routed_config *config);
void routed_free(struct routed *routed);
DEFINE_CLEANUP(struct routed, routed_free);

#endif
