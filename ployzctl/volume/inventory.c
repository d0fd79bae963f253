/* Joins the volume records in the heads with the copies that the machines list (pure). */
#include "ployzctl/volume/volume.h"

const char *const holding_state_names[] = {
	[HOLDING_LIVE] = "live",	 [HOLDING_UNCOMMITTED] = "uncommitted",
	[HOLDING_SEALED] = "sealed",	 [HOLDING_OUTDATED] = "outdated",
	[HOLDING_MISSING] = "missing",	 [HOLDING_UNREACHABLE] = "unreachable",
	[HOLDING_LOST] = "lost",	 [HOLDING_INCOMING] = "incoming",
	[HOLDING_REPLACED] = "replaced", [HOLDING_UNRECORDED] = "unrecorded",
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

static enum holding_state record_state(const struct holding *holding,
				       const struct inventory_machine *machine)
{
	const struct volume_copy *copy = holding->copy;

	if (!machine)
		return HOLDING_LOST;
	if (!machine->listed)
		return HOLDING_UNREACHABLE;
	if (copy && copy->state == COPY_REPLACED)
		return HOLDING_OUTDATED;
	if (holding->record->uncommitted)
		return HOLDING_UNCOMMITTED;
	if (!volume_copy_is_complete(copy))
		return HOLDING_MISSING;
	return copy->state == COPY_SEALED ? HOLDING_SEALED : HOLDING_LIVE;
}

static void add_record(struct inventory *inventory, const struct head *head,
		       const struct head_volume *record)
{
	const struct inventory_machine *machine = find_machine(inventory, record->machine);
	struct holding *holding = array_add(inventory->holdings, inventory->n_holdings);

	*holding = (struct holding){
		.ns = head->ns,
		.volume = record->name,
		.machine = record->machine,
		.generation = record->generation,
		.head = head,
		.record = record,
	};
	if (machine && machine->listed)
		holding->copy = volume_listed_find(machine->listed, head->ns, record->name,
						   record->generation);
	holding->state = record_state(holding, machine);
}

static enum holding_state copy_state(const struct volume_copy *copy, const struct head *head)
{
	if (copy->state == COPY_REPLACED)
		return HOLDING_REPLACED;
	if (head && head->open && streq(head->open->deploy, copy->deploy))
		return HOLDING_INCOMING;
	return HOLDING_UNRECORDED;
}

static void add_copy(struct inventory *inventory, const char *machine,
		     const struct volume_copy *copy)
{
	const struct snapshot_head *at = snapshot_head(inventory->snapshot, copy->ns);
	const struct head *head = at ? at->head : NULL;
	const struct head_volume *record = head ? head_volume(head, copy->volume, machine) : NULL;

	if (record && record->generation == copy->generation)
		return;
	*array_add(inventory->holdings, inventory->n_holdings) = (struct holding){
		.ns = copy->ns,
		.volume = copy->volume,
		.machine = machine,
		.generation = copy->generation,
		.state = copy_state(copy, head),
		.head = head,
		.copy = copy,
	};
}

static int compare_volumes(const struct holding *a, const struct holding *b)
{
	int order = strcmp(a->ns, b->ns);

	return order ? order : strcmp(a->volume, b->volume);
}

static int compare_holdings(const void *x, const void *y)
{
	const struct holding *a = x, *b = y;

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
	if (inventory->n_holdings)
		qsort(inventory->holdings, inventory->n_holdings, sizeof(*inventory->holdings),
		      compare_holdings);
}

static void mark_ancestor(struct inventory *inventory, const struct holding *record,
			  const struct volume_move *move)
{
	for (size_t i = 0; i < inventory->n_holdings; i++) {
		struct holding *other = &inventory->holdings[i];

		other->ancestor |= !compare_volumes(other, record) &&
				   streq(other->machine, move->from) &&
				   other->generation == move->from_generation;
	}
}

/* A generation shows no descent: a volume may be created again, or adopted from an old copy. */
void inventory_trace(struct inventory *inventory, const struct holding *record,
		     struct volume_move *const *moves, size_t n_moves)
{
	const char *machine = record->machine;
	int64_t generation = record->generation;

	while (n_moves-- > 0) {
		const struct volume_move *move = moves[n_moves];

		if (!streq(move->to, machine) || move->generation != generation)
			continue;
		if (move->kind != MOVE_COPY)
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
	free(inventory->holdings);
	*inventory = (struct inventory){ 0 };
}

/* --- judgements */

/* Returns the newest holding of the same volume that is in this state and has data, or NULL. An
 * ancestor of the record comes first. */
static const struct holding *sibling(const struct inventory *inventory,
				     const struct holding *holding, enum holding_state state)
{
	const struct holding *found = NULL;

	for (size_t i = 0; i < inventory->n_holdings; i++) {
		const struct holding *other = &inventory->holdings[i];

		if (!compare_volumes(other, holding) && other->state == state &&
		    volume_copy_is_complete(other->copy) &&
		    (!found || (other->ancestor && !found->ancestor)))
			found = other;
	}
	return found;
}

static bool record_is_unreachable(const struct inventory *inventory, const struct holding *holding)
{
	for (size_t i = 0; i < inventory->n_holdings; i++)
		if (!compare_volumes(&inventory->holdings[i], holding) &&
		    inventory->holdings[i].state == HOLDING_UNREACHABLE)
			return true;
	return false;
}

bool inventory_may_prune(const struct inventory *inventory, const struct holding *holding)
{
	return holding->state == HOLDING_REPLACED &&
	       (!volume_copy_is_complete(holding->copy) ||
		(holding->ancestor && sibling(inventory, holding, HOLDING_LIVE)));
}

char *inventory_rm_command(const struct holding *holding)
{
	return xasprintf("volume rm %s/%s --on %s --generation %lld", holding->ns, holding->volume,
			 holding->machine, (long long)holding->generation);
}

/* Whether `volume adopt` would find data that a record names, or cannot rule that out. */
static bool blocks_adoption(const struct inventory *inventory, const struct holding *holding)
{
	for (size_t i = 0; i < inventory->n_holdings; i++) {
		const struct holding *other = &inventory->holdings[i];

		if (compare_volumes(other, holding) || !other->record ||
		    (other->record->mode == VOLUME_SHARED &&
		     !streq(other->machine, holding->machine)))
			continue;
		if (other->state == HOLDING_UNREACHABLE ||
		    (other->state != HOLDING_OUTDATED && volume_copy_is_complete(other->copy)))
			return true;
	}
	return false;
}

/* Returns the step that makes this copy the volume's data, or NULL if there is none. */
static char *adopt_step(const struct inventory *inventory, const struct holding *holding)
{
	bool replaced = holding && holding->copy && holding->copy->state == COPY_REPLACED;

	if (!holding || !volume_copy_is_complete(holding->copy) ||
	    blocks_adoption(inventory, holding))
		return NULL;
	return xasprintf("to use %s, run `ployzctl volume adopt %s/%s --on %s%s%s`",
			 replaced ? "the data from before the move" : "the unrecorded copy",
			 holding->ns, holding->volume, holding->machine, replaced ? " --from " : "",
			 replaced ? holding->copy->engine_name : "");
}

/* Returns the copy that can take the place of a record's data, or NULL. */
static const struct holding *substitute(const struct inventory *inventory,
					const struct holding *holding)
{
	const struct holding *found = sibling(inventory, holding, HOLDING_UNRECORDED);

	if (holding->record->mode == VOLUME_SHARED)
		return found && !head_volume(holding->head, found->volume, found->machine) ? found
											   : NULL;
	if (!found)
		found = sibling(inventory, holding, HOLDING_OUTDATED);
	return found ? found : sibling(inventory, holding, HOLDING_REPLACED);
}

bool inventory_problem(const struct inventory *inventory, const struct holding *holding,
		       struct failure *failure)
{
	static const char *const reasons[ARRAY_SIZE(holding_state_names)] = {
		[HOLDING_OUTDATED] = "is recorded, but a later copy has replaced it",
		[HOLDING_MISSING] = "is recorded, but the machine does not have its data",
		[HOLDING_LOST] = "is recorded, but the machine is no longer a member",
		[HOLDING_REPLACED] = "is replaced, but may have data that no live copy has",
		[HOLDING_UNRECORDED] = "is not recorded, so no service uses it",
	};
	_cleanup_free_ char *adopt = NULL, *command = NULL, *hint = NULL;

	if (!reasons[holding->state] || inventory_may_prune(inventory, holding))
		return false;
	adopt = adopt_step(inventory, holding->record ? substitute(inventory, holding) : holding);
	command = inventory_rm_command(holding);
	if (!holding->record && record_is_unreachable(inventory, holding))
		hint = xstrdup("keep it until the machine of the recorded copy answers, because it "
			       "may be the last data");
	else
		hint = xasprintf("%s%sto %s, run `ployzctl %s`", adopt ? adopt : "",
				 adopt ? "; " : "",
				 holding->copy ? "delete it" : "give up its data", command);
	failure_set(failure, FAILURE_NOT_READY, hint, "volume %s/%s on machine %s %s", holding->ns,
		    holding->volume, holding->machine, reasons[holding->state]);
	return true;
}

/* --- text */

char *inventory_size(const struct holding *holding)
{
	const struct volume_copy *copy = holding->copy;

	return copy && copy->bytes >= 0 ? size_human((uint64_t)copy->bytes) : NULL;
}

char *inventory_users(const struct holding *holding)
{
	_cleanup_(strv_freep) char **names = NULL;

	for (char **user = holding->copy ? holding->copy->users : NULL; user && *user; user++) {
		const struct head_service *service = NULL;

		if (holding->head)
			head_instance(holding->head, *user, &service);
		strv_push_unique(&names, xstrdup(service ? service->name : *user));
	}
	return names ? strv_join(names, ",") : NULL;
}

json_t *inventory_json(const struct holding *holding)
{
	json_t *json = json_pack("{s:s, s:s, s:s, s:I, s:s}", "namespace", holding->ns, "volume",
				 holding->volume, "machine", holding->machine, "generation",
				 (json_int_t)holding->generation, "state",
				 holding_state_names[holding->state]);

	if (holding->record)
		json_object_set_new(json, "record",
				    codec_encode(&head_volume_schema, holding->record));
	if (holding->copy)
		json_object_set_new(json, "copy", codec_encode(&volume_copy_schema, holding->copy));
	return json;
}
