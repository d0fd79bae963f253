/* Decides when a candidate may start, and when its old instance may stop (pure).
 *
 * A service that stops first has no traffic until the commit, and the commit waits for every
 * candidate. Whatever does not depend on that service is therefore done before its pause. */
#include "leased/rollout/rollout.h"

#include "lib/model/rules/mounts.h"

/* A dependency that listens for this long without becoming ready may be waiting for its peers. */
#define LISTENING_USEC (2 * 1000000ULL)

/* Whether a quiet candidate would write to the data of an older version that has yet to stop. */
static bool shares_data(const struct rollout *r, const struct candidate *c)
{
	if (!c->quiet || !c->service->n_mounts || !candidate_stops_first(c))
		return false;
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *other = r->candidates[i];

		if (ordering_pauses(other) && other->state < CANDIDATE_STOPPED &&
		    services_write_together(c->service, other->service))
			return true;
	}
	return false;
}

static bool depends_on_any(const struct service *service, const struct map *names)
{
	for (char **name = service->depends_on; name && *name; name++)
		if (map_get(names, *name))
			return true;
	return false;
}

/* --- pre_deploy: a service that waits for a command also waits for the command's dependencies */

static bool waits_for_any(const struct rollout *r, const struct service *service,
			  const struct map *names)
{
	for (size_t i = 0; i < r->n_runs; i++)
		if (map_get(&r->runs[i]->waiters, service->name) &&
		    depends_on_any(r->runs[i]->where->service, names))
			return true;
	return depends_on_any(service, names);
}

static bool has_same_image(const struct candidate *a, const struct candidate *b)
{
	return streq(a->service->image, b->service->image) ||
	       (a->digest && streq(a->digest, b->digest));
}

/* The same image has the same code, which expects the schema that the command creates. */
static void find_waiters(const struct rollout *r, struct run *run)
{
	_cleanup_(map_clear_borrowed) struct map needed = MAP_INIT;

	ordering_add_dependencies(r, run->where->service, &needed);
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];

		if (c->service && candidate_is_new(c) && has_same_image(c, run->where) &&
		    !map_get(&needed, c->service->name) &&
		    (c->service == run->where->service || !reruns_need(r, c)))
			map_put(&run->waiters, c->service->name, run);
	}
}

/* A worker keeps running if any command fails, unless that command needs its new version. Each
 * addition is checked against the earlier ones, so that the waits form no cycle. */
static void add_waiting_workers(const struct rollout *r, struct run *run)
{
	_cleanup_(map_clear_borrowed) struct map needed = MAP_INIT;

	ordering_add_dependencies(r, run->where->service, &needed);
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];

		if (c->service && candidate_signals_first(c) && !map_get(&needed, c->service->name))
			map_put(&run->waiters, c->service->name, run);
	}
}

bool ordering_awaits_run(const struct rollout *r, const struct candidate *c)
{
	for (size_t i = 0; i < r->n_runs; i++)
		if (r->runs[i]->state != RUN_DONE &&
		    map_get(&r->runs[i]->waiters, c->service->name))
			return true;
	return false;
}

/* --- pauses and dependencies */

/* The candidates of a service wait together, so all of them are late if one is. */
static void find_late(struct rollout *r)
{
	_cleanup_(map_clear_borrowed) struct map late = MAP_INIT;
	size_t known = 0;

	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];

		c->late = c->service && candidate_is_new(c) &&
			  (ordering_pauses(c) || shares_data(r, c));
		if (c->late)
			map_put(&late, c->service->name, c);
	}
	while (known < late.count) {
		known = late.count;
		for (size_t i = 0; i < r->n_candidates; i++) {
			struct candidate *c = r->candidates[i];

			if (!candidate_is_new(c) || c->late ||
			    !(map_get(&late, c->service->name) ||
			      waits_for_any(r, c->service, &late)))
				continue;
			c->late = true;
			map_put(&late, c->service->name, c);
		}
	}
}

/* A worker may have a port for its metrics, or a scheduler that depends on it. */
static void find_slow(struct rollout *r)
{
	_cleanup_(map_clear_borrowed) struct map needed = MAP_INIT;

	for (size_t i = 0; r->manifest && i < r->manifest->n_services; i++) {
		const struct service *service = &r->manifest->services[i];

		if (answers_is_site(service) && !map_put(&needed, service->name, service->name))
			ordering_find_needed(r, service, &needed);
	}
	for (size_t i = 0; i < r->n_candidates; i++) {
		struct candidate *c = r->candidates[i];

		c->slow = c->service && ordering_pauses(c) && !map_get(&needed, c->service->name) &&
			  rollout_grace(r, c->service->name) > DEFAULT_GRACE_USEC &&
			  (needed.count || !c->service->n_routes);
	}
}

/* Whether the instance that the deploy removes has had no ports. */
static bool was_worker(const struct rollout *r, const struct candidate *c)
{
	const struct head_service *before =
		r->base ? head_service(r->base, c->slot->service) : NULL;

	return before && !before->n_ports;
}

void ordering_prepare(struct rollout *r)
{
	_cleanup_(map_clear_borrowed) struct map needed = MAP_INIT;

	for (size_t i = 0; r->manifest && i < r->manifest->n_services; i++)
		for (char **name = r->manifest->services[i].depends_on; name && *name; name++)
			map_put(&needed, *name, *name);
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct service *service = r->candidates[i]->service;

		if (service)
			r->candidates[i]->quiet = !service->n_ports && !service->host_network &&
						  !map_get(&needed, service->name);
		else
			r->candidates[i]->quiet = was_worker(r, r->candidates[i]);
	}
	for (size_t i = 0; i < r->n_runs; i++)
		find_waiters(r, r->runs[i]);
	for (size_t i = 0; i < r->n_runs; i++)
		add_waiting_workers(r, r->runs[i]);
	find_late(r);
	find_slow(r);
}

static bool has_run(const struct rollout *r, const struct candidate *c, uint64_t usec)
{
	return c->ran && r->now_usec - c->ran_usec >= usec;
}

/* Whether the two may be members of one cluster, which are healthy only together. A command that
 * runs once is not started early, because it would get no second attempt. */
static bool may_be_members(const struct candidate *c, const struct candidate *dependency)
{
	const struct ready *ready = c->service->ready;

	return ready && !c->service->once && !c->service->pre_deploy &&
	       (ready->exec || (ready->restart && has_same_image(c, dependency)));
}

static bool has_waited_for_start(const struct rollout *r, const struct candidate *c,
				 const struct candidate *dependency)
{
	if (!strv_contains(c->service->depends_on_start, dependency->service->name))
		return false;
	return has_run(r, dependency, READY_STARTED_USEC) ||
	       (dependency->listens_usec && may_be_members(c, dependency) &&
		r->now_usec - dependency->listens_usec >= LISTENING_USEC);
}

bool ordering_awaits_listening(const struct rollout *r, const struct candidate *c)
{
	for (size_t i = 0; c->ran && i < r->n_candidates; i++) {
		const struct candidate *other = r->candidates[i];

		if (candidate_is_new(other) && !other->started &&
		    strv_contains(other->service->depends_on_start, c->service->name) &&
		    may_be_members(other, c))
			return true;
	}
	return false;
}

bool ordering_holds_requests(const struct rollout *r)
{
	for (size_t i = 0; i < r->n_candidates; i++) {
		const struct candidate *c = r->candidates[i];

		if (ordering_pauses(c) && c->old_stopped && c->service->n_routes)
			return true;
	}
	return false;
}

bool ordering_may_start(const struct rollout *r, const struct candidate *c)
{
	if (reruns_wait(r, c))
		return false;
	for (size_t i = 0; c->service->depends_on && i < r->n_candidates; i++) {
		const struct candidate *other = r->candidates[i];

		if (other->state != CANDIDATE_READY && candidate_depends_on(c, other) &&
		    !has_waited_for_start(r, c, other))
			return false;
	}
	return true;
}

const struct candidate *ordering_find_unready(const struct rollout *r, const struct candidate *c)
{
	for (size_t i = 0; c->service->depends_on_start && i < r->n_candidates; i++)
		if (r->candidates[i]->state != CANDIDATE_READY &&
		    candidate_depends_on(c, r->candidates[i]))
			return r->candidates[i];
	return NULL;
}

/* A candidate may need the new version of a service that it does not name, so the pause begins when
 * half of its time is over. */
static bool is_awaited(const struct rollout *r, const struct candidate *c)
{
	if (!candidate_is_new(c) || c->late)
		return false;
	/* The verdict on a release that has crashed needs no pause. */
	if (c->old_runs && crashes_observe(r, c))
		return true;
	return (c->state != CANDIDATE_READY || crashes_observe(r, c)) &&
	       !has_run(r, c,
			(candidate_ready_usec(c) + (c->service->once ? READY_ONCE_USEC : 0)) / 2);
}

/* Whether the candidate holds back, so that no pause includes what can be done before it. It never
 * does in a move, because that pause has begun before any start. */
static bool holds_back(const struct rollout *r, const struct candidate *c)
{
	if (r->n_moves)
		return false;
	if (!ordering_pauses(c) || c->state != CANDIDATE_WAITING)
		return c->late && shares_data(r, c);
	for (size_t i = 0; i < r->n_candidates; i++)
		if (is_awaited(r, r->candidates[i]))
			return true;
	return false;
}

bool ordering_blocks(struct rollout *r, const struct candidate *c)
{
	return ordering_awaits_run(r, c) || !ordering_may_start(r, c) || holds_back(r, c);
}
