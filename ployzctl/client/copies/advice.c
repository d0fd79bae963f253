/* Words the problems of records and copies, and their next steps (pure). No step gives up a volume
 * or deletes a copy while that copy may be the last data. */
#include "lib/model/rules/outside.h"
#include "ployzctl/client/copies/copies.h"

/* --- a volume without usable data */

bool advice_is_lost(const struct inventory_item *item)
{
	return item->state == ITEM_OUTDATED || item->state == ITEM_MISSING ||
	       item->state == ITEM_LOST || item->state == ITEM_UNREACHABLE;
}

bool advice_is_orphan(const struct inventory_item *item)
{
	return item->head && item->copy && !item->copy->target && item->state != ITEM_INCOMING &&
	       item->state != ITEM_PARTIAL && !head_volume(item->head, item->volume, NULL);
}

bool advice_has_own_writes(const struct inventory_item *item)
{
	if (item->record || !volume_copy_is_complete(item->copy) || item->copy->target)
		return false;
	if (item->copy->capture) {
		const struct head_volume *row =
			item->head ? head_volume(item->head, item->volume, NULL) : NULL;
		const int64_t epoch = ancestry_epoch(item->copy);

		return item->copy->capture->written || ancestry_gap_of(row, epoch, epoch);
	}
	return item->state == ITEM_UNRECORDED ||
	       (item->state == ITEM_REPLACED && (item->discarded || !item->ancestor));
}

bool advice_has_marks(const struct inventory_item *item)
{
	return item && item->record && item->state == ITEM_LIVE &&
	       item->record->mode != VOLUME_SHARED;
}

struct rewind advice_rewind(const struct inventory *inventory, const struct inventory_item *record,
			    const struct offsite_state *offsite)
{
	struct rewind found = { .standby = NULL };

	if (!advice_has_marks(record))
		return found;
	found.backup = rewind_lacked_backup(record->record, record->copy, offsite);
	for (size_t i = 0; i < inventory->n_items; i++)
		if (inventory->items[i].state == ITEM_STANDBY)
			rewind_add(&found, record->record, record->copy,
				   inventory->items[i].machine, inventory->items[i].copy);
	return found;
}

static bool is_sibling(const struct inventory_item *a, const struct inventory_item *b)
{
	return streq(a->ns, b->ns) && streq(a->volume, b->volume);
}

/* Returns the record in whose place the copy could be used, or NULL. */
static const struct inventory_item *lost_record(const struct inventory *inventory,
						const struct inventory_item *copy)
{
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *other = &inventory->items[i];

		if (is_sibling(other, copy) && advice_is_lost(other) &&
		    (other->record->mode != VOLUME_SHARED || other->state == ITEM_UNREACHABLE))
			return other;
	}
	return NULL;
}

/* Whether `volume adopt` would find data that a record names, or cannot rule that out. */
static bool blocks_adoption(const struct inventory *inventory, const struct inventory_item *item)
{
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *other = &inventory->items[i];

		if (!is_sibling(other, item) || !other->record ||
		    (other->record->mode == VOLUME_SHARED && !streq(other->machine, item->machine)))
			continue;
		if (other->state == ITEM_UNREACHABLE ||
		    (other->state != ITEM_OUTDATED && volume_copy_is_complete(other->copy)))
			return true;
	}
	return false;
}

struct copy_search advice_copy_search(const struct inventory *inventory,
				      const struct inventory_item *item, const char *without,
				      struct copy_holder **machines)
{
	const struct release *release = map_get(&inventory->releases, item->ns);
	size_t count = 0;

	for (size_t i = 0; i < inventory->n_machines; i++) {
		const struct inventory_machine *machine = &inventory->machines[i];

		if (!streq(machine->id, without))
			*array_add(*machines, count) = (struct copy_holder){
				snapshot_member(inventory->snapshot, machine->id), machine->listed
			};
	}
	return (struct copy_search){ .head = item->head,
				     .volume = item->volume,
				     .record = item->record,
				     .manifest = release ? release->manifest : NULL,
				     .machines = *machines,
				     .n_machines = count,
				     .offsite = inventory->offsite };
}

/* The records of a volume come before its other items. */
char *advice_newer(const struct inventory *inventory, const char *ns, const char *volume,
		   const struct volume_copy *used)
{
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];
		_cleanup_free_ struct copy_holder *machines = NULL;
		struct copy_search search;

		if (!streq(item->ns, ns) || !streq(item->volume, volume))
			continue;
		if (!item->head || (item->record &&
				    (!advice_is_lost(item) || item->record->mode == VOLUME_SHARED)))
			return NULL;
		search = advice_copy_search(inventory, item, NULL, &machines);
		return copy_ranking_warning(&search, used);
	}
	return NULL;
}

static char *offer_of(const struct inventory *inventory, const struct inventory_item *record,
		      const char *without, char ***offered)
{
	_cleanup_free_ struct copy_holder *machines = NULL;
	struct copy_search search = advice_copy_search(inventory, record, without, &machines);
	_cleanup_free_ char *offer = NULL;
	struct strbuf text = STRBUF_INIT;

	if (!without && record->record && record->state != ITEM_UNREACHABLE &&
	    record->record->mode != VOLUME_SHARED && blocks_adoption(inventory, record))
		return NULL;
	search.offered = offered;
	offer = copy_ranking_offer(&search);
	if (!offer)
		return NULL;
	if (!without && record->state == ITEM_UNREACHABLE)
		strbuf_printf(&text, "start machine %s; if it is dead, ", record->machine);
	strbuf_puts(&text, offer);
	if ((inventory->store_failed || inventory->snapshot->mirror) && !inventory->offsite_read)
		strbuf_puts(&text, "; `ployzctl offsite ls` may list a newer backup");
	return strbuf_steal(&text);
}

char *advice_offer(const struct inventory *inventory, const struct inventory_item *record,
		   const char *without)
{
	return offer_of(inventory, record, without, NULL);
}

static char *record_step(const struct inventory *inventory, const struct inventory_item *item)
{
	_cleanup_free_ struct copy_holder *machines = NULL;
	const struct copy_search search = advice_copy_search(inventory, item, NULL, &machines);
	const char *silent = copy_ranking_unknown(&search);
	_cleanup_free_ char *offer = advice_offer(inventory, item, NULL);
	_cleanup_free_ char *command = inventory_rm_command(item);
	bool shared = item->record->mode == VOLUME_SHARED;

	if (item->state == ITEM_UNREACHABLE || (offer && !shared))
		return steal(offer);
	if (silent && !shared)
		return xasprintf(
			"start machine %s, which may have a standby or another copy; if it "
			"is dead, run `ployzctl machine rm --force %s`",
			silent, silent);
	return xasprintf("%s%sto %s, run `ployzctl %s`", offer ?: "", offer ? "; " : "",
			 item->copy ? "delete it" : "give up its data", command);
}

/* Returns the step that adopts the copy, after that for a newer one. `lost` is the volume's record,
 * or NULL. */
static char *adoption_step(const struct inventory *inventory, const struct inventory_item *item,
			   const struct inventory_item *lost)
{
	_cleanup_free_ char *adopt = copy_ranking_adoption(item->machine, item->copy),
			    *offer = NULL;
	_cleanup_free_ char *command = copy_ranking_adopt_command(item->machine, NULL, item->copy);
	_cleanup_(strv_freep) char **offered = NULL;

	if (lost || advice_is_orphan(item))
		offer = offer_of(inventory, lost ?: item, NULL, &offered);
	if (!offer)
		return steal(adopt);
	return strv_contains(offered, command) ? steal(offer)
					       : xasprintf("%s; or, %s", offer, adopt);
}

static char *copy_step(const struct inventory *inventory, const struct inventory_item *item)
{
	const struct inventory_item *record = lost_record(inventory, item);
	const struct head_volume *row =
		item->head ? head_volume(item->head, item->volume, NULL) : NULL;
	bool usable = volume_copy_is_complete(item->copy) && !blocks_adoption(inventory, item);
	_cleanup_free_ char *adopt = usable ? adoption_step(inventory, item, record) : NULL;
	_cleanup_free_ char *command = inventory_rm_command(item);

	if (item->state == ITEM_REPLACED && !row && item->head && !item->head->revision)
		return xasprintf(
			"a first deploy or takeover has failed on it, and its source may have "
			"newer data; take any missing writes from engine volume %s, and then "
			"run `ployzctl %s`",
			item->copy->engine_name, command);
	if (row && ancestry_has_succeeded(row, item->copy))
		return ancestry_ahead_step(item->ns, row, item->machine, item->generation);
	if (record && record->state == ITEM_UNREACHABLE)
		return xstrdup("keep it until the machine of the recorded copy answers, because it "
			       "may be the last data");
	if (!record || !adopt)
		return xasprintf("%s%sto delete it, run `ployzctl %s`", adopt ?: "",
				 adopt ? "; " : "", command);
	return steal(adopt);
}

static void describe_ancestry(const struct inventory_item *item, struct failure *failure)
{
	_cleanup_free_ char *hint = ancestry_snapshot_step(item->copy, item->machine);

	failure_set(failure, FAILURE_NOT_READY, hint, "%s%s of volume %s/%s on machine %s %s",
		    item->state == ITEM_STANDBY ? "a " : "snapshot ", item->copy->capture->name,
		    item->ns, item->volume, item->machine, ancestry_text(inventory_ancestry(item)));
}

static bool precedes_failover(const struct inventory_item *item)
{
	const struct head_volume *row =
		item->head ? head_volume(item->head, item->volume, NULL) : NULL;

	return (item->state == ITEM_UNRECORDED || item->state == ITEM_REPLACED) && row &&
	       row->n_gaps && row->gaps[row->n_gaps - 1].after &&
	       item->generation <= row->gaps[row->n_gaps - 1].before;
}

bool advice_problem(const struct inventory *inventory, const struct inventory_item *item,
		    struct failure *failure)
{
	static const char *const reasons[ITEM_STANDBY + 1] = {
		[ITEM_OUTDATED] = "is recorded, but a later copy has replaced it",
		[ITEM_MISSING] = "is recorded, but the machine does not have its data",
		[ITEM_UNREACHABLE] = "is recorded, but the machine does not answer",
		[ITEM_LOST] = "is recorded, but the machine is no longer a member",
		[ITEM_REPLACED] = "is replaced, but may have data that no live copy has",
		[ITEM_UNRECORDED] = "is not recorded, but may have writes that no other copy has",
	};
	const char *reason = reasons[item->state];
	_cleanup_free_ char *hint = NULL;

	if (item->record && item->state == ITEM_LIVE && !item->head->open) {
		const struct rewind found = advice_rewind(inventory, item, inventory->offsite);

		return rewind_check(&found, item->ns, item->record, failure) < 0;
	}
	if (inventory_ancestry(item) != ANCESTRY_ANCESTOR) {
		describe_ancestry(item, failure);
		return true;
	}
	if (advice_is_kept(item) && !(item->head && head_volume(item->head, item->volume, NULL)))
		reason = "is left of a volume that is no longer recorded";
	if (precedes_failover(item))
		reason = "is not in use, but may have writes that a failover has lost or a restore "
			 "has discarded";
	if (item->state == ITEM_UNRECORDED && !volume_copy_is_complete(item->copy))
		reason = "is incomplete and not recorded, so no service uses it";
	if (!reason || inventory_may_prune(inventory, item))
		return false;
	hint = item->record ? record_step(inventory, item) : copy_step(inventory, item);
	if (hint)
		failure_set(failure, FAILURE_NOT_READY, hint, "volume %s/%s on machine %s %s",
			    item->ns, item->volume, item->machine, reason);
	return hint;
}

/* --- a copy that is no problem */

static void note_own_writes(const struct inventory_item *item, struct failure *note)
{
	_cleanup_free_ char *name = inventory_name(item);
	const bool written = item->copy->capture && item->copy->capture->written;

	failure_set(note, FAILURE_NOT_READY, nullptr, "%s on machine %s may have writes %s", name,
		    item->machine,
		    written ? "of a failed recovery that has run on it"
			    : "that a restore has discarded");
}

static void note_partial(const struct inventory_item *item, struct failure *note)
{
	_cleanup_free_ char *name = inventory_name(item), *command = inventory_rm_command(item);
	_cleanup_free_ char *step = xasprintf("to delete it now, run `ployzctl %s`", command);

	if (item->copy->superseded_bytes)
		failure_set(note, FAILURE_NOT_READY, nullptr,
			    "%s on machine %s is its previous standby; it shortens the next "
			    "refresh, and is deleted when room is short",
			    name, item->machine);
	else
		failure_set(note, FAILURE_NOT_READY, step,
			    "%s on machine %s only shortens a repeated copy, and stays until %s",
			    name, item->machine, item->copy->expires ?: "tomorrow");
}

static void note_held(const struct inventory_item *item, struct failure *note)
{
	_cleanup_free_ char *text = ancestry_held_text(item->copy, item->machine);
	_cleanup_free_ char *step = ancestry_snapshot_step(item->copy, item->machine);

	failure_set(note, FAILURE_NOT_READY, step, "%s", text);
}

bool advice_note(const struct inventory_item *item, struct failure *note)
{
	if (!item->copy)
		return false;
	if (advice_has_own_writes(item))
		note_own_writes(item, note);
	else if (item->state == ITEM_PARTIAL)
		note_partial(item, note);
	else if (item->state == ITEM_STANDBY && item->head &&
		 ancestry_is_held(head_volume(item->head, item->volume, nullptr), item->copy))
		note_held(item, note);
	return failure_is_set(note);
}

/* --- a snapshot or standby on a machine that is being emptied */

bool advice_is_kept(const struct inventory_item *item)
{
	return (item->state == ITEM_SNAPSHOT || item->state == ITEM_STANDBY) &&
	       !item->copy->absent && item->copy->capture->kind != CAPTURE_EXPORT;
}

static bool has_standby_elsewhere(const struct inventory *inventory,
				  const struct inventory_item *item,
				  const struct head_volume *record, char *const *leaving)
{
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *other = &inventory->items[i];

		if (other->state == ITEM_STANDBY && is_sibling(other, item) &&
		    !strv_contains(leaving, other->machine) &&
		    !streq(other->machine, record->machine) &&
		    ancestry_is_standby(record, other->copy) &&
		    !ancestry_is_newer(item->copy, other->copy))
			return true;
	}
	return false;
}

/* Returns a machine (borrowed) that can take a standby, or NULL. */
static const char *standby_target(const struct inventory *inventory,
				  const struct head_volume *record, char *const *leaving)
{
	for (size_t i = 0; i < inventory->n_machines; i++) {
		const struct inventory_machine *machine = &inventory->machines[i];

		if (machine->listed && !machine->listed->problem &&
		    !strv_contains(leaving, machine->id) && !streq(machine->id, record->machine) &&
		    snapshot_member(inventory->snapshot, machine->id)->life_cycle == MACHINE_ACTIVE)
			return machine->id;
	}
	return NULL;
}

static char *standby_step(const struct inventory *inventory, const struct inventory_item *item,
			  const struct head_volume *record, char *const *leaving)
{
	const char *to = standby_target(inventory, record, leaving);
	_cleanup_free_ char *rm = xasprintf("`ployzctl volume rm %s/%s " STANDBY_NAME " --on %s`",
					    item->ns, item->volume, item->machine);

	if (has_standby_elsewhere(inventory, item, record, leaving))
		return xasprintf("another machine has a standby too, so run %s", rm);
	if (to)
		return xasprintf("run `ployzctl volume standby %s/%s --on %s`, and then %s",
				 item->ns, item->volume, to, rm);
	return xasprintf("no other machine can take it: add one and repeat the command, or to do "
			 "without a standby, run %s",
			 rm);
}

char *advice_vacate(const struct inventory *inventory, const struct inventory_item *item,
		    char *const *leaving)
{
	const struct inventory_item *lost = lost_record(inventory, item);
	const struct head_volume *record =
		item->head ? head_volume(item->head, item->volume, NULL) : NULL;
	const char *name = item->copy->capture->name;
	char *offer = lost ? advice_offer(inventory, lost, NULL) : NULL;
	_cleanup_free_ char *command = inventory_rm_command(item), *adopt = NULL;

	if (offer)
		return offer;
	if (record && ancestry_is_standby(record, item->copy))
		return standby_step(inventory, item, record, leaving);
	if (!record) {
		adopt = adoption_step(inventory, item, NULL);
		return xasprintf("%s; to delete it, run `ployzctl %s`", adopt, command);
	}
	if (item->state == ITEM_STANDBY)
		return xasprintf("it %s; to delete it, run `ployzctl %s`",
				 ancestry_text(ancestry_of(record, item->copy)), command);
	return xasprintf("to keep its data, run `ployzctl volume export %s/%s --snapshot %s "
			 ">%s-%s-%s.tar`; to delete it, run `ployzctl volume rm %s/%s %s --on %s`",
			 item->ns, item->volume, name, item->ns, item->volume, name, item->ns,
			 item->volume, name, item->machine);
}

void advice_add_outside(const struct inventory *inventory, const struct head *head,
			const struct manifest *manifest, struct pairs *gaps)
{
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];
		const struct member *member = snapshot_member(inventory->snapshot, item->machine);

		if (item->copy && outside_is_current(head, item->copy))
			outside_add_image(gaps,
					  &(struct outside_image){
						  head->ns,
						  manifest_service(manifest, item->copy->service),
						  item->machine,
						  member && member->life_cycle != MACHINE_ACTIVE,
						  item->copy->target, item->volume });
	}
	outside_add_paths(gaps, head, manifest);
}
