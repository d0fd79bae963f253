/* Names the data that a command deletes, asks, and removes first the records and then the copies.
 *
 * Only the copies that were named are deleted, and agentd refuses one that has changed since, or
 * that a head still names. The exceptions are what services write while `ns rm` stops them, and
 * the copy that has meanwhile taken the place of a standby that a schedule refreshes. */
#include "lib/model/namespace/timeline.h"
#include "ployzctl/client/copies/selection.h"
#include "ployzctl/core/screen.h"

#define REMOVE_POLL_USEC 100000ull

void deletion_clear(struct deletion *deletion)
{
	inventory_clear(&deletion->inventory);
	free(steal(deletion->targets));
}

int deletion_find(struct deletion *deletion)
{
	struct inventory *inventory = &deletion->inventory;
	int code = lookup_copies(deletion->ctl, deletion->ns, deletion->volume, INVENTORY_SIZES,
				 inventory);

	if (code)
		return code;
	if (inventory->snapshot->mirror)
		return session_refuse(FAILURE_NO_QUORUM, NEXT_STATUS,
				      "cannot find the data to delete: the store does not answer");
	if (deletion->machine)
		deletion->machine = lookup_machine(deletion->ctl, inventory, deletion->machine);
	if (deletion->ns)
		deletion->sequence = lookup_sequence(inventory, deletion->ns);
	for (size_t i = 0; i < inventory->n_items; i++)
		if (selection_has(deletion, inventory, &inventory->items[i]))
			*array_add(deletion->targets, deletion->n_targets) = &inventory->items[i];
	return 0;
}

/* --- the question */

static int refuse_changed(const struct inventory_item *item, const char *what, const char *change)
{
	_cleanup_free_ char *text = inventory_describe(item);

	return session_refuse(FAILURE_STALE, "nothing was deleted; " NEXT_REPEAT,
			      "cannot %s: %s %s", what, text, change);
}

/* leased and agentd refuse each record and copy that has changed. This check refuses the command as
 * a whole, and also sees the other machines: a copy that has become the last one is not pruned. */
static int check_again(const struct deletion *deletion, const char *what)
{
	_cleanup_(inventory_clear) struct inventory current = { 0 };
	int code = lookup_copies(deletion->ctl, deletion->ns, deletion->volume, INVENTORY_ANCESTORS,
				 &current);

	for (size_t i = 0; !code && i < deletion->n_targets; i++)
		if (!selection_still_has(deletion, &current, deletion->targets[i]) &&
		    !selection_takes_turns(deletion, &current, deletion->targets[i]))
			code = refuse_changed(deletion->targets[i], what,
					      "or its volume has changed since the question");
	for (size_t i = 0; !code && i < current.n_items; i++)
		if (selection_has_new(deletion, &current, &current.items[i]) &&
		    !selection_takes_turns(deletion, &current, &current.items[i]))
			code = refuse_changed(&current.items[i], what, "was not in the question");
	return code;
}

static int refuse_unreachable(const struct inventory *inventory, const struct inventory_item *item,
			      const char *what)
{
	_cleanup_free_ char *offer = advice_offer(inventory, item, NULL);
	_cleanup_free_ char *hint = xasprintf(
		"%s%srepeat the command when the machine answers; if it is gone for good, "
		"first run `ployzctl machine rm --force %s`",
		offer ?: "", offer ? "; to delete the volume instead, " : "", item->machine);

	return session_refuse(FAILURE_UNREACHABLE, hint,
			      "cannot %s: machine %s, which has volume %s/%s, does not answer",
			      what, item->machine, item->ns, item->volume);
}

static void offer_instead(const struct inventory *inventory, const struct inventory_item *item)
{
	_cleanup_free_ char *offer =
		advice_is_lost(item) ? advice_offer(inventory, item, NULL) : NULL;

	if (offer)
		terminal_line(stderr, "volume %s/%s has another copy; instead of this command, %s",
			      item->ns, item->volume, offer);
}

static void name_earlier_states(struct ployzctl *ctl, const struct inventory_item *standby)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_(volume_listed_freep) struct volume_listed *listed = nullptr;
	const struct volume_list request = { .ns = (char *)standby->ns,
					     .volumes =
						     (char *[]){ (char *)standby->volume, nullptr },
					     .timelines = true };
	const struct timeline *timeline = nullptr;

	if (await_machine(ctl, SUBJECT_COPY_LIST, standby->machine, &request, REQUEST_USEC, &listed,
			  &failure) < 0) {
		terminal_line(stderr, "  any earlier states go with it");
		return;
	}
	timeline = listed->n_timelines ? listed->timelines : nullptr;
	if (timeline && timeline->n_moments > 1 && !standby->copy->capture->held)
		terminal_line(stderr, "  its earlier states since %s go with it",
			      timeline->moments->taken ?: "-");
}

int deletion_confirm(const struct deletion *deletion, const char *question, const char *what)
{
	int code = EXIT_DONE;

	for (size_t i = 0; i < deletion->n_targets; i++)
		if (deletion->targets[i]->state == ITEM_UNREACHABLE)
			return refuse_unreachable(&deletion->inventory, deletion->targets[i], what);
	for (size_t i = 0; i < deletion->n_targets; i++) {
		_cleanup_free_ char *text = inventory_describe(deletion->targets[i]);

		terminal_line(stderr, "to delete: %s", text);
		if (advice_has_own_writes(deletion->targets[i]))
			terminal_line(stderr, "  it may have writes that no other copy has");
		if (deletion->targets[i]->state == ITEM_STANDBY)
			name_earlier_states(deletion->ctl, deletion->targets[i]);
	}
	for (size_t i = 0; i < deletion->n_targets; i++)
		offer_instead(&deletion->inventory, deletion->targets[i]);
	if (!session_confirm(deletion->ctl->options.yes, question, what, &code))
		return code;
	return deletion->ctl->options.yes ? 0 : check_again(deletion, what);
}

/* --- the removal */

static struct submitted remove_records(const struct deletion *deletion)
{
	_cleanup_(strv_freep) char **volumes = NULL;
	struct volume_change change = { .machine = (char *)deletion->machine,
					.generation = deletion->generation };
	struct deploy_request request = { .why = deletion->ctl->options.why,
					  .plan_seq = deletion->sequence,
					  .change = &change };

	for (size_t i = 0; i < deletion->n_targets; i++)
		if (deletion->targets[i]->record) {
			strv_push_unique(&volumes, xstrdup(deletion->targets[i]->volume));
			request.ns = (char *)deletion->targets[i]->ns;
		}
	if (!volumes)
		return (struct submitted){ .succeeded = true };
	change.volumes = volumes;
	return submit_request(deletion->ctl, SUBJECT_VOLUME_RM, &request, NULL);
}

static int ask_removal(struct ployzctl *ctl, const struct inventory_item *item,
		       struct volume_remove request, struct failure *failure)
{
	request.ns = (char *)item->ns;
	request.volume = (char *)item->volume;
	request.generation = item->generation;
	for (bool has_reported = false;;) {
		_cleanup_(volume_step_freep) struct volume_step *step = NULL;
		int r = await_machine(ctl, SUBJECT_COPY_REMOVE, item->machine, &request,
				      CHANGE_USEC, &step, failure);

		if (r < 0 || step->state == VOLUME_STEP_DONE)
			return r;
		if (step->state == VOLUME_STEP_FAILED)
			return failure_set(failure, FAILURE_FAILED, step->hint, "%s",
					   step->reason ? step->reason : "no reason given");
		if (step->reason && !has_reported)
			terminal_line(stderr, "waiting for a copy of volume %s/%s: %s", item->ns,
				      item->volume, step->reason);
		has_reported |= step->reason != NULL;
		if (await_pause(ctl, REMOVE_POLL_USEC))
			return -EINTR;
	}
}

int deletion_remove_copy(struct ployzctl *ctl, const struct inventory_item *item,
			 struct failure *failure)
{
	return ask_removal(ctl, item, (struct volume_remove){ 0 }, failure);
}

/* The caller owns the result. */
static struct volume_shown *shown_of(const struct deletion *deletion,
				     const struct inventory_item *item)
{
	const struct head_volume *record =
		item->head && !item->record ? head_volume(item->head, item->volume, NULL) : NULL;
	struct volume_shown *shown = xmalloc(sizeof(*shown));

	*shown = (struct volume_shown){
		.state = item->copy->state,
		.deploy = xstrdup(item->copy->deploy),
		.since = xstrdup(item->copy->since),
		.sequence = deletion->ns ? deletion->sequence
					 : lookup_sequence(&deletion->inventory, item->ns),
		.record = record ? volume_record_key(item->ns, record) : NULL,
	};
	return shown;
}

/* Returns the exit code. */
static int delete_copy(const struct deletion *deletion, const struct inventory_item *item)
{
	struct ployzctl *ctl = deletion->ctl;
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;
	_cleanup_free_ char *text = inventory_describe(item), *command = inventory_rm_command(item);
	_cleanup_free_ char *hint = NULL;
	_cleanup_(volume_shown_freep) struct volume_shown *shown = shown_of(deletion, item);
	const struct volume_remove request = { .shown = shown, .uncompared = !deletion->prune };
	int r = ask_removal(ctl, item, request, &failure);
	bool advised = failure.hint && failure.code != FAILURE_UNKNOWN;

	if (r == 0 && ctl->hides_results)
		return EXIT_DONE;
	if (r == 0 && ctl->options.json)
		session_json_value(json_pack("{s:o}", "deleted", inventory_json(item)));
	else if (r == 0)
		screen_result(ctl, stdout, "deleted %s", text);
	if (!failure_is_set(&failure))
		return r == 0 ? EXIT_DONE : EXIT_INTERRUPTED;
	if (failure.code == FAILURE_STALE)
		hint = xstrdup(failure.hint);
	else
		hint = xasprintf("%s%srun `ployzctl %s`", advised ? failure.hint : "",
				 advised ? "; then " : "", command);
	return session_refuse((enum failure_code)failure.code, hint, "cannot delete %s: %s", text,
			      failure.message);
}

/* --- afterwards */

int deletion_release_guards(const struct deletion *deletion, const struct inventory *current)
{
	_cleanup_(failure_clear) struct failure failure = FAILURE_INIT;

	for (size_t i = 0; i < current->n_items; i++) {
		const struct inventory_item *item = &current->items[i];
		struct volume_remove request = { .guard = true };

		if (!selection_has_guard(deletion, current, item))
			continue;
		request.entry = (int64_t)snapshot_head(current->snapshot, item->ns)->sequence;
		if (ask_removal(deletion->ctl, item, request, &failure) < 0)
			return failure_is_set(&failure) ? session_report(&failure)
							: EXIT_INTERRUPTED;
	}
	return EXIT_DONE;
}

/* Deletes the copies that take turns, as they are now, and skips their old items among the targets.
 * Returns the exit code. */
static int delete_targets(const struct deletion *deletion)
{
	_cleanup_(inventory_clear) struct inventory current = { 0 };
	bool takes_turns = false;
	int code = EXIT_DONE;

	for (size_t i = 0; i < deletion->n_targets; i++)
		takes_turns |=
			selection_takes_turns(deletion, &deletion->inventory, deletion->targets[i]);
	if (takes_turns)
		code = lookup_copies(deletion->ctl, deletion->ns, deletion->volume,
				     INVENTORY_STATES, &current);
	for (size_t i = 0; i < deletion->n_targets && code != EXIT_INTERRUPTED; i++)
		if (deletion->targets[i]->copy &&
		    !selection_takes_turns(deletion, &current, deletion->targets[i]))
			code = delete_copy(deletion, deletion->targets[i]) ?: code;
	for (size_t i = 0; i < current.n_items && code != EXIT_INTERRUPTED; i++)
		if (selection_has(deletion, &current, &current.items[i]) &&
		    selection_takes_turns(deletion, &current, &current.items[i]))
			code = delete_copy(deletion, &current.items[i]) ?: code;
	return code;
}

/* Deletes or names the copies that have appeared since the question. Returns the exit code. */
static int handle_new(const struct deletion *deletion, const struct inventory *current)
{
	int code = EXIT_DONE;

	for (size_t i = 0; i < current->n_items && code != EXIT_INTERRUPTED; i++) {
		const struct inventory_item *item = &current->items[i];
		_cleanup_free_ char *text = NULL, *hint = NULL;

		if (!selection_has_new(deletion, current, item))
			continue;
		if (selection_was_written_at_stop(deletion, current, item)) {
			const int result = delete_copy(deletion, item);

			if (result)
				code = result;
			continue;
		}
		text = inventory_describe(item);
		hint = xasprintf("run `ployzctl volume show %s/%s` to see its copies now", item->ns,
				 item->volume);
		code = session_refuse(FAILURE_STALE, hint, "not deleted: %s was not shown", text);
	}
	return code;
}

/* Lists the copies again. `code` is the exit code so far, and the result the new one. */
static int conclude(const struct deletion *deletion, int code)
{
	_cleanup_(inventory_clear) struct inventory current = { 0 };
	const struct inventory *last = &deletion->inventory;
	int result = EXIT_DONE;

	if (deletion->n_targets || deletion->stopped) {
		result = lookup_copies(deletion->ctl, deletion->ns, deletion->volume,
				       INVENTORY_STATES, &current);
		if (result)
			return result;
		last = &current;
	}
	if (!deletion->prune)
		result = handle_new(deletion, last);
	/* A prune does not mean that a volume should do without a standby. */
	if (!code && !deletion->prune)
		code = deletion_release_guards(deletion, last);
	if (lookup_report_silent(&deletion->inventory, deletion->machine,
				 "its copies stay; repeat the command when the machine answers") &&
	    !result)
		result = EXIT_UNREACHABLE;
	return code ? code : result;
}

int deletion_run(struct deletion *deletion)
{
	struct submitted records = remove_records(deletion);
	int code = EXIT_DONE;

	if (!records.succeeded) {
		terminal_line(stderr, "ployzctl: no data was deleted");
		return records.code;
	}
	if (records.sequence)
		deletion->sequence = records.sequence;
	code = delete_targets(deletion);
	if (code != EXIT_INTERRUPTED)
		code = conclude(deletion, code);
	if (code && code != EXIT_INTERRUPTED && records.sequence)
		return EXIT_CLEANUP_PENDING;
	return code ? code : records.code;
}
