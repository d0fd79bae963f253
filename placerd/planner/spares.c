/* Spares (pure): plans the copies that put an image on two machines. */
#include "placerd/planner/planner.h"
#include "lib/model/rules/room.h"

#include "lib/model/rules/ancestry.h"
#include "lib/model/rules/spare.h"

#define TARGETS_MAX 3 /* machines that are tried for one copy */

/* A machine that stays in service. */
struct location {
	const struct host *host;
	bool holds;    /* it has the image after the commit */
	bool eligible; /* the service could run there */
	bool standby;  /* it gets the image anyway, for a failover */
	bool apart;    /* no holder is in its zone */
};
struct locations {
	struct location *items;
	size_t count;
};

static void locations_clear(struct locations *locations)
{
	free(locations->items);
}

/* Returns the image's id, or its name if only the deploy's pull will show the id. */
static const char *key_of(const struct placing *placing)
{
	return placing->digest ?: placing->service->image;
}

/* Adds the machines to which the plan already brings the image, also for other services. */
static void find_receivers(const struct placing *placing, struct map *machines)
{
	const struct planning *planning = placing->planning;
	struct plan *plan = planning->plan;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];

		if ((slot->action == SLOT_START || slot->action == SLOT_REPLACE) &&
		    streq(key_of(plan_placing(planning, slot->service)), key_of(placing)))
			map_put(machines, slot->machine, plan);
	}
	for (size_t i = 0; i < plan->n_spares; i++)
		if (streq(plan->spares[i].digest, key_of(placing)))
			map_put(machines, plan->spares[i].targets[0], plan);
}

/* The archive and the unpacked layers exist at the same time. agentd checks the room for an image
 * that no machine has yet. */
static bool can_take(const struct placing *placing, const struct host *host)
{
	static const struct image_seen unknown;
	const struct image_seen *seen =
		build_on(placing, &placing->build, placing->source) ?: &unknown;
	const struct probe *probe = host->view->probe;
	const uint64_t left = probe->image_disk ? probe->image_disk_free : probe->disk_free;
	const uint64_t reserve =
		(uint64_t)room_reserve(CLAIM_SPARE, (int64_t)(probe->image_disk ?: probe->disk));
	const uint64_t room = left - MIN2(left, reserve);

	return arch_runs(probe->arch, seen->arch ?: placing->source->view->probe->arch) &&
	       (!probe->disk || room / 2 > (uint64_t)seen->bytes);
}

/* Returns the machines that have the image or can take it. */
static struct locations find_locations(const struct placing *placing)
{
	const struct planning *planning = placing->planning;
	_cleanup_(map_clear_borrowed) struct map receivers = MAP_INIT;
	struct locations locations = { .items = xcalloc(planning->n_hosts,
							sizeof(struct location)) };

	find_receivers(placing, &receivers);
	for (size_t i = 0; i < planning->n_hosts; i++) {
		const struct host *host = &planning->hosts[i];
		const enum filter filter = filter_host(placing, host, false, NULL);
		const bool holds =
			host_digest(host, placing) || map_get(&receivers, host->view->member->id);

		if (filter > FILTER_ENGINE && (holds || can_take(placing, host)))
			locations.items[locations.count++] = (struct location){
				.host = host, .holds = holds, .eligible = filter == FILTER_COUNT
			};
	}
	return locations;
}

/* With `pull: never`, an instance starts only where the image is, so the holders must be eligible
 * as far as there are such machines. */
static size_t count_missing(const struct placing *placing, const struct locations *locations)
{
	size_t holders = 0, eligible = 0, usable = 0, missing = 0;

	for (size_t i = 0; i < locations->count; i++) {
		holders += locations->items[i].holds;
		eligible += locations->items[i].eligible;
		usable += locations->items[i].holds && locations->items[i].eligible;
	}
	if (holders < SPARE_HOLDERS)
		missing = MIN2(locations->count, SPARE_HOLDERS) - holders;
	if (placing->service->pull == PULL_NEVER && usable < SPARE_HOLDERS)
		missing = MAX2(missing, MIN2(eligible, SPARE_HOLDERS) - usable);
	return missing;
}

static int compare_targets(const void *a, const void *b)
{
	const struct location *x = a, *y = b;
	/* Small changes of the free space must not send each new build to another machine, which
	 * lacks the layers of the previous one. */
	const uint64_t x_gib = x->host->view->probe->disk_free >> 30;
	const uint64_t y_gib = y->host->view->probe->disk_free >> 30;
	const int orders[] = {
		x->holds - y->holds, y->eligible - x->eligible,		y->standby - x->standby,
		y->apart - x->apart, (x_gib < y_gib) - (x_gib > y_gib),
	};

	for (size_t i = 0; i < ARRAY_SIZE(orders); i++)
		if (orders[i])
			return orders[i];
	return strcmp(x->host->view->member->id, y->host->view->member->id);
}

/* Puts the best target first, and the holders last. */
static void sort_targets(const struct placing *placing, struct locations *locations)
{
	const struct planning *planning = placing->planning;
	_cleanup_free_ bool *zones = xcalloc(planning->n_hosts, sizeof(*zones));

	for (size_t i = 0; i < locations->count; i++)
		zones[locations->items[i].host->zone] |= locations->items[i].holds;
	for (size_t i = 0; i < locations->count; i++) {
		struct location *location = &locations->items[i];

		location->apart = !zones[location->host->zone];
		location->standby =
			placing->head && ancestry_needs_image(planning->input->head, placing->head,
							      location->host->view->member->id);
	}
	qsort(locations->items, locations->count, sizeof(*locations->items), compare_targets);
}

static void add_copies(const struct placing *placing)
{
	_cleanup_(locations_clear) struct locations locations = find_locations(placing);
	struct plan *plan = placing->planning->plan;

	/* Only the last copy has further targets, so two copies never end on one machine. */
	for (size_t missing = count_missing(placing, &locations); missing > 0; missing--) {
		const size_t limit = MIN2(locations.count, missing == 1 ? TARGETS_MAX : 1);
		struct plan_image *row = array_add(plan->spares, plan->n_spares);

		*row = image_row(placing, placing->source->view->member->id);
		row->digest = row->digest ?: xstrdup(key_of(placing));
		sort_targets(placing, &locations);
		for (size_t i = 0; i < limit && !locations.items[i].holds; i++)
			strv_push(&row->targets,
				  xstrdup(locations.items[i].host->view->member->id));
		locations.items[0].holds = true;
	}
}

/* Returns a machine that will pull the service's image, or NULL. */
static const struct host *first_puller(const struct placing *placing)
{
	const struct plan *plan = placing->planning->plan;

	for (size_t i = 0; i < plan->n_slots; i++) {
		const struct plan_slot *slot = &plan->slots[i];

		if ((slot->action == SLOT_START || slot->action == SLOT_REPLACE) &&
		    streq(slot->service, placing->service->name))
			return host_find(placing->planning, slot->machine);
	}
	return nullptr;
}

static void plan_copies(struct placing *placing)
{
	const bool committed = placing->head && streq(placing->digest, placing->head->digest);
	const bool is_protected = placing->planning->input->is_protected;

	if (!placing->source && is_protected)
		placing->source = first_puller(placing);
	if (placing->source && placing->source->view->probe &&
	    spare_is_needed(placing->service,
			    committed ? placing->head->reference : placing->reference,
			    is_protected))
		add_copies(placing);
}

/* A service without slots keeps its committed image, also if the name means a newer build. */
static bool keeps_older_image(const struct placing *placing)
{
	return !placing->pinned && placing->head && placing->head->digest &&
	       !streq(placing->digest, placing->head->digest) && !placing->service->replicas &&
	       !strv_contains(placing->planning->plan->unresolved, placing->service->name);
}

void spares_plan(struct planning *planning)
{
	if (planning->plan->n_refusals)
		return;
	for (size_t i = 0; i < planning->n_placings; i++) {
		struct placing placing = planning->placings[i];
		const bool older = keeps_older_image(&placing);

		placing.with_volumes = true; /* a failover or a restore moves them */
		if (older) {
			placing.pinned = placing.head->digest;
			placing.source = NULL;
			image_find(&placing);
		}
		plan_copies(&placing);
		if (older)
			build_clear(&placing.build);
	}
}
