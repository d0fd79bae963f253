/* Decides what a restore overwrites and deletes, and whether it has finished (pure decision). */
#include "ployzctl/data/offsite/restore.h"

const struct inventory_item *restoration_item(const struct inventory *inventory, const char *ns,
					      const char *volume)
{
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];

		if (item->record && streq(item->ns, ns) && streq(item->volume, volume))
			return item;
	}
	return NULL;
}

bool restoration_has_data(const struct inventory *inventory, const char *ns, const char *volume)
{
	const struct inventory_item *item = restoration_item(inventory, ns, volume);

	return item && volume_copy_is_complete(item->copy);
}

/* --- the backup of each volume */

/* Returns 0 for another writer, whose epochs mean nothing here. Uses the epoch after the head's if
 * an older catalogue records none, because the snapshot was the namespace's next deploy. */
int64_t restoration_epoch(const struct backup_source *source, const struct catalogue *catalogue,
			  const char *ns, const struct part *part)
{
	if (source->other_side || !streq(catalogue->store, source->origin->store))
		return 0;
	return part->epoch ?: catalogue_namespace(catalogue, ns)->head->epoch + 1;
}

/* A volume that now has `backup: false` is restored from an earlier backup only with --at. */
bool restoration_wants_backup(const struct backup_source *source, const struct inventory_item *item)
{
	return !item || !item->record->unsaved || source->at_s != INT64_MAX;
}

const struct listed_backup *restoration_lacking_backup(const struct backup_source *source,
						       const struct inventory *inventory,
						       const struct restoration *restoration,
						       const char *volume)
{
	if (restoration_has_data(inventory, restoration->ns, volume))
		return NULL;
	return backup_list_find_volume(&source->list, restoration->saved->head->ns, volume,
				       source->at_s);
}

/* Falls back to a backup that is newer than --at, because the services cannot start without their
 * other lost volumes. */
const struct listed_backup *restoration_companion_backup(const struct backup_source *source,
							 const struct inventory *inventory,
							 const struct restoration *restoration,
							 const char *volume)
{
	const char *ns = restoration->ns;
	const struct inventory_item *item = restoration_item(inventory, ns, volume);

	if (!item || streq(volume, restoration->volume) || item->record->unsaved ||
	    item->record->uncommitted || volume_copy_is_complete(item->copy))
		return NULL;
	return backup_list_find_volume(&source->list, ns, volume, source->at_s)
		       ?: backup_list_find_volume(&source->list, ns, volume, INT64_MAX);
}

/* --- downloads */

const char *restoration_unused_label(const struct history *history,
				     const struct head_volume *record)
{
	const struct volume_move *made = NULL;

	for (size_t i = 0; i < history->n_moves; i++)
		if (history->moves[i]->generation == record->generation &&
		    streq(history->moves[i]->to, record->machine))
			made = history->moves[i];
	if (!made || !made->source || !str_starts(made->source, RESTORATION_LABEL))
		return NULL;
	for (size_t i = history->n_heads; i-- > 0 && !history->heads[i].head->n_services;)
		if (streq(history->heads[i].head->deploy, made->deploy))
			return made->source;
	return NULL;
}

/* Whether the download must go into a snapshot, because a direct import would give the running
 * revision the data of another revision. */
bool restoration_needs_snapshot(const struct inventory *inventory,
				const struct restoration *restoration, const char *volume)
{
	return restoration_item(inventory, restoration->ns, volume) ||
	       (restoration->head && restoration->head->n_services &&
		manifest_volume(restoration->manifest, volume));
}

bool restoration_is_download(const struct inventory_item *item)
{
	const struct capture *capture = item->state == ITEM_SNAPSHOT ? item->copy->capture : NULL;

	/* Recognises a download by its label and its lack of a revision, because an operator's
	 * snapshot has a revision. */
	return capture && !capture->revision && str_starts(capture->name, RESTORATION_LABEL);
}

bool restoration_owns_download(const struct restoration *restoration,
			       const struct inventory_item *item)
{
	for (size_t i = 0; restoration_is_download(item) && i < restoration->n_volumes; i++)
		if (streq(restoration->volumes[i].name, item->volume) &&
		    streq(restoration->volumes[i].label, item->copy->capture->name))
			return true;
	return false;
}

void restoration_select_imported(const struct restoration *restoration, struct deletion *deletion)
{
	for (size_t i = 0; i < restoration->n_volumes; i++) {
		const struct restored_volume *volume = &restoration->volumes[i];
		const struct inventory_item *record =
			restoration_item(&deletion->inventory, restoration->ns, volume->name);

		if (record && volume->imported)
			*array_add(deletion->targets, deletion->n_targets) = record;
	}
}

/* Whether another unfinished restore of the namespace is for this volume. */
static bool is_wanted(const struct offsite_state *state, const struct unfinished_restore *abandoned,
		      const char *volume)
{
	return abandoned->volume && !streq(abandoned->volume, volume) &&
	       (unfinished_find(state, abandoned->ns, volume) ||
		unfinished_find(state, abandoned->ns, NULL));
}

void restoration_select_abandoned(const struct offsite_state *state,
				  const struct unfinished_restore *restore, bool unused,
				  struct deletion *deletion)
{
	for (size_t i = 0; i < deletion->inventory.n_items; i++) {
		const struct inventory_item *item = &deletion->inventory.items[i];

		if ((unused && item->record) ||
		    (restoration_is_download(item) && !is_wanted(state, restore, item->volume)))
			*array_add(deletion->targets, deletion->n_targets) = item;
	}
}

/* --- a restore that has committed without its command */

/* Whether the restore has committed. Also requires that the head shows a restore, because a move
 * gives a volume a new generation too. */
static bool has_committed(const struct unfinished_restore *restore, const struct head *head)
{
	const struct unfinished_restore any = { .backup = head->restored,
						.revision = restore->revision };

	return unfinished_is_obsolete(restore, head) && unfinished_is_obsolete(&any, head);
}

/* Whether a restore without a record has committed: the head names the backup, and a download is
 * older than the volume's present copy. */
static bool has_used_download(const struct inventory *inventory,
			      const struct restoration *restoration)
{
	for (size_t i = 0; i < restoration->n_volumes; i++) {
		const struct restored_volume *volume = &restoration->volumes[i];
		const struct head_volume *record =
			head_volume(restoration->head, volume->name, NULL);
		const struct inventory_item *item =
			inventory_snapshot(inventory, volume->name, volume->label, NULL);

		if (item && record && item->generation < record->generation)
			return streq(restoration->head->restored, restoration->catalogue->id);
	}
	return false;
}

/* Returns false if a volume or the services have been lost or removed since the commit, because a
 * new restore is then needed. */
bool restoration_is_intact(const struct inventory *inventory, const struct restoration *restoration)
{
	const struct inventory_item *named =
		restoration_item(inventory, restoration->ns, restoration->volume);

	if (!restoration->head || !restoration->head->restored)
		return false;
	if (named)
		return volume_copy_is_complete(named->copy);
	for (size_t i = 0; i < restoration->n_volumes; i++)
		if (!restoration_has_data(inventory, restoration->ns, restoration->volumes[i].name))
			return false;
	return restoration->head->n_services;
}

bool restoration_has_committed(const struct inventory *inventory,
			       const struct restoration *restoration,
			       const struct unfinished_restore *record, bool dated)
{
	if (!record)
		return has_used_download(inventory, restoration);
	if (dated && !streq(record->backup, restoration->catalogue->id))
		return false;
	return has_committed(record, restoration->head);
}

/* --- the namespaces that the cluster already has */

const struct listed_backup *restoration_origin(const struct backup_list *list,
					       const struct head *head)
{
	for (size_t i = 0; i < list->count; i++)
		if (streq(list->backups[i].id, head->restored))
			return &list->backups[i];
	return NULL;
}

bool restoration_is_namesake(const struct backup_source *source, const struct head *head)
{
	return head && !head_is_empty(head) &&
	       !backup_list_has_store(&source->list, source->origin->store) &&
	       !restoration_origin(&source->list, head);
}

/* Whether an earlier restore of the whole cluster has left this namespace unfinished. The arguments
 * of such a restore begin with an option. */
static bool is_left(const struct offsite_state *state, const struct restoration *restoration)
{
	const struct unfinished_restore *left = unfinished_find(state, restoration->ns, NULL);

	return left && str_starts(left->arguments ?: "", "--") &&
	       streq(left->backup, restoration->catalogue->id) &&
	       !unfinished_is_obsolete(left, restoration->head);
}

/* Continues an unfinished restore without the existing namespaces that it has not left unfinished,
 * because those namespaces may have been in use since. */
bool restoration_continue(const struct offsite_state *state, struct restoration *restorations,
			  size_t count)
{
	bool is_resumed = false;

	for (size_t i = 0; i < count; i++)
		is_resumed |= is_left(state, &restorations[i]);
	for (size_t i = 0; is_resumed && i < count; i++) {
		struct restoration *restoration = &restorations[i];

		restoration->done = restoration->head && !head_is_empty(restoration->head) &&
				    !is_left(state, restoration);
	}
	return is_resumed;
}

enum existing restoration_judge_existing(const struct backup_source *source,
					 const struct restoration *restoration,
					 const struct head *head, bool is_resumed)
{
	if (is_resumed && (!restoration || restoration->done))
		return EXISTING_KEPT;
	if (!restoration || !head->restored || !head->n_services ||
	    backup_list_has_store(&source->list, source->origin->store))
		return EXISTING_CONFLICT;
	return streq(head->restored, restoration->catalogue->id) ? EXISTING_KEPT
								 : EXISTING_OTHER_BACKUP;
}

bool restoration_isolates(const struct restoration *restoration, bool has_lineage)
{
	const struct head *head = restoration->head;
	const struct lineage *lineage = restoration->lineage;

	if (head && head->internal && (head->n_services || restoration->volume))
		return true;
	/* A copy under another name is isolated also if it cannot become a branch. */
	return restoration->internal || (!has_lineage && lineage && lineage->internal &&
					 !streq(restoration->ns, restoration->saved->head->ns));
}

int restoration_exit_code(const struct restoration *restorations, size_t count, int code)
{
	for (size_t i = 0; !code && i < count; i++)
		if (!restorations[i].done && !restorations[i].detached)
			return EXIT_INTERRUPTED;
	return code;
}
