/* Choose (pure): ranks eligible machines by spread, region role, volumes, capacity and id. */
#include "placerd/planner/choose.h"

/* Capacity is compared in coarse steps, so that small fluctuations do not make the executed plan
 * differ from the previewed plan. */
#define CAPACITY_STEPS 20

struct score {
	struct host *host;
	bool apart;	   /* from the services that share its host paths */
	bool alone;	   /* it is not the machine of local_partner() */
	bool far;	   /* from the volumes of its dependencies */
	size_t in_zone;	   /* slots of this service in the zone */
	size_t on_machine; /* slots of this service on the machine */
	size_t volumes;	   /* the service's volumes that are not on the machine */
	int role;	   /* 0 if the region's role suits the service, else 1 */
	int used;	   /* reserved or used capacity, in steps */
	size_t instances;  /* instances of all services */
};

static void count_slots(const struct placing *placing)
{
	const struct planning *planning = placing->planning;

	for (size_t i = 0; i < planning->n_hosts; i++)
		planning->hosts[i].on_machine = planning->hosts[i].in_zone = 0;
	for (size_t i = 0; i < planning->plan->n_slots; i++) {
		const struct plan_slot *slot = &planning->plan->slots[i];
		struct host *host = streq(slot->service, placing->service->name)
					    ? host_find(planning, slot->machine)
					    : NULL;

		if (!host || slot->action == SLOT_REMOVE)
			continue;
		host->on_machine++;
		planning->hosts[host->zone].in_zone++;
	}
}

static void add_region(const struct planning *planning, const char *machine, char ***regions)
{
	const struct host *host = host_find(planning, machine);

	if (host && host->view->member->region)
		strv_push_unique(regions, xstrdup(host->view->member->region));
}

/* A relocation adds the slots that stay to its plan only at the end. */
static void add_regions(const struct placing *placing, char ***regions)
{
	const struct planning *planning = placing->planning;

	for (size_t i = 0; i < planning->plan->n_slots; i++) {
		const struct plan_slot *slot = &planning->plan->slots[i];

		if (slot->action != SLOT_REMOVE && streq(slot->service, placing->service->name))
			add_region(planning, slot->machine, regions);
	}
	for (size_t i = 0; placing->head && i < placing->head->n_slots; i++)
		if (!plan_has(placing, placing->head->slots[i].slot))
			add_region(planning, placing->head->slots[i].machine, regions);
}

static char **data_regions(const struct placing *placing)
{
	_cleanup_(strv_freep) char **names = NULL;
	char **regions = NULL;

	if (placing->service->depends_on && placing->planning->has_regions)
		dependencies_add(placing->planning->input->manifest, placing->service, &names);
	for (char **name = names; name && *name; name++) {
		const struct placing *other = plan_placing(placing->planning, *name);

		if (other && service_has_volume(other->service))
			add_regions(other, &regions);
	}
	return regions;
}

bool choose_is_near_data(struct placing *placing, const struct host *host)
{
	const struct planning *planning = placing->planning;

	if (!placing->near_data) {
		_cleanup_(strv_freep) char **regions = data_regions(placing);

		placing->near_data = xcalloc(planning->n_hosts, sizeof(*placing->near_data));
		for (size_t i = 0; i < planning->n_hosts; i++) {
			const char *region = planning->hosts[i].view->member->region;

			placing->near_data[i] = region && strv_contains(regions, region);
		}
	}
	return placing->near_data[host - planning->hosts];
}

static int capacity_used(const struct host *host)
{
	const struct probe *probe = host->view->probe;
	double memory = probe->memory ? (double)host->memory_left / (double)probe->memory : 0;
	double available = probe->memory ? (double)probe->memory_free / (double)probe->memory : 0;
	double cpus = probe->cores ? host->cpus_left / (double)probe->cores : 0;
	double least = MIN2(MIN2(memory, available), cpus);

	return CAPACITY_STEPS - (int)(MAX2(least, 0.0) * CAPACITY_STEPS);
}

static void score_host(struct placing *placing, struct host *host, struct score *ret)
{
	enum region_role suits =
		service_has_volume(placing->service) ? REGION_HOME_DATA : REGION_COMPUTE;

	*ret = (struct score){ .host = host, .on_machine = host->on_machine };
	if (placing->service->placement.spread == SPREAD_ZONE)
		ret->in_zone = placing->planning->hosts[host->zone].in_zone;
	ret->volumes =
		placing->service->n_mounts - volumes_recorded(placing, host->view->member->id);
	ret->role = host->region && host->region->role == (int)suits ? 0 : 1;
	/* No role leads a service away from its data. */
	if (ret->volumes < placing->service->n_mounts)
		ret->role = 0;
	ret->apart = paths_apart(placing, host);
	ret->used = capacity_used(host);
	ret->instances = host->instances;
}

/* Returns the first criterion on which two machines differ, as text. Lower scores are better;
 * *ret_order is negative if `a` is better. */
static const char *compare(const struct score *a, const struct score *b, int *ret_order)
{
	static const char has_volumes[] = "it holds the service's volumes";
	const struct {
		size_t a, b;
		const char *what;
	} rows[] = {
		{ a->apart, b->apart, "the users of a host path run together" },
		{ a->alone, b->alone, "services that are bound to their machine run together" },
		{ a->on_machine > 0, b->on_machine > 0, "spread over machines" },
		{ (size_t)a->role, (size_t)b->role,
		  a->volumes != b->volumes ? has_volumes : "its region's role suits the service" },
		{ a->in_zone, b->in_zone, "spread over zones" },
		{ a->on_machine, b->on_machine, "spread over machines" },
		{ a->volumes, b->volumes, has_volumes },
		{ a->far, b->far, "its region has the volumes that the service depends on" },
		{ (size_t)a->used, (size_t)b->used, "it has the most free capacity" },
		{ a->instances, b->instances, "it has the fewest instances" },
	};

	for (size_t i = 0; i < ARRAY_SIZE(rows); i++) {
		*ret_order = rows[i].a < rows[i].b ? -1 : rows[i].a > rows[i].b;
		if (*ret_order)
			return rows[i].what;
	}
	*ret_order = strcmp(a->host->view->member->id, b->host->view->member->id);
	return "it has the lowest id among equally suitable machines";
}

struct host *choose_host(struct placing *placing, char **ret_why)
{
	struct planning *planning = placing->planning;
	struct score best = { .host = NULL }, second = { .host = NULL };
	const char *partner = local_partner(placing);
	size_t n_fit = 0, n_suited = 0;
	int order = 0;

	count_slots(placing);
	for (size_t i = 0; i < planning->n_hosts; i++) {
		struct score score;

		if (filter_host(placing, &planning->hosts[i], true, NULL) != FILTER_COUNT)
			continue;
		n_fit++;
		score_host(placing, &planning->hosts[i], &score);
		n_suited += score.role == 0;
		score.alone = partner && !streq(partner, planning->hosts[i].view->member->id);
		score.far = !choose_is_near_data(placing, &planning->hosts[i]);
		if (best.host)
			compare(&score, &best, &order);
		if (!best.host || order < 0) {
			second = best;
			best = score;
		} else {
			if (second.host)
				compare(&score, &second, &order);
			if (!second.host || order < 0)
				second = score;
		}
	}
	if (!best.host)
		return NULL;
	paths_warn(placing, best.host, second.host && !second.apart);
	if (second.host && !partner)
		local_warn_choice(placing, best.host);
	if (planning->n_hosts == 1)
		*ret_why = xstrdup("the only machine");
	else if (n_fit == 1)
		*ret_why = xstrdup("the only eligible machine");
	else if (!best.role && !second.role && n_suited < n_fit &&
		 best.volumes == placing->service->n_mounts)
		*ret_why =
			xasprintf("best of %zu machines whose region's role suits the service: %s",
				  n_suited, compare(&best, &second, &order));
	else
		*ret_why = xasprintf("best of %zu eligible machines: %s", n_fit,
				     compare(&best, &second, &order));
	return best.host;
}
