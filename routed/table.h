/* Declarations for the table of routes and backends, and for how it is built from the log (part of
 * routed.h). */
#ifndef PLOYZ_ROUTED_TABLE_H
#define PLOYZ_ROUTED_TABLE_H

#include "lib/ployz.h"
#include "lib/store/view.h"

/* Highest slot number of an HTTP backend. */
#define SLOT_MAX 100000
/* Maximum number of path segments that `strip` can remove; each possible number needs its own
 * HAProxy rules. */
#define STRIP_MAX 8
/* Placeholder server for a backend whose instances are being replaced. Nothing listens at its
 * address, so HAProxy retries each request until a real server is ready. */
#define HOLD_SERVER "hold"
#define HOLD_ADDRESS "127.0.0.1"
#define HOLD_PORT 1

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

#endif
