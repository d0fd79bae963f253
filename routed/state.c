/* State (pure): finds what the log states about this gateway itself. Only intent counts: all
 * gateways would react to an outage of the store together, and load balancers would have none left.
 */
#include "routed/table.h"

#include "lib/model/namespace/operations.h"

static enum gateway_state state_of(const struct view *view, const struct member *self)
{
	const struct view_item *item = self->region ? map_get(&view->regions, self->region) : NULL;
	const struct region *region = item ? item->object : NULL;

	if (self->life_cycle == MACHINE_REMOVED)
		return GATEWAY_REMOVED;
	if (self->life_cycle == MACHINE_JOINING)
		return GATEWAY_UNREADY;
	if (self->life_cycle == MACHINE_DRAINING)
		return GATEWAY_DRAINING;
	if (region && !region->removed && region->role == REGION_DRAINING)
		return GATEWAY_DRAINING;
	return GATEWAY_READY;
}

static bool is_any_ready(const struct view *view)
{
	for (struct map_item *i = NULL; (i = map_next(&view->members, i));)
		if (state_of(view, ((const struct view_item *)i->value)->object) == GATEWAY_READY)
			return true;
	return false;
}

void state_apply(struct table *table, const struct view *view, const char *machine)
{
	_cleanup_free_ char *subject = subject_make(SUBJECT_TRUST, NULL, NULL);
	const struct view_item *trust = map_get(&view->trust, subject);
	const struct member *self = view_member(view, machine);

	if (self)
		table->state = state_of(view, self);
	/* The visitors have nowhere else to go. */
	if (table->state == GATEWAY_DRAINING && !is_any_ready(view))
		table->state = GATEWAY_READY;
	for (struct map_item *i = NULL; (i = map_next(&view->heads, i));) {
		const struct head *head = ((const struct view_item *)i->value)->object;

		table->taking_over |=
			head && head->open && operation_has(head->open->verb, TRAIT_TAKES_OVER);
	}
	if (trust)
		table->trust = codec_copy(&route_trust_schema, trust->object);
}
