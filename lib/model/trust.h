/* The load balancers and other proxies that all gateways of the cluster trust. */
#ifndef PLOYZ_MODEL_TRUST_H
#define PLOYZ_MODEL_TRUST_H

#include "lib/codec/codec.h"

#define TRUST_NETWORKS_MAX 512
#define TRUST_USER "`route trust`" /* in messages about the feature that it needs */

/* ployz.v1.intent.gateway.trust, and the request leased.route.trust */
struct route_trust {
	char **networks;
	bool proxy_protocol; /* their connections begin with a PROXY header */
	char *operator_;
	char *at;    /* RFC 3339; set by leased */
	char *nonce; /* identifies this write; set by leased */
};
DEFINE_MODEL(route_trust);

#endif
