/* The URL at which a visitor reaches a route. */
#ifndef PLOYZ_PLOYZCTL_URLS_H
#define PLOYZ_PLOYZCTL_URLS_H

#include "ployzctl/core/core.h"

/* Whether the route names its host, unlike a default route or a TCP port. */
bool urls_has_host(const struct head_route *route);
/* `list` is the answer of the session's gateway. *gateway is NULL at first, and keeps that
 * gateway's name for further calls. The caller owns both texts. */
char *urls_of_route(struct ployzctl *ctl, const struct route_list *list, const char *ns,
		    const struct head_route *route, char **gateway);

#endif
