/* Records in the store which restores are unfinished, and gives one up. */
#include "ployzctl/data/offsite/restore.h"

static int send_changes(struct ployzctl *ctl, struct unfinished_restore *changes, size_t count,
			struct failure *failure)
{
	_cleanup_free_ char *run = id_new();
	const struct offsite_record record = { .state = &(struct offsite_state){ .run = run },
					       .restores = changes,
					       .n_restores = count };

	return await_answer(ctl, SUBJECT_OFFSITE_RECORD, &record, CHANGE_USEC, NULL, failure);
}

void restoration_record_begin(struct ployzctl *ctl, const struct restoration *restorations,
			      size_t count, char *arguments)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ struct unfinished_restore *changes = NULL;
	size_t n_changes = 0;

	for (size_t i = 0; i < count; i++) {
		const struct restoration *restoration = &restorations[i];
		const struct head *head = restoration->head;
		const struct head_volume *record =
			head ? head_volume(head, restoration->volume, NULL) : NULL;

		*array_add(changes, n_changes) = (struct unfinished_restore){
			.ns = (char *)restoration->ns,
			.volume = (char *)restoration->volume,
			.arguments = restoration->done ? NULL : arguments,
			.backup = restoration->catalogue->id,
			.began_s = offsite_now_s(),
			.revision = head ? head->revision : 0,
			.generation = record ? record->generation : 0,
		};
	}
	if (changes && send_changes(ctl, changes, n_changes, &failure) < 0 &&
	    failure_is_set(&failure))
		terminal_line(stderr,
			      "warning: cannot record the restore: %s; if it stops, `status` will "
			      "not say so",
			      failure.message);
}

void restoration_record_end(struct ployzctl *ctl, const struct restoration *restoration)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct unfinished_restore change = { .ns = (char *)restoration->ns,
					     .volume = (char *)restoration->volume };

	if (send_changes(ctl, &change, 1, &failure) < 0 && failure_is_set(&failure))
		terminal_line(
			stderr,
			"warning: cannot record the end of the restore: %s; run `ployzctl status`",
			failure.message);
}

/* --- giving up */

static int find_downloads(struct deletion *deletion, const struct offsite_state *state,
			  const struct unfinished_restore *restore)
{
	const struct inventory *inventory = &deletion->inventory;
	int code = lookup_copies(deletion->ctl, restore->ns, NULL, INVENTORY_SIZES,
				 &deletion->inventory);
	const struct snapshot_head *at =
		code ? NULL : snapshot_head(inventory->snapshot, restore->ns);
	_cleanup_free_ char *label = xasprintf(RESTORATION_LABEL "%s", restore->backup ?: "");
	bool unused = false;

	if (at && !restore->volume)
		code = restoration_is_unused(deletion->ctl, inventory, at->head, label, &unused);
	if (code)
		return code;
	deletion->sequence = lookup_sequence(inventory, restore->ns);
	restoration_select_abandoned(state, restore, unused, deletion);
	return 0;
}

/* Removes the copies one by one unless a target has a record, because deletion_run() fails while a
 * machine is away, which is often the reason for the restore. */
static int delete_downloads(struct deletion *deletion)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (size_t i = 0; i < deletion->n_targets; i++)
		if (deletion->targets[i]->record)
			return deletion_run(deletion);
	for (size_t i = 0; i < deletion->n_targets; i++)
		if (deletion_remove_copy(deletion->ctl, deletion->targets[i], &failure) < 0)
			return await_report(deletion->ctl, &failure);
	return 0;
}

int restoration_abandon(struct ployzctl *ctl, char *ns, char *volume)
{
	_cleanup_(deletion_clear) struct deletion deletion = { .ctl = ctl, .ns = ns };
	_cleanup_(offsite_state_freep) struct offsite_state *state = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	struct unfinished_restore change = { .ns = ns, .volume = volume };
	_cleanup_free_ char *target = unfinished_target(&change);
	_cleanup_free_ char *what = xasprintf("give up the restore of %s", target);
	const struct unfinished_restore *restore = NULL;
	int code = 0;

	if (schedules_read_offsite(ctl, &state, &failure) < 0)
		return await_report(ctl, &failure);
	restore = unfinished_find(state, ns, volume);
	if (!restore)
		return session_refuse(FAILURE_NOT_FOUND, NEXT_STATUS,
				      "cannot %s: none is unfinished", what);
	code = find_downloads(&deletion, state, restore);
	for (size_t i = 0; i < deletion.n_targets; i++) {
		_cleanup_free_ char *text = inventory_describe(deletion.targets[i]);

		terminal_line(stderr, "to delete: %s", text);
	}
	if (code || ctl->options.dry_run ||
	    !session_confirm(ctl->options.yes || !deletion.n_targets, "Give up the restore?", what,
			     &code))
		return code;
	code = delete_downloads(&deletion);
	if (!code && send_changes(ctl, &change, 1, &failure) < 0)
		return await_report(ctl, &failure);
	if (!code)
		terminal_line(ctl->options.json ? stderr : stdout, "gave up the restore of %s",
			      target);
	return code;
}

/* --- a restore that has committed without its command */

int restoration_settle(struct ployzctl *ctl, const struct inventory *inventory,
		       struct restoration *restoration, bool dated)
{
	_cleanup_(deletion_clear) struct deletion deletion = { .ctl = ctl, .ns = restoration->ns };
	_cleanup_(offsite_state_freep) struct offsite_state *state = NULL;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	const struct unfinished_restore own = { .ns = (char *)restoration->ns,
						.volume = (char *)restoration->volume };
	_cleanup_free_ char *target = unfinished_target(&own);
	const struct unfinished_restore *record = NULL;
	bool other = false;
	int code = 0;

	if (!restoration_is_intact(inventory, restoration))
		return 0;
	if (schedules_read_offsite(ctl, &state, &failure) < 0)
		return await_report(ctl, &failure);
	record = unfinished_find(state, own.ns, own.volume);
	other = record && !streq(record->backup, restoration->catalogue->id);
	if (!restoration_has_committed(inventory, restoration, record, dated))
		return 0;
	restoration->done = true;
	terminal_line(
		ctl->options.json ? stderr : stdout,
		"the interrupted restore of %s has committed, so this command only cleans up, "
		"and keeps the present data",
		target);
	if (ctl->options.dry_run)
		return 0;
	code = find_downloads(&deletion, state, &own) ?: delete_downloads(&deletion);
	if (!code && record)
		restoration_record_end(ctl, restoration);
	if (code || !other)
		return code;
	return session_refuse(
		FAILURE_REFUSED, "only to discard all writes since that backup, " NEXT_REPEAT,
		"cannot restore %s from backup %lld: the interrupted restore has used "
		"another one",
		target, (long long)restoration->catalogue->number);
}
