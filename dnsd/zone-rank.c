/* Rank (pure): marks the slots of the zone with the reachability and the region of their machines.
 */
#include "dnsd/zone.h"

#include "lib/model/rules/domain.h"

/* Candidates follow the committed setting of their service. */
static void mark_far(const struct zone *zone, const struct head *head, const struct map *services)
{
	const struct member *self = zone->self ? view_member(&zone->view, zone->self) : NULL;

	for (size_t i = 0; head && i < head->n_services; i++) {
		const struct zone_service *service = map_get(services, head->services[i].name);

		for (size_t j = 0; head->services[i].near && service && j < service->n_slots; j++)
			service->slots[j].far = domain_is_far(
				self, view_member(&zone->view, service->slots[j].machine));
	}
}

static void set_add(struct zone_set *set, int observed)
{
	set->count++;
	if (set->answered && observed > set->nearest)
		return;
	if (!set->answered || observed < set->nearest)
		set->answered = 0;
	set->nearest = observed;
	set->answered++;
}

static void service_observe(struct zone_service *service, const struct observation *observation)
{
	service->ready = service->running = (struct zone_set){ .count = 0 };
	for (size_t i = 0; i < service->n_slots; i++) {
		struct zone_slot *slot = &service->slots[i];

		slot->observed = (int)observation_of(observation, slot->machine);
		if (slot->ready)
			set_add(&service->ready, slot->observed);
		if (slot->running)
			set_add(&service->running, slot->observed);
	}
}

static void namespace_observe(const struct zone_namespace *ns,
			      const struct observation *observation)
{
	for (struct map_item *item = NULL; (item = map_next(&ns->services, item));)
		service_observe(item->value, observation);
	for (struct map_item *item = NULL; (item = map_next(&ns->candidates, item));)
		service_observe(item->value, observation);
}

void zone_observe(struct zone *zone, const struct observation *observation)
{
	zone->observation = observation;
	for (struct map_item *item = NULL; (item = map_next(&zone->namespaces, item));)
		namespace_observe(item->value, observation);
}

void zone_rank(const struct zone *zone, const struct zone_namespace *ns)
{
	mark_far(zone, ns->head, &ns->services);
	mark_far(zone, ns->head, &ns->candidates);
	namespace_observe(ns, zone->observation);
}
