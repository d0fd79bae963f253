/* Adds the row of one slot to the plan: kept, replaced on its machine, or started (pure decision).
 */
#include "placerd/planner/copy-memory.h"
#include "placerd/planner/choose.h"
#include "placerd/planner/hazards.h"
#include "placerd/planner/overlap.h"
#include "placerd/planner/reruns.h"
#include "placerd/planner/relocation.h"

#include "lib/model/rules/mounts.h"

static const char *ns_of(const struct placing *placing)
{
	return placing->planning->input->manifest->ns;
}

/* Binds the service's volumes to the slot's machine, and mentions any new volumes in the slot's
 * reason. */
static void settle(struct placing *placing, struct plan_slot *row)
{
	_cleanup_(strv_freep) char **created = volumes_settle(placing, row->machine);
	_cleanup_free_ char *names = strv_join(created, ", "), *why = row->why;

	if (created)
		row->why = xasprintf("%s; new volume%s %s", why, created[1] ? "s" : "", names);
	else
		steal(why);
}

/* Only the deploy of a changed service can be refused for that loss. A restart, a `scale`, a
 * rollback and a restore therefore keep the data. */
static bool gives_up_image_data(const struct placing *placing)
{
	const struct plan_input *input = placing->planning->input;
	_cleanup_free_ char *changed = nullptr;

	if (placing->service->update != UPDATE_START_FIRST || input->n_fills ||
	    (input->digests && input->digests->count))
		return false;
	changed = diff_container(placing, false);
	return changed;
}

/* Whether the replacement gets data from a VOLUME of the image. `seen` may be NULL. */
static bool inherits(const struct placing *placing, const struct instance *seen)
{
	for (size_t i = 0; seen && !gives_up_image_data(placing) && i < seen->image_data.count; i++)
		if (!service_mounts_path(placing->service, seen->image_data.items[i].key))
			return true;
	return false;
}

/* A heal and a failover start the new instance whatever has become of the old one. */
static void apply_overlap(const struct placing *placing, struct plan_slot *row,
			  const struct instance *seen)
{
	const struct plan_input *input = placing->planning->input;
	const struct service *service = placing->service;
	_cleanup_(strv_freep) char **unmounted = NULL;
	struct overlap_choice choice;

	if (service->update != UPDATE_DEFAULT || row->update == UPDATE_STOP_FIRST || !seen ||
	    !instance_runs(seen) || seen->finished || input->failover ||
	    (input->relocation && input->relocation->heal))
		return;
	unmounted = service_unmounted(service, hazards_image(placing, row));
	choice = overlap_choose(&(const struct overlap_facts){
		.policy = (enum overlap_policy)service->overlap,
		.sockets = (enum instance_sockets)seen->sockets,
		.has_unmounted_volume = unmounted != NULL,
	});
	if (!choice.why)
		return;
	free(row->why_update);
	row->why_update = xstrdup(choice.why);
	row->signal_first = choice.order == ORDER_SIGNAL_FIRST;
	if (choice.order == ORDER_STOP_FIRST)
		row->update = UPDATE_STOP_FIRST;
}

/* `seen` is the old instance if it is on the row's machine, and otherwise NULL. */
static void set_update(struct placing *placing, struct plan_slot *row, const struct instance *seen)
{
	if (placing->update != UPDATE_STOP_FIRST && inherits(placing, seen)) {
		row->update = UPDATE_STOP_FIRST;
		row->why_update = xstrdup("it inherits the data in its image's VOLUME");
		return;
	}
	row->update = (int)placing->update;
	row->why_update = xstrdup(placing->why_update);
	apply_overlap(placing, row, seen);
}

static struct plan_slot *keep(struct placing *placing, struct host *host, const struct slot *slot,
			      const char *digest)
{
	struct plan_slot *row = plan_add(placing->planning, placing->service->name, slot->slot,
					 SLOT_KEEP, slot->machine);

	row->instance = xstrdup(slot->instance);
	row->digest = xstrdup(digest);
	row->why = xstrdup(diff_why_kept(placing));
	host_claim(host, ns_of(placing), placing->service);
	settle(placing, row);
	return row;
}

/* Replaces an instance on its machine if possible. With start-first, both instances must fit
 * there. */
struct plan_slot *slots_replace_here(struct placing *placing, struct host *host,
				     const struct slot *slot, const struct instance *seen,
				     const char *why)
{
	bool stops = placing->update == UPDATE_STOP_FIRST || inherits(placing, seen);
	bool frees = seen && instance_runs(seen) && stops && placing->before;
	struct plan_slot *row;

	if (frees)
		host_release(host, placing->before);
	if (filter_host(placing, host, true, NULL) != FILTER_COUNT) {
		if (frees) {
			host->memory_left -= (int64_t)placing->before->resources.memory;
			host->cpus_left -= placing->before->resources.cpus;
			host->instances++;
		}
		return NULL;
	}
	row = plan_add(placing->planning, placing->service->name, slot->slot,
		       seen ? SLOT_REPLACE : SLOT_START, slot->machine);
	row->old = xstrdup(seen ? slot->instance : NULL);
	row->digest = xstrdup(host_digest(host, placing));
	row->why = xstrdup(why);
	if (seen)
		set_update(placing, row, seen);
	host_take(host, ns_of(placing), placing->service);
	settle(placing, row);
	return row;
}

/* Adds the changes of the service to another reason for a new instance, so that the reader of a
 * plan sees them. The caller frees the result. */
char *slots_with_changes(const struct placing *placing, const char *why)
{
	_cleanup_free_ char *differs = diff_container(placing, false);

	return differs ? xasprintf("%s; changed: %s", why, differs) : xstrdup(why);
}

struct plan_slot *slots_stay_one(struct placing *placing, const struct slot *slot)
{
	struct host *host = host_find(placing->planning, slot->machine);
	const struct instance *seen = host_instance(host, slot->instance);
	struct change change = { NULL, NULL };
	_cleanup_free_ char *why = slot_down(placing->planning, slot);

	if (filter_host(placing, host, false, NULL) != FILTER_COUNT)
		return NULL;
	if (!why)
		why = renewal_reason(placing);
	if (!why && reruns_replace(placing))
		why = xstrdup("the data lacks its last run");
	if (!why &&
	    relocation_restarts(placing->planning->input->relocation, placing->service->name))
		why = xstrdup("restart");
	if (!why && slot->restart_pending && !placing->planning->input->relocation &&
	    !placing->planning->input->n_fills)
		why = xstrdup("its restart is pending");
	if (why)
		change.why = slots_with_changes(placing, why);
	else
		find_change(placing, host, slot, seen, &change);
	free(why);
	why = change.why;
	return why ? slots_replace_here(placing, host, slot, seen, why)
		   : keep(placing, host, slot, change.digest);
}

/* Returns the slot's instance if a deploy can remove it, otherwise NULL. */
static const char *removable(const struct planning *planning, const struct slot *slot)
{
	_cleanup_free_ char *lost = lost_machine(planning, slot->machine);

	return !lost && host_instance(host_find(planning, slot->machine), slot->instance)
		       ? slot->instance
		       : NULL;
}

static void warn_of_host_paths(const struct placing *placing, const char *to)
{
	const struct service *service = placing->service;

	for (size_t i = 0; i < service->n_mounts; i++)
		if (service->mounts[i].bind)
			plan_add_warning_once(
				placing->planning->plan,
				warning_new(WARNING_PATH_NOT_COPIED,
					    OBJECT_OF(service->name, service->mounts[i].bind),
					    NEXT_NONE,
					    "service %s mounts the host path %s, which is not "
					    "copied to machine %s",
					    service->name, service->mounts[i].bind, to));
}

void slots_start(struct placing *placing, int64_t number, const struct slot *slot,
		 struct host *host, const char *why)
{
	const char *old = slot ? removable(placing->planning, slot) : NULL;
	struct plan_slot *row;

	row = plan_add(placing->planning, placing->service->name, number,
		       old ? SLOT_REPLACE : SLOT_START, host->view->member->id);
	if (slot && !streq(slot->machine, row->machine))
		warn_of_host_paths(placing, row->machine);
	row->old = xstrdup(old);
	row->from =
		slot && old && !streq(slot->machine, row->machine) ? xstrdup(slot->machine) : NULL;
	row->digest = xstrdup(host_digest(host, placing));
	row->why = xstrdup(why);
	if (old)
		set_update(placing, row, host_instance(host, old));
	copy_memory_take(placing, host);
	host_take(host, ns_of(placing), placing->service);
	settle(placing, row);
}
