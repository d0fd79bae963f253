/* Decides which standbys a due run of `protect` leaves to a later one (pure decision). */
#include "lib/model/rules/restore-placement.h"
#include "ployzctl/client/copies/copies.h"
#include "ployzctl/client/workload/pacing.h"

/* Whether the site's machine has a standby of the data that the volume has now. */
static bool has_standby(const struct inventory *inventory, const struct head_volume *record,
			const struct standby_site *site)
{
	const struct inventory_item *item =
		inventory_snapshot(inventory, site->volume, STANDBY_NAME, site->machine);
	const int64_t epoch = item ? ancestry_epoch(item->copy) : 0;

	return item && inventory_ancestry(item) == ANCESTRY_ANCESTOR &&
	       !(record->rewound && epoch < record->rewound->before);
}

/* The volumes that fail over together must show one instant, so all wait or none. They wait if one
 * was refused, or if each has a standby and none is due. */
const struct head_volume *standbys_waiting(const struct timetable_row *row,
					   const struct inventory *inventory,
					   const struct standby_sites *sites,
					   const struct standby_site *site, uint64_t now_usec)
{
	const struct head *head = snapshot_head(inventory->snapshot, site->ns)->head;
	const struct release *release = map_get(&inventory->releases, site->ns);
	_cleanup_(strv_freep) char **group =
		restore_placement_group(release->manifest, site->volume);
	bool all_wait = true;

	for (size_t i = 0; i < sites->count; i++) {
		const struct standby_site *other = &sites->items[i];
		const struct head_volume *record = head_volume(head, other->volume, NULL);
		const bool waits = pacing_waits(row, head, record, now_usec);

		if (!other->machine || (other != site && !strv_contains(group, other->volume)))
			continue;
		if (waits && record->standby_pause->refused)
			return record;
		all_wait &= waits && has_standby(inventory, record, other);
	}
	return all_wait ? head_volume(head, site->volume, NULL) : NULL;
}
