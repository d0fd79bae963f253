/* Adds to an overview the machines, and the namespaces with their services, routes and volumes
 * (pure). */
#include "lib/model/recovery/offsite.h"
#include "lib/model/rules/offsite-gaps.h"
#include "ployzctl/report/overview/overview.h"

/* --- machines */

static const char *region_role(const struct snapshot *snapshot, const char *name)
{
	for (size_t i = 0; i < snapshot->n_regions; i++)
		if (streq(snapshot->regions[i]->name, name))
			return region_role_names[snapshot->regions[i]->role];
	return NULL;
}

static struct overview_machines *find_group(const struct overview *overview,
					    const struct member *member, const char *daemons)
{
	for (size_t i = 0; i < overview->counts[PART_MACHINES]; i++) {
		struct overview_machines *group = &overview->machines[i];

		if (streq(group->region, member->region) &&
		    group->life_cycle == (enum life_cycle)member->life_cycle &&
		    streq(group->observed_daemons, daemons))
			return group;
	}
	return NULL;
}

static bool answers(const struct status *status, const char *machine)
{
	for (size_t i = 0; i < status->n_observed; i++)
		if (status->observed[i].answer && streq(status->observed[i].machine, machine))
			return true;
	return false;
}

static void add_machine(struct overview *overview, const struct status *status,
			const struct member *member)
{
	_cleanup_free_ char *daemons = status_daemons_text(status, member->id);
	struct overview_machines *group = NULL;

	while (!(group = find_group(overview, member, daemons))) {
		const struct overview_machines item = {
			.region = xstrdup(member->region),
			.role = xstrdup(region_role(status->snapshot, member->region)),
			.life_cycle = member->life_cycle,
			.observed_daemons = xstrdup(daemons),
		};

		overview_add(overview, PART_MACHINES, &item, !streq(daemons, STATUS_DAEMONS_OK));
	}
	group->count++;
	strv_push(&group->ids, xstrdup(member->id));
	strv_push(&group->names, xstrdup(member_name(member)));
	overview->totals.machines++;
	overview->totals.observed_machines += answers(status, member->id);
}

/* --- services */

static void add_ports(struct overview *overview, const struct overview_service *service,
		      const struct service *spec)
{
	_cleanup_(published_clear) struct published_ports list = { 0 };

	published_add(&list, service->ns, spec, service->machines);
	for (size_t i = 0; i < list.n_ports; i++) {
		struct published_port *port = &list.ports[i];
		struct overview_port item = { .ns = xstrdup(service->ns),
					      .service = xstrdup(service->name),
					      .loopback = port->loopback,
					      .n_machines = service->n_machines };

		item.label = steal(port->label);
		item.machines = steal(port->machines);
		overview_add(overview, PART_PORTS, &item,
			     service->observed_ready < service->replicas);
	}
}

static void add_service(struct overview *overview, const struct workload *workload,
			const struct head *head, const struct head_service *service,
			struct overview_namespace *sum)
{
	const struct release *release = map_get(&workload->releases, head->ns);
	const struct service *spec = release && release->manifest
					     ? manifest_service(release->manifest, service->name)
					     : NULL;
	const struct tally tally = readiness_service(workload, head, service, NULL);
	struct overview_service item = {
		.ns = xstrdup(head->ns),
		.name = xstrdup(service->name),
		.image = spec ? xstrdup(spec->image) : NULL,
		.job = service->schedule != NULL,
		.replicas = (int64_t)tally.wanted,
		.observed_ready = (int64_t)tally.ready,
	};

	for (size_t i = 0; i < service->n_slots; i++) {
		const struct slot *slot = &service->slots[i];

		strv_push_unique(&item.machines, xstrdup(slot->machine));
		if (tally.ready < tally.wanted)
			item.observed_unknown +=
				workload_state(workload, slot->machine, slot->instance).unknown;
	}
	item.n_machines = (int64_t)strv_count(item.machines);
	sum->replicas += item.replicas;
	sum->observed_ready += item.observed_ready;
	sum->observed_unknown += item.observed_unknown;
	add_ports(overview, &item, spec);
	overview_add(overview, PART_SERVICES, &item, tally.ready < tally.wanted);
}

/* --- routes */

static const char *state_on(const struct route_list *list, const char *ns, const char *key)
{
	if (list->proxy_error)
		return "error";
	for (size_t i = 0; i < list->n_routes; i++)
		if (streq(list->routes[i].key, key) && streq(list->routes[i].ns, ns))
			return route_state(&list->routes[i]);
	return "missing";
}

static void add_route(struct overview *overview, const struct status *status,
		      const struct overview_traffic *traffic, const char *ns,
		      const struct head_route *route)
{
	struct overview_route item = { .ns = xstrdup(ns),
				       .key = xstrdup(route->key),
				       .service = xstrdup(route->service) };
	struct route_figures *figures = NULL;
	bool fails = false;

	for (size_t i = 0; i < status->n_routes; i++) {
		const struct route_list *list = status->routes[i].list;
		const char *state = list ? state_on(list, ns, route->key) : NULL;

		item.observed_gateways += state != NULL;
		if (streq(state, "served"))
			item.observed_serving++;
		else if (!item.observed_fault)
			item.observed_fault = xstrdup(state);
	}
	if (operator_list_matches(traffic->namespaces, ns))
		figures = figures_of(&traffic->answers, ns, route);
	if (figures) {
		figures->partial |= traffic->partial;
		fails = figures->errors * 100 >
			figures->requests * route_max_errors(&route->options);
	}
	item.observed_traffic = figures;
	overview_add(overview, PART_ROUTES, &item,
		     fails || item.observed_fault || !item.observed_gateways);
}

/* --- volumes */

/* The copies of a volume follow its records in the inventory. A shared volume has its own data and
 * snapshots on each machine. */
static void add_snapshots(struct overview_volume *volume, const struct inventory *inventory,
			  const struct inventory_item *record)
{
	const struct inventory_item *end = inventory->items + inventory->n_items;
	const struct volume_copy *newest = NULL;

	for (const struct inventory_item *item = record;
	     item < end && streq(item->ns, record->ns) && streq(item->volume, record->volume);
	     item++) {
		if (item->state != ITEM_SNAPSHOT || inventory_ancestry(item) != ANCESTRY_ANCESTOR ||
		    (record->record->mode == VOLUME_SHARED &&
		     !streq(item->machine, record->machine)))
			continue;
		volume->observed_snapshots++;
		if (!newest || ancestry_is_newer(item->copy, newest))
			newest = item->copy;
	}
	volume->observed_snapshots_unknown = record->state == ITEM_UNREACHABLE;
	if (newest) {
		volume->observed_snapshot = xstrdup(newest->capture->name);
		volume->observed_snapshot_at = xstrdup(newest->capture->taken);
	}
}

static void add_standby(struct overview_volume *volume, const struct workload *workload,
			const struct head_volume *record)
{
	const struct standby *standby = readiness_standby(workload, volume->ns, record);

	if (standby) {
		volume->observed_standby = xstrdup(standby->machine);
		volume->observed_standby_at = xstrdup(standby->copy->capture->taken);
		return;
	}
	for (size_t i = 0; i < workload->n_responses; i++)
		if (workload->responses[i].contact < CONTACT_FACTS &&
		    strv_contains(record->standbys, workload->responses[i].machine))
			volume->observed_standby_unknown = true;
}

static void add_volume(struct overview *overview, const struct status *status,
		       const struct inventory *inventory, const struct inventory_item *item)
{
	struct overview_volume volume = {
		.ns = xstrdup(item->ns),
		.name = xstrdup(item->volume),
		.machine = xstrdup(item->machine),
		.observed_state =
			xstrdup(item->state == ITEM_UNREACHABLE ? STATE_UNKNOWN
								: item_state_names[item->state]),
		.status_offsite_unknown =
			status->snapshot->mirror || status->keyring_error || status->offsite_error,
	};
	struct offsite_copy backup = { 0 };

	add_standby(&volume, &status->workload, item->record);
	add_snapshots(&volume, inventory, item);
	if (item->record && offsite_is_earlier(status->offsite, item->ns, item->record))
		volume.status_offsite_unknown = true;
	else if (offsite_copy_of(status->offsite, item->ns, item->volume, &backup))
		volume.status_offsite_at = time_format((uint64_t)backup.at_s * 1000000);
	overview_add(overview, PART_VOLUMES, &volume,
		     item->state != ITEM_LIVE || volume.observed_standby_unknown);
}

/* --- namespaces */

static void add_namespace(struct overview *overview, const struct status *status,
			  const struct overview_traffic *traffic, const struct head *head)
{
	const struct lineage *lineage = head->lineage;
	struct overview_namespace item = {
		.name = xstrdup(head->ns),
		.at = xstrdup(head->at),
		.revision = head->revision,
		.services = (int64_t)head->n_services,
		.routes = (int64_t)head->n_routes,
		.volumes = (int64_t)(head->n_volumes + head->n_uncommitted),
		.source = lineage ? xstrdup(lineage->source) : NULL,
		.source_revision = lineage ? lineage->revision : 0,
		.branched = lineage ? xstrdup(lineage->at) : NULL,
	};

	for (size_t i = 0; i < head->n_services; i++)
		add_service(overview, &status->workload, head, &head->services[i], &item);
	for (size_t i = 0; i < head->n_routes; i++)
		add_route(overview, status, traffic, head->ns, &head->routes[i]);
	overview->totals.namespaces++;
	overview->totals.replicas += item.replicas;
	overview->totals.observed_ready += item.observed_ready;
	overview->totals.observed_unknown += item.observed_unknown;
	overview_add(overview, PART_NAMESPACES, &item,
		     item.observed_ready < item.replicas || head->open);
}

void overview_add_state(struct overview *overview, const struct status *status,
			const struct inventory *inventory, const struct overview_traffic *traffic)
{
	const struct snapshot *snapshot = status->snapshot;

	overview->totals.observed_store = status_store_summary(status);
	overview->totals.status_offsite = status_offsite_summary(status);
	for (size_t i = 0; i < snapshot->n_members; i++)
		if (snapshot->members[i]->life_cycle != MACHINE_REMOVED)
			add_machine(overview, status, snapshot->members[i]);
	for (size_t i = 0; i < snapshot->n_heads; i++) {
		const struct head *head = snapshot->heads[i].head;

		/* A removed namespace remains in the log as an empty head. */
		if (overview->ns ? streq(head->ns, overview->ns)
				 : !head_is_empty(head) || head->open)
			add_namespace(overview, status, traffic, head);
	}
	for (size_t i = 0; i < inventory->n_items; i++)
		if (inventory->items[i].record)
			add_volume(overview, status, inventory, &inventory->items[i]);
}
