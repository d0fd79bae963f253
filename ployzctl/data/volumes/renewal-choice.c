/* Decides which standbys a restore has made obsolete (pure decision). */
#include "ployzctl/data/volumes/renewal.h"

#include "lib/model/rules/restore-placement.h"

/* Only the record shows whether a silent machine has one. */
static bool has_standby(const struct inventory *inventory, const char *volume, const char *machine)
{
	const struct inventory_item *record = inventory_record(inventory, volume);

	if (!record || streq(record->machine, machine))
		return false;
	if (!inventory_listing(inventory, machine))
		return strv_contains(record->record->standbys, machine);
	return inventory_snapshot(inventory, volume, STANDBY_NAME, machine);
}

/* Whether the standby is the source of the restore, or was taken after it. */
static bool has_restored_data(const struct inventory *inventory, const char *volume,
			      const char *machine)
{
	const struct gap *rewound = inventory_record(inventory, volume)->record->rewound;
	const struct inventory_item *item =
		inventory_snapshot(inventory, volume, STANDBY_NAME, machine);

	if (!item || inventory_ancestry(item) != ANCESTRY_ANCESTOR)
		return false;
	return !rewound || ancestry_epoch(item->copy) == rewound->after ||
	       ancestry_epoch(item->copy) > rewound->before;
}

/* The volumes that fail over together must show one instant, so all of them are refreshed. */
char **renewal_choose(const struct inventory *inventory, const struct manifest *manifest,
		      char *const *restored, const char *machine)
{
	char **chosen = nullptr;

	for (; restored && *restored; restored++) {
		_cleanup_(strv_freep) char **group =
			manifest ? restore_placement_group(manifest, *restored) : nullptr;

		if (!has_standby(inventory, *restored, machine) ||
		    has_restored_data(inventory, *restored, machine))
			continue;
		strv_push_unique(&chosen, xstrdup(*restored));
		for (char **volume = group; volume && *volume; volume++)
			if (has_standby(inventory, *volume, machine))
				strv_push_unique(&chosen, xstrdup(*volume));
	}
	return chosen;
}
