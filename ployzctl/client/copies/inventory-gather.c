/* Reads the records and moves of volumes from the store, and their copies from the machines. */
#include "ployzctl/client/copies/copies.h"

#define MEASURE_USEC (30 * 1000000ULL) /* a size that takes longer is shown as unknown */
#define MEASURE_POLL_USEC 100000ULL

/* --- the history */

static void take_entry(const struct stream_entry *entry, void *target)
{
	struct history *history = target;
	const bool is_head = subject_match(SUBJECT_NAMESPACE, entry->subject, NULL, NULL);
	_cleanup_(strv_freep) char **errors = NULL;
	void *object =
		snapshot_decode(is_head ? &head_schema : &volume_move_schema, entry, &errors);

	if (!object)
		session_refuse(FAILURE_INVALID, "skipping it", "%s", errors[0]);
	else if (is_head)
		*array_add(history->heads, history->n_heads) =
			(struct history_head){ object, entry->sequence };
	else
		*array_add(history->moves, history->n_moves) = object;
}

int inventory_read_history(struct ployzctl *ctl, const struct snapshot *snapshot, const char *ns,
			   const char *volume, struct history *ret, struct failure *failure)
{
	_cleanup_free_ char *heads = subject_make(SUBJECT_NAMESPACE, ns, NULL);
	_cleanup_free_ char *moves = subject_make(SUBJECT_VOLUME_MOVE, ns, volume);
	const char *const filters[] = { heads, moves, NULL };
	struct stream_scan scan = { .domain = snapshot_domain(ctl, snapshot),
				    .stream = STREAM_INTENT,
				    .filters = filters,
				    .from = STREAM_FROM_ALL,
				    .take = take_entry,
				    .target = ret };

	return await_scan(ctl, &scan, failure);
}

/* Reads the moves of each volume that has a record and another item, which follows it. */
static int trace(struct ployzctl *ctl, struct inventory *inventory, struct failure *failure)
{
	int r = 0;

	for (size_t i = 0; r == 0 && i + 1 < inventory->n_items; i++) {
		const struct inventory_item *item = &inventory->items[i], *next = item + 1;
		_cleanup_(history_clear) struct history history = { 0 };

		if (!item->record || item->generation == 1 || !streq(next->ns, item->ns) ||
		    !streq(next->volume, item->volume))
			continue;
		r = inventory_read_history(ctl, inventory->snapshot, item->ns, item->volume,
					   &history, failure);
		inventory_trace(inventory, item, history.moves, history.n_moves);
	}
	return r;
}

/* --- the copies */

static bool is_awaited(const struct inventory_machine *machine)
{
	return machine->listed ? machine->listed->measuring : !machine->error;
}

/* Asks the machines that have not answered yet, or were still measuring. Returns whether one is
 * still measuring, or -EINTR. */
static int ask_machines(struct ployzctl *ctl, const struct volume_list *list,
			struct inventory *inventory)
{
	_cleanup_(answers_clear) struct answers answers = { 0 };
	struct machine_answer *answer = NULL;
	bool measuring = false;

	for (size_t i = 0; i < inventory->n_machines; i++)
		if (is_awaited(&inventory->machines[i]))
			answers_ask(ctl, &answers, SUBJECT_COPY_LIST, inventory->machines[i].id,
				    list, REQUEST_USEC);
	if (await_answers(ctl, &answers) < 0)
		return -EINTR;
	answer = answers.items;
	for (size_t i = 0; i < inventory->n_machines; i++) {
		struct inventory_machine *machine = &inventory->machines[i];

		if (!is_awaited(machine))
			continue;
		volume_listed_free(machine->listed);
		machine->listed = steal(answer->value);
		machine->error = xstrdup(answer->failure.message);
		measuring |= is_awaited(machine);
		answer++;
	}
	return measuring;
}

static int list_members(struct ployzctl *ctl, const struct volume_list *list,
			struct inventory *inventory)
{
	_cleanup_(strv_freep) char **members = snapshot_machines(inventory->snapshot);
	const uint64_t deadline_usec = boot_now_usec() + MEASURE_USEC;
	int r = 0;

	for (char **id = members; id && *id; id++)
		array_add(inventory->machines, inventory->n_machines)->id = xstrdup(*id);
	while ((r = ask_machines(ctl, list, inventory)) > 0 && boot_now_usec() < deadline_usec)
		if (await_pause(ctl, MEASURE_POLL_USEC) < 0)
			return -EINTR;
	return MIN2(r, 0);
}

static void read_offsite(struct ployzctl *ctl, struct inventory *inventory)
{
	if (inventory->snapshot->mirror || inventory->store_failed || inventory->offsite_read)
		return;
	inventory->store_failed = schedules_read_offsite(ctl, &inventory->offsite, NULL) < 0;
	inventory->offsite_read = !inventory->store_failed;
}

void inventory_read_release(struct ployzctl *ctl, const struct head *head,
			    struct inventory *inventory)
{
	_cleanup_(release_freep) struct release *release = NULL;

	if (inventory->snapshot->mirror || inventory->store_failed ||
	    map_get(&inventory->releases, head->ns))
		return;
	read_offsite(ctl, inventory);
	if (inventory->store_failed || !head->release || !head->n_services)
		return;
	if (await_entry(ctl, STREAM_MANIFESTS, NULL, (uint64_t)head->release, &release_schema,
			&release, NULL) < 0)
		inventory->store_failed = true;
	else if (release_is_of(release, head->ns, head->revision))
		map_put(&inventory->releases, head->ns, steal(release));
}

int inventory_gather(struct ployzctl *ctl, const char *ns, const char *volume,
		     enum inventory_depth depth, struct inventory *ret, struct failure *failure)
{
	char *volumes[] = { (char *)volume, NULL };
	const struct volume_list list = { .ns = (char *)ns,
					  .volumes = volume ? volumes : NULL,
					  .measure = depth == INVENTORY_SIZES,
					  .timelines = ret->with_timelines,
					  .stamps = ret->with_stamps };
	int r = 0;

	if (!ret->snapshot) {
		r = snapshot_read(ctl, &ret->owned, failure);
		ret->snapshot = ret->owned;
	}
	if (r == 0 && ns && strv_contains(ret->snapshot->undecodable, ns))
		return namespace_undecodable(ns, failure);
	if (r == 0)
		r = list_members(ctl, &list, ret);
	if (r < 0)
		return r;
	inventory_join(ret, ns, volume);
	for (size_t i = 0; i < ret->n_items; i++)
		if (advice_is_lost(&ret->items[i]) || advice_is_orphan(&ret->items[i]))
			inventory_read_release(ctl, ret->items[i].head, ret);
		else if (depth != INVENTORY_STATES && advice_has_marks(&ret->items[i]))
			read_offsite(ctl, ret);
	if (ctl->signalled || ctl->ended)
		return -EINTR;
	return depth == INVENTORY_STATES ? 0 : trace(ctl, ret, failure);
}
