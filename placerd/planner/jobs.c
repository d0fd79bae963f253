/* Jobs (pure): decides whether the run of a job may go on when a deploy replaces its instance. The
 * new instance starts no process, and agentd admits no run while another one is in progress. */
#include "placerd/planner/planner.h"

#include "lib/model/rules/mounts.h"
#include "lib/model/rules/restoring.h"

static struct plan_slot *row_on(const struct plan *plan, const char *service, const char *machine)
{
	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].action != SLOT_REMOVE &&
		    streq(plan->slots[i].service, service) &&
		    streq(plan->slots[i].machine, machine))
			return &plan->slots[i];
	return NULL;
}

static bool loses_volume(const struct placing *placing, const struct instance *old)
{
	const struct plan *plan = placing->planning->plan;
	const struct manifest *manifest = placing->planning->input->manifest;

	for (size_t i = 0; i < plan->n_volumes; i++) {
		const struct plan_volume *volume = &plan->volumes[i];

		if ((volume->from || volume->fill) &&
		    (strv_contains(old->writes, volume->name) ||
		     service_mounts(placing->service, volume->name) ||
		     (placing->before && service_mounts(placing->before, volume->name))))
			return true;
	}
	for (char **volume = old->writes; volume && *volume; volume++)
		for (size_t i = 0; i < manifest->n_services; i++)
			if (&manifest->services[i] != placing->service &&
			    service_writes_exclusive(manifest, &manifest->services[i], *volume))
				return true;
	return false;
}

/* Returns why a run of the instance has to stop, or NULL. */
static const char *why_stopped(const struct planning *planning, const struct host *host,
			       const struct instance *old)
{
	const struct placing *placing = plan_placing(planning, old->service);

	if (!placing || !placing->service->schedule || !placing->service->replicas)
		return "the job is removed";
	if (!row_on(planning->plan, old->service, host->view->member->id))
		return "the job moves";
	if (relocation_restarts(planning->input->relocation, old->service))
		return "the job is restarted";
	if (loses_volume(placing, old))
		return "its volume gets a new copy or another writer";
	if (plan_is_restoring(planning->plan, planning->input->failover))
		return "it could write to the restored data";
	if (old->image_data.count)
		return "it writes to a VOLUME of its image";
	return NULL;
}

static void plan_run(struct planning *planning, const struct host *host, const struct instance *old)
{
	struct plan *plan = planning->plan;
	struct plan_slot *row = row_on(plan, old->service, host->view->member->id);
	const char *why = why_stopped(planning, host, old);

	if (why && old->running)
		plan_warn(planning, WARNING_RUN_STOPPED, OBJECT_OF(old->service),
			  next_step_new("to let it finish, wait until `ployzctl ps %s` shows no "
					"running instance of the job",
					plan->ns),
			  "job %s is running, and this deploy stops the run, because %s",
			  old->service, why);
	if (why)
		return;
	strv_push(&plan->finishing, xstrdup(old->id));
	if (!row || !streq(row->old, old->id))
		return;
	row->update = UPDATE_START_FIRST;
	free(row->why_update);
	row->why_update = xstrdup("a run in progress finishes with the old version");
}

/* The machines also list the instances that an earlier deploy has left to finish. */
void jobs_plan(struct planning *planning)
{
	for (size_t i = 0; !planning->plan->n_refusals && i < planning->n_hosts; i++) {
		const struct probe *probe = planning->hosts[i].view->probe;

		for (size_t j = 0; probe && j < probe->n_instances; j++) {
			const struct instance *old = &probe->instances[j];

			if (old->job && old->state == INSTANCE_READY &&
			    streq(old->ns, planning->plan->ns) &&
			    !plan_keeps(planning->plan, old->id))
				plan_run(planning, &planning->hosts[i], old);
		}
	}
}
