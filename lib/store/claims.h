/* Decides which routes of a view are served, and which route decides about a host's TLS (pure). */
#ifndef PLOYZ_CLAIMS_H
#define PLOYZ_CLAIMS_H

#include "lib/model/gateway/route.h"
#include "lib/store/view.h"

/* Returns NULL if the claims entitle the head's namespace to this route, and otherwise the reason
 * why not. The caller owns the string. */
char *claims_refuse(const struct view *view, const struct head *head,
		    const struct head_route *route);
/* Like claims_refuse(). If it sets *ret_unclaimed, the reason ends with this step for the head's
 * namespace. */
#define NEXT_CLAIM "deploy %s again"
char *claims_judge(const struct view *view, const struct head *head, const struct head_route *route,
		   bool *ret_unclaimed);
/* Returns the namespace (borrowed) that has claimed the host and has a route on it, or NULL. */
const char *claims_owner(const struct view *view, const char *host);
/* Whether requests for the claimed `host` may go to `fallback`, a wildcard or a default route. */
bool claims_may_fall_back(const struct view *view, const char *host, const char *fallback);

/* A host with TLS; the pointers are borrowed from the view. */
struct secure_host {
	const char *host, *ns;
	const struct route_options *options;
};
/* Fills the empty map from host to struct secure_host; clear it with map_clear(ret, free). Only the
 * routes of a host's owner count. */
void claims_secure_hosts(const struct view *view, struct map *ret);

#endif
