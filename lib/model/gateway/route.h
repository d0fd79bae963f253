/* Route keys and claims, and the requests and answers of routed and dnsd. */
#ifndef PLOYZ_MODEL_ROUTE_H
#define PLOYZ_MODEL_ROUTE_H

#include "lib/model/cluster/watermark.h"
#include "lib/model/manifest/route-key.h"
#include "lib/model/namespace/namespace.h"

/* Reverses route_token(). Returns NULL for an invalid token; the caller frees the result. */
char *route_token_decode(const char *token);

/* ployz.v1.intent.route.<key>: records which namespace owns a host, a path on a host, or a tcp
 * port. The key of a claim on a whole host is the host name. */
struct route_claim {
	char *key;
	char *ns;
	char *deploy;
	int64_t epoch;
	int64_t generation; /* generation of the store */
	char *at;	    /* RFC 3339 */
	char *nonce;	    /* identifies this write */
	int64_t writes;	    /* number of entries for this key, including this one */
};
DEFINE_MODEL(route_claim);
/* Whether the claim is valid. A claim is valid if the claimant's `head` contains the route (for a
 * host claim, any route on that host), or if the head's open deploy made the claim. `head` may be
 * NULL. */
bool route_claim_valid(const struct route_claim *claim, const struct head *head);
/* Whether `host` (which may be a wildcard such as `*.example`) covers `other`. */
bool route_host_covers(const char *host, const char *other);
/* Returns the distinct keys that a head's routes must claim. An http route needs its host and,
 * unless its path is `/`, its host and path; a tcp route needs its port. The caller frees the
 * result. */
char **route_claim_keys(const struct head *head);

/* --- route-owner.c: ownership of hosts and ports; each host belongs to one namespace */
struct route_claimed {
	const struct route_claim *claim;
	uint64_t sequence; /* sequence of the claim's entry */
};
/* All claims and heads, including those of the requesting namespace. All pointers are borrowed. */
struct route_known {
	const struct route_claimed *claims;
	size_t n_claims;
	const struct head *const *heads;
	size_t n_heads;
	char *const
		*unreadable; /* namespaces with an undecodable head; their claims count as valid */
};
/* An index of route owners. The objects that `known` refers to must outlive the index. */
struct route_owners;
struct route_owners *route_owners_new(const struct route_known *known);
void route_owners_free(struct route_owners *owners);
DEFINE_CLEANUP(struct route_owners, route_owners_free);
struct route_conflict {
	char *key;     /* key of the requested route */
	char *ns;      /* namespace of the owner */
	char *reason;  /* `host a.example belongs to namespace blog, which …` */
	bool reserved; /* no grant can permit the route */
};
/* Returns true if `wanted` may not have this route because another namespace owns the key, the host
 * or a wildcard covering the host, and has not granted it. Only the namespace, routes and grants of
 * `wanted` are used. If claims with different keys conflict, the claim with the lower sequence
 * wins. A deploy calls this function both before and after it writes its claims. On a conflict, the
 * optional `ret` is filled in and the caller must clear it. */
bool route_conflict_of(const struct route_owners *owners, const struct head *wanted,
		       const struct head_route *route, struct route_conflict *ret);
/* Like route_conflict_of(), for the first conflicting route of `wanted`. */
bool route_conflict(const struct route_owners *owners, const struct head *wanted,
		    struct route_conflict *ret);
void route_conflict_clear(struct route_conflict *conflict);
/* Returns the keys that `wanted` must still claim: the keys from route_claim_keys(), except those
 * that the namespace has already validly claimed and hosts that it has been granted by another
 * namespace. The caller frees the result. */
char **route_claims_needed(const struct route_owners *owners, const struct head *wanted);

struct applied_request { /* routed.applied, dnsd.applied: answered once the entries are applied */
	char *ns;	 /* namespace whose entries must be applied; NULL: all */
	struct watermark wanted;
};
struct applied {
	struct watermark applied;
	char *stale_since; /* when the state became stale; NULL if it is current */
	char *held;	   /* which of the namespace's entries is held back, and why; NULL: none */
	char **unserved;   /* routed only: the namespace's unserved routes, with reasons */
};
struct drained_request { /* routed.drained: answered once no connection is left, or after wait_ms */
	char **instances;
	struct watermark wanted;
	int64_t wait_ms;
	int64_t streams_ms; /* a shorter wait for WebSockets and event streams; 0: none */
};
struct drained {
	int64_t connections; /* number of remaining connections */
	bool only_streams;   /* all of them are WebSockets or event streams */
};
enum route_server_state {
	ROUTE_SERVER_DOWN,
	ROUTE_SERVER_DRAIN,
	ROUTE_SERVER_HELD,
	ROUTE_SERVER_READY,
	ROUTE_SERVER_UNREACHABLE, /* ready, but its machine is unreachable */
	ROUTE_SERVER_RETURNED,	  /* ready, but its machine was recently unreachable */
};
extern const char *const route_server_state_names[];
struct route_server {
	char *instance;
	char *machine;
	char *address; /* ip:port */
	int state;     /* enum route_server_state */
	int64_t connections;
	bool reserve; /* ready, but unused while a server in the gateway's region works */
	bool failing; /* ready, but unused until it accepts a connection again */
	bool unready; /* it fails its probes, and counts as ready because no other server is */
};
struct route_view {
	char *key;
	char *kind; /* http, tcp */
	char *ns;
	char *service;
	char *port;
	bool strip;
	struct route_server *servers;
	size_t n_servers;
	char *error;  /* why the route is not served, or NULL */
	bool tls;     /* its host has TLS */
	char *serial; /* of the certificate that HAProxy has for the host, or NULL */
	char *lacks;  /* what the gateway still needs for HTTPS or `auth`, or NULL */
	bool paused;
	bool recent_errors; /* its requests within TRAFFIC_RECENT_MS may show a problem */
};
struct routes_request { /* routed.routes */
	bool brief;	/* each route lists only its first server of each state */
};
struct route_list {
	struct watermark applied;
	char *stale_since;
	char *proxy_error; /* why HAProxy is serving no routes, or NULL */
	/* Why HAProxy still has earlier settings, or NULL. */
	char *settings_error;
	char *http, *https; /* the first ADDRESS:PORT of each; NULL from an older routed */
	struct route_view *routes;
	size_t n_routes;
};
struct resolve_request { /* dnsd.resolve */
	char *name;
	char *type; /* A, AAAA, SRV, TXT */
	char *ns;   /* the caller's namespace, or NULL */
};
struct resolve_record {
	char *name;
	char *type;
	int64_t ttl;
	char *data;
};
struct resolved {
	/* NOERROR, NXDOMAIN, SERVFAIL, REFUSED, or FORWARDED for a name outside the zone. */
	char *status;
	char *why; /* the reason as text */
	struct resolve_record *records;
	size_t n_records;
	struct watermark applied;
	char *stale_since;
};
DEFINE_MODEL(applied_request);
DEFINE_MODEL(applied);
DEFINE_MODEL(drained_request);
DEFINE_MODEL(drained);
DEFINE_MODEL(routes_request);
DEFINE_MODEL(route_list);
DEFINE_MODEL(resolve_request);
DEFINE_MODEL(resolved);

#endif
