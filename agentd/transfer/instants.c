/* Instants: freezes the writers of a deploy's tracked volumes while their jobs capture the last
 * blocks, and thaws them at once. A freeze that lapses makes the passes ordinary rounds. */
#include "agentd/agentd.h"
#include "agentd/transfer/transfer.h"

#include "lib/model/rules/move-check.h"

static const struct instant *instant_of(const struct transfer *transfer)
{
	return transfer->task == TASK_SEND && transfer->send ? transfer->send->instant : nullptr;
}

static struct instant_view view_of(const struct transfer *transfer)
{
	const struct instant *instant = instant_of(transfer);
	struct instant_view view = { .instant = instant,
				     .stage = transfer->stage,
				     .is_listing = transfer->inventory && transfer->job,
				     .has_freeze = transfer->freeze };
	const char *error = nullptr;

	if (transfer->freeze)
		view.freeze = freeze_state(transfer->freeze, &error);
	for (struct map_item *i = nullptr; (i = map_next(&transfer->agentd->transfers.map, i));) {
		const struct transfer *other = i->value;

		if (instant_of(other) && instant_of(other)->attempt == instant->attempt &&
		    streq(other->order->command.deploy, transfer->order->command.deploy))
			view.counts[other->stage]++;
	}
	return view;
}

static void enter(struct transfer *transfer, enum pass_stage stage)
{
	const struct volume_order *order = transfer->order;

	transfer->stage = transfer->step.stage = stage;
	if (stage != STAGE_CAPTURED && stage != STAGE_THAWED)
		steps_notify(transfer->agentd, order->command.deploy, order->command.ns,
			     order->volume, VOLUME_STEP_DONE);
}

static void end_freeze(struct transfer *transfer, enum pass_stage stage)
{
	if (transfer->freeze)
		transfer->pause_usec = freeze_duration_usec(transfer->freeze);
	transfer->step.pause_ms = (int64_t)(transfer->pause_usec / 1000);
	freeze_free(steal(transfer->freeze));
	if (transfer->job) {
		inventory_cancel(steal(transfer->inventory));
		job_tell(transfer->job, stage);
	}
	enter(transfer, stage);
}

/* The freeze of a whole pass reports what keeps these writers from being frozen. */
static void on_writers_listed(const struct map *volumes, const char *, void *userdata)
{
	struct transfer *transfer = userdata;
	const struct engine_volume *volume = volumes ? map_get(volumes, transfer->name) : nullptr;

	transfer->inventory = nullptr;
	transfer->freeze_usec = MAX2(instant_of(transfer)->limit, FREEZE_USEC);
	if (volume && pausing_begin(transfer, volume) == 0)
		freeze_watch(transfer->freeze, instant_of(transfer)->limit);
	else
		end_freeze(transfer, STAGE_LAPSED);
	instants_advance(transfer->agentd);
}

/* Returns whether the other transfers must be decided again. */
static bool advance(struct transfer *transfer)
{
	const struct instant_view view = view_of(transfer);

	switch (instant_decide(&view)) {
	case INSTANT_WAIT:
		return false;
	case INSTANT_FREEZE:
		transfer->inventory = inventory_ask(transfer->agentd, on_writers_listed, transfer);
		return false;
	case INSTANT_CAPTURE:
		job_tell(transfer->job, STAGE_FROZEN);
		enter(transfer, STAGE_FROZEN);
		return false;
	case INSTANT_THAW:
		freeze_end(transfer->freeze);
		return false;
	case INSTANT_SUCCEED:
		end_freeze(transfer, STAGE_THAWED);
		return false;
	case INSTANT_LAPSE:
		end_freeze(transfer, STAGE_LAPSED);
		return true;
	}
	return false;
}

void instants_advance(struct agentd *agentd)
{
	for (bool again = true; again;) {
		again = false;
		for (struct map_item *i = nullptr; (i = map_next(&agentd->transfers.map, i));) {
			struct transfer *transfer = i->value;

			if (instant_of(transfer) && !transfer->ended)
				again |= advance(transfer);
		}
	}
}

void instants_take_step(struct transfer *transfer, struct volume_step *step)
{
	const bool has_ended = step->state != VOLUME_STEP_RUNNING;

	if (!instant_of(transfer))
		return;
	if (has_ended)
		transfer->job = nullptr;
	if (step->stage == STAGE_LAPSED || (has_ended && step->stage != STAGE_THAWED))
		end_freeze(transfer, STAGE_LAPSED);
	else if (step->stage > transfer->stage)
		enter(transfer, step->stage);
	instants_advance(transfer->agentd);
	step->stage = transfer->stage;
	step->pause_ms = transfer->step.pause_ms;
}
