/* Declarations for HAProxy: its state, the commands that change it, its configuration, and the
 * sessions on its sockets (part of routed.h). */
#ifndef PLOYZ_ROUTED_HAPROXY_H
#define PLOYZ_ROUTED_HAPROXY_H

#include "routed/table.h"

/* Timeout for each reply from HAProxy; a reply normally takes less than a millisecond. */
#define SESSION_USEC 5000000ull
#define REPLY_MAX_BYTES (16u * 1024 * 1024)
/* The backend through which an old HAProxy process forwards requests to the new process after a
 * reload. routed never modifies it. */
#define SUCCESSOR "successor"
/* routed does not modify the backends of the fallback either. */
#define FALLBACK_HTTP "fallback-http"
#define FALLBACK_HTTPS "fallback-https"
#define FALLBACK_HOSTS "fallback-hosts" /* the table of the server names that it has got */
#define IF_UNROUTED " if { var(txn.fallback) -m found }"
/* Backends whose presence shows what HAProxy's configuration can do. The first is missing while
 * HAProxy runs the configuration of an earlier version. */
#define HAS_OPTIONS "options"
#define HAS_HTTPS "https"
#define HAS_PASSTHROUGH "terminate"
#define HAS_DEFAULT_TLS "default-tls"
#define HAS_IPV6 "ipv6"
#define HAS_FAILURE_LOG "failure-log"
#define HAS_ROLES "roles"
#define HAS_SETTINGS "settings-" /* followed by a digest; see render_settings() */
#define HAS_PORT "port-"	 /* followed by a port for HTTP or HTTPS */
/* The frontend for HTTP. The log has it as the backend of a request that it answers itself. */
#define FRONTEND "gateway"
/* The time in µs and the number of the request in its process. A UUID would cost twice as much. */
#define REQUEST_ID "%[var(txn.began)]-%rt"
#define LOG_LINE_BYTES 4096
/* Maximum number of headers in a request or response. */
#define HEADERS_MAX 500
/* Maximum concurrent requests on one connection; HAProxy's default for HTTP/2. */
#define STREAMS_MAX 100
/* Seconds after which no request can still refer to a closed server or its backend. This exceeds
 * one connection attempt plus the delay before the next attempt. */
#define CLOSED_S 10
/* These mark a session in `show sess all`, because HAProxy 2.6 has no free counter: an event stream
 * or a gRPC call whose response has begun, and any other gRPC call. */
#define STREAM_NICE "1"
#define GRPC_NICE "2"

/* --- actual.c */

struct actual_server {
	char *backend, *name, *address;
	char *instance; /* set by actual_add() */
	int64_t port;
	enum server_state state; /* HAProxy's `maint` is SERVER_DOWN */
	bool failing;		 /* HAProxy has marked it as down */
	int64_t connections;	 /* currently open */
	int64_t changed_s;	 /* seconds since its state last changed */
};
struct actual {
	int64_t pid;
	char *version;
	int64_t uptime_s;
	bool stopping;
	struct map backends;  /* set of backend names */
	char *backends_reply; /* what `backends` was parsed from */
	struct actual_server *servers;
	size_t n_servers;
	struct map server_index; /* <backend>/<server> → 1 + index in `servers` */
	struct map backends_of;	 /* instance → the backends of its servers */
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
/* Replaces `actual` with `next`, which lacks only the backends in `reply`. Returns 0, or -EBADMSG
 * and changes nothing in `actual`. The caller clears `next`. */
int actual_replace(struct actual *actual, struct actual *next, const char *reply);
/* Parses the master's reply to `show proc` and returns the command that reads the connections of
 * all old processes, or NULL if there are none. The caller owns the string. */
char *actual_older_command(const char *reply);
/* Parses the reply to the command from actual_older_command() and adds each server's connections to
 * `older`. Returns 0 or -EBADMSG. */
int actual_read_older(struct actual *older, const char *reply);
/* Like actual_older_command(), but the command describes the sessions of all processes. */
char *actual_sessions_command(const char *reply);
/* Counts the WebSockets, event streams and gRPC streams of these instances in the reply to that
 * command. Returns -EBUSY if they also have another session. */
int64_t actual_count_streams(const char *reply, char *const *instances);
/* Like actual_sessions_command(), for the TLS connections of the fallback. */
char *actual_fallback_command(const char *reply);
/* Parses the reply to that command. Returns the master's command that closes connections whose host
 * has a route in the table, or NULL if there are none. The caller owns the string. */
char *actual_close_command(const char *reply, const struct table *table);

/* --- diff.c */

struct diff {
	char **commands; /* for the runtime socket, in order */
	size_t n_commands;
	size_t n_opening;  /* number of leading commands that add or enable servers */
	size_t first, end; /* range of commands sent in the last session */
	char *refused;	   /* first command that HAProxy refused, with the reason; or NULL */
	char *reload;	   /* why a reload must follow the commands, or NULL */
	bool reload_first; /* the commands would close servers that only the reload replaces */
	char **closing;	   /* backends with a server that waits to be closed or deleted */
};
void diff_clear(struct diff *diff);
/* Assigns a slot to each HTTP backend of the table. In order of preference, this is the backend's
 * slot in HAProxy, its slot in `before`, or a slot that is free in both. Slots beyond the pool need
 * a reload. Pass NULL as `before` if `actual` is up to date; a slot that HAProxy uses for another
 * owner is then reassigned. */
void diff_assign(struct table *table, const struct actual *actual, const struct table *before);
/* Whether the running HAProxy can serve the route, which has a backend, without a reload. */
bool diff_can_serve(const struct table *table, const struct actual *actual,
		    const struct table_route *route);
bool diff_changes_settings(const struct table *table, const struct actual *actual);
void diff_make(const struct table *table, const struct actual *actual, const char *map,
	       struct diff *ret);

/* --- render.c */

struct render {
	char **http;	     /* HTTP listen addresses */
	char **https;	     /* HTTPS listen addresses; NULL if no route needs them */
	const char *list;    /* path of the crt-list */
	const char *token;   /* shows that a connection is from the frontend that reads the SNI */
	const char *address; /* listen address of tcp routes */
	const char *ipv6;    /* see render_ipv6_bind() */
	const char *socket;  /* runtime socket */
	const char *relay;   /* socket through which an old process forwards requests */
	const char *log;     /* socket at which routed receives the failed requests */
	const char *map;     /* path of the map file */
	char **trust;	     /* addresses and networks of trusted load balancers, or NULL */
	char **proxied;	  /* those of them whose connections begin with a PROXY header, or NULL */
	char **unlimited; /* those that are believed for all headers, or NULL */
	char **headers;	  /* the further headers that the others may set, or NULL */
	bool draining;	  /* clients must connect again for each request */
	bool closed;	  /* the gateway listens on no address */
	int64_t head;	  /* maximum size of request headers, in bytes */
	int64_t pool;
	int64_t connections; /* limit per namespace and per client address */
	struct fallback fallback;
};
static inline bool render_trusts(const struct render *render)
{
	return render->trust && *render->trust;
}
/* Appends ` PORT` for each HTTPS address. */
static inline void render_https_ports(struct strbuf *out, const struct render *render)
{
	for (char **bind = render->https; bind && *bind; bind++)
		strbuf_printf(out, " %s", strrchr(*bind, ':') + 1);
}
/* The caller owns the returned strings. */
char *render_config(const struct table *table, const struct render *render);
char *render_map(const struct table *table);
/* Returns the name of a backend that only a configuration with the same settings and rules has. */
char *render_settings(const struct table *table, const struct render *render);
/* Returns where the gateway listens in addition to `bind`, which is ADDRESS:PORT, or NULL. `ipv6`
 * is NULL or an address; `::` applies only to a bind for all IPv4 addresses. */
char *render_ipv6_bind(const char *bind, const char *ipv6);
/* Like address_split(), but refuses text that is unsafe in HAProxy's configuration. */
int render_bind_parse(const char *bind, char **ret_address, int64_t *ret_port);

/* --- rules.c */

/* These functions append the rules of the frontend and the rules shared by all service backends. */
void rules_render(struct strbuf *out, const struct render *render);
void rules_render_service(struct strbuf *out, const struct render *render);
/* Whether `network` is an IP address or has the form ADDRESS/LENGTH. */
bool rules_network_valid(const char *network);

/* --- rules-uploads.c */

/* Appends the rules that every backend for HTTP needs, also one that is not a service's. */
void rules_render_uploads(struct strbuf *out);

/* --- rules-visitor.c */

/* Defines the ACL `name`: the address `sample` is in one of the networks. */
void rules_render_networks(struct strbuf *out, const char *name, const char *sample,
			   char *const *networks);
/* Sets `txn.visitor` if a trusted proxy has named the visitor, and removes the other claims. */
void rules_render_visitor(struct strbuf *out, const struct render *render);

/* --- rules-options.c: the first needs txn.host, and the others txn.options */

/* Follows a header Authorization, and matches a password of the route; a format for the map. */
#define PASSWORD_MATCH \
	"word(2,' '),concat(,txn.salt),sha2(256),hex,lower,concat(@auth),map_str(%s) -m found"
#define ASK_PASSWORD                                                 \
	"return status 401 content-type text/plain "                 \
	"string \"this route needs a user name and a password\\n\" " \
	"hdr www-authenticate 'Basic realm=\"%[var(txn.host)]\", charset=\"UTF-8\"'"

void rules_render_challenge(struct strbuf *out, const struct render *render);
void rules_render_options(struct strbuf *out, const struct render *render);
/* The redirect that keeps the path, and a branch's password. They follow `strip`, and no request
 * rule of the frontend may follow them. */
void rules_render_last(struct strbuf *out, const struct render *render);
/* The rules of a pool; they precede those of rules_render_service(). */
void rules_render_pool(struct strbuf *out, const struct render *render, unsigned pool);

/* --- rules-branch.c */

/* The rules of the frontend. They need txn.host and txn.salt. */
void rules_render_branch(struct strbuf *out, const struct render *render);
/* The rules of a pool with POOL_BRANCH, which set the cookie. */
void rules_render_branch_pool(struct strbuf *out);

/* --- rules-fallback.c: each appends nothing without a fallback */

/* The rules of the frontend for HTTP, and its `use_backend`. */
void rules_render_fallback_http(struct strbuf *out, const struct render *render);
void rules_render_fallback_choice(struct strbuf *out, const struct render *render);
/* The rules of the frontend that reads the SNI. They need txn.host, and set txn.fallback. */
void rules_render_fallback_tls(struct strbuf *out, const struct render *render);
void rules_render_fallback_backends(struct strbuf *out, const struct render *render);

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

#endif
