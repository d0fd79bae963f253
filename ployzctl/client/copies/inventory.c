/* Joins the volume records in the heads with the copies that the machines list (pure). */
#include "lib/model/recovery/offsite.h"
#include "ployzctl/client/copies/copies.h"

const char *const item_state_names[] = {
	[ITEM_LIVE] = "live",	      [ITEM_UNCOMMITTED] = "uncommitted",
	[ITEM_SEALED] = "sealed",     [ITEM_OUTDATED] = "outdated",
	[ITEM_MISSING] = "missing",   [ITEM_UNREACHABLE] = "unreachable",
	[ITEM_LOST] = "lost",	      [ITEM_INCOMING] = "incoming",
	[ITEM_REPLACED] = "replaced", [ITEM_UNRECORDED] = "unrecorded",
	[ITEM_SNAPSHOT] = "snapshot", [ITEM_STANDBY] = "standby",
	[ITEM_IMAGE] = "image",	      [ITEM_PARTIAL] = "partial",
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
	if (copy->target)
		return ITEM_IMAGE;
	if (copy->capture && copy->state != COPY_RECEIVING)
		return copy->capture->kind == CAPTURE_STANDBY ? ITEM_STANDBY : ITEM_SNAPSHOT;
	if (head && head->open && streq(head->open->deploy, copy->deploy))
		return ITEM_INCOMING;
	return copy->resumable ? ITEM_PARTIAL : ITEM_UNRECORDED;
}

static void add_copy(struct inventory *inventory, const char *machine,
		     const struct volume_copy *copy)
{
	const struct snapshot_head *at = snapshot_head(inventory->snapshot, copy->ns);
	const struct head *head = at ? at->head : NULL;
	const struct head_volume *record = head ? head_volume(head, copy->volume, machine) : NULL;

	if (record && record->generation == copy->generation)
		return;
	/* Leaves out the copies of an undecodable head, because they would count as unrecorded. */
	if (strv_contains(inventory->snapshot->undecodable, copy->ns))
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
		for (size_t j = 0; listed && j < listed->n_image_data; j++)
			if (matches(ns, listed->image_data[j].ns) &&
			    matches(volume, listed->image_data[j].volume))
				add_copy(inventory, inventory->machines[i].id,
					 &listed->image_data[j]);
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

		if (compare_volumes(other, record) || !streq(other->machine, move->from) ||
		    other->generation != move->from_generation)
			continue;
		other->ancestor = true;
		other->discarded = move->kind == MOVE_RESTORE;
	}
}

/* A generation shows no ancestry: a volume may be created again, or adopted from an old copy. */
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
		/* The copies before a failover may have writes that its standby lacked. */
		if (move->kind == MOVE_RESTORE && !streq(move->from, move->to))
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
	for (struct map_item *i = NULL; (i = map_next(&inventory->releases, i));)
		release_free(i->value);
	offsite_state_free(inventory->offsite);
	map_clear(&inventory->releases, NULL);
	snapshot_free(inventory->owned);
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

enum ancestry inventory_ancestry(const struct inventory_item *item)
{
	if (item->state != ITEM_SNAPSHOT && item->state != ITEM_STANDBY)
		return ANCESTRY_ANCESTOR;
	return ancestry_of(item->head ? head_volume(item->head, item->volume, NULL) : NULL,
			   item->copy);
}

static bool is_preferred(const struct inventory_item *a, const struct inventory_item *b)
{
	bool ancestor = inventory_ancestry(a) == ANCESTRY_ANCESTOR;

	if (ancestor != (inventory_ancestry(b) == ANCESTRY_ANCESTOR))
		return ancestor;
	return ancestry_is_newer(a->copy, b->copy);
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
		    (!found || is_preferred(item, found)))
			found = item;
	}
	return found;
}

/* --- judgements */

bool inventory_is_same(const struct inventory_item *a, const struct inventory_item *b)
{
	return !compare_volumes(a, b) && streq(a->machine, b->machine) &&
	       a->generation == b->generation;
}

bool inventory_is_unchanged(const struct inventory_item *before, const struct inventory_item *now)
{
	if (!inventory_is_same(before, now) || before->state != now->state ||
	    !before->copy != !now->copy)
		return false;
	return !now->copy || streq(before->copy->since, now->copy->since);
}

/* Returns the live item of the same volume that has its data, or NULL. */
static const struct inventory_item *live_sibling(const struct inventory *inventory,
						 const struct inventory_item *item)
{
	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *other = &inventory->items[i];

		if (!compare_volumes(other, item) && other->state == ITEM_LIVE)
			return other;
	}
	return NULL;
}

const struct volume_listed *inventory_listing(const struct inventory *inventory,
					      const char *machine)
{
	for (size_t i = 0; i < inventory->n_machines; i++)
		if (streq(inventory->machines[i].id, machine))
			return inventory->machines[i].listed;
	return NULL;
}

bool inventory_may_prune(const struct inventory *inventory, const struct inventory_item *item)
{
	const struct inventory_item *live = live_sibling(inventory, item);

	if (!item->copy || item->copy->state == COPY_CONFIRMED ||
	    inventory_ancestry(item) != ANCESTRY_ANCESTOR)
		return false;
	if (item->state == ITEM_PARTIAL)
		return true;
	if (item->state == ITEM_SNAPSHOT)
		return live && item->copy->capture->kind != CAPTURE_EXPORT;
	if (item->state == ITEM_STANDBY)
		return live && streq(live->machine, item->machine) && !item->copy->capture->held &&
		       !rewind_lacks_standby(live->record, live->copy, item->copy);
	return item->state == ITEM_REPLACED && (!volume_copy_is_complete(item->copy) ||
						item->copy->target || (item->ancestor && live));
}

char *inventory_rm_command(const struct inventory_item *item)
{
	return xasprintf("volume rm %s/%s --on %s --generation %lld", item->ns, item->volume,
			 item->machine, (long long)item->generation);
}

/* --- text */

char *inventory_size(const struct inventory_item *item)
{
	const struct volume_copy *copy = item->copy;

	return copy && copy->bytes >= 0 ? size_human((uint64_t)copy->bytes) : NULL;
}

char *inventory_name(const struct inventory_item *item)
{
	if (item->state == ITEM_SNAPSHOT)
		return xasprintf("snapshot %s of volume %s/%s", item->copy->capture->name, item->ns,
				 item->volume);
	if (item->state == ITEM_STANDBY)
		return xasprintf("the standby of volume %s/%s", item->ns, item->volume);
	return xasprintf("the %s copy of volume %s/%s", item_state_names[item->state], item->ns,
			 item->volume);
}

char *inventory_describe(const struct inventory_item *item)
{
	_cleanup_free_ char *size = inventory_size(item);

	if (!item->copy)
		return xasprintf("the record of volume %s/%s on machine %s (%s)", item->ns,
				 item->volume, item->machine,
				 item->state == ITEM_LOST ? "not a member; its disk is not touched"
							  : "the machine has no data");
	if (item->copy->target)
		return xasprintf("volume %s/%s on machine %s (the VOLUME %s of service %s, %s)",
				 item->ns, item->volume, item->machine, item->copy->target,
				 item->copy->service ?: "-", size ? size : "size unknown");
	if (item->state == ITEM_SNAPSHOT)
		return xasprintf("snapshot %s of volume %s/%s on machine %s (%s)",
				 item->copy->capture->name, item->ns, item->volume, item->machine,
				 size ? size : "size unknown");
	return xasprintf("volume %s/%s on machine %s (%s, %s)", item->ns, item->volume,
			 item->machine, item_state_names[item->state],
			 size ? size : "size unknown");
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
