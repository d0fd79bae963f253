/* Old writers (pure decision): keeps the instances that a restore replaces or removes from writing
 * to the restored data. One that does not mount the volume can write to it through another service,
 * so all of them stop first. */
#include "placerd/planner/old-writers.h"

#include "lib/model/rules/restoring.h"

/* What the plan reports. */
struct old_writers {
	char **services; /* those with a process that is stopped */
	char **silent;	 /* machines whose instances cannot be stopped */
};

static void old_writers_clear(struct old_writers *writers)
{
	strv_free(writers->services);
	strv_free(writers->silent);
}

static bool has_process(const struct instance *instance)
{
	if (instance->finished)
		return instance->running;
	return instance_runs(instance) || instance->state == INSTANCE_DRAINING;
}

/* The probe also has the instances that an earlier deploy has left to finish their work. */
static void survey(const struct planning *planning, const struct machine_view *view,
		   struct old_writers *writers)
{
	if (!view->probe || !view->probe->engine) {
		strv_push(&writers->silent, xstrdup(view->member->id));
		return;
	}
	for (size_t i = 0; i < view->probe->n_instances; i++) {
		const struct instance *old = &view->probe->instances[i];

		if (!streq(old->ns, planning->plan->ns) || !has_process(old) ||
		    plan_keeps(planning->plan, old->id))
			continue;
		strv_push_unique(&writers->services, xstrdup(old->service));
	}
}

static void warn_killed(struct planning *planning, const struct old_writers *writers)
{
	_cleanup_free_ char *services = strv_join(writers->services, ", ");

	plan_warn(planning, WARNING_OLD_INSTANCES_KILLED, OBJECT_OF(planning->plan->ns), NEXT_NONE,
		  "before the restored data takes writes, the old instances of %s get at most %d s "
		  "to stop, and are then killed",
		  services, RESTORING_GRACE_S);
}

static void warn_silent(struct planning *planning, char *const *machines)
{
	_cleanup_free_ char *object = strv_join(machines, ",");
	_cleanup_free_ char *names = machines_phrase(machines);

	plan_warn(
		planning, WARNING_OLD_INSTANCES_SILENT, OBJECT_OF(object),
		next_step_new("if one may still run there, first stop it or turn the machine off"),
		"old instances cannot be stopped on the silent %s, and could write to the "
		"restored data",
		names);
}

void old_writers_plan(struct planning *planning)
{
	_cleanup_(old_writers_clear) struct old_writers writers = { 0 };
	struct plan *plan = planning->plan;

	if (plan->n_refusals || !plan->revision ||
	    !plan_is_restoring(plan, planning->input->failover))
		return;
	for (size_t i = 0; i < plan->n_slots; i++) {
		struct plan_slot *row = &plan->slots[i];

		if (!row->old || row->update == UPDATE_STOP_FIRST)
			continue;
		row->update = UPDATE_STOP_FIRST;
		free(row->why_update);
		row->why_update = xstrdup("the old instance must not write to the restored data");
	}
	for (size_t i = 0; i < planning->n_hosts; i++)
		survey(planning, planning->hosts[i].view, &writers);
	if (writers.services)
		warn_killed(planning, &writers);
	if (writers.silent)
		warn_silent(planning, writers.silent);
}
