/* Guard: serves agentd.volume.guard and accept, which keep what a copy knows of its standbys and
 * backups. A standby may replace a copy while its machine is off, so the engine must not start that
 * copy's containers at boot. */
#include "agentd/agentd.h"
#include "agentd/deploy/deploy.h"
#include "agentd/deploy/guard-rules.h"

#include "lib/model/rules/rewind.h"

static void refuse(const struct agentd *agentd, struct bus_call *call,
		   const struct volume_order *order, const char *hint, char *reason)
{
	steps_refuse(agentd, call, "guard", order, hint, reason);
	free(reason);
}

/* Returns the copy with its marks. The caller owns it. */
static struct volume_copy *describe(const struct agentd *agentd, const char *name,
				    int64_t generation)
{
	struct volume_copy *live = codec_new(&volume_copy_schema);

	live->generation = generation;
	marks_describe(agentd, name, live);
	return live;
}

static int leave_mark(const struct agentd *agentd, const char *name,
		      const struct volume_order *order, const char *site)
{
	_cleanup_(volume_copy_freep) struct volume_copy *live =
		describe(agentd, name, order->generation);
	_cleanup_(capture_marks_freep) struct capture_marks *marks =
		rewind_mark(live, site, order->command.epoch);

	return marks_set_captured(agentd, name, marks);
}

void guard_serve(struct bus_call *call, void *request, void *userdata)
{
	const struct volume_order *order = request;
	struct agentd *agentd = userdata;
	_cleanup_free_ char *name = container_volume(agentd->migrated, order->command.ns,
						     order->volume, order->generation);
	struct volume_step step = { .state = VOLUME_STEP_DONE };
	const bool guards = !streq(order->mark, REWIND_OFFSITE);
	int r = guards ? marks_set(agentd, MARK_GUARDED, name) : 0;

	if (r == 0 && order->mark)
		r = leave_mark(agentd, name, order, order->mark);
	if (r == 0 && order->offsite)
		r = leave_mark(agentd, name, order, REWIND_OFFSITE);
	if (r < 0) {
		refuse(agentd, call, order, failure_write_hint(r),
		       xasprintf("cannot write under %s: %s", agentd->config->daemon.state,
				 strerror(-r)));
		return;
	}
	for (struct map_item *i = NULL; guards && (i = map_next(&agentd->controls, i));) {
		struct control *control = i->value;
		const enum guard_step next = guard_rules_step(control, name);

		if (next == GUARD_DONE)
			continue;
		if (next == GUARD_REFUSE) {
			control->policy_stuck = false;
			refuse(agentd, call, order, NEXT_ENGINE,
			       xasprintf("cannot clear the restart policy of %s", i->key));
			return;
		}
		control_take_restarts(control);
		step.state = VOLUME_STEP_RUNNING;
	}
	bus_call_ok(call, &step);
}

static int accept_backup(const struct agentd *agentd, const struct volume_accept *request)
{
	_cleanup_free_ char *name = container_volume(agentd->migrated, request->ns, request->volume,
						     request->generation);
	_cleanup_(volume_copy_freep) struct volume_copy *live =
		describe(agentd, name, request->generation);
	_cleanup_(capture_marks_freep) struct capture_marks *marks = rewind_inherit(live, NULL, 0);

	marks->accepted = request->backup;
	return marks_set_captured(agentd, name, marks);
}

void guard_accept(struct bus_call *call, void *object, void *userdata)
{
	const struct volume_accept *request = object;
	const struct volume_order order = { .command.ns = request->ns, .volume = request->volume };
	struct agentd *agentd = userdata;
	const struct copy_record *record =
		copies_record(agentd->copies, request->ns, request->volume, request->generation);
	_cleanup_free_ char *name = rewind_snapshot_name(request->generation);
	int r = 0;

	switch (guard_rules_accept(request, record ? &record->copy : NULL)) {
	case ACCEPT_REFUSE:
		steps_refuse(agentd, call, "accept", &order, NEXT_REPEAT,
			     "a deploy has changed the copy");
		return;
	case ACCEPT_BACKUP:
		r = accept_backup(agentd, request);
		break;
	case ACCEPT_STANDBY:
		r = copies_rename(agentd->copies, record, name);
		break;
	case ACCEPT_DONE:
		break;
	}
	if (r < 0)
		steps_refuse(agentd, call, "accept", &order, failure_write_hint(r), strerror(-r));
	else
		bus_call_ok(call, &(const struct volume_step){ .state = VOLUME_STEP_DONE });
}
