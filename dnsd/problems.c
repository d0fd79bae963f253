/* Problems: reports problems with the bridge listener, the zone, other machines and the upstreams.
 */
#include "dnsd/dnsd.h"

/* Counts the ready instances on a machine. */
static size_t ready_on(const struct zone *zone, const char *machine)
{
	size_t count = 0;

	for (struct map_item *i = NULL; zone && (i = map_next(&zone->namespaces, i));) {
		const struct zone_namespace *ns = i->value;

		for (struct map_item *j = NULL; (j = map_next(&ns->services, j));) {
			const struct zone_service *service = j->value;

			for (size_t k = 0; k < service->n_slots; k++)
				count += service->slots[k].ready &&
					 streq(service->slots[k].machine, machine);
		}
	}
	return count;
}

static void check_machines(const struct dnsd *dnsd, struct problem_list *list)
{
	_cleanup_(strv_freep) char **machines =
		observation_list(observer_observation(dnsd->observer), OBSERVED_UNREACHABLE);

	for (char **machine = machines; machine && *machine; machine++) {
		size_t count = ready_on(served_zone(dnsd), *machine);
		struct problem *problem;

		if (!count)
			continue;
		problem = problem_add(list, PROBLEM_PEER_UNREACHABLE, OBJECT_OF(*machine),
				      next_step_new("run `ployzctl machine rtt %s`", dnsd->machine),
				      "machine %s unreachable: DNS answers omit its %zu ready "
				      "instance%s if others are available",
				      *machine, count, count == 1 ? "" : "s");
		problem->peer = xstrdup(*machine);
	}
}

static void check_zone(const struct zone *zone, struct problem_list *list)
{
	for (struct map_item *item = NULL; zone && (item = map_next(&zone->view.errors, item));)
		problem_add(list, PROBLEM_ENTRY_UNDECODABLE, OBJECT_OF(item->key),
			    next_step_new("serving its last good entry"), "cannot decode %s",
			    (const char *)item->value);
}

/* An upstream that has never answered is not reported, because that is normal on a machine with no
 * route to other networks. */
static bool upstreams_fail(const struct forward *forward)
{
	bool failed = false;

	for (size_t i = 0; i < forward->n_upstreams; i++) {
		const struct upstream *upstream = &forward->upstreams[i];

		if (!upstream->loops && !upstream->unresponsive)
			return false;
		failed |= upstream->loops || upstream->datagrams || upstream->stream;
	}
	return failed;
}

/* The projection becomes fresh shortly before it settles, and reports no problem in between. */
static void check(struct problem_list *list, void *userdata)
{
	const struct dnsd *dnsd = userdata;

	if (failure_is_set(&dnsd->bridge_error))
		problem_add(list, PROBLEM_RESOLVER_UNAVAILABLE, NULL,
			    next_of_failure(&dnsd->bridge_error),
			    "containers cannot resolve names: %s", dnsd->bridge_error.message);
	else if (dnsd->loaded && !dnsd->bridge)
		problem_add(list, PROBLEM_RESOLVER_UNAVAILABLE, NULL,
			    next_step_new("waiting for its member record"),
			    "containers cannot resolve names: this machine has no subnet");
	else if (!dnsd->bridge && dnsd->projection && !projection_stale_since(dnsd->projection))
		problem_add(list, PROBLEM_RESOLVER_UNAVAILABLE, NULL, NEXT_NONE,
			    "containers cannot resolve names: the zone is not loaded yet");
	if (upstreams_fail(dnsd->forward))
		problem_raise(list, PROBLEM_UPSTREAMS_FAILING, NULL,
			      next_step_new("correct /etc/resolv.conf, or set `forward`"),
			      "containers cannot resolve names outside ployz.internal: no upstream "
			      "resolver answers");
	if (!dnsd->config->forward && !dnsd->forward->n_upstreams)
		problem_add(list, PROBLEM_UPSTREAMS_MISSING, NULL,
			    next_step_new("correct that file, or set `forward` (to `none` if there "
					  "is no resolver)"),
			    "containers cannot resolve names outside ployz.internal: " RESOLV_CONF
			    " lists no usable resolver")
			->advisory = true;
	check_projection(list, dnsd->projection);
	check_machines(dnsd, list);
	check_zone(served_zone(dnsd), list);
}

/* Without the probe, a recovered upstream would be noticed only at the next client query. */
static void poll_upstreams(void *userdata)
{
	struct dnsd *dnsd = userdata;

	if (upstreams_fail(dnsd->forward))
		upstream_probe(dnsd);
}

const struct health_ops dnsd_health = { .check = check, .poll = poll_upstreams };
