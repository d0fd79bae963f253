/* routed: configures the running HAProxy gateway from the committed routes. */
#ifndef PLOYZ_ROUTED_H
#define PLOYZ_ROUTED_H

#include "lib/daemon/health.h"
#include "lib/ployz.h"
#include "lib/store/view.h"
#include "lib/store/waiters.h"

/* Interval for polling HAProxy's connections and process id. */
#define POLL_USEC 1000000ull
/* Poll interval while a `drained` request is pending; HAProxy does not report closed
 * connections. */
#define DRAIN_USEC 50000ull
/* Timeout for each reply from HAProxy; a reply normally takes less than a millisecond. */
#define SESSION_USEC 5000000ull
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
/* An `applied` request that cannot be confirmed within this time is refused. */
#define APPLIED_WAIT_USEC 10000000ull
/* Shorter timeout for `applied` requests while a known error prevents confirmation. */
#define APPLIED_ERROR_USEC 1000000ull
/* Maximum `wait_ms` of a `drained` request. */
#define DRAIN_MAX_MS 3600000
#define REPLY_MAX_BYTES (16u * 1024 * 1024)
/* Highest slot number of an HTTP backend. */
#define SLOT_MAX 100000
/* The backend through which an old HAProxy process forwards requests to the new process after a
 * reload. routed never modifies it. */
#define SUCCESSOR "successor"
/* Maximum number of headers in a request or response. */
#define HEADERS_MAX 500
/* Maximum concurrent requests on one connection; HAProxy's default for HTTP/2. */
#define STREAMS_MAX 100
/* Maximum number of path segments that `strip` can remove; each possible number needs its own
 * HAProxy rules. */
#define STRIP_MAX 8
/* Placeholder server for a backend whose instances are being replaced. Nothing listens at its
 * address, so HAProxy retries each request until a real server is ready. */
#define HOLD_SERVER "hold"
#define HOLD_ADDRESS "127.0.0.1"
#define HOLD_PORT 1
/* Seconds after which no request can still refer to a closed server or its backend. This exceeds
 * one connection attempt plus the delay before the next attempt. */
#define CLOSED_S 10

struct routed_config {
	struct daemon_config daemon;
	bool prepare;	       /* --prepare */
	char **gateway_http;   /* --gateway-http: HTTP listen addresses */
	char *gateway_address; /* --gateway-address: where tcp routes listen */
	char **trust;	       /* --gateway-trust: trusted load balancers */
	int64_t head;	       /* --gateway-head: maximum size of request headers, bytes */
	int64_t connections;   /* --gateway-connections: limit per namespace and address */
	int64_t pool;	       /* --pool: number of predeclared HTTP backends */
};

/* --- view.c */

/* Calls view_apply(). If a subject then has only an entry that is undecodable or not yet in effect,
 * the subject's last good entry is restored from `saved`. `saved` is a result of view_encode(),
 * possibly from an earlier process, or NULL. */
void view_settle(struct view *view, const struct watermark *applied, const json_t *saved);
/* The entries in effect as a JSON object {subject: {"sequence", "entry"}}; a new reference. */
json_t *view_encode(const struct view *view);
/* Returns an instance from its machine's facts (borrowed), or NULL if the facts do not list the
 * instance or the machine is not a member. */
const struct instance *view_instance(const struct view *view, const char *machine, const char *ns,
				     const char *instance);
/* Searches this subject's facts for an instance whose address is outside its machine's container
 * range. Returns a description that the caller frees, or NULL if there is no such instance. */
char *view_foreign(const struct view *view, const char *subject);

/* --- claims.c */

/* Returns NULL if the claims entitle the head's namespace to this route, and otherwise the reason
 * why not. The caller owns the string. */
char *claims_refuse(const struct view *view, const struct head *head,
		    const struct head_route *route);

/* --- table.c */

enum route_kind { KIND_HTTP, KIND_TCP };
enum server_state {
	SERVER_DOWN,  /* listed in the head, but must not receive traffic */
	SERVER_DRAIN, /* no new traffic; existing connections may finish */
	SERVER_HELD,  /* draining while no server is ready: requests wait for a replacement */
	SERVER_READY,
};
extern const char *const kind_names[];
extern const char *const server_state_names[];

struct table_server {
	char *instance;
	char *machine;
	char *address; /* IPv4 address; NULL if unknown */
	int64_t port;
	int state; /* enum server_state */
	/* The remaining fields are not saved. */
	bool awaited;	/* requests wait for this server if no other is ready */
	bool left_out;	/* its machine is unreachable or has only just recovered */
	bool unreached; /* its machine is unreachable */
	bool lost;	/* unreachable for so long that its connections are closed */
};
struct table_backend {
	char *owner; /* <ns>/<service>/<port>; for tcp, followed by /<listening port> */
	int kind;
	int64_t slot;	/* http: backend number in the pool, from 1; 0 if unassigned */
	int64_t listen; /* tcp */
	struct table_server *servers;
	size_t n_servers;
};
struct table_route {
	char *key; /* route_key_http, route_key_tcp */
	int kind;
	char *ns, *service, *port;
	char *host, *path; /* http */
	bool strip;
	bool alone;	/* this route is at `/` and is the host's only route */
	int64_t listen; /* tcp */
	char *owner;	/* key of its backend; NULL if `error` is set */
	char *error;	/* why the route is not served, or NULL */
};
/* A subject whose newest entry cannot be decoded; its last good entry stays in effect. */
struct table_held {
	char *reason;	   /* `entry N on SUBJECT: …` */
	char **namespaces; /* namespaces whose confirmations are blocked */
};
/* The facts that must arrive before a namespace's head takes effect. */
struct table_need {
	char *ns;
	int64_t facts; /* sequence in PLOYZ_FACTS, in the watermark's generation */
};
/* The routing table. It is rebuilt only from a complete view. */
struct table {
	struct watermark watermark;
	char *seen; /* projection_seen() when the table was saved, or NULL */
	struct table_backend *backends;
	size_t n_backends;
	struct table_route *routes;
	size_t n_routes;
	struct table_held *held;
	size_t n_held;
	struct table_need *needs;
	size_t n_needs;
	char **ended; /* instances whose process has exited */
};
DEFINE_MODEL(table);

struct table_backend *table_backend(const struct table *table, const char *owner);
/* Sorts the backends by owner, as table_backend() requires. */
void table_sort(struct table *table);
/* Marks servers on unreachable machines as left out. Servers on machines in OBSERVED_RETURNED are
 * used only if no other server is ready. The marks are not saved, so HAProxy starts with every
 * ready server. Returns whether any mark changed. */
bool table_observe(struct table *table, const struct observation *observation);
/* Whether the store reports the server as ready, regardless of reachability. */
static inline bool server_is_ready(const struct table_server *server)
{
	return server->address && server->state == SERVER_READY;
}
/* Whether the server should receive new connections now. */
static inline bool server_is_open(const struct table_server *server)
{
	return server_is_ready(server) && !server->left_out;
}
/* Whether the backend makes requests wait for a replacement, regardless of reachability. */
bool table_backend_is_held(const struct table_backend *backend);
/* Whether the backend makes requests wait, treating `left_out` servers as not ready. */
bool table_backend_holds(const struct table_backend *backend);
/* The backend's name in HAProxy, such as p7 or tcp-5432-shop; owned by the caller. NULL if an HTTP
 * backend has no slot. A tcp name includes the namespace because the configuration counts
 * connections per namespace; moving a port to another namespace therefore needs a reload. */
char *table_backend_name(const struct table_backend *backend);
/* Returns the map value of an HTTP route, <backend>|<path>|<owner>, or NULL if the backend has no
 * slot. `path` is the number of segments to strip, or `raw` if paths are passed to the service
 * unchanged. The caller frees the result. */
char *table_map_value(const struct table *table, const struct table_route *route);
/* The key of an HTTP route in the map; owned by the caller. It is the host and path with a trailing
 * slash, so that a longest-prefix match compares whole segments. */
char *table_map_key(const struct table_route *route);
/* Returns the highest PLOYZ_FACTS sequence required by the head of `ns`, or by any head if `ns` is
 * NULL. */
int64_t table_needs(const struct table *table, const char *ns);
/* Returns the decoding error (borrowed) that blocks confirmations for `ns`, or NULL if there is no
 * error. A NULL `ns` matches any namespace. */
const char *table_held_of(const struct table *table, const char *ns);

/* --- build.c */

/* Builds the routing table of a view. `taken` lists the ports of the HTTP gateway, which tcp routes
 * cannot use. */
struct table *table_build(const struct view *view, const struct watermark *watermark,
			  const int64_t *taken, size_t n_taken);

/* --- actual.c */

struct actual_server {
	char *backend, *name, *address;
	int64_t port;
	int state;	     /* enum server_state; HAProxy's `maint` is SERVER_DOWN */
	int64_t connections; /* currently open */
	int64_t changed_s;   /* seconds since its state last changed */
};
struct actual {
	int64_t pid;
	char *version;
	int64_t uptime_s;
	bool stopping;
	struct map backends; /* set of backend names */
	struct actual_server *servers;
	size_t n_servers;
	struct map server_index; /* <backend>/<server> → 1 + index in `servers` */
	struct map map;		 /* key → value */
};
void actual_clear(struct actual *actual);
/* Takes ownership of the strings in `server`. */
void actual_add(struct actual *actual, const struct actual_server *server);
bool actual_has_backend(const struct actual *actual, const char *name);
struct actual_server *actual_server(const struct actual *actual, const char *backend,
				    const char *name);
/* Each of these parses one reply from HAProxy and returns 0 or -EBADMSG. */
int actual_read_info(struct actual *actual, const char *reply);
int actual_read_backends(struct actual *actual, const char *reply);
int actual_read_servers(struct actual *actual, const char *reply);
int actual_read_connections(struct actual *actual, const char *reply);
int actual_read_map(struct actual *actual, const char *reply);
/* Parses the master's reply to `show proc` and returns the command that reads the connections of
 * all old processes, or NULL if there are none. The caller owns the string. */
char *actual_older_command(const char *reply);
/* Parses the reply to the command from actual_older_command() and adds each server's connections to
 * `older`. Returns 0 or -EBADMSG. */
int actual_read_older(struct actual *older, const char *reply);

/* --- diff.c */

struct diff {
	char **commands; /* for the runtime socket, in order */
	size_t n_commands;
	size_t n_opening;  /* number of leading commands that add or enable servers */
	size_t first, end; /* range of commands sent in the last session */
	char *refused;	   /* first command that HAProxy refused, with the reason; or NULL */
	char *reload;	   /* why a reload must follow the commands, or NULL */
};
void diff_clear(struct diff *diff);
/* Assigns a slot to each HTTP backend of the table. In order of preference, this is the backend's
 * slot in HAProxy, its slot in `before`, or a slot that is free in both. Slots beyond the pool need
 * a reload. Pass NULL as `before` if `actual` is up to date; a slot that HAProxy uses for another
 * owner is then reassigned. */
void diff_assign(struct table *table, const struct actual *actual, const struct table *before);
void diff_make(const struct table *table, const struct actual *actual, const char *map,
	       struct diff *ret);

/* --- render.c */

struct render {
	char **http;	     /* HTTP listen addresses */
	const char *address; /* listen address of tcp routes */
	const char *socket;  /* runtime socket */
	const char *relay;   /* socket through which an old process forwards requests */
	const char *map;     /* path of the map file */
	char **trust;	     /* addresses and networks of trusted load balancers, or NULL */
	int64_t head;	     /* maximum size of request headers, in bytes */
	int64_t pool;
	int64_t connections; /* limit per namespace and per client address */
};
/* The caller owns the returned strings. */
char *render_config(const struct table *table, const struct render *render);
char *render_map(const struct table *table);
/* Like address_split(), but refuses text that is unsafe in HAProxy's configuration. */
int render_bind_parse(const char *bind, char **ret_address, int64_t *ret_port);

/* --- rules.c */

/* These functions append the rules of the frontend and the rules shared by all service backends. */
void rules_render(struct strbuf *out, const struct render *render);
void rules_render_service(struct strbuf *out, const struct render *render);
/* Whether `network` is an IP address or has the form ADDRESS/LENGTH. */
bool rules_network_valid(const char *network);

/* --- haproxy.c */

/* Sends the commands in order and collects the replies. `fn` is called once, after haproxy_session
 * has returned: with 0 and one reply per command, or with a negative errno. */
struct session;
typedef void (*session_fn)(int error, char *const *replies, void *userdata);
void haproxy_session(sd_event *loop, const char *socket, char *const *commands, session_fn fn,
		     void *userdata, struct session **ret);
/* Like haproxy_session, but for the master socket, which closes the connection after one command.
 * There is one reply, which may be empty. */
void haproxy_master(sd_event *loop, const char *socket, const char *command, session_fn fn,
		    void *userdata, struct session **ret);
void session_free(struct session *session);
DEFINE_CLEANUP(struct session, session_free);

/* --- sync.c */

enum sync_state {
	SYNC_IDLE,	       /* waiting for the next poll */
	SYNC_BACKOFF,	       /* waiting to retry after an error */
	SYNC_PUSHING,	       /* sending a change without reading HAProxy's state first */
	SYNC_READING,	       /* reading HAProxy's state */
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
	char *socket, *master, *relay, *map_path, *config_path, *saved_path;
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
	struct mark syncing;		/* table that is being applied */
	struct mark reached;		/* table that is in effect in HAProxy */
	struct mark applied;		/* table that is both in effect and saved */
	int64_t reload_pid;		/* process that the current reload replaces */
	uint64_t master_until;		/* CLOCK_BOOTTIME: the master may restart until then */
	uint64_t reload_until;		/* CLOCK_BOOTTIME: reload deadline, or time of the retry */
	int64_t reloads;		/* number of reloads that this process requested */
	char *reload_error;		/* why the last reload failed, or NULL */
	char *proxy_error;		/* why the last session failed, or NULL */
	char *files_error;		/* error from writing the gateway's files, or NULL */
	struct map listen_errors;	/* tcp port → error from listening on it */
	struct timer *timer;		/* timeout for states that have no session */
	struct waiters applied_waiters; /* `applied` requests */
	struct waiters drained_waiters; /* `drained` requests */
};
void sync_start(struct routed *routed);
void sync_free(struct routed *routed);
/* Rebuilds the table from the view, which must be complete up to `watermark`, and applies it. */
void sync_table(struct routed *routed, const struct watermark *watermark);
/* Applies a change in the set of reachable machines. */
void sync_observed(struct routed *routed);
/* Reads the connections now rather than at the next poll. */
void sync_poll(struct routed *routed);
/* If any requests are waiting for the table that is in effect, saves the table and answers those
 * requests. */
void sync_confirm(struct routed *routed);

/* --- prepare.c */

/* Returns the last saved table, or an empty table. If `ret_entries` is not NULL, it receives the
 * entries from which the table was built (see view_settle). */
struct table *prepare_saved(const struct routed_config *config, json_t **ret_entries);
/* Writes haproxy.cfg and its map if they have changed. Returns 0, or a negative errno after logging
 * the reason. */
int prepare_write(struct routed *routed);
/* Saves the table and the view in the state directory. Returns 0, or a negative errno after logging
 * the reason. */
int prepare_save(struct routed *routed);
/* Derives the paths of the sockets and files from the configuration. */
void prepare_paths(struct routed *routed);
/* Sets an error on each tcp route whose port is in use by another program. */
void prepare_check_listens(struct routed *routed);
/* Whether any port in `listen_errors` has become available. */
bool prepare_listen_is_free(const struct routed *routed);
/* Writes HAProxy's files from the saved table. Returns 0, or a negative errno after logging the
 * reason. */
int prepare_files(struct routed *routed);

/* --- problems.c */

/* Returns why this gateway does not serve a route, or NULL if the route is served. The caller frees
 * the result. */
char *routed_route_error(const struct routed *routed, const struct table_route *route);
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
