/* Followers (pure decision): finds the services that are restarted after the commit, in a second
 * deploy. */
#include "placerd/planner/planner.h"

/* Returns false if the plan already has the service as a follower. */
static bool add(struct plan *plan, const char *service, bool ready)
{
	if (plan_has_follower(plan, service))
		return false;
	strv_push(ready ? &plan->followers : &plan->unready_followers, xstrdup(service));
	return true;
}

/* A new instance would find a new copy of a volume by its name, and what it wrote there would be
 * lost if the deploy failed. A relocation also defers a follower that is not ready, and a heal
 * after silence defers every follower, so that the follower's failure does not undo the move. */
bool followers_defer(const struct placing *placing, const struct instance *seen)
{
	struct plan *plan = placing->planning->plan;
	const char *name = placing->service->name;
	const bool ready = seen && seen->state == INSTANCE_READY;
	const struct relocation *relocation = placing->planning->input->relocation;
	bool later = relocation && (!ready || (relocation->heal && !relocation->shutdown));

	for (size_t i = 0; i < plan->n_volumes; i++)
		later |= plan->volumes[i].from || plan->volumes[i].fill;
	if (later && add(plan, name, ready))
		plan_warn(placing->planning, WARNING_FOLLOWER_STALE, OBJECT_OF(name), NEXT_NONE,
			  "service %s keeps the old addresses of its `replace_with` until it is "
			  "restarted after the commit",
			  name);
	return later;
}

bool followers_are_pending(const struct placing *placing)
{
	for (size_t i = 0; placing->head && i < placing->head->n_slots; i++) {
		const struct slot *slot = &placing->head->slots[i];
		_cleanup_free_ char *lost = slot->restart_pending
						    ? lost_machine(placing->planning, slot->machine)
						    : NULL;

		if (slot->restart_pending && !lost)
			return true;
	}
	return false;
}

/* Returns a machine that does not answer, and on which the plan gives up an instance; or NULL. */
static const char *abandoned_machine(const struct planning *planning, const char *name)
{
	const struct head_service *service = head_service(planning->input->head, name);

	if (!service || plan_placing(planning, name)->service->once || service->schedule)
		return NULL;
	for (size_t i = 0; i < service->n_slots; i++) {
		const struct slot *slot = &service->slots[i];
		const struct host *host = host_find(planning, slot->machine);

		if ((!host || !host->view->probe) && !plan_keeps(planning->plan, slot->instance))
			return slot->machine;
	}
	return NULL;
}

static void reconnect(const struct placing *placing, const char *dependency, const char *machine)
{
	struct planning *planning = placing->planning;
	const char *name = placing->service->name;

	for (size_t i = 0; i < placing->head->n_slots; i++) {
		const struct slot *slot = &placing->head->slots[i];
		_cleanup_free_ char *down = slot_down(planning, slot);
		const struct instance *seen = NULL;

		if (down || !plan_keeps(planning->plan, slot->instance))
			continue;
		seen = host_instance(host_find(planning, slot->machine), slot->instance);
		if (!seen->finished && add(planning->plan, name, seen->state == INSTANCE_READY))
			plan_warn(
				planning, WARNING_FOLLOWER_STALE, OBJECT_OF(name), NEXT_NONE,
				"service %s is restarted after the commit, because nothing closes "
				"its connections to service %s on machine %s",
				name, dependency, machine);
	}
}

/* A stopped container closes its connections, but a dead machine does not. A client that waits for
 * an answer, as a worker does on its queue, then waits without end. */
void followers_reconnect(struct planning *planning)
{
	for (size_t i = 0; !planning->plan->n_refusals && i < planning->n_placings; i++) {
		const struct placing *placing = &planning->placings[i];

		for (char **name = placing->service->depends_on; placing->head && name && *name;
		     name++) {
			const char *machine = plan_placing(planning, *name)
						      ? abandoned_machine(planning, *name)
						      : NULL;

			if (machine)
				reconnect(placing, *name, machine);
		}
	}
}

/* --- `after_commit` */

/* Returns whether the service has a new instance, which then counts as finished until its restart.
 */
static bool postpone(struct planning *planning, const struct service *service, const char *why)
{
	struct plan *plan = planning->plan;
	bool is_new = false;

	for (size_t i = 0; !service->schedule && i < plan->n_slots; i++) {
		struct plan_slot *row = &plan->slots[i];
		char *reason = NULL;

		if (!streq(row->service, service->name) || row->finished ||
		    (row->action != SLOT_START && row->action != SLOT_REPLACE))
			continue;
		reason = xasprintf("%s; it starts after the commit, %s", row->why, why);
		free(row->why);
		row->why = reason;
		row->finished = is_new = true;
		add(plan, service->name, true);
	}
	return is_new;
}

static void postpone_dependents(struct planning *planning, const char *name)
{
	_cleanup_free_ char *why = xasprintf("with service %s", name);

	for (size_t i = 0; i < planning->n_placings; i++) {
		const struct service *service = planning->placings[i].service;

		if (strv_contains(service->depends_on, name) && postpone(planning, service, why))
			postpone_dependents(planning, service->name);
	}
}

/* Postpones each service with `after_commit` to the restart that follows the commit. */
void followers_await_routes(struct planning *planning)
{
	const struct relocation *relocation = planning->input->relocation;

	for (size_t i = 0; !planning->plan->n_refusals && i < planning->n_placings; i++) {
		const struct placing *placing = &planning->placings[i];
		const struct service *service = placing->service;
		const struct plan_route *route =
			service->after_commit ? plan_closed_route(planning->plan, service->name)
					      : NULL;
		_cleanup_free_ char *why = NULL;

		if (!route || (relocation_restarts(relocation, service->name) &&
			       followers_are_pending(placing)))
			continue;
		why = xasprintf("when route %s answers", route->key);
		if (postpone(planning, service, why))
			postpone_dependents(planning, service->name);
	}
}
