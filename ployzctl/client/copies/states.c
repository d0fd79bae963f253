/* Lists the states that a volume has had, and chooses one by its time (pure decision). */
#include "ployzctl/client/copies/states.h"

#include "lib/model/rules/ancestry.h"

struct listing {
	const struct inventory *inventory;
	const struct inventory_item *record;
	struct volume_state *states;
	size_t count;
};

/* A state from before a removal or an import is that of another volume with the same name. */
static void add(struct listing *listing, struct volume_state state)
{
	const struct head_volume *record = listing->record->record;

	if (!state.first_usec || ancestry_of_epoch(record, state.epoch) == ANCESTRY_EARLIER)
		return;
	state.last_usec = MAX2(state.last_usec, state.first_usec);
	state.is_discarded = ancestry_gap_of(record, state.epoch, state.epoch);
	*array_add(listing->states, listing->count) = state;
}

static const struct inventory_item *find_copy(const struct listing *listing, const char *machine,
					      int64_t generation)
{
	for (size_t i = 0; i < listing->inventory->n_items; i++) {
		const struct inventory_item *item = &listing->inventory->items[i];

		if ((item->state == ITEM_STANDBY || item->state == ITEM_SNAPSHOT) &&
		    streq(item->volume, listing->record->volume) && streq(item->machine, machine) &&
		    item->generation == generation)
			return item;
	}
	return nullptr;
}

static const struct timeline *timeline_on(const struct listing *listing, const char *machine)
{
	const struct volume_listed *listed = inventory_listing(listing->inventory, machine);

	for (size_t i = 0; listed && i < listed->n_timelines; i++)
		if (streq(listed->timelines[i].volume, listing->record->volume))
			return &listed->timelines[i];
	return nullptr;
}

static void add_moments(struct listing *listing, const char *machine)
{
	const struct timeline *timeline = timeline_on(listing, machine);
	const struct inventory_item *standby = nullptr;

	for (size_t i = timeline ? timeline->n_moments : 0; i-- > 0;) {
		const struct moment *moment = &timeline->moments[i];

		if (!moment->undo_bytes)
			standby = find_copy(listing, machine, moment->generation);
		if (standby)
			add(listing,
			    (struct volume_state){ .item = standby,
						   .moment = moment,
						   .first_usec = time_or_zero(moment->taken),
						   .last_usec = time_or_zero(
							   moment->undo_bytes
								   ? moment->until
								   : standby->copy->capture->taken),
						   .epoch = moment->epoch,
						   .revision = moment->revision });
	}
}

/* A standby in a timeline is opened as its moment, because the next refresh replaces the copy. The
 * other snapshots left out are temporary, or may have been changed. */
static void add_snapshot(struct listing *listing, const struct inventory_item *item)
{
	const struct capture *capture = nullptr;

	if ((item->state != ITEM_STANDBY && item->state != ITEM_SNAPSHOT) ||
	    !streq(item->volume, listing->record->volume))
		return;
	capture = item->copy->capture;
	if (capture->kind == CAPTURE_EXPORT || capture->rebuilt || capture->written ||
	    ancestry_is_download(capture) ||
	    timeline_find(timeline_on(listing, item->machine), item->generation))
		return;
	add(listing, (struct volume_state){ .item = item,
					    .first_usec = time_or_zero(capture->taken),
					    .epoch = ancestry_epoch(item->copy),
					    .revision = capture->revision });
}

static int by_time(const void *left, const void *right)
{
	const struct volume_state *a = left, *b = right;

	if (a->first_usec != b->first_usec)
		return a->first_usec < b->first_usec ? -1 : 1;
	return (a->epoch > b->epoch) - (a->epoch < b->epoch);
}

struct volume_state *states_list(const struct inventory *inventory, const char *volume,
				 size_t *ret_count)
{
	struct listing listing = { .inventory = inventory,
				   .record = inventory_record(inventory, volume) };

	for (size_t i = 0; listing.record && i < inventory->n_machines; i++)
		add_moments(&listing, inventory->machines[i].id);
	for (size_t i = 0; listing.record && i < inventory->n_items; i++)
		add_snapshot(&listing, &inventory->items[i]);
	if (listing.count)
		qsort(listing.states, listing.count, sizeof(*listing.states), by_time);
	*ret_count = listing.count;
	return listing.states;
}

static bool is_permitted(const struct volume_state *state, struct state_query query)
{
	if (state->first_usec > query.at_usec)
		return false;
	if (!query.revision)
		return true;
	if (!state->moment || state->revision > query.revision)
		return false;
	return !query.precedes_migration ||
	       (state->moment->precedes_migration && state->revision == query.revision);
}

const struct volume_state *states_choose(const struct volume_state *states, size_t count,
					 struct state_query query)
{
	while (count-- > 0)
		if (is_permitted(&states[count], query))
			return &states[count];
	return nullptr;
}

uint64_t states_time_usec(const struct volume_state *state, uint64_t at_usec)
{
	return MAX2(state->first_usec, MIN2(state->last_usec, at_usec));
}

bool states_share_instant(const struct volume_state *states, size_t count)
{
	uint64_t first_usec = 0, last_usec = UINT64_MAX;

	for (size_t i = 0; i < count; i++) {
		first_usec = MAX2(first_usec, states[i].first_usec);
		last_usec = MIN2(last_usec, states[i].last_usec);
	}
	return first_usec <= last_usec;
}

const char *states_remark(const struct volume_state *state)
{
	if (state->is_discarded)
		return "has writes that were discarded later";
	if (!state->moment)
		return state->item->copy->capture->name;
	if (state->moment->precedes_emptying)
		return "before most data was deleted";
	return state->moment->precedes_migration ? "before a migration" : nullptr;
}

json_t *states_json(const struct inventory *inventory, const char *volume)
{
	size_t count = 0;
	_cleanup_free_ struct volume_state *states = states_list(inventory, volume, &count);
	json_t *list = json_array();

	for (const struct volume_state *state = states; state < states + count; state++) {
		const struct moment *moment = state->moment;
		_cleanup_free_ char *first = time_format(state->first_usec);
		_cleanup_free_ char *last = time_format(state->last_usec);

		json_array_append_new(
			list,
			json_pack("{s:s, s:s, s:I, s:s, s:s*, s:I, s:b, s:b, s:b, s:s*}", "at",
				  first, "until", last, "revision", (json_int_t)state->revision,
				  "machine", state->item->machine, "snapshot",
				  moment ? nullptr : state->item->copy->capture->name,
				  "stored_bytes", (json_int_t)(moment ? moment->undo_bytes : 0),
				  "discarded", state->is_discarded, "precedes_migration",
				  moment && moment->precedes_migration, "precedes_emptying",
				  moment && moment->precedes_emptying, "remark",
				  states_remark(state)));
	}
	return list;
}
