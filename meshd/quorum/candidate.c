/* Judges whether a machine can run a store (pure). */
#include "lib/model/cluster/nats-version.h"
#include "lib/model/rules/domain.h"
#include "meshd/quorum/quorum.h"

/* Returns NULL if the machine did not answer. */
static const struct store_probe *probe_of(const struct quorum_plan *plan, const char *machine)
{
	const struct probed_machine *view = quorum_plan_machine(plan, machine);

	return view ? view->probe : NULL;
}

const char *candidate_first_answering(const struct quorum_plan *plan, const struct quorum *quorum)
{
	for (size_t i = 0; i < quorum->n_seats; i++)
		if (!quorum->seats[i].leaving &&
		    quorum_seat(plan->current, quorum->seats[i].machine) &&
		    probe_of(plan, quorum->seats[i].machine))
			return quorum->seats[i].machine;
	return NULL;
}

static bool is_behind(const struct quorum_plan *plan, const struct probed_machine *view)
{
	const struct mirror_view *mirror = probed_machine_mirror(view, STREAM_INTENT);

	for (size_t i = 0; mirror && i < plan->n_streams; i++)
		if (streq(plan->streams[i].stream, STREAM_INTENT))
			return plan->streams[i].sequence - mirror->sequence > SEAT_LAG_MAX;
	return false;
}

static bool share_domain(const struct probed_machine *a, const struct probed_machine *b)
{
	return domain_equal((struct domain){ a->region, a->zone },
			    (struct domain){ b->region, b->zone });
}

struct neighbours candidate_neighbours(const struct quorum_plan *plan, const struct quorum *quorum,
				       const struct probed_machine *view)
{
	struct neighbours found = { 0, NULL };

	for (size_t i = quorum->n_seats; i-- > 0;) {
		const struct probed_machine *other =
			quorum_plan_machine(plan, quorum->seats[i].machine);

		if (other && share_domain(other, view))
			found = (struct neighbours){ found.count + 1, other->name };
	}
	return found;
}

static bool has_one_domain(const struct quorum_plan *plan)
{
	for (size_t i = 1; i < plan->n_machines; i++)
		if (!share_domain(&plan->machines[0], &plan->machines[i]))
			return false;
	return true;
}

const struct probed_machine *candidate_other_series(const struct quorum_plan *plan,
						    const struct quorum *quorum,
						    const struct store_probe *probe)
{
	for (size_t i = 0; i < quorum->n_seats; i++) {
		const struct probed_machine *other =
			quorum_plan_machine(plan, quorum->seats[i].machine);
		const char *version = other && other->probe ? other->probe->nats_version : NULL;

		if (version && !nats_same_series(version, probe->nats_version))
			return other;
	}
	return NULL;
}

/* Returns a running machine in `quorum` whose link to `view` is down, or NULL. */
static const struct probed_machine *cut_off_from(const struct quorum_plan *plan,
						 const struct quorum *quorum,
						 const struct probed_machine *view)
{
	for (size_t i = 0; view->probe && i < quorum->n_seats; i++) {
		const struct probed_machine *other =
			quorum_plan_machine(plan, quorum->seats[i].machine);

		if (other && other->probe &&
		    (strv_contains(view->probe->unreached, other->machine) ||
		     strv_contains(other->probe->unreached, view->machine)))
			return other;
	}
	return NULL;
}

/* Returns why the machine cannot run a store at the moment, or NULL. */
static const char *temporary_obstacle(const struct quorum_plan *plan,
				      const struct probed_machine *view)
{
	if (!view->probe)
		return "does not answer";
	if (view->life_cycle == MACHINE_JOINING)
		return "is joining";
	if (!view->probe->usable)
		return "cannot use the store";
	return is_behind(plan, view) ? "has a local mirror that is behind" : NULL;
}

char *candidate_obstacle(const struct quorum_plan *plan, const struct quorum *quorum,
			 const struct probed_machine *view)
{
	const struct probed_machine *other =
		view->probe ? candidate_other_series(plan, quorum, view->probe) : NULL;
	const struct probed_machine *cut_off = cut_off_from(plan, quorum, view);
	char *lasting = probed_machine_obstacle(view);

	if (!lasting && cut_off)
		return xasprintf("has no link to machine %s", cut_off->name);
	if (!lasting && other)
		return xasprintf("runs nats-server %s instead of %s", view->probe->nats_version,
				 other->probe->nats_version);
	return lasting ? lasting : xstrdup(temporary_obstacle(plan, view));
}

bool candidate_may_improve(const struct quorum_plan *plan)
{
	for (size_t i = 0; i < plan->n_machines; i++) {
		const struct probed_machine *view = &plan->machines[i];
		_cleanup_free_ char *lasting = probed_machine_obstacle(view);

		if (!lasting && ((view->unfit && temporary_obstacle(plan, view)) ||
				 view->rtt_usec > SEAT_RTT_MAX_USEC))
			return true;
	}
	return false;
}

char *candidate_objection(const struct quorum_plan *plan, const struct quorum *quorum,
			  const struct probed_machine *view, const struct probed_machine *before)
{
	const char *kept = candidate_first_answering(plan, quorum);
	const struct store_probe *store =
		probe_of(plan, kept ? kept : candidate_first_answering(plan, plan->current));
	const struct neighbours neighbours = candidate_neighbours(plan, quorum, view);
	const size_t accepted =
		before && before->zone ? candidate_neighbours(plan, quorum, before).count : 0;

	if (store && !streq(view->probe->version, store->version))
		return xasprintf("runs Ployz %s instead of %s", view->probe->version,
				 store->version);
	if (store && !streq(view->probe->nats_version, store->nats_version))
		return xasprintf("runs nats-server %s instead of %s", view->probe->nats_version,
				 store->nats_version);
	if (view->rtt_usec > SEAT_RTT_MAX_USEC && !(before && view->rtt_usec <= before->rtt_usec))
		return xasprintf("has a round-trip time of %lld ms",
				 (long long)view->rtt_usec / 1000);
	if (view->zone && neighbours.count > accepted && !has_one_domain(plan))
		return xasprintf("shares zone %s with %s", view->zone, neighbours.first);
	return NULL;
}
