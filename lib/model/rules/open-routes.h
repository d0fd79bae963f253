/* Finds the routes that are open below a protected one, and do not declare that. */
#ifndef PLOYZ_MODEL_OPEN_ROUTES_H
#define PLOYZ_MODEL_OPEN_ROUTES_H

#include "lib/model/namespace/namespace.h"

#define NEXT_OPEN_ROUTE \
	"give that route `auth` or `allow`, or `open: true` if it is meant for everyone"

/* The routes with `auth` or `allow`, which are borrowed from their heads. */
struct protected_routes {
	const struct head_route **items;
	size_t count;
};
/* `head` may be NULL. */
void protected_routes_add(struct protected_routes *routes, const struct head *head);
void protected_routes_clear(struct protected_routes *routes);
/* Returns the protected route (borrowed) below which this route of `head` is open without
 * declaring it, or NULL. */
const struct head_route *open_route_below(const struct protected_routes *routes,
					  const struct head *head, const struct head_route *route);

#endif
