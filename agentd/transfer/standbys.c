/* Standbys: carries out what superseding.c decides. A superseded standby becomes the partial copy
 * from which the next refresh continues, so two copies take turns, and the current one is only
 * read.
 */
#include "agentd/agentd.h"
#include "agentd/transfer/transfer.h"

#include "lib/model/rules/ancestry.h"

static char *name_of(const struct agentd *agentd, const struct volume_copy *copy)
{
	return container_volume(agentd->migrated, copy->ns, copy->volume, copy->generation);
}

static bool is_sibling(const struct volume_copy *a, const struct volume_copy *b)
{
	return a != b && streq(a->ns, b->ns) && streq(a->volume, b->volume);
}

static bool is_standby(const struct volume_copy *copy)
{
	return copy->state == COPY_KEPT && copy->capture->kind == CAPTURE_STANDBY;
}

static bool is_read(const struct agentd *agentd, const struct volume_copy *copy)
{
	_cleanup_free_ char *name = name_of(agentd, copy);

	return archives_read(agentd->transfers.archives, name) ||
	       transfers_user(&agentd->transfers, name) || timelines_need(agentd, copy);
}

/* --- trim */

/* An earlier release has not recorded the size. Returns -1 while the copy is being measured. */
static int64_t bytes_of(struct agentd *agentd, const struct volume_copy *copy,
			const struct volume_copy *newest)
{
	_cleanup_free_ char *name = name_of(agentd, newest);
	const struct transfer *transfer = map_get(&agentd->transfers.map, name);
	const struct volume_step *step = NULL;

	if (copy->capture->bytes || !transfer || !transfer->source ||
	    transfer->order->basis != copy->generation)
		return copy->capture->bytes;
	step = sizes_measure(agentd->transfers.sizes, transfer->source);
	return step ? step->total_bytes : -1;
}

static void compare_siblings(const struct agentd *agentd, struct superseding *input)
{
	const struct map_item *cursor = NULL;
	const struct copy_record *record = NULL;

	while ((record = copies_next(agentd->copies, &cursor))) {
		const struct volume_copy *other = &record->copy;
		const bool newer = other->generation > input->copy->generation;
		int64_t bytes = 0;

		if (!is_sibling(other, input->copy))
			continue;
		input->is_wanted &= !other->superseded_bytes;
		if (!is_standby(other))
			continue;
		bytes = other->capture->bytes;
		if (newer && bytes && (!input->newer_bytes || bytes < input->newer_bytes))
			input->newer_bytes = bytes;
		if (other->capture->held &&
		    (bytes > input->bytes || (bytes == input->bytes && newer)))
			input->larger_held++;
	}
}

/* Returns the older standbys that hold earlier states of the volume's present data, newest first.
 * The caller frees the array. */
static int64_t *older_generations(const struct agentd *agentd, const struct volume_order *order,
				  const struct volume_copy *newest, size_t *ret_count)
{
	const struct map_item *cursor = NULL;
	const struct copy_record *record = NULL;
	int64_t *list = NULL;

	while ((record = copies_next(agentd->copies, &cursor))) {
		const struct volume_copy *copy = &record->copy;
		size_t at = *ret_count;

		if (!is_sibling(copy, newest) || !is_standby(copy) ||
		    copy->generation > newest->generation ||
		    ancestry_of(order->record, copy) != ANCESTRY_ANCESTOR)
			continue;
		array_add(list, *ret_count);
		for (; at && list[at - 1] < copy->generation; at--)
			list[at] = list[at - 1];
		list[at] = copy->generation;
	}
	return list;
}

/* Returns true if it has answered the call, which is NULL after the refresh. */
static bool settle(struct agentd *agentd, struct bus_call *call, const struct volume_order *order,
		   const struct volume_copy *newest, const struct copy_record *old)
{
	const struct volume_copy *copy = &old->copy;
	struct superseding input = { .copy = copy,
				     .record = order->record,
				     .bytes = bytes_of(agentd, copy, newest),
				     .is_read = is_read(agentd, copy),
				     .is_wanted = order->resumable };
	enum standby_fate fate = STANDBY_STAYS;
	int r = 0;

	if (input.bytes < 0 && call) {
		bus_call_ok(call, &(const struct volume_step){ .state = VOLUME_STEP_RUNNING });
		return true;
	}
	if (input.bytes < 0)
		return false;
	compare_siblings(agentd, &input);
	fate = superseding_decide(&input);
	if (fate == STANDBY_HELD)
		r = copies_hold(agentd->copies, old, input.bytes, time_now_usec() + HOLD_USEC);
	if (r < 0 && call) {
		steps_refuse(agentd, call, "keep a standby of", order, failure_write_hint(r),
			     strerror(-r));
		return true;
	}
	if (fate == STANDBY_REUSED && copies_supersede(agentd->copies, old, input.bytes) == 0)
		return false;
	if (fate == STANDBY_STAYS || fate == STANDBY_HELD)
		return false;
	removals_start(agentd,
		       &(const struct volume_remove){ .ns = copy->ns,
						      .volume = copy->volume,
						      .generation = copy->generation },
		       order->command.deploy, call, true);
	return call != NULL;
}

static bool settle_all(struct agentd *agentd, struct bus_call *call,
		       const struct volume_order *order, const struct volume_copy *newest)
{
	size_t count = 0;
	_cleanup_free_ int64_t *older = older_generations(agentd, order, newest, &count);

	for (size_t i = 0; i < count; i++)
		if (settle(agentd, call, order, newest,
			   copies_record(agentd->copies, newest->ns, order->volume, older[i])))
			return true;
	return false;
}

/* The answer describes the newest held standby. A small volume is always copied in full, so a
 * superseded standby from when it was larger is removed. */
static void conclude(struct agentd *agentd, struct bus_call *call, const struct volume_order *order,
		     const struct volume_copy *newest)
{
	const char *machine = agentd->config->daemon.machine;
	const struct volume_copy *held = NULL;
	const struct map_item *cursor = NULL;
	const struct copy_record *record = NULL;
	_cleanup_free_ char *reason = NULL, *hint = NULL;

	while ((record = copies_next(agentd->copies, &cursor))) {
		const struct volume_copy *copy = &record->copy;

		if (!is_sibling(copy, newest))
			continue;
		if (copy->superseded_bytes && !order->resumable)
			removals_discard(copy, agentd);
		if (is_standby(copy) && ancestry_is_held(order->record, copy) &&
		    (!held || copy->generation > held->generation))
			held = copy;
	}
	if (held) {
		reason = ancestry_held_text(held, machine);
		hint = ancestry_snapshot_step(held, machine);
	}
	bus_call_ok(call, &(const struct volume_step){
				  .state = VOLUME_STEP_DONE, .reason = reason, .hint = hint });
}

/* Returns the standby that the order's refresh has made, or NULL if it is gone. */
static const struct volume_copy *made_by(const struct agentd *agentd,
					 const struct volume_order *order)
{
	const struct volume_copy *copy =
		copies_get(agentd->copies, order->command.ns, order->volume, order->generation);

	return copy && is_standby(copy) ? copy : NULL;
}

void standbys_trim(struct agentd *agentd, struct bus_call *call, const struct volume_order *order)
{
	const struct volume_copy *newest = made_by(agentd, order);

	if (!newest)
		steps_refuse(agentd, call, "replace a standby of", order, NEXT_REPEAT,
			     "the new one is gone");
	else if (timelines_delay_trim(agentd, order))
		bus_call_ok(call, &(const struct volume_step){ .state = VOLUME_STEP_RUNNING });
	else if (!settle_all(agentd, call, order, newest))
		conclude(agentd, call, order, newest);
}

void standbys_settle(struct agentd *agentd, const struct volume_order *order)
{
	const struct volume_copy *newest = made_by(agentd, order);

	if (newest)
		settle_all(agentd, NULL, order, newest);
}

/* --- their end */

static bool has_newer_standby(const struct agentd *agentd, const struct volume_copy *copy)
{
	const struct map_item *cursor = NULL;
	const struct copy_record *record = NULL;

	while ((record = copies_next(agentd->copies, &cursor)))
		if (is_sibling(&record->copy, copy) && is_standby(&record->copy) &&
		    record->copy.generation > copy->generation)
			return true;
	return false;
}

bool standbys_is_over(const struct agentd *agentd, const struct volume_copy *copy)
{
	if (copy->superseded_bytes)
		return !has_newer_standby(agentd, copy);
	return superseding_has_expired(copy, time_now_usec()) && has_newer_standby(agentd, copy) &&
	       !is_read(agentd, copy);
}

bool standbys_give_up(struct agentd *agentd)
{
	const struct map_item *cursor = NULL;
	const struct copy_record *record = NULL;
	bool removing = false;

	while ((record = copies_next(agentd->copies, &cursor))) {
		_cleanup_free_ char *name = name_of(agentd, &record->copy);

		if (!record->copy.superseded_bytes || transfers_user(&agentd->transfers, name))
			continue;
		removals_discard(&record->copy, agentd);
		removing |= removals_is_running(&agentd->transfers, name);
	}
	return removing;
}
