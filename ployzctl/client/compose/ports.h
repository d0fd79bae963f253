/* The translation of a service's ports. */
#ifndef PLOYZ_PLOYZCTL_COMPOSE_PORTS_H
#define PLOYZ_PLOYZCTL_COMPOSE_PORTS_H

#include "ployzctl/client/compose/compose.h"

/* --- port-names.c */

/* Returns the name of a container's port, after declaring it if necessary. */
const char *ports_name(const struct compose_service *s, const struct node *number,
		       const char *protocol);
/* Adds a route of the kind `http` or `tcp` to a container's port, and returns its map. */
struct node *ports_route(const struct compose_service *s, const char *kind, const struct node *at,
			 const struct node *number);
/* Returns the number of the port that a proxy uses if no label names one. */
const struct node *ports_guess(const struct compose_service *s, const struct node *at);
const char *ports_protocol(const struct node *port);

/* --- own-ports.c: the ports beside `routes` and `publish` of `x-ployz` */

/* Whether that list, which is `kind`, takes the place of the port. `number` is the published one.
 */
bool own_ports_replace(const struct compose_service *s, const struct node *port, const char *kind,
		       const char *number);

/* --- old-ports.c: `number` is the published one, and a NULL `address` is agentd's default */

/* `service` may be NULL. */
bool old_ports_has_published(const struct service *service, const struct node *port,
			     const char *number, const char *address);
/* Both warn if they return true. `before` is the committed service, or NULL if it lacks the port.
 */
bool old_ports_stay_ipv4(const struct compose_service *s, const struct node *port,
			 const char *number);
bool old_ports_stay_closed(const struct compose_service *s, const struct service *before,
			   const struct node *port, const char *number, bool local,
			   const char *address);

/* --- ports.c */

void ports_translate(const struct compose_service *s);

#endif
