/* The `start` phase: runs pre_deploy commands and starts candidates, in depends_on order, on all
 * machines at once. */
#include "leased/phases/phases.h"

#include "lib/model/rules/mounts.h"

/* The containers that one machine creates at once. A running candidate does not count, because its
 * readiness may depend on one that still waits. */
#define CREATING_MAX 64

/* An older agentd lists no `writes`; its instance is assumed to have the mounts of its service. */
static bool is_in_the_way(const struct rollout *r, const struct leftover *left,
			  const struct candidate *c)
{
	if (!c->service || c->action == SLOT_KEEP || !streq(c->slot->machine, left->machine))
		return false;
	/* agentd would take it for the slot's previous instance. */
	if (left->image_data && left->slot == c->slot->slot &&
	    streq(left->service, c->service->name))
		return true;
	for (size_t i = 0; i < c->service->n_mounts; i++) {
		const char *volume = c->service->mounts[i].volume;

		if (service_writes_exclusive(r->manifest, c->service, volume) &&
		    (left->writes ? strv_contains(left->writes, volume)
				  : streq(left->service, c->service->name)))
			return true;
	}
	return false;
}

/* A pending clean-up is otherwise finished after the commit. No failure resumes its instances. */
static void remove_writer(struct rollout *r, const struct leftover *left)
{
	for (size_t i = 0; i < r->n_candidates; i++) {
		if (!is_in_the_way(r, left, r->candidates[i]))
			continue;
		rollout_note(r, "%s %s first, because it can write to a volume of service %s",
			     left->retiring ? "waiting for the last task of" : "removing",
			     left->instance, r->candidates[i]->service->name);
		if (!r->removal)
			r->removal = removal_new(r);
		removal_add(r->removal, left->machine, left->instance,
			    left->retiring ? UINT64_MAX : rollout_grace(r, left->service), 0);
		return;
	}
}

enum phase_result phase_start_start(struct rollout *r)
{
	if (r->nothing || !r->manifest || !r->plan->changes)
		return PHASE_DONE;
	phase_manifest_ahead(r);
	ordering_prepare(r);
	for (size_t i = 0; i < r->n_leftovers; i++)
		if (!strv_contains(r->plan->finishing, r->leftovers[i].instance) &&
		    !pairs_get(&r->swept, r->leftovers[i].instance))
			remove_writer(r, &r->leftovers[i]);
	return phase_start_poll(r);
}

static bool is_creating(const struct candidate *c)
{
	return c->state == CANDIDATE_STARTING && !c->ran;
}

/* `creating` maps each machine to its number of such candidates. */
static void count_creating(struct map *creating, const struct candidate *c)
{
	if (is_creating(c))
		map_put(creating, c->slot->machine,
			(void *)((uintptr_t)map_get(creating, c->slot->machine) + 1));
}

/* The old instances of a stop-first update stop together, so its candidates are not limited. */
static bool has_room(const struct map *creating, const struct candidate *c)
{
	return candidate_stops_first(c) ||
	       (uintptr_t)map_get(creating, c->slot->machine) < CREATING_MAX;
}

/* Adds a possible cause to the failure of a process that has run: a route that it cannot call yet.
 * A service that the route's service depends on cannot be such a caller. */
static void name_closed_route(struct rollout *r, const struct candidate *c)
{
	const struct plan_route *route = c->ran && !rollout_redeploys(r)
						 ? plan_closed_route(r->plan, c->service->name)
						 : NULL;
	_cleanup_(map_clear_borrowed) struct map needed = MAP_INIT;
	_cleanup_free_ char *hint = NULL;

	if (!route || !r->failure.hint || c->service->after_commit)
		return;
	ordering_add_dependencies(r, manifest_service(r->manifest, route->service), &needed);
	if (map_get(&needed, c->service->name))
		return;
	hint = r->failure.hint;
	r->failure.hint = xasprintf(
		"route %s answers only after the commit, so if service %s calls it when it starts, "
		"give that service `after_commit: true` (in a Compose file, under `x-ployz`); "
		"otherwise %s",
		route->key, c->service->name, hint);
}

static enum phase_result poll_candidates(struct rollout *r, bool *moved)
{
	_cleanup_(map_clear_borrowed) struct map creating = MAP_INIT;
	const struct service *blocked = NULL; /* waits for a dependency or for pre_deploy */
	size_t polled = 0;
	bool all = true;

	for (size_t i = 0; i < r->n_candidates; i++)
		count_creating(&creating, r->candidates[i]);
	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];
		enum candidate_state before = c->state;
		bool waited = before == CANDIDATE_WAITING && c->service && c->action != SLOT_KEEP;
		bool was_creating = is_creating(c);
		enum phase_result result;

		if (waited && (c->service == blocked || !has_room(&creating, c))) {
			all = false;
			continue;
		}
		result = candidate_poll(r, c);
		if (result == PHASE_FAILED)
			name_closed_route(r, c);
		result = failover_blame(r, c, result);
		result = healing_judge(r, c, result);
		if (result == PHASE_FAILED || result == PHASE_LOST)
			return result;
		if (waited && c->state == CANDIDATE_WAITING && ordering_blocks(r, c))
			blocked = c->service;
		if (!was_creating)
			count_creating(&creating, c);
		all &= result == PHASE_DONE;
		*moved |= before != c->state || was_creating != is_creating(c);
		polled += result == PHASE_WAIT && c->state != CANDIDATE_WAITING;
	}
	rpc_set_slack(r, polled);
	return all ? PHASE_DONE : PHASE_WAIT;
}

/* Whether a pre_deploy command has not ended. The phase must wait for it separately, because no
 * candidate does if the command belongs to a service that keeps its instances. */
static bool has_open_run(const struct rollout *r)
{
	for (size_t i = 0; i < r->n_runs; i++)
		if (r->runs[i]->state != RUN_DONE)
			return true;
	return false;
}

static enum phase_result poll_all(struct rollout *r, bool *ret_moved)
{
	enum phase_result candidates;

	*ret_moved = false;
	for (size_t i = 0; i < r->n_runs; i++) {
		enum run_state before = r->runs[i]->state;
		enum phase_result result =
			failover_blame(r, r->runs[i]->where, run_poll(r, r->runs[i]));

		if (result == PHASE_FAILED || result == PHASE_LOST)
			return result;
		*ret_moved |= before != r->runs[i]->state;
	}
	candidates = poll_candidates(r, ret_moved);
	return candidates == PHASE_DONE && has_open_run(r) ? PHASE_WAIT : candidates;
}

static bool is_reported_ready(const struct candidate *c)
{
	return c->state == CANDIDATE_STARTING && c->reported_ready && c->service->n_ports &&
	       !c->service->once && !c->service->schedule;
}

/* PHASE_QUERY asks about every candidate, so agentd's events suffice for the last ones. Returns
 * whether no other candidate is left. */
static bool take_reports(struct rollout *r)
{
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];

		if (c->service && c->state != CANDIDATE_READY && !is_reported_ready(c))
			return false;
	}
	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];

		if (c->state != CANDIDATE_STARTING)
			continue;
		if (!c->ran)
			c->ran_usec = r->now_usec;
		if (!c->ready_usec)
			c->ready_usec = r->now_usec;
		c->ran = true;
		c->state = CANDIDATE_READY;
	}
	return true;
}

enum phase_result phase_start_poll(struct rollout *r)
{
	enum phase_result result = r->removal ? phase_await_poll(r) : PHASE_DONE;
	bool moved;

	if (result != PHASE_DONE)
		return result;
	/* Repeat while there is progress: a candidate that became ready may unblock another. */
	do
		result = poll_all(r, &moved);
	while (result == PHASE_WAIT && moved);
	if (result == PHASE_WAIT && r->ahead && !has_open_run(r) && take_reports(r))
		return PHASE_DONE;
	return result;
}
