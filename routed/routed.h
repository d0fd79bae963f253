/* routed: the gateway. Routing events become the configuration of a running HAProxy. */
#ifndef PLOYZ_ROUTED_H
#define PLOYZ_ROUTED_H

#include "lib/health.h"
#include "lib/ployz.h"
#include "lib/view.h"
#include "lib/waiters.h"

/* Interval between two polls of HAProxy for its connections and its process. */
#define POLL_USEC 1000000ull
/* The same while a `drained` request waits: HAProxy has no event for a connection that ended. */
#define DRAIN_USEC 50000ull
/* Time limit of each reply of HAProxy, which normally takes less than a millisecond. */
#define SESSION_USEC 5000000ull
/* Without an answer for this long, HAProxy counts as silent: several polls, and less than a session
 * may take. */
#define SILENT_USEC 3000000ull
/* Time limit of a reload: configuration read, listeners handed over, the new process answers. */
#define RELOAD_USEC 15000000ull
/* Delay after a session or a reload that failed. */
#define RETRY_USEC 1000000ull
/* A newer watermark alone is saved this often, unless a request waits for it. */
#define SAVE_USEC 1000000ull
/* An `applied` request is refused after this, with the reason. */
#define APPLIED_WAIT_USEC 10000000ull
/* The same while an error is known that prevents the confirmation. */
#define APPLIED_ERROR_USEC 1000000ull
/* Longest wait of a `drained` request. */
#define DRAIN_MAX_MS 3600000
#define REPLY_MAX_BYTES (16u * 1024 * 1024)
/* Number of the last HTTP backend. */
#define SLOT_MAX 100000
/* Backend of requests that a replaced process passes on: routed leaves it alone. */
#define SUCCESSOR "successor"
/* Headers of a request or an answer. */
#define HEADERS_MAX 500
/* Requests at the same time on one connection: HAProxy's default for HTTP/2. */
#define STREAMS_MAX 100
/* Path segments that `strip` can remove: the configuration has one rule for each. */
#define STRIP_MAX 8
/* Server of a backend whose instances are being replaced: an address where nothing listens. HAProxy
 * retries what is refused there until a server is ready. */
#define HOLD_SERVER "hold"
#define HOLD_ADDRESS "127.0.0.1"
#define HOLD_PORT 1
/* Once a server is closed for this long, no request refers to it or to its backend: longer than an
 * attempt to connect and the pause before the next one. */
#define CLOSED_S 10

struct routed_config {
	struct daemon_config daemon;
	bool prepare;	       /* --prepare */
	char **gateway_http;   /* --gateway-http: binds of the HTTP gateway */
	char *gateway_address; /* --gateway-address: where tcp routes listen */
	char **trust;	       /* --gateway-trust: balancers that may name the client */
	int64_t head;	       /* --gateway-head: longest head of a request, in bytes */
	int64_t connections;   /* --gateway-connections: of one namespace, and of one address */
	int64_t pool;	       /* --pool: HTTP backends that are declared ahead */
};

/* ---- view.c: saves, restores and queries the gateway's view (pure) ---- */

/* Calls view_apply. A subject that then has only an undecodable or waiting entry gets its last good
 * entry from `saved`, which is the result of view_encode, possibly in an earlier process, or NULL.
 */
void view_settle(struct view *view, const struct watermark *applied, const json_t *saved);
/* The entries in effect as a JSON object {subject: {"sequence", "entry"}}; a new reference. */
json_t *view_encode(const struct view *view);
/* An instance as its machine reports it; borrowed. NULL if it is not reported, or if the machine is
 * not a member. */
const struct instance *view_instance(const struct view *view, const char *machine, const char *ns,
				     const char *instance);
/* Describes an instance in this subject's facts whose address is outside its machine's container
 * range. Owned by the caller; NULL if there is no such instance. */
char *view_foreign(const struct view *view, const char *subject);

/* ---- claims.c: which namespace has a route (pure) ---- */

/* Why the claims do not give this route of this head to its namespace, or NULL: they do. Owned by
 * the caller. */
char *claims_refuse(const struct view *view, const struct head *head,
		    const struct head_route *route);

/* ---- table.c: what the proxy should do ---- */

enum route_kind { KIND_HTTP, KIND_TCP };
enum server_state {
	SERVER_DOWN,  /* named by the head, but no traffic may go there */
	SERVER_DRAIN, /* no new traffic; existing connections continue to their end */
	SERVER_HELD,  /* as drain, and no other is ready: requests are held for the next instance */
	SERVER_READY,
};
extern const char *const kind_names[];
extern const char *const server_state_names[];

struct table_server {
	char *instance;
	char *machine;
	char *address; /* IPv4, or NULL: not known */
	int64_t port;
	int state; /* enum server_state */
	/* Not saved: */
	bool awaited;	/* requests are held for it when no other is ready */
	bool left_out;	/* its machine is unreachable, or has returned and others are preferred */
	bool unreached; /* its machine is unreachable */
	bool lost;	/* for so long that its connections are closed */
};
struct table_backend {
	char *owner; /* <ns>/<service>/<port>, for tcp with the listening port behind it */
	int kind;
	int64_t slot;	/* http: number of the pool's backend, from 1; 0: none yet */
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
	bool alone;	/* the host has no other route, and this one is at `/` */
	int64_t listen; /* tcp */
	char *owner;	/* of its backend; NULL with an error */
	char *error;	/* why it is not served, or NULL */
};
/* A subject whose newest entry cannot be decoded: its last good entry stays. */
struct table_held {
	char *reason;	   /* `entry N on SUBJECT: …` */
	char **namespaces; /* whose confirmations are held back */
};
/* The facts that a namespace's head requires; the head takes effect with them. */
struct table_need {
	char *ns;
	int64_t facts; /* sequence in PLOYZ_FACTS, of the watermark's generation */
};
/* The routing table; only a complete view replaces it. */
struct table {
	struct watermark watermark;
	char *seen; /* projection_seen when it was saved, or NULL */
	struct table_backend *backends;
	size_t n_backends;
	struct table_route *routes;
	size_t n_routes;
	struct table_held *held;
	size_t n_held;
	struct table_need *needs;
	size_t n_needs;
	char **ended; /* instances whose process has ended */
};
DEFINE_MODEL(table);

struct table_backend *table_backend(const struct table *table, const char *owner);
/* Puts the backends in the order in which table_backend() looks for them. */
void table_sort(struct table *table);
/* Leaves out servers on unreachable machines. Servers on machines in OBSERVED_RETURNED are used
 * only if no other is ready. This is not saved, so HAProxy starts with every ready server. Returns
 * whether anything changed. */
bool table_observe(struct table *table, const struct observation *observation);
/* Whether a server is ready, by the log. */
static inline bool server_is_ready(const struct table_server *server)
{
	return server->address && server->state == SERVER_READY;
}
/* Whether new connections go there now. */
static inline bool server_is_open(const struct table_server *server)
{
	return server_is_ready(server) && !server->left_out;
}
/* Whether requests are held there for the next instance, by the log … */
bool table_backend_is_held(const struct table_backend *backend);
/* … and after unreachable servers are left out. */
bool table_backend_holds(const struct table_backend *backend);
/* The name of a backend in HAProxy: p7, tcp-5432-shop; owned by the caller, NULL for one without a
 * slot. The configuration counts a port's connections for its namespace: another namespace needs
 * another backend, and so a reload. */
char *table_backend_name(const struct table_backend *backend);
/* The value of an HTTP route in the map: <backend>|<path>|<owner>; owned by the caller. `path` is
 * the number of segments to strip, or `raw`: the service gets every path as it was sent. NULL when
 * the backend has no slot. */
char *table_map_value(const struct table *table, const struct table_route *route);
/* The key of an HTTP route in the map: host and path with a slash behind it, so that the longest
 * prefix match is a match by segment. Owned by the caller. */
char *table_map_key(const struct table_route *route);
/* The facts that the heads of a namespace (NULL: of all) require. */
int64_t table_needs(const struct table *table, const char *ns);
/* The item of a namespace (NULL: of any) that is held back, with the reason; NULL: none.
 * Borrowed. */
const char *table_held_of(const struct table *table, const char *ns);

/* ---- build.c: the routing table of a view (pure) ---- */

/* `taken` lists ports that tcp routes cannot have (those of the HTTP gateway). */
struct table *table_build(const struct view *view, const struct watermark *watermark,
			  const int64_t *taken, size_t n_taken);

/* ---- actual.c: what the proxy does ---- */

struct actual_server {
	char *backend, *name, *address;
	int64_t port;
	int state;	     /* enum server_state; SERVER_DOWN: maint */
	int64_t connections; /* in use */
	int64_t changed_s;   /* since the last change of its state */
};
struct actual {
	int64_t pid;
	char *version;
	int64_t uptime_s;
	bool stopping;
	struct map backends; /* name → itself */
	struct actual_server *servers;
	size_t n_servers;
	struct map places; /* <backend>/<server> → 1 + index in `servers` */
	struct map map;	   /* key → value */
};
void actual_clear(struct actual *actual);
/* Takes ownership of the texts of `server`. */
void actual_add(struct actual *actual, const struct actual_server *server);
bool actual_has_backend(const struct actual *actual, const char *name);
struct actual_server *actual_server(const struct actual *actual, const char *backend,
				    const char *name);
/* Each reads one reply of HAProxy. 0 or -EBADMSG. */
int actual_read_info(struct actual *actual, const char *reply);
int actual_read_backends(struct actual *actual, const char *reply);
int actual_read_servers(struct actual *actual, const char *reply);
int actual_read_connections(struct actual *actual, const char *reply);
int actual_read_map(struct actual *actual, const char *reply);
/* From the master's `show proc`: the command that queries each process replaced by a reload for its
 * connections; owned by the caller, NULL when there is none. */
char *actual_older_command(const char *reply);
/* Its reply: the connections of each server, as servers of `older`. 0 or -EBADMSG. */
int actual_read_older(struct actual *older, const char *reply);

/* ---- diff.c: the commands that lead from the proxy's state to the table (pure) ---- */

struct diff {
	char **commands; /* for the runtime socket, in order */
	size_t n_commands;
	size_t n_opening;  /* the first ones, which open servers */
	size_t first, end; /* those of the last session */
	char *refused;	   /* the first one that HAProxy refused, and why, or NULL */
	char *reload;	   /* why a reload is needed after them, or NULL */
};
void diff_clear(struct diff *diff);
/* Gives each HTTP backend of the table its slot: the one it has in the proxy, or else in `before`,
 * or one that is free in both; slots beyond the pool need a reload. `before` is NULL when `actual`
 * is what the proxy has: then a slot that the proxy uses for another owner is replaced. */
void diff_assign(struct table *table, const struct actual *actual, const struct table *before);
void diff_make(const struct table *table, const struct actual *actual, const char *map,
	       struct diff *ret);

/* ---- render.c: haproxy.cfg (pure) ---- */

struct render {
	char **http;	     /* binds */
	const char *address; /* of tcp listens */
	const char *socket;  /* runtime socket */
	const char *relay;   /* socket for requests that a replaced process passes on */
	const char *map;     /* the map's file */
	char **trust;	     /* addresses and networks of balancers before the gateway, or NULL */
	int64_t head;	     /* longest head of a request, in bytes */
	int64_t pool;
	int64_t connections; /* of one namespace, and of one address */
};
/* Both texts are owned by the caller. */
char *render_config(const struct table *table, const struct render *render);
char *render_map(const struct table *table);
/* `ADDRESS:PORT` as the text before the last colon and a number; `*` stays. 0 or -EINVAL. */
int render_bind_parse(const char *bind, char **ret_address, int64_t *ret_port);

/* ---- rules.c: what the gateway does with a request (pure) ---- */

/* The rules of the frontend, and those of every service's backend. */
void rules_render(struct strbuf *out, const struct render *render);
void rules_render_service(struct strbuf *out, const struct render *render);
/* Whether this is an address, or a network as ADDRESS/LENGTH. */
bool rules_network_valid(const char *network);

/* ---- haproxy.c: sessions on its sockets ---- */

/* Sends commands one after the other and gathers the replies. `fn` is called once, never before
 * haproxy_session has returned: with 0 and as many replies as there were commands, or a negative
 * errno. */
struct session;
typedef void (*session_fn)(int error, char *const *replies, void *userdata);
void haproxy_session(sd_event *loop, const char *socket, char *const *commands, session_fn fn,
		     void *userdata, struct session **ret);
/* The same on the master's socket, which ends the connection after one command: one reply, maybe
 * empty. */
void haproxy_master(sd_event *loop, const char *socket, const char *command, session_fn fn,
		    void *userdata, struct session **ret);
void session_free(struct session *session);
DEFINE_CLEANUP(struct session, session_free);

/* ---- sync.c: applies the table to the proxy ---- */

enum sync_state {
	SYNC_IDLE,	       /* waiting for the next poll */
	SYNC_BACKOFF,	       /* waiting to retry after an error */
	SYNC_PUSHING,	       /* sending a change without reading HAProxy's state first */
	SYNC_READING,	       /* reading HAProxy's state */
	SYNC_WRITING,	       /* sending the difference between that state and the table */
	SYNC_LISTING,	       /* asking the master for the processes that reloads replaced */
	SYNC_COUNTING,	       /* reading the connections of those processes */
	SYNC_RELOAD_REQUESTED, /* waiting for the master's reply to `reload` */
	SYNC_RELOAD_WAITING,   /* waiting for the next check for the new process */
	SYNC_RELOAD_READING,   /* checking whether the new process answers */
	SYNC_STATES,
};
/* One table: tables are numbered, because a watermark does not change with a listen error. */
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
	struct observer *observer; /* machines that this one does not reach */
	struct view view;
	bool partial;	      /* entries arrived since the last complete view */
	bool loaded;	      /* `table` is of the projection, not only of table.json */
	json_t *last_good;    /* entries of table.json, until `loaded`; or NULL */
	struct table *table;  /* wanted; replaced whole */
	uint64_t version;     /* of `table` */
	struct actual actual; /* as last read */
	struct actual
		older;	  /* servers of the processes that a reload replaced and that still serve */
	struct diff diff; /* being sent to HAProxy */
	int64_t *taken;	  /* ports of the HTTP gateway */
	size_t n_taken;
	char *socket, *master, *relay, *map_path, *config_path, *saved_path;
	char *rendered;		 /* content of haproxy.cfg: written only when it changes */
	char *rendered_map;	 /* the same of its map */
	uint64_t saved;		 /* version of the table in table.json; 0: none of this process */
	uint64_t saved_usec;	 /* CLOCK_BOOTTIME when it was saved */
	bool rewritten;		 /* haproxy.cfg or its map changed since then */
	struct session *session; /* one at a time */
	int session_error;	 /* result of the session that has just ended */
	char *const *replies;	 /* its replies; valid only while its end is handled */
	enum sync_state state;
	bool changed;			/* the table changed during a session */
	bool known;			/* `actual` is what HAProxy has */
	bool sent;			/* commands were sent since `actual` was read */
	uint64_t answered_usec;		/* CLOCK_BOOTTIME of its last answer; 0: none yet */
	struct mark syncing;		/* table that is being applied */
	struct mark reached;		/* table that HAProxy has */
	struct mark applied;		/* the same, and it is saved */
	int64_t reload_pid;		/* process that a reload replaces */
	uint64_t reload_until;		/* CLOCK_BOOTTIME */
	int64_t reloads;		/* requested by this process */
	char *reload_error;		/* why the last one failed, or NULL */
	char *proxy_error;		/* why there is no session with HAProxy, or NULL */
	char *files_error;		/* which file cannot be written, and why, or NULL */
	struct map listen_errors;	/* tcp port → why it cannot be listened on */
	struct timer *timer;		/* ends the states that have no session */
	struct waiters applied_waiters; /* `applied` requests */
	struct waiters drained_waiters; /* `drained` requests */
};
void sync_start(struct routed *routed);
void sync_free(struct routed *routed);
/* The view is complete up to `watermark`: the table is built again and applied. */
void sync_table(struct routed *routed, const struct watermark *watermark);
/* Applies a change in the set of reachable machines. */
void sync_observed(struct routed *routed);
/* Reads the connections now rather than at the next poll. */
void sync_poll(struct routed *routed);
/* Saves the table that HAProxy has if a request waits for it, and answers such requests. */
void sync_confirm(struct routed *routed);

/* ---- prepare.c: the files that HAProxy starts from ---- */

/* The table that was saved last, or an empty one. `ret_entries` (may be NULL) gets the entries that
 * it was made from (see view_settle), or NULL. */
struct table *prepare_saved(const struct routed_config *config, json_t **ret_entries);
/* Writes haproxy.cfg and its map when they changed. 0 or a negative errno after having logged the
 * reason. */
int prepare_write(struct routed *routed);
/* Saves the table and the view in the state directory. 0 or a negative errno after having logged
 * the reason. */
int prepare_save(struct routed *routed);
/* Puts the paths of `config` into the struct. */
void prepare_paths(struct routed *routed);
/* Sets the error of tcp routes of the table whose port another program listens on. */
void prepare_check_listens(struct routed *routed);
/* Whether a port in `listen_errors` can be listened on now. */
bool prepare_listen_is_free(const struct routed *routed);
/* Writes HAProxy's files from the saved table. Returns 0, or a negative errno after logging the
 * reason. */
int prepare_files(struct routed *routed);

/* ---- problems.c: why routes are not served or not confirmed ---- */

/* Why this gateway does not serve a route of its table, or NULL; owned by the caller. */
char *routed_route_error(const struct routed *routed, const struct table_route *route);
/* Why HAProxy serves no route, or NULL if no reason is known; owned by the caller. */
char *routed_proxy_error(const struct routed *routed);
/* The error that currently prevents confirmations, or NULL; borrowed. */
const char *routed_error(const struct routed *routed);
extern const struct health_ops routed_health;

/* ---- confirmation.c: requests that wait for HAProxy ---- */

enum confirmation_answer { CONFIRMATION_WAIT, CONFIRMATION_APPLIED, CONFIRMATION_HELD };
/* Decides how to answer an `applied` request now (pure). `table` is built from the newest complete
 * view; `table` and `applied` are NULL if they do not exist yet. */
enum confirmation_answer confirmation_decide(const struct table *table,
					     const struct watermark *applied,
					     const struct applied_request *request);
/* Takes ownership of the call. Returns true if the request waits only for the table to be saved. */
bool confirmation_add_applied(struct routed *routed, struct bus_call *call);
/* Takes ownership of the call. Returns true if the request waits for a count of connections. */
bool confirmation_add_drained(struct routed *routed, struct bus_call *call);
/* Answers the `applied` requests that are satisfied or have timed out. */
void confirmation_answer_applied(struct routed *routed);
/* Answers the `drained` requests that are satisfied or have timed out; call it once per poll. */
void confirmation_answer_drained(struct routed *routed);

/* ---- bus.c: endpoints ---- */

int routed_serve(struct routed *routed);

/* ---- follow.c: the projection that feeds the table, and the observation ---- */

/* 0 or a negative errno after having logged the reason. */
int routed_follow(struct routed *routed);

/* ---- routed.c ---- */

struct routed *routed_new(struct daemon *daemon, const struct routed_config *config);
int routed_start(struct routed *routed);
/* Implements --prepare; returns as prepare_files does. */
int routed_prepare(const struct routed_config *config);
void routed_free(struct routed *routed);
DEFINE_CLEANUP(struct routed, routed_free);

#endif
