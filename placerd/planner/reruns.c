/* Reruns (pure decision): compares the data of a failover or a restore with the last runs of
 * the committed revision.
 *
 * A migration is a pre_deploy command or a service that runs once. A failover repeats those that
 * its data lacks. A restore may be meant to undo one, so it only names them. Neither runs any other
 * finished service again, because a seed would add its rows a second time. */
#include "placerd/planner/reruns.h"

#include "lib/model/rules/ancestry.h"
#include "lib/model/rules/bound.h"
#include "lib/model/rules/restore-placement.h"

/* Whether the deploy has other data and the committed code. A rollback brings its own code, and
 * runs its commands like any deploy. */
static bool changes_only_data(const struct planning *planning)
{
	if (planning->input->failover)
		return true;
	for (size_t i = 0; planning->input->n_fills && i < planning->n_placings; i++)
		if (!diff_is_committed(&planning->placings[i]))
			return false;
	return planning->input->n_fills;
}

static const struct instance *instance_of(const struct placing *placing, const struct slot *slot)
{
	const struct host *host = host_find(placing->planning, slot->machine);

	return host ? host_instance(host, slot->instance) : NULL;
}

/* A committed service with `once` has always finished, because its commit has waited for that. */
static bool has_finished(const struct placing *placing, const struct slot *slot)
{
	const struct failover_terms *failover = placing->planning->input->failover;
	const struct instance *seen = instance_of(placing, slot);

	if (placing->service->schedule)
		return false;
	return placing->service->once || (seen && seen->finished) ||
	       (failover && strv_contains(failover->finished, slot->instance));
}

/* --- the age of the data */

/* Returns the epoch of the deploy that made the fill's copy, or 0 if that is not known. */
static int64_t data_epoch(const struct planning *planning, const struct fill *fill)
{
	const struct host *host = host_find(planning, fill->from);
	const struct volume_copy *copy = NULL;

	if (fill->epoch || fill->temporary)
		return fill->epoch;
	if (host && host->view->copies)
		copy = volume_listed_find(host->view->copies, planning->plan->ns, fill->volume,
					  fill->generation);
	if (copy && copy->capture)
		return ancestry_epoch(copy);
	return ancestry_first_epoch(fill->generation);
}

/* Returns the epoch of the service's last run, or INT64_MAX if that is not known. An older version
 * records none; the service has then run at the latest when its oldest instance was started. */
static int64_t run_epoch(const struct placing *placing)
{
	int64_t epoch = INT64_MAX;

	if (placing->head->ran_epoch)
		return placing->head->ran_epoch;
	for (size_t i = 0; i < placing->head->n_slots; i++) {
		const struct instance *seen = instance_of(placing, &placing->head->slots[i]);

		if (seen)
			epoch = MIN2(epoch, seen->epoch);
	}
	return epoch;
}

/* A deploy takes its snapshot before its commands run, so the same epoch counts as earlier. */
static bool lacks_run(const struct placing *placing, const struct plan_volume *volume)
{
	return volume->fill && data_epoch(placing->planning, volume->fill) <= run_epoch(placing);
}

/* Whether the service, or one on which it depends, mounts the volume. */
static bool reaches(const struct placing *placing, const char *volume)
{
	const struct manifest *manifest = placing->planning->input->manifest;
	_cleanup_(strv_freep) char **names = NULL;

	dependencies_add(manifest, placing->service, &names);
	for (char **name = names; name && *name; name++)
		if (service_mounts(manifest_service(manifest, *name), volume))
			return true;
	return service_mounts(placing->service, volume);
}

/* Returns a volume (borrowed) whose new data lacks the service's last run, or NULL. It prefers one
 * that the service reaches. */
static const char *find_older(const struct placing *placing)
{
	const struct plan *plan = placing->planning->plan;
	const char *found = NULL;

	for (size_t i = 0; i < plan->n_volumes; i++)
		if (lacks_run(placing, &plan->volumes[i]) &&
		    (!found || reaches(placing, plan->volumes[i].name)))
			found = plan->volumes[i].name;
	return found;
}

static bool reaches_any(const struct placing *placing)
{
	const struct manifest *manifest = placing->planning->input->manifest;

	for (size_t i = 0; i < manifest->n_volumes; i++)
		if (reaches(placing, manifest->volumes[i].name))
			return true;
	return false;
}

/* Whether a failover starts the service afresh, because all its state was in lost containers. */
static bool starts_afresh(const struct placing *placing)
{
	const struct failover_terms *failover = placing->planning->input->failover;

	if (!failover || !placing->head || volume_binding(placing))
		return false;
	for (size_t i = 0; i < placing->head->n_slots; i++)
		if (!strv_contains(failover->machines, placing->head->slots[i].machine) ||
		    has_finished(placing, &placing->head->slots[i]))
			return false;
	return placing->head->n_slots;
}

/* Returns such a service (borrowed) on which this one depends, or NULL. A broker without a volume
 * has lost the topics that a finished service has created. */
static const char *find_emptied(const struct placing *placing)
{
	for (char **name = placing->service->depends_on; name && *name; name++)
		if (starts_afresh(plan_placing(placing->planning, *name)))
			return *name;
	return NULL;
}

/* --- the decision */

/* Such a service initialises its volume, so it runs as in a first deploy. */
static bool mounts_empty_volume(const struct placing *placing)
{
	const struct plan *plan = placing->planning->plan;

	for (size_t i = 0; i < plan->n_volumes; i++)
		if (service_mounts(placing->service, plan->volumes[i].name) &&
		    (restore_placement_starts_empty(&plan->volumes[i]) ||
		     plan_volume_is_fresh(plan, &plan->volumes[i])))
			return true;
	return false;
}

static bool is_concerned(const struct placing *placing)
{
	return placing->head && placing->head->n_slots && placing->service->replicas &&
	       changes_only_data(placing->planning) && !mounts_empty_volume(placing);
}

/* Every deploy repeats a pre_deploy command, so that is safe on any data. A service that runs once
 * may be an import, which must not be repeated on data that has it, or may have it. */
static bool must_repeat(const struct placing *placing)
{
	const char *volume = NULL;

	if (!placing->service->pre_deploy && !placing->service->once)
		return false;
	if (placing->head->unmigrated)
		return true;
	volume = find_older(placing);
	if (!placing->service->once)
		return volume;
	if (run_epoch(placing) == INT64_MAX)
		volume = NULL;
	if (reaches_any(placing))
		return volume && reaches(placing, volume);
	return volume || find_emptied(placing);
}

void reruns_find(struct planning *planning)
{
	for (size_t i = 0; planning->input->failover && i < planning->n_placings; i++) {
		const struct placing *placing = &planning->placings[i];

		if (is_concerned(placing) && must_repeat(placing))
			strv_push(&planning->plan->migrations, xstrdup(placing->service->name));
	}
}

static bool is_wanted(const struct placing *placing)
{
	const char *name = placing->service->name;

	return strv_contains(placing->planning->plan->migrations, name) &&
	       !pairs_get(&placing->planning->input->failover->skipped, name);
}

bool reruns_replace(const struct placing *placing)
{
	return placing->service->once && is_wanted(placing);
}

/* --- the rows and the warnings */

/* Whether the service writes to something of which each machine has its own. */
static bool prepares_machine(const struct placing *placing)
{
	return service_written_path(placing->service) || volume_shared(placing);
}

static bool stays_finished(const struct placing *placing, const struct plan_slot *row)
{
	for (size_t i = 0; i < placing->head->n_slots; i++) {
		const struct slot *slot = &placing->head->slots[i];

		if (slot->slot == row->slot && has_finished(placing, slot))
			return streq(slot->machine, row->machine) || !prepares_machine(placing);
	}
	return false;
}

/* Returns whether one of the service's rows lets its migration or its process run. */
static bool mark_rows(const struct placing *placing)
{
	const struct plan *plan = placing->planning->plan;
	bool runs = false;

	for (size_t i = 0; i < plan->n_slots; i++) {
		struct plan_slot *row = &plan->slots[i];

		if (row->action == SLOT_REMOVE || !streq(row->service, placing->service->name))
			continue;
		if (row->action != SLOT_KEEP && !reruns_replace(placing) &&
		    stays_finished(placing, row)) {
			_cleanup_free_ char *why = row->why;

			row->finished = true;
			row->why = xasprintf("%s; it has finished, so its process is not started",
					     why);
		}
		if (placing->service->pre_deploy && !placing->service->once)
			runs |= is_wanted(placing) && !row->stays;
		else
			runs |= row->action != SLOT_KEEP && !row->finished;
	}
	return runs;
}

/* Returns why the service's last run may be missing, or NULL. The caller owns the result. */
static char *why_missing(const struct placing *placing)
{
	const bool finished = has_finished(placing, placing->head->slots);
	const char *volume = finished || placing->service->pre_deploy ? find_older(placing) : NULL;
	const char *emptied = finished ? find_emptied(placing) : NULL;

	if (volume)
		return xasprintf("the data of volume %s %s older than its last run", volume,
				 run_epoch(placing) == INT64_MAX ? "may be" : "is");
	if (emptied)
		return xasprintf("service %s has no volume, and starts afresh", emptied);
	if (is_wanted(placing))
		return xstrdup("an earlier failover could not complete it");
	return NULL;
}

static void warn(const struct placing *placing, const char *why, bool runs)
{
	const struct service *service = placing->service;
	const char *what = service->pre_deploy ? ": its pre_deploy command" : "";
	_cleanup_free_ char *command =
		migration_command(placing->planning->plan->ns, service->name, service->pre_deploy);

	if (!runs)
		plan_warn(placing->planning, WARNING_MIGRATION_MISSING, OBJECT_OF(service->name),
			  next_step_new("to repeat it, run `%s`", command),
			  "service %s%s does not run again, although %s", service->name, what, why);
	else if (is_wanted(placing))
		plan_warn(placing->planning, WARNING_MIGRATION_REPEATED, OBJECT_OF(service->name),
			  NEXT_NONE, "service %s%s runs again, because %s", service->name, what,
			  why);
}

void reruns_plan(const struct placing *placing)
{
	_cleanup_free_ char *why = NULL;
	bool runs = false;

	if (!is_concerned(placing) || placing->planning->plan->n_refusals)
		return;
	runs = mark_rows(placing);
	why = why_missing(placing);
	if (why)
		warn(placing, why, runs);
}
