/* Decides what a backup saves, marks and discards, and whether it is complete (pure decision). */
#include "ployzctl/data/offsite/save.h"

char **save_choose_volumes(const struct head *head, char *const *lost)
{
	char **volumes = NULL;

	for (size_t i = 0; i < head->n_volumes; i++) {
		const struct head_volume *record = &head->volumes[i];

		if (record->mode != VOLUME_SHARED && !record->unsaved &&
		    !strv_contains(lost, record->name))
			strv_push_unique(&volumes, xstrdup(record->name));
	}
	return volumes;
}

/* A volume that has gone back in time gets no mark, and its newer backup stays. */
char **save_choose_marked(const struct inventory *inventory, const struct offsite_state *state,
			  char *const *volumes, struct chain_link *link)
{
	char **marked = NULL;

	for (; link->previous && volumes && *volumes; volumes++) {
		const struct inventory_item *item = inventory_record(inventory, *volumes);
		const struct rewind found = advice_rewind(inventory, item, state);
		const struct offsite_mark *newer = NULL;

		if (!item || item->state != ITEM_LIVE)
			continue;
		newer = found.backup ?: rewind_accepted_backup(item->copy, state);
		if (newer)
			strv_push_unique(&link->pinned, xstrdup(newer->backup));
		if (!found.backup && !found.standby)
			strv_push(&marked, xstrdup(*volumes));
	}
	return marked;
}

/* Gives the part of a rewound volume an epoch below the standby's, so that the standby, which has
 * the lost writes, ranks first. */
void save_describe_data(const struct inventory *inventory, const struct offsite_state *state,
			const struct volume_copy *snapshot, bool asked, struct part *part)
{
	const struct rewind found =
		advice_rewind(inventory, inventory_record(inventory, part->name), state);

	part->marked = asked && snapshot->capture->mark;
	part->rewound = !part->marked && (found.standby || found.backup);
	part->inodes = snapshot->capture->inodes;
	part->epoch = ancestry_epoch(snapshot);
	if (part->rewound && found.standby)
		part->epoch = ancestry_epoch(found.standby) - 1;
}

const char *save_find_unlisted(const struct inventory *inventory, const struct head *head,
			       const struct listed_backup *previous)
{
	if (!previous || !strv_contains(previous->outside, head->ns))
		return nullptr;
	for (size_t i = 0; i < inventory->n_machines; i++)
		for (size_t j = 0; !inventory->machines[i].listed && j < head->n_services; j++)
			for (size_t k = 0; k < head->services[j].n_slots; k++)
				if (streq(head->services[j].slots[k].machine,
					  inventory->machines[i].id))
					return inventory->machines[i].id;
	return nullptr;
}

/* --- the result */

void save_add_debris(struct backup_list *list, const struct catalogue *catalogue,
		     char *const *uploaded)
{
	for (char *const *id = uploaded; id && *id; id++) {
		_cleanup_free_ char *short_id = xstrndup(*id, SHORT_ID_LENGTH);

		if (!strv_contains(list->backups[0].parts, short_id))
			*array_add(list->debris, list->n_debris) =
				(struct debris){ .snapshot = xstrdup(*id),
						 .store = xstrdup(catalogue->store),
						 .began_s = catalogue->began_s };
	}
}

bool save_has_failures(const struct catalogue *catalogue)
{
	for (size_t i = 0; i < catalogue->n_namespaces; i++)
		if (catalogue->namespaces[i].lost || catalogue->namespaces[i].lacks)
			return true;
	return catalogue->failed;
}

bool save_follows_intruder(const struct backup_list *list)
{
	return list->count > 1 && list->backups[1].foreign && !list->backups[1].link.previous;
}

int save_exit_code(const struct catalogue *catalogue, const struct backup_list *list, bool cleaned)
{
	if (save_has_failures(catalogue) || list->backups[0].outside)
		return EXIT_FAILED;
	if (!cleaned || chain_rival(list) || retention_rewound(list) || save_follows_intruder(list))
		return EXIT_CLEANUP_PENDING;
	return EXIT_DONE;
}

const char *save_state_name(const struct listed_backup *backup)
{
	if (backup->format > OFFSITE_FORMAT)
		return "newer format";
	if (backup->failed || backup->flawed || backup->lost || backup->outside)
		return "incomplete";
	return backup->skipped ? "partial" : "complete";
}
