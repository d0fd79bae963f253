/* Joins the volume records in the heads with the copies that the machines list (pure). */
#include "ployzctl/volume/volume.h"

const char *const item_state_names[] = {
	[ITEM_LIVE] = "live",	      [ITEM_UNCOMMITTED] = "uncommitted",
	[ITEM_SEALED] = "sealed",     [ITEM_OUTDATED] = "outdated",
	[ITEM_MISSING] = "missing",   [ITEM_UNREACHABLE] = "unreachable",
	[ITEM_LOST] = "lost",	      [ITEM_INCOMING] = "incoming",
	[ITEM_REPLACED] = "replaced", [ITEM_UNRECORDED] = "unrecorded",
	[ITEM_SNAPSHOT] = "snapshot", [ITEM_STANDBY] = "standby",
};

/* --- the join */

static const struct inventory_machine *find_machine(const struct inventory *inventory,
						    const char *id)
{
	for (size_t i = 0; i < inventory->n_machines; i++)
		if (streq(inventory->machines[i].id, id))
			return &inventory->machines[i];
	return NULL;
}

static enum item_state record_state(const struct inventory_item *item,
				    const struct inventory_machine *machine)
{
	const struct volume_copy *copy = item->copy;

	if (!machine)
		return ITEM_LOST;
	if (!machine->listed)
		return ITEM_UNREACHABLE;
	if (copy && (copy->state == COPY_REPLACED || copy->state == COPY_KEPT))
		return ITEM_OUTDATED;
	if (item->record->uncommitted)
		return ITEM_UNCOMMITTED;
	if (!copy || !volume_copy_is_complete(copy))
		return ITEM_MISSING;
	return copy->state == COPY_SEALED ? ITEM_SEALED : ITEM_LIVE;
}

static void add_record(struct inventory *inventory, const struct head *head,
		       const struct head_volume *record)
{
	const struct inventory_machine *machine = find_machine(inventory, record->machine);
	struct inventory_item *item = array_add(inventory->items, inventory->n_items);

	*item = (struct inventory_item){
		.ns = head->ns,
		.volume = record->name,
		.machine = record->machine,
		.generation = record->generation,
		.head = head,
		.record = record,
	};
	if (machine && machine->listed)
		item->copy = volume_listed_find(machine->listed, head->ns, record->name,
						record->generation);
	item->state = record_state(item, machine);
}

static enum item_state copy_state(const struct volume_copy *copy, const struct head *head)
{
	if (copy->state == COPY_REPLACED)
		return ITEM_REPLACED;
	if (copy->state == COPY_KEPT && copy->capture)
		return copy->capture->kind == CAPTURE_STANDBY ? ITEM_STANDBY : ITEM_SNAPSHOT;
	if (head && head->open && streq(head->open->deploy, copy->deploy))
		return ITEM_INCOMING;
	return ITEM_UNRECORDED;
}

static void add_copy(struct inventory *inventory, const char *machine,
		     const struct volume_copy *copy)
{
	const struct snapshot_head *at = snapshot_head(inventory->snapshot, copy->ns);
	const struct head *head = at ? at->head : NULL;
	const struct head_volume *record = head ? head_volume(head, copy->volume, machine) : NULL;

	if (record && record->generation == copy->generation)
		return;
	*array_add(inventory->items, inventory->n_items) = (struct inventory_item){
		.ns = copy->ns,
		.volume = copy->volume,
		.machine = machine,
		.generation = copy->generation,
		.state = copy_state(copy, head),
		.head = head,
		.copy = copy,
	};
}

static int compare_volumes(const struct inventory_item *a, const struct inventory_item *b)
{
	int order = strcmp(a->ns, b->ns);

	return order ? order : strcmp(a->volume, b->volume);
}

static int compare_items(const void *x, const void *y)
{
	const struct inventory_item *a = x, *b = y;

	if (compare_volumes(a, b))
		return compare_volumes(a, b);
	if (!a->record != !b->record)
		return a->record ? -1 : 1;
	if (a->generation != b->generation)
		return a->generation > b->generation ? -1 : 1;
	return strcmp(a->machine, b->machine);
}

static bool matches(const char *wanted, const char *name)
{
	return !wanted || streq(wanted, name);
}

void inventory_join(struct inventory *inventory, const char *ns, const char *volume)
{
	for (size_t i = 0; i < inventory->snapshot->n_heads; i++) {
		const struct head *head = inventory->snapshot->heads[i].head;
		const struct head_volume *record;

		for (size_t j = 0; (record = head_volume_at(head, j)); j++)
			if (matches(ns, head->ns) && matches(volume, record->name))
				add_record(inventory, head, record);
	}
	for (size_t i = 0; i < inventory->n_machines; i++) {
		const struct volume_listed *listed = inventory->machines[i].listed;

		for (size_t j = 0; listed && j < listed->n_copies; j++)
			if (matches(ns, listed->copies[j].ns) &&
			    matches(volume, listed->copies[j].volume))
				add_copy(inventory, inventory->machines[i].id, &listed->copies[j]);
	}
	if (inventory->n_items)
		qsort(inventory->items, inventory->n_items, sizeof(*inventory->items),
		      compare_items);
}

static void mark_ancestor(struct inventory *inventory, const struct inventory_item *record,
			  const struct volume_move *move)
{
	for (size_t i = 0; i < inventory->n_items; i++) {
		struct inventory_item *other = &inventory->items[i];

		other->ancestor |= !compare_volumes(other, record) &&
				   streq(other->machine, move->from) &&
				   other->generation == move->from_generation;
	}
}

/* A generation shows no descent: a volume may be created again, or adopted from an old copy. */
void inventory_trace(struct inventory *inventory, const struct inventory_item *record,
		     struct volume_move *const *moves, size_t n_moves)
{
	const char *machine = record->machine;
	int64_t generation = record->generation;

	while (n_moves-- > 0) {
		const struct volume_move *move = moves[n_moves];

		if (!streq(move->to, machine) || move->generation != generation)
			continue;
		if ((move->kind != MOVE_COPY && move->kind != MOVE_RESTORE) || !move->from)
			return;
		mark_ancestor(inventory, record, move);
		machine = move->from;
		generation = move->from_generation;
	}
}

void inventory_clear(struct inventory *inventory)
{
	for (size_t i = 0; i < inventory->n_machines; i++) {
		free(inventory->machines[i].id);
		volume_listed_free(inventory->machines[i].listed);
		free(inventory->machines[i].error);
	}
	free(inventory->machines);
	free(inventory->items);
	*inventory = (struct inventory){ 0 };
}

/* --- lookups */

const struct inventory_item *inventory_record(const struct inventory *inventory, const char *volume)
{
	for (size_t i = 0; i < inventory->n_items; i++)
		if (inventory->items[i].record && streq(inventory->items[i].volume, volume))
			return &inventory->items[i];
	return NULL;
}

const struct inventory_item *inventory_snapshot(const struct inventory *inventory,
						const char *volume, const char *name,
						const char *machine)
{
	const struct inventory_item *found = NULL;

	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];

		if ((item->state == ITEM_SNAPSHOT || item->state == ITEM_STANDBY) &&
		    !item->copy->absent && streq(item->volume, volume) &&
		    streq(item->copy->capture->name, name) && matches(machine, item->machine) &&
		    (!found || descent_is_newer(item->copy, found->copy)))
			found = item;
	}
	return found;
}

/* --- judgements */

/* Returns the newest item of the same volume that is in this state and has data, or NULL. An
 * ancestor of the record comes first. */
static const struct inventory_item *sibling(const struct inventory *inventory,
					    const struct inventory_item *item,
					    enum item_state state)
{
	const struct inventory_item *found = NULL;

	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *other = &inventory->items[i];

		if (!compare_volumes(other, item) && other->state == state &&
		    volume_copy_is_complete(other->copy) &&
		    (!found || (other->ancestor && !found->ancestor)))
			found = other;
	}
	return found;
}

static bool record_is_unreachable(const struct inventory *inventory,
				  const struct inventory_item *item)
{
	for (size_t i = 0; i < inventory->n_items; i++)
		if (!compare_volumes(&inventory->items[i], item) &&
		    inventory->items[i].state == ITEM_UNREACHABLE)
			return true;
	return false;
}

bool inventory_may_prune(const struct inventory *inventory, const struct inventory_item *item)
{
	const struct inventory_item *live = sibling(inventory, item, ITEM_LIVE);

	if (item->state == ITEM_SNAPSHOT)
		return live && item->copy->capture->kind != CAPTURE_EXPORT;
	if (item->state == ITEM_STANDBY)
		return live && streq(live->machine, item->machine);
	return item->state == ITEM_REPLACED &&
	       (!volume_copy_is_complete(item->copy) || (item->ancestor && live));
}

char *inventory_rm_command(const struct inventory_item *item)
{
	return xasprintf("volume rm %s/%s --on %s --generation %lld", item->ns, item->volume,
			 item->machine, (long long)item->generation);
}

/* Whether `volume adopt` would find data that a record names, or cannot rule that out. */
static bool blocks_adoption(const struct inventory *inventory, const struct inventory_item *item)
{
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *other = &inventory->items[i];

		if (compare_volumes(other, item) || !other->record ||
		    (other->record->mode == VOLUME_SHARED && !streq(other->machine, item->machine)))
			continue;
		if (other->state == ITEM_UNREACHABLE ||
		    (other->state != ITEM_OUTDATED && volume_copy_is_complete(other->copy)))
			return true;
	}
	return false;
}

/* Returns the step that makes this copy the volume's data, or NULL if there is none. */
static char *adopt_step(const struct inventory *inventory, const struct inventory_item *item)
{
	bool replaced = item && item->copy && item->copy->state == COPY_REPLACED;

	if (!item || !volume_copy_is_complete(item->copy) || blocks_adoption(inventory, item))
		return NULL;
	return xasprintf("to use %s, run `ployzctl volume adopt %s/%s --on %s%s%s`",
			 replaced ? "the data from before the move" : "the unrecorded copy",
			 item->ns, item->volume, item->machine, replaced ? " --from " : "",
			 replaced ? item->copy->engine_name : "");
}

/* Returns the copy that can take the place of a record's data, or NULL. */
static const struct inventory_item *substitute(const struct inventory *inventory,
					       const struct inventory_item *item)
{
	const struct inventory_item *found = sibling(inventory, item, ITEM_UNRECORDED);

	if (item->record->mode == VOLUME_SHARED)
		return found && !head_volume(item->head, found->volume, found->machine) ? found
											: NULL;
	if (!found)
		found = sibling(inventory, item, ITEM_OUTDATED);
	return found ? found : sibling(inventory, item, ITEM_REPLACED);
}

bool inventory_problem(const struct inventory *inventory, const struct inventory_item *item,
		       struct failure *failure)
{
	static const char *const reasons[ARRAY_SIZE(item_state_names)] = {
		[ITEM_OUTDATED] = "is recorded, but a later copy has replaced it",
		[ITEM_MISSING] = "is recorded, but the machine does not have its data",
		[ITEM_LOST] = "is recorded, but the machine is no longer a member",
		[ITEM_REPLACED] = "is replaced, but may have data that no live copy has",
		[ITEM_UNRECORDED] = "is not recorded, so no service uses it",
	};
	_cleanup_free_ char *adopt = NULL, *command = NULL, *hint = NULL;

	if (!reasons[item->state] || inventory_may_prune(inventory, item))
		return false;
	adopt = adopt_step(inventory, item->record ? substitute(inventory, item) : item);
	command = inventory_rm_command(item);
	if (!item->record && record_is_unreachable(inventory, item))
		hint = xstrdup("keep it until the machine of the recorded copy answers, because it "
			       "may be the last data");
	else
		hint = xasprintf("%s%sto %s, run `ployzctl %s`", adopt ? adopt : "",
				 adopt ? "; " : "", item->copy ? "delete it" : "give up its data",
				 command);
	failure_set(failure, FAILURE_NOT_READY, hint, "volume %s/%s on machine %s %s", item->ns,
		    item->volume, item->machine, reasons[item->state]);
	return true;
}

/* --- text */

char *inventory_size(const struct inventory_item *item)
{
	const struct volume_copy *copy = item->copy;

	return copy && copy->bytes >= 0 ? size_human((uint64_t)copy->bytes) : NULL;
}

char *inventory_users(const struct inventory_item *item)
{
	_cleanup_(strv_freep) char **names = NULL;

	for (char **user = item->copy ? item->copy->users : NULL; user && *user; user++) {
		const struct head_service *service = NULL;

		if (item->head)
			head_instance(item->head, *user, &service);
		strv_push_unique(&names, xstrdup(service ? service->name : *user));
	}
	return names ? strv_join(names, ",") : NULL;
}

json_t *inventory_json(const struct inventory_item *item)
{
	json_t *json =
		json_pack("{s:s, s:s, s:s, s:I, s:s}", "namespace", item->ns, "volume",
			  item->volume, "machine", item->machine, "generation",
			  (json_int_t)item->generation, "state", item_state_names[item->state]);

	if (item->record)
		json_object_set_new(json, "record",
				    codec_encode(&head_volume_schema, item->record));
	if (item->copy)
		json_object_set_new(json, "copy", codec_encode(&volume_copy_schema, item->copy));
	return json;
}
