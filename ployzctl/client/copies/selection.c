/* Decides which records, copies and guards `volume rm`, `volume prune` and `ns rm` delete
 * (pure decision). */
#include "ployzctl/client/copies/selection.h"

#include "lib/model/rules/prune.h"

/* A longer age must not reach 0, which selects every copy. */
uint64_t selection_before(uint64_t now_usec, uint64_t age_usec)
{
	return age_usec ? now_usec - MIN2(age_usec, now_usec - 1) : 0;
}

/* The age of a replaced copy counts from its replacement. A copy of unknown age is never older. */
static bool is_older(const struct volume_copy *copy, uint64_t before_usec)
{
	const char *time = copy->capture ? copy->capture->taken : copy->since;
	uint64_t usec = 0;

	return time && time_parse(time, &usec) == 0 && usec < before_usec;
}

/* Nobody reads the warnings of a scheduled prune, so it keeps the copy that a restore has replaced.
 * It also keeps a superseded standby, without which the next refresh would write everything. */
bool selection_has(const struct deletion *deletion, const struct inventory *inventory,
		   const struct inventory_item *item)
{
	const struct capture *capture = item->copy ? item->copy->capture : NULL;

	if (deletion->prune)
		return item->copy && inventory_may_prune(inventory, item) &&
		       !prune_keeps(item->copy) &&
		       !(deletion->ctl->schedule && item->discarded &&
			 advice_has_own_writes(item)) &&
		       !(deletion->ctl->schedule && item->copy->superseded_bytes) &&
		       (!deletion->before_usec || is_older(item->copy, deletion->before_usec));
	return (!deletion->snapshot || (capture && streq(capture->name, deletion->snapshot))) &&
	       (!deletion->machine || streq(item->machine, deletion->machine)) &&
	       (!deletion->generation || item->generation == deletion->generation);
}

static bool is_target(const struct deletion *deletion, const struct inventory_item *item)
{
	for (size_t i = 0; i < deletion->n_targets; i++)
		if (inventory_is_same(deletion->targets[i], item))
			return true;
	return false;
}

static bool is_beside(const struct inventory_item *a, const struct inventory_item *b)
{
	return streq(a->ns, b->ns) && streq(a->volume, b->volume) && streq(a->machine, b->machine);
}

bool selection_takes_turns(const struct deletion *deletion, const struct inventory *current,
			   const struct inventory_item *item)
{
	bool is_selected = false, is_refreshed = false;

	if (deletion->prune || deletion->generation ||
	    (item->state != ITEM_STANDBY && item->state != ITEM_PARTIAL &&
	     item->state != ITEM_INCOMING) ||
	    (item->state == ITEM_STANDBY && item->copy->capture->held))
		return false;
	for (size_t i = 0; i < deletion->n_targets; i++)
		is_selected |= deletion->targets[i]->state == ITEM_STANDBY &&
			       is_beside(deletion->targets[i], item);
	for (size_t i = 0; i < current->n_items; i++)
		is_refreshed |= current->items[i].state == ITEM_STANDBY &&
				current->items[i].copy->capture->scheduled &&
				is_beside(&current->items[i], item);
	return is_selected && is_refreshed;
}

bool selection_has_new(const struct deletion *deletion, const struct inventory *current,
		       const struct inventory_item *item)
{
	return selection_has(deletion, current, item) && !is_target(deletion, item);
}

bool selection_still_has(const struct deletion *deletion, const struct inventory *current,
			 const struct inventory_item *target)
{
	for (size_t i = 0; i < current->n_items; i++)
		if (inventory_is_unchanged(target, &current->items[i]))
			return selection_has(deletion, current, &current->items[i]);
	return false;
}

/* A machine lists an image's VOLUME only once it has data, and a service such as Redis first writes
 * there when it stops. After another commit, the data may be that of a new namespace. */
bool selection_was_written_at_stop(const struct deletion *deletion, const struct inventory *current,
				   const struct inventory_item *item)
{
	const struct inventory *shown = &deletion->inventory;

	if (!deletion->stopped || !item->copy || !item->copy->target ||
	    lookup_sequence(current, item->ns) != deletion->sequence)
		return false;
	for (size_t i = 0; i < shown->n_machines; i++)
		if (streq(shown->machines[i].id, item->machine))
			return shown->machines[i].listed != NULL;
	return false;
}

/* --- guards */

static bool is_standby_of(const struct inventory_item *item, const struct inventory_item *live)
{
	return item->state == ITEM_STANDBY && streq(item->ns, live->ns) &&
	       streq(item->volume, live->volume);
}

static bool loses_standby(const struct deletion *deletion, const struct inventory_item *live)
{
	for (size_t i = 0; i < deletion->n_targets; i++)
		if (is_standby_of(deletion->targets[i], live))
			return true;
	return !deletion->n_targets;
}

static bool may_have_standby(const struct inventory *inventory, const struct inventory_item *live)
{
	for (size_t i = 0; i < inventory->n_machines; i++)
		if (!inventory->machines[i].listed)
			return true;
	for (size_t i = 0; i < inventory->n_items; i++)
		if (is_standby_of(&inventory->items[i], live))
			return true;
	return false;
}

bool selection_has_guard(const struct deletion *deletion, const struct inventory *current,
			 const struct inventory_item *item)
{
	return item->state == ITEM_LIVE && item->copy->guarded && loses_standby(deletion, item) &&
	       !may_have_standby(current, item);
}
