/* Decides which refreshes `protect --off` cancels, and which standbys it deletes (pure decision).
 */
#include "ployzctl/automation/protect/protect.h"

enum off_fate off_fate_of(const struct standby_site *site, bool refreshed)
{
	if (refreshed && site->coverage == COVERAGE_WANTED)
		return OFF_DELETED;
	return site->taken && site->coverage != COVERAGE_SCHEDULED ? OFF_KEPT : OFF_UNAFFECTED;
}

bool off_cancels(const struct head *head)
{
	return head && head->open && head->open->yields;
}

/* Whether the volume is there, and has every write of the standbys. */
static bool are_redundant(const struct deletion *deletion)
{
	const struct inventory *inventory = &deletion->inventory;
	const struct inventory_item *record = inventory_record(inventory, deletion->volume);

	if (inventory->snapshot->mirror || !record || record->state != ITEM_LIVE ||
	    record->head->open || advice_rewind(inventory, record, NULL).standby)
		return false;
	for (size_t i = 0; i < deletion->n_targets; i++)
		if (inventory_ancestry(deletion->targets[i]) != ANCESTRY_ANCESTOR ||
		    advice_has_own_writes(deletion->targets[i]) ||
		    ancestry_is_held(record->record, deletion->targets[i]->copy))
			return false;
	return true;
}

/* Returns a machine that may have a standby and has not listed its copies, or NULL. */
static const char *silent_machine(const struct deletion *deletion)
{
	const struct inventory *inventory = &deletion->inventory;
	const struct snapshot_head *at = snapshot_head(inventory->snapshot, deletion->ns);
	const struct head_volume *volume =
		at ? head_volume(at->head, deletion->volume, NULL) : NULL;

	for (size_t i = 0; volume && i < inventory->n_machines; i++)
		if (!inventory->machines[i].listed &&
		    strv_contains(volume->standbys, inventory->machines[i].id))
			return inventory->machines[i].id;
	return NULL;
}

enum off_verdict off_judge(const struct deletion *deletion, const char **ret_silent)
{
	*ret_silent = silent_machine(deletion);
	if (*ret_silent)
		return OFF_MACHINE_SILENT;
	if (!deletion->n_targets)
		return OFF_NO_STANDBY;
	return are_redundant(deletion) ? OFF_REDUNDANT : OFF_ONLY_COPY;
}
