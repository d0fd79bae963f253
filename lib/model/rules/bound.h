/* Decides whether a service is bound to its machine. Its clients then use that machine's address,
 * or it uses something that only this machine may have, so only an operator's order moves it. */
#ifndef PLOYZ_MODEL_BOUND_H
#define PLOYZ_MODEL_BOUND_H

#include "lib/model/namespace/plan.h"

/* Whether the service publishes a port, or has the host's network, a device or a host path. */
bool service_is_bound(const struct service *service);
/* Returns the first of these, as in "the host port 53/udp", or NULL. The caller owns the text. */
char *service_bond(const struct service *service);
/* Whether `heal` and `rebalance` leave the service where it is. The key `movable` lets them move a
 * bound service, unless it can write to a host path. */
bool service_stays_bound(const struct service *service);
/* Whether the service publishes a port that conflicts with this one. */
bool service_publishes(const struct service *service, const struct host_port *port);
bool services_share_port(const struct service *a, const struct service *b);
/* Returns a host path (borrowed) that the service can write to, or NULL. */
const char *service_written_path(const struct service *service);

#endif
