/* Decides from the heads what a drain or rebalance has moved, what stays, and why (pure). */
#include "ployzctl/cluster/machines/drain.h"

static const struct codec_field drain_item_fields[] = {
	FIELD_KEY(struct drain_item, ns, "namespace", CODEC_NAME),
	FIELD(struct drain_item, service, CODEC_NAME),
	FIELD(struct drain_item, slot, CODEC_INT, .flags = CODEC_OMIT, .min = -1, .max = INT64_MAX,
	      .initial = -1),
	FIELD(struct drain_item, volume, CODEC_STRING),
	FIELD(struct drain_item, snapshot, CODEC_STRING),
	FIELD(struct drain_item, machine, CODEC_NAME),
	FIELD(struct drain_item, to, CODEC_NAME),
	FIELD(struct drain_item, reason, CODEC_STRING),
	FIELD(struct drain_item, hint, CODEC_STRING),
	FIELD_END,
};
static const struct codec_schema drain_item_schema = SCHEMA(drain_item);
static const struct codec_field drain_tally_fields[] = {
	FIELD_LIST(struct drain_tally, moved, n_moved, CODEC_LIST, &drain_item_schema),
	FIELD_LIST(struct drain_tally, stays, n_stays, CODEC_LIST, &drain_item_schema),
	FIELD_KEY(struct drain_tally, pending, "cleanup_pending", CODEC_STRV),
	FIELD(struct drain_tally, unlisted, CODEC_STRV),
	FIELD_END,
};
const struct codec_schema drain_tally_schema = SCHEMA(drain_tally);

bool drain_has_slots(const struct head *head, char *const *machines)
{
	for (; machines && *machines; machines++)
		if (head_instances_on(head, *machines))
			return true;
	return false;
}

bool drain_has_volumes(const struct head *head, char *const *machines)
{
	const struct head_volume *volume;

	for (size_t i = 0; (volume = head_volume_at(head, i)); i++)
		if (strv_contains(machines, volume->machine))
			return true;
	return false;
}

bool drain_job_mounts(const struct drain_job *job, const char *service, const char *volume)
{
	const struct service *found =
		job->release ? manifest_service(job->release->manifest, service) : NULL;

	for (size_t i = 0; found && i < found->n_mounts; i++)
		if (found->mounts[i].volume && (!volume || streq(found->mounts[i].volume, volume)))
			return true;
	return false;
}

bool drain_job_is_foreign(const struct drain_job *job)
{
	return job->failure.cause == CAUSE_UNAUTHORISED;
}

/* --- what has moved */

static struct drain_item slot_item(const struct head *head, const struct head_service *service,
				   const struct slot *slot)
{
	return (struct drain_item){ .ns = head->ns,
				    .service = service->name,
				    .slot = slot->slot,
				    .machine = slot->machine };
}

static struct drain_item volume_item(const struct head *head, const struct head_volume *volume)
{
	return (struct drain_item){
		.ns = head->ns, .slot = -1, .volume = volume->name, .machine = volume->machine
	};
}

static char *machine_of(const struct head *head, const struct drain_item *item)
{
	const struct head_service *service = head_service(head, item->service);

	for (size_t i = 0; service && i < service->n_slots; i++)
		if (service->slots[i].slot == item->slot)
			return service->slots[i].machine;
	return NULL;
}

static void add_moved(struct drain_tally *tally, const struct relocation *relocation,
		      const struct drain_item *item)
{
	if (!streq(item->machine, item->to) &&
	    (relocation->spread || relocation->heal
		     ? !!item->to
		     : strv_contains(relocation->from, item->machine)))
		codec_copy_into(&drain_item_schema, array_add(tally->moved, tally->n_moved), item);
}

static void find_moved(struct drain_tally *tally, const struct relocation *relocation,
		       const struct head *first, const struct head *head)
{
	for (size_t i = 0; i < first->n_services; i++) {
		const struct head_service *service = &first->services[i];

		for (size_t j = 0; j < service->n_slots; j++) {
			struct drain_item item = slot_item(first, service, &service->slots[j]);

			item.to = machine_of(head, &item);
			add_moved(tally, relocation, &item);
		}
	}
	for (size_t i = 0; i < first->n_volumes; i++) {
		struct drain_item item = volume_item(first, &first->volumes[i]);
		const struct head_volume *now = head_volume(head, item.volume, NULL);

		if (!now || now->mode == VOLUME_SHARED ||
		    head_volume(head, item.volume, item.machine))
			continue;
		item.to = now->machine;
		add_moved(tally, relocation, &item);
	}
}

/* --- what stays */

static void add_stay(struct drain_tally *tally, struct drain_item item, const char *reason,
		     const char *hint)
{
	item.reason = (char *)reason;
	item.hint = (char *)hint;
	codec_copy_into(&drain_item_schema, array_add(tally->stays, tally->n_stays), &item);
}

static void add_failed(struct drain_tally *tally, const struct drain_job *job,
		       struct drain_item item)
{
	const struct failure *failure = &job->failure;
	const char *command = job->drain->command;
	_cleanup_free_ char *hint = NULL;

	if (drain_job_is_foreign(job))
		hint = xasprintf("have an operator who also has that scope run `%s`", command);
	else if (failure->hint && !streq(failure->hint, NEXT_REPEAT))
		hint = xasprintf("%s; then run `%s` again", failure->hint, command);
	else
		hint = xasprintf("run `%s` again", command);
	add_stay(tally, item, failure->message, hint);
}

/* Returns the plan's slot that states why the item stays, or NULL. */
static const struct plan_slot *planned_stay(const struct drain_job *job,
					    const struct drain_item *item)
{
	for (size_t i = 0; job && job->plan && i < job->plan->n_slots; i++) {
		const struct plan_slot *slot = &job->plan->slots[i];

		if (slot->stays && streq(slot->machine, item->machine) &&
		    (item->volume
			     ? drain_job_mounts(job, slot->service, item->volume)
			     : streq(slot->service, item->service) && slot->slot == item->slot))
			return slot;
	}
	return NULL;
}

/* `job` is NULL if the namespace did not use the machines when the command began. */
static void explain(struct drain_tally *tally, const struct drain *drain,
		    const struct drain_job *job, struct drain_item item)
{
	const struct plan_slot *slot = planned_stay(job, &item);
	_cleanup_free_ char *again = xasprintf("run `%s` again", drain->command);

	if (slot)
		add_stay(tally, item, slot->stays, slot->stays_hint);
	else if (job && failure_is_set(&job->failure))
		add_failed(tally, job, item);
	else
		add_stay(tally, item, "the namespace or the cluster changed during the drain",
			 again);
}

/* Whether a slot may mount the volume; without a release, any slot on its machine may. */
static bool may_be_mounted(const struct drain_job *job, const struct head *head,
			   const struct head_volume *volume)
{
	for (size_t i = 0; i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];

		for (size_t j = 0; j < service->n_slots; j++)
			if (streq(service->slots[j].machine, volume->machine) &&
			    (!job || !job->release ||
			     drain_job_mounts(job, service->name, volume->name)))
				return true;
	}
	return false;
}

/* A plan has no row for a volume that no slot mounts, so placerd explains it in a warning. Returns
 * its text, which the caller frees, or NULL. */
static char *planned_warning(const struct drain_job *job, const char *volume)
{
	for (size_t i = 0; job && job->plan && i < job->plan->n_warning_details; i++)
		if (warning_is_about(&job->plan->warning_details[i], TOPIC_VOLUME, volume))
			return warning_text(&job->plan->warning_details[i]);
	return NULL;
}

static void explain_volume(struct drain_tally *tally, const struct drain *drain,
			   const struct head *head, const struct head_volume *volume)
{
	const struct drain_job *job = map_get(&drain->jobs, head->ns);
	_cleanup_free_ char *warning = planned_warning(job, volume->name);
	struct drain_item item = volume_item(head, volume);
	bool mounted = may_be_mounted(job, head, volume);
	_cleanup_free_ char *hint =
		xasprintf("to delete its data, run `ployzctl volume rm %s/%s --on %s`", head->ns,
			  volume->name, volume->machine);

	if (!mounted && volume->mode == VOLUME_SHARED)
		add_stay(tally, item, "a shared volume belongs to its machine", hint);
	else if (!mounted && !head->release)
		add_stay(tally, item, "a volume moves only while its namespace has a manifest",
			 hint);
	else if (mounted || !job || failure_is_set(&job->failure))
		explain(tally, drain, job, item);
	else
		add_stay(tally, item, warning ? warning : "no slot mounts it, and no plan moves it",
			 warning ? NULL : hint);
}

static void find_left(struct drain_tally *tally, const struct drain *drain, const struct head *head)
{
	const struct head_volume *volume;

	for (size_t i = 0; i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];

		for (size_t j = 0; j < service->n_slots; j++)
			if (strv_contains(drain->relocation.from, service->slots[j].machine))
				explain(tally, drain, map_get(&drain->jobs, head->ns),
					slot_item(head, service, &service->slots[j]));
	}
	for (size_t i = 0; (volume = head_volume_at(head, i)); i++)
		if (strv_contains(drain->relocation.from, volume->machine))
			explain_volume(tally, drain, head, volume);
}

/* No head shows which slots a rebalance or a heal should have moved, so its jobs are reported. */
static void find_unmoved(struct drain_tally *tally, const struct drain_job *job)
{
	const struct relocation *relocation = &job->drain->relocation;
	struct drain_item item = { .ns = job->first->ns, .slot = -1 };

	if (failure_is_set(&job->failure) && !(job->attempts.done && job->plan))
		add_failed(tally, job, item);
	for (size_t i = 0; job->plan && i < job->plan->n_slots; i++) {
		const struct plan_slot *slot = &job->plan->slots[i];

		item.service = slot->service;
		item.slot = slot->slot;
		item.machine = slot->machine;
		if (slot->stays &&
		    (relocation->spread || strv_contains(relocation->from, slot->machine)))
			add_stay(tally, item, slot->stays, slot->stays_hint);
		item.machine = machine_of(job->first, &item);
		if (failure_is_set(&job->failure) && job->attempts.done &&
		    slot->action != SLOT_KEEP)
			add_failed(tally, job, item);
	}
}

static bool has_leftovers(const struct drain *drain, const char *ns, const struct records *records)
{
	for (size_t i = 0; i < records->count; i++) {
		const struct deploy *record = records->items[i];

		for (size_t j = 0; streq(record->ns, ns) && j < record->n_left; j++)
			if (strv_contains(drain->relocation.from, record->left[j].machine) &&
			    record_pending(records, record))
				return true;
	}
	return false;
}

struct drain_tally *drain_tally_make(const struct drain *drain, const struct map *heads,
				     const struct records *records)
{
	struct drain_tally *tally = codec_new(&drain_tally_schema);

	for (struct map_item *i = NULL; (i = map_next(heads, i));) {
		const struct drain_job *job = map_get(&drain->jobs, i->key);

		if (job)
			find_moved(tally, &drain->relocation, job->first, i->value);
		if (!drain->relocation.spread && !drain->relocation.heal)
			find_left(tally, drain, i->value);
		else if (job)
			find_unmoved(tally, job);
		if ((job && job->pending) || has_leftovers(drain, i->key, records))
			strv_push(&tally->pending, xstrdup(i->key));
	}
	return tally;
}

/* --- snapshots and standbys */

/* No other machine has this data, which an instance has left behind. */
static void add_image_data(struct drain_tally *tally, const struct inventory_item *item)
{
	_cleanup_free_ char *command = inventory_rm_command(item);
	_cleanup_free_ char *hint = xasprintf(
		"to keep it as a volume, run `ployzctl volume adopt %s/kept-%.12s --on %s "
		"--from %s`, mount that and drain again; to delete it, run `ployzctl %s`",
		item->ns, item->copy->engine_name, item->machine, item->copy->engine_name, command);

	add_stay(tally,
		 (struct drain_item){ .ns = (char *)item->ns,
				      .slot = -1,
				      .volume = (char *)item->volume,
				      .machine = (char *)item->machine },
		 "the data in an image's VOLUME does not move", hint);
}

void drain_tally_copies(struct drain_tally *tally, const struct drain *drain,
			const struct inventory *inventory)
{
	char *const *from = drain->relocation.from;

	for (size_t i = 0; i < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i];
		_cleanup_free_ char *hint = NULL;

		if (!strv_contains(from, item->machine))
			continue;
		if (item->state == ITEM_REPLACED && item->copy->target)
			add_image_data(tally, item);
		if (!advice_is_kept(item))
			continue;
		hint = advice_vacate(inventory, item, from);
		add_stay(tally,
			 (struct drain_item){ .ns = (char *)item->ns,
					      .slot = -1,
					      .volume = (char *)item->volume,
					      .snapshot = item->copy->capture->name,
					      .machine = (char *)item->machine },
			 item->state == ITEM_STANDBY ? "a drain moves no standby"
						     : "a snapshot does not move with its volume",
			 hint);
	}
	for (size_t i = 0; i < inventory->n_machines; i++) {
		const struct inventory_machine *machine = &inventory->machines[i];

		if (!machine->listed && strv_contains(from, machine->id) && inventory->n_items)
			strv_push(&tally->unlisted, xstrdup(machine->id));
	}
}

/* --- text */

static char *item_name(const struct drain_item *item)
{
	if (item->service)
		return xasprintf("%s/%s/%lld", item->ns, item->service, (long long)item->slot);
	if (streq(item->snapshot, STANDBY_NAME))
		return xasprintf("the standby of volume %s/%s", item->ns, item->volume);
	if (item->snapshot)
		return xasprintf("snapshot %s of volume %s/%s", item->snapshot, item->ns,
				 item->volume);
	return item->volume ? xasprintf("volume %s/%s", item->ns, item->volume)
			    : xasprintf("namespace %s", item->ns);
}

static bool is_alike(const struct drain_item *a, const struct drain_item *b)
{
	return streq(a->ns, b->ns) && streq(a->machine, b->machine) &&
	       streq(a->reason, b->reason) && streq(a->hint, b->hint);
}

/* Returns one line for all items that stay for the same reason as `item`, or NULL if `item` is not
 * the first of them. Only the first line of the reason is kept. */
static char *stay_line(const struct drain_tally *tally, const struct drain_item *item)
{
	_cleanup_(strv_freep) char **names = NULL;
	_cleanup_free_ char *list = NULL;

	for (const struct drain_item *i = tally->stays; i < tally->stays + tally->n_stays; i++) {
		if (!is_alike(i, item))
			continue;
		if (i < item)
			return NULL;
		strv_push(&names, item_name(i));
	}
	list = strv_join(names, ", ");
	return xasprintf("%s %s%s%s: %.*s%s%s", list, strv_count(names) > 1 ? "stay" : "stays",
			 item->machine ? " on " : " as it is", item->machine ? item->machine : "",
			 (int)strcspn(item->reason, "\n"), item->reason, item->hint ? "; " : "",
			 item->hint ? item->hint : "");
}

char **drain_tally_lines(const struct drain_tally *tally)
{
	char **lines = NULL;

	for (size_t i = 0; i < tally->n_stays; i++) {
		char *line = stay_line(tally, &tally->stays[i]);

		if (line)
			strv_push(&lines, line);
	}
	for (char **machine = tally->unlisted; machine && *machine; machine++)
		strv_push(&lines,
			  xasprintf("machine %s does not list its copies, so snapshots and "
				    "standbys may stay on it; repeat the command when it answers",
				    *machine));
	for (char **ns = tally->pending; ns && *ns; ns++)
		strv_push(&lines, xasprintf("the clean-up of namespace %s is pending; when every "
					    "machine answers or is removed, run `ployzctl deploy "
					    "sweep %s`",
					    *ns, *ns));
	return lines;
}
