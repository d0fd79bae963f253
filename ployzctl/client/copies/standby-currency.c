/* Decides whether a standby still equals its volume, so that it needs no refresh (pure decision).
 */
#include "lib/model/rules/ancestry.h"
#include "ployzctl/client/copies/copies.h"

/* Only a refresh begins the daily audit, which finds silent damage. */
static constexpr uint64_t REFRESH_USEC = 12 * 3600'000'000ULL;

static bool is_of(const struct inventory_item *item, const struct inventory_item *live)
{
	return streq(item->ns, live->ns) && streq(item->volume, live->volume);
}

/* A new revision needs a refresh too, which brings its images. */
static bool is_current(const struct inventory_item *standby, const struct inventory_item *live,
		       uint64_t now_usec)
{
	const struct capture *capture = standby->copy->capture;
	const uint64_t made_usec = time_or_zero(standby->copy->since);

	return stamp_matches(standby->copy, live->copy->stamp) &&
	       capture->source == live->generation && capture->revision == live->head->revision &&
	       made_usec && made_usec <= now_usec && now_usec - made_usec < REFRESH_USEC;
}

const struct inventory_item *standby_if_current(const struct inventory *inventory,
						const struct inventory_item *live,
						uint64_t now_usec)
{
	const struct inventory_item *newest = nullptr;
	struct rewind rewind = {};

	if (live->state != ITEM_LIVE)
		return nullptr;
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];

		if (item->state != ITEM_STANDBY || !is_of(item, live))
			continue;
		rewind_add(&rewind, live->record, live->copy, item->machine, item->copy);
		if (ancestry_is_standby(live->record, item->copy) &&
		    (!newest || ancestry_is_newer(item->copy, newest->copy)))
			newest = item;
	}
	if (!newest || rewind.standby || !is_current(newest, live, now_usec))
		return nullptr;
	return standby_site_is_active(inventory->snapshot, newest->machine) ? newest : nullptr;
}
