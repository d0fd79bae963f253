/* The load balancers and other proxies that all gateways of the cluster trust. */
#ifndef PLOYZ_MODEL_TRUST_H
#define PLOYZ_MODEL_TRUST_H

#include "lib/codec/codec.h"

#define TRUST_NETWORKS_MAX 512
#define TRUST_HEADERS_MAX 16

/* ployz.v1.intent.gateway.trust, and the request leased.route.trust */
struct route_trust {
	char **networks;
	bool proxy_protocol; /* their connections begin with a PROXY header */
	char *operator_;
	char *at;    /* RFC 3339; set by leased */
	char *nonce; /* identifies this write; set by leased */
	/* The networks that are believed only for X-Forwarded-For, X-Forwarded-Proto and `headers`.
	 * Those that an older version has trusted are believed for all headers. */
	char **limited;
	char **headers;
};
DEFINE_MODEL(route_trust);

/* Returns the networks that are believed for all headers, or NULL. `trust` may be NULL. The caller
 * owns the list. */
char **trust_unlimited(const struct route_trust *trust);
/* Limits the networks that `before`, which may be NULL, does not believe for all headers. */
void trust_limit_new(struct route_trust *trust, const struct route_trust *before);

#endif
