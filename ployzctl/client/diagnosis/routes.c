/* Compares each gateway's table with the committed routes (pure). */
#include "ployzctl/client/diagnosis/diagnosis.h"

size_t route_ready(const struct route_view *route)
{
	size_t n = 0;

	for (size_t i = 0; i < route->n_servers; i++)
		n += route->servers[i].state == ROUTE_SERVER_READY;
	return n;
}

static bool has_state(const struct route_view *route, int state)
{
	for (size_t i = 0; i < route->n_servers; i++)
		if (route->servers[i].state == state)
			return true;
	return false;
}

bool route_is_held(const struct route_view *route)
{
	return has_state(route, ROUTE_SERVER_HELD);
}

const char *route_state(const struct route_view *route)
{
	if (route->error)
		return "error";
	if (route->paused)
		return "paused";
	if (route_ready(route))
		return "served";
	if (route_is_held(route))
		return "held";
	return has_state(route, ROUTE_SERVER_UNREACHABLE) ? "unreachable" : "no server";
}

const struct route_view *route_view_of(const struct route_list *list, const char *ns,
				       const char *key)
{
	for (size_t i = 0; i < list->n_routes; i++)
		if (streq(list->routes[i].ns, ns) && streq(list->routes[i].key, key))
			return &list->routes[i];
	return NULL;
}

static bool slot_ready(const struct workload *workload, const struct slot *slot)
{
	const struct instance *fact =
		snapshot_instance(workload->snapshot, slot->machine, slot->instance);

	return fact && fact->state == INSTANCE_READY && !fact->finished &&
	       workload_state(workload, slot->machine, slot->instance).ready;
}

bool route_has_ready_instance(const struct workload *workload, const struct head_service *service,
			      int64_t facts)
{
	const struct snapshot *snapshot = workload->snapshot;

	for (size_t i = 0; service && i < service->n_slots; i++)
		for (size_t j = 0; j < snapshot->n_instances; j++) {
			const struct snapshot_facts *entry = &snapshot->instances[j];

			if ((int64_t)entry->sequence <= facts &&
			    streq(entry->list->machine, service->slots[i].machine) &&
			    slot_ready(workload, &service->slots[i]) &&
			    instances_find(entry->list, service->slots[i].instance))
				return true;
		}
	return false;
}

bool route_list_has_head(const struct status *status, const struct route_list *list,
			 const struct snapshot_head *at)
{
	const struct watermark wanted = { .generation = status->snapshot->applied.generation,
					  .intent = (int64_t)at->sequence };

	return watermark_reached(&list->applied, &wanted);
}

/* Checks one route on one gateway. Skips a gateway that has not applied the head yet, and a route
 * with an error, which routed reports itself. */
static void route_problem(const struct status *status, const struct observed_routes *routes,
			  const struct snapshot_head *at, const struct head_route *route,
			  struct problem_list *problems)
{
	const struct head *head = at->head;
	const struct route_view *view = route_view_of(routes->list, head->ns, route->key);
	const struct head_service *service = head_service(head, route->service);

	if (!route_list_has_head(status, routes->list, at) || (view && view->error))
		return;
	if (!view)
		problem_add(problems, PROBLEM_ROUTE_MISSING,
			    OBJECT_OF(routes->machine, head->ns, route->key),
			    status_on_machine(status, routes->machine, next_log("routed")),
			    "route %s of namespace %s missing from the gateway on machine %s",
			    route->key, head->ns, routes->machine);
	else if (!route_ready(view) &&
		 route_has_ready_instance(&status->workload, service, routes->list->applied.facts))
		problem_add(problems, PROBLEM_ROUTE_UNSERVED,
			    OBJECT_OF(routes->machine, head->ns, route->key),
			    next_step_new("run `ployzctl route ls`"),
			    "route %s of namespace %s not served by the gateway of machine %s: %s",
			    route->key, head->ns, routes->machine, route_state(view));
}

void status_route_problems(const struct status *status, struct problem_list *problems)
{
	const struct snapshot *snapshot = status->snapshot;

	for (size_t i = 0; i < status->n_routes; i++) {
		const struct observed_routes *routes = &status->routes[i];

		for (size_t j = 0; routes->list && j < snapshot->n_heads; j++) {
			const struct snapshot_head *at = &snapshot->heads[j];

			for (size_t k = 0; k < at->head->n_routes; k++)
				route_problem(status, routes, at, &at->head->routes[k], problems);
		}
	}
}
