/* Declarations for the table of routes and backends, and for how it is built from the log (part of
 * routed.h). */
#ifndef PLOYZ_ROUTED_TABLE_H
#define PLOYZ_ROUTED_TABLE_H

#include "lib/model/gateway/trust.h"
#include "lib/ployz.h"
#include "lib/store/claims.h"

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
/* Each tcp route has a second backend, whose servers get the PROXY protocol. */
#define PROXY_SUFFIX ".proxy"
/* The name of an HTTP backend is the letter of its pool and its slot. The pools are for plain,
 * sticky, compressed, and both sticky and compressed routes, and in capitals for the same in a
 * branch with a password. */
#define POOL_LETTERS "pkzyPKZY"
enum { POOL_STICKY = 1, POOL_COMPRESS = 2, POOL_BRANCH = 4, POOLS = 8 };
/* While the map has this key, the health path answers 503. */
#define KEY_UNREADY "gateway@unready"
/* These end the keys for a host with a route, and for the domain of a wildcard with one. */
#define KEY_KNOWN "@known"
#define KEY_WILDCARD "@wildcard"
/* Follows a salt in the key whose value signs the cookies for those passwords. */
#define KEY_COOKIE "@auth-cookie"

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

/* --- table.c */

enum route_kind { KIND_HTTP, KIND_TCP };
enum server_state {
	SERVER_DOWN,  /* listed in the head, but must not receive traffic */
	SERVER_DRAIN, /* no new traffic; existing connections may finish */
	SERVER_HELD,  /* draining while no server is ready: requests wait for a replacement */
	SERVER_READY,
};
enum gateway_state {
	GATEWAY_READY,
	GATEWAY_UNREADY,  /* it serves, but load balancers should use the others */
	GATEWAY_DRAINING, /* unready, and it keeps no client connection after a response */
	GATEWAY_REMOVED,  /* it does not listen */
};
extern const char *const kind_names[];
extern const char *const server_state_names[];

struct table_server {
	char *instance;
	char *machine;
	char *address; /* IPv4 address; NULL if unknown */
	int64_t port;
	enum server_state state;
	bool far;     /* in another region, and the service prefers its replicas in this one */
	bool unready; /* fallback_admits() it; its state is ready if no other server is */
	/* The remaining fields are not saved. */
	bool awaited;	 /* requests wait for this server if no other is ready */
	bool returning;	 /* as in its fact */
	bool expected;	 /* requests wait, because it or its machine restarts */
	bool left_out;	 /* its machine is unreachable, shuts down or has only just recovered */
	bool unreached;	 /* its machine is unreachable */
	bool lost;	 /* unreachable for so long that its connections are closed */
	bool substitute; /* it is `unready`, and is used because the ready ones are unreachable */
};
struct table_backend {
	/* <ns>/<service>/<port>; for tcp, followed by /<listening port>; for http, by a word for
	 * each flag below but `branch_auth`. */
	char *owner;
	int kind;
	bool h2c, proxy_protocol; /* how its servers are addressed */
	bool passthrough;	  /* http: it gets the TLS connections themselves */
	bool sticky, compress;	  /* http: they select its pool */
	bool branch_auth;	  /* http: of a branch with a password; it selects the pool too */
	int64_t slot;		  /* http: backend number in the pool, from 1; 0 if unassigned */
	int64_t listen;		  /* tcp */
	struct table_server *servers;
	size_t n_servers;
};
struct table_route {
	char *key; /* route_key_http, route_key_tcp */
	int kind;
	char *ns, *service, *port;
	char *host, *path; /* http */
	bool strip;
	bool alone;		      /* this route is at `/` and is the host's only route */
	int64_t listen;		      /* tcp */
	char *owner;		      /* key of its backend; NULL if `error` is set */
	char *error;		      /* why the route is not served, or NULL */
	bool unclaimed;		      /* `error` ends with NEXT_CLAIM */
	struct route_options options; /* `tls`, `plain` and `hsts` are those of the host's owner */
	bool strict;		      /* a path of this host has `auth` or `allow` */
	bool paused;
	char *message; /* of the pause, or NULL */
	/* options_apply() sets the remaining fields, which are not saved. */
	char *encoded; /* the options in the map value, or NULL */
	char *lacks;   /* what the gateway still needs for HTTPS or `auth`, or NULL */
};
/* A host whose ACME challenge would otherwise reach a namespace that does not own the host. */
struct table_challenge {
	char *host;
	char *route; /* key of the owner's route that gets it, or NULL */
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
	struct table_challenge *challenges;
	size_t n_challenges;
	/* Claimed hosts that must not reach another namespace: by their paths without a route, and
	 * by the default route that is passed through. */
	char **closed, **closed_tls;
	enum gateway_state state;
	struct route_trust *trust; /* of the cluster, or NULL */
	bool taking_over; /* a deploy may have to give the ports back to a Compose project; not
			     saved */
	/* options_apply() sets the remaining fields, which are not saved. */
	struct map entries;	 /* key → value: the map's entries besides the routes */
	bool https, passthrough; /* what HAProxy must listen for */
	bool default_tls;	 /* a default route is passed through */
	bool access_log, ipv6;	 /* set by prepare_options() */
	char *settings;		 /* from render_settings(); also set by prepare_options() */
};
extern const struct codec_schema table_schema;
void table_free(struct table *table);
DEFINE_CLEANUP(struct table, table_free);
/* Clears the fields that options_apply() sets. */
void table_reset(struct table *table);

/* Returns the served route with this key, or NULL. `key` may be NULL. */
const struct table_route *table_route(const struct table *table, const char *key);
struct table_backend *table_backend(const struct table *table, const char *owner);
/* Sorts the backends by owner, as table_backend() requires. */
void table_sort(struct table *table);
/* Whether the `unready` servers are used: no other one is awaited, or is ready and reachable. */
bool table_backend_falls_back(const struct table_backend *backend);
/* Marks servers on unreachable machines as left out. Servers on machines in OBSERVED_RETURNED are
 * used only if no other server is ready. The marks are not saved, so HAProxy starts with every
 * ready server. Returns whether any mark changed. */
bool table_observe(struct table *table, const struct observation *observation);
/* Whether the server counts as ready, regardless of its reachability. */
static inline bool server_is_ready(const struct table_server *server)
{
	return server->address && server->state == SERVER_READY;
}
/* Whether the server should receive new connections now. */
static inline bool server_is_open(const struct table_server *server)
{
	return (server_is_ready(server) || server->substitute) && !server->left_out;
}
/* Whether the backend makes requests wait for a replacement, regardless of reachability. */
bool table_backend_is_held(const struct table_backend *backend);
/* Whether the backend makes requests wait, treating `left_out` servers as not ready. */
bool table_backend_holds(const struct table_backend *backend);
/* Returns an index of POOL_LETTERS. */
unsigned table_backend_pool(const struct table_backend *backend);
/* The backend's name in HAProxy, such as p7, s7 (passthrough) or tcp-5432-shop; owned by the
 * caller. NULL if an HTTP backend has no slot. A tcp name includes the namespace because the
 * configuration counts connections per namespace; moving a port to another namespace therefore
 * needs a reload. */
char *table_backend_name(const struct table_backend *backend);
/* Indexes the table's backends by their names in HAProxy. */
void table_name_backends(const struct table *table, struct map *ret);
/* Returns the static options that each server of the backend needs, such as ` proto h2`. */
const char *table_server_options(const struct table_backend *backend);
/* Returns the map value of an HTTP route, <backend>|<path>|<owner>, or NULL if the backend has no
 * slot. `path` is the number of segments to strip, or `raw` if paths are passed to the service
 * unchanged, followed by the encoded options. The caller frees the result. */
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

/* --- state.c */

/* Sets `state` and `trust` in a table that was built from this view, for the gateway of `machine`.
 */
void state_apply(struct table *table, const struct view *view, const char *machine);

/* --- roles.c */

/* HAProxy cannot change the role of a server, so an instance has another name in each role. */
enum server_role {
	ROLE_PLAIN,
	ROLE_NEAR, /* unused after a failed connection, until it accepts one again */
	ROLE_FAR,  /* used only while no other server is */
	ROLES,
};
#define ROLE_SEPARATOR ":"
/* Sets `far` in the servers of a table that was built from this view, for the gateway of `machine`.
 */
void roles_mark_far(struct table *table, const struct view *view, const char *machine);
/* Whether the backend has a far server for which `is_used` is true. */
bool roles_have_far(const struct table_backend *backend,
		    bool (*is_used)(const struct table_server *server));
/* `has_far` is the result of roles_have_far(). */
enum server_role role_of(const struct table_server *server, bool has_far);
/* Returns the server's name in HAProxy; owned by the caller. */
char *role_name(const char *instance, enum server_role role);
/* Reverses role_name(); owned by the caller. */
char *role_instance(const char *name);
/* Returns the role's static options, to follow table_server_options(). */
const char *role_options(const struct table_backend *backend, enum server_role role);

/* --- options.c */

/* The flags among a route's encoded options. */
#define FLAG_SECURE "S"	     /* requests without TLS are redirected */
#define FLAG_PLAIN "T"	     /* the host has TLS, but requests without it are served */
#define FLAG_PASSED "X"	     /* the service ends TLS */
#define FLAG_STRICT "G"	     /* see `strict` */
#define FLAG_UNAVAILABLE "U" /* `auth` cannot be checked */
#define FLAG_COOKIE "C"	     /* `auth` is a branch's password; see rules-branch.c */
#define FLAG_PAUSED "P"
#define FLAG_REDIRECT "R"     /* to the URL in the text */
#define FLAG_MOVED "M"	      /* the same, with the request's path and query */
#define NO_ROUTE "none"	      /* a map value that hides shorter keys */
#define STICKY_HASH_LENGTH 16 /* hex digits of SHA-256 in the cookie of a sticky route */
#define LACK_CERTIFICATE "certd has supplied no certificate"
#define LACK_PASSWORDS "certd has not supplied the passwords"

/* Another proxy of this machine, which gets the hosts without a route. */
struct fallback {
	char *http, *https; /* ADDRESS:PORT, or NULL */
	bool proxy_protocol;
};
/* What the gateway has for the options of its routes. */
struct offers {
	struct map items;	  /* name → struct supply_item */
	struct map refusals;	  /* host → why HAProxy has refused its certificate */
	char *https_error;	  /* why the gateway cannot listen for HTTPS, or NULL */
	struct fallback fallback; /* borrowed */
};
/* Sets the table's fields that are not saved; call it again after the slots have changed. A route
 * whose passwords are not on offer refuses all requests. */
void options_apply(struct table *table, const struct offers *offers);
/* Whether a route keeps the host from the fallback. */
bool options_know_host(const struct table *table, const char *host);

/* --- guards.c */

/* Returns a shallow copy of the route for each protected path that it may receive in another
 * spelling, with the host, the path and the protection that apply; `ns` has the passwords. The
 * caller frees the array and each `path`. */
struct table_route *guards_of(const struct table *table, const struct table_route *route,
			      size_t *ret_count);

/* --- hosts.c */

/* Marks the routes that are alone or strict, gives each the TLS of its host (`secure` is the result
 * of claims_secure_hosts()), and keeps each host's challenge, other paths and TLS connections from
 * other namespaces. */
void hosts_apply(struct table *table, const struct view *view, const struct map *secure);

/* --- build.c */

/* Builds the routing table of a view. `taken` lists the ports of the HTTP gateway, which tcp routes
 * cannot use. */
struct table *table_build(const struct view *view, const struct watermark *watermark,
			  const int64_t *taken, size_t n_taken);

#endif
