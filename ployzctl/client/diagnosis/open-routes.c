/* Finds the routes that are open below a protected one, and do not declare that (pure). */
#include "lib/model/rules/open-routes.h"
#include "ployzctl/client/diagnosis/diagnosis.h"

void open_route_problems(const struct snapshot *snapshot, struct problem_list *problems)
{
	_cleanup_(protected_routes_clear) struct protected_routes routes = {};

	for (size_t i = 0; snapshot && i < snapshot->n_heads; i++)
		protected_routes_add(&routes, snapshot->heads[i].head);
	for (size_t i = 0; snapshot && i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;

		for (size_t j = 0; j < head->n_routes; j++) {
			const struct head_route *route = &head->routes[j];
			const struct head_route *above = open_route_below(&routes, head, route);

			if (above)
				problem_add(problems, PROBLEM_ROUTE_OPEN,
					    OBJECT_OF(head->ns, route->key),
					    next_step_new(NEXT_OPEN_ROUTE ", and deploy"),
					    "route %s of %s/%s answers everyone, although route %s "
					    "is protected",
					    route->key, head->ns, route->service, above->key);
		}
	}
}
