/* Hazards (pure): finds the data that the start of an instance may delete or overwrite, and the
 * old instances that must stop before it. */
#include "placerd/planner/hazards.h"

#include "lib/model/rules/bound.h"
#include "lib/model/rules/mounts.h"

const struct image_seen *hazards_old_image(const struct placing *placing,
					   const struct plan_slot *row)
{
	const struct probe *probe =
		host_find(placing->planning, row->from ?: row->machine)->view->probe;

	for (size_t i = 0; row->old && i < probe->n_images; i++)
		if (streq(probe->images[i].image, placing->head->digest))
			return &probe->images[i];
	return NULL;
}

const struct image_seen *hazards_image(const struct placing *placing, const struct plan_slot *row)
{
	return build_on(placing, &placing->build, placing->source)
		       ?: hazards_old_image(placing, row);
}

static bool has_finished(const struct planning *planning, const struct head_service *service)
{
	for (size_t i = 0; service && i < service->n_slots; i++) {
		const struct host *host = host_find(planning, service->slots[i].machine);
		const struct instance *seen =
			host ? host_instance(host, service->slots[i].instance) : NULL;

		if (seen && seen->finished && !seen->job)
			return true;
	}
	return false;
}

/* A deploy is expected to run its jobs; a relocation, a restore and a branch are not. */
static bool runs_again(const struct placing *placing)
{
	const struct plan_input *input = placing->planning->input;

	if (placing->service->schedule ||
	    (!input->relocation && !input->n_fills && !input->failover))
		return false;
	/* The request for a branch identifies its source only by the volumes. */
	for (size_t i = 0; input->n_fills && !placing->head && placing->service->may_finish &&
			   i < input->n_others;
	     i++) {
		const struct head *head = input->others[i].head;

		if (head_volume(head, input->fills->volume, input->fills->from) &&
		    has_finished(placing->planning, head_service(head, placing->service->name)))
			return true;
	}
	return placing->service->once || has_finished(placing->planning, placing->head);
}

/* A removed instance otherwise runs until after the commit, for example beside its renamed self. */
static void stop_removed_writers(const struct placing *placing, const char *machine)
{
	const struct manifest *before = placing->planning->input->before;
	const struct plan *plan = placing->planning->plan;

	for (size_t i = 0; before && i < plan->n_slots; i++) {
		struct plan_slot *row = &plan->slots[i];
		const struct service *old =
			row->action == SLOT_REMOVE ? manifest_service(before, row->service) : NULL;

		if (!old || old == placing->before || row->why_update ||
		    !streq(row->machine, machine) ||
		    !services_write_together(old, placing->service))
			continue;
		row->update = UPDATE_STOP_FIRST;
		row->why_update =
			xasprintf("service %s writes to the same data", placing->service->name);
	}
}

const struct instance *hazards_old_instance(const struct planning *planning,
					    const struct plan_slot *row)
{
	const struct host *host = host_find(planning, row->from ?: row->machine);

	return host && row->old ? host_instance(host, row->old) : NULL;
}

/* Returns an exclusive volume of the service that the row's old instance can write to on this
 * machine, or NULL. The committed manifest may be missing, and an older agentd lists no `writes`.
 */
static const char *contested(const struct placing *placing, const struct plan_slot *row,
			     const char *machine)
{
	const struct plan_input *input = placing->planning->input;
	const struct service *before = NULL;
	const struct instance *old = NULL;

	if (!row->old || !streq(row->from ?: row->machine, machine))
		return NULL;
	for (size_t i = 0; i < placing->service->n_mounts; i++) {
		const char *volume = placing->service->mounts[i].volume;

		if (!service_writes_exclusive(input->manifest, placing->service, volume))
			continue;
		before = input->before ? manifest_service(input->before, row->service) : NULL;
		old = hazards_old_instance(placing->planning, row);
		if ((before && service_writes(before, volume)) ||
		    (old && strv_contains(old->writes, volume)))
			return volume;
	}
	return NULL;
}

static bool gets_new_copy(const struct plan *plan, const char *volume)
{
	for (size_t i = 0; i < plan->n_volumes; i++)
		if (streq(plan->volumes[i].name, volume) &&
		    (plan->volumes[i].from || plan->volumes[i].fill))
			return true;
	return false;
}

static void warn_pre_deploy(const struct placing *placing, const struct plan_slot *row,
			    const char *volume)
{
	struct planning *planning = placing->planning;
	const struct relocation *relocation = planning->input->relocation;
	const struct instance *old = hazards_old_instance(planning, row);

	if (!placing->service->pre_deploy || (relocation && !relocation->pre_deploy) || !old ||
	    (old->finished && !old->job) || old->state > INSTANCE_DRAINING ||
	    gets_new_copy(planning->plan, volume))
		return;
	plan_add_warning_once(
		planning->plan,
		warning_new(WARNING_COMMAND_SHARES_VOLUME,
			    OBJECT_OF(placing->service->name, row->service, volume),
			    next_step_new("if the command changes files there, run it at the start "
					  "of the service's `command` instead"),
			    "the pre_deploy command of service %s and the old instance of service "
			    "%s can both write to the exclusive volume %s",
			    placing->service->name, row->service, volume));
}

/* Has the row's old instance stop before `starting` starts. Takes ownership of `why`. */
static void stop_before(struct plan_slot *row, struct plan_slot *starting, char *why)
{
	if (row != starting)
		strv_push_unique(&starting->after, xstrdup(row->old));
	if (row->update == UPDATE_STOP_FIRST) {
		free(why);
		return;
	}
	row->update = UPDATE_STOP_FIRST;
	free(row->why_update);
	row->why_update = why;
}

/* Every old instance that can write to an exclusive volume stops before the new writer starts. */
static void order_writers(const struct placing *placing, struct plan_slot *starting)
{
	const struct plan *plan = placing->planning->plan;

	for (size_t i = 0; placing->service->n_mounts && i < plan->n_slots; i++) {
		struct plan_slot *row = &plan->slots[i];
		const char *volume = contested(placing, row, starting->machine);

		if (!volume)
			continue;
		warn_pre_deploy(placing, row, volume);
		stop_before(row, starting,
			    xasprintf("service %s becomes the only writer of volume %s",
				      placing->service->name, volume));
	}
}

/* Whether the new service needs a port of the old one. The ports of a service with the host's
 * network are not known, so such a service is assumed to need those of one that is removed. */
static bool takes_port(const struct service *new, const struct service *old, bool removed)
{
	return services_share_port(new, old) || (removed && new->host_network && old->host_network);
}

/* The old instance of another service stops before the one starts that gets its port. */
static void order_ports(const struct placing *placing, struct plan_slot *starting)
{
	const struct manifest *before = placing->planning->input->before;
	const struct plan *plan = placing->planning->plan;

	for (size_t i = 0; before && service_is_bound(placing->service) && i < plan->n_slots; i++) {
		struct plan_slot *row = &plan->slots[i];
		const struct service *old =
			row->old ? manifest_service(before, row->service) : NULL;

		if (old && old != placing->before &&
		    streq(row->from ?: row->machine, starting->machine) &&
		    takes_port(placing->service, old, row->action == SLOT_REMOVE))
			stop_before(row, starting,
				    xasprintf("service %s gets its port", placing->service->name));
	}
}

/* Whether only the data in its mounts makes the single replica of a routed service pause. */
static bool could_overlap(const struct placing *placing, const struct plan_slot *row)
{
	const struct service *service = placing->service;
	const struct instance *old = hazards_old_instance(placing->planning, row);
	_cleanup_(strv_freep) char **unmounted =
		service_unmounted(service, hazards_image(placing, row));

	for (size_t i = 0; i < service->n_mounts; i++)
		if (gets_new_copy(placing->planning->plan, service->mounts[i].volume))
			return false;
	return placing->update == UPDATE_STOP_FIRST && service->replicas == 1 &&
	       service->n_routes && !service->n_publish && !service->host_network &&
	       services_write_together(service, service) && !row->from && old &&
	       !old->image_data.count && !unmounted;
}

static void advise_overlap(const struct placing *placing, struct plan_slot *row)
{
	const struct service *service = placing->service;
	_cleanup_(strv_freep) char **exclusive = NULL;
	struct strbuf text = STRBUF_INIT;

	for (size_t i = 0; i < service->n_mounts; i++) {
		const struct volume *volume = manifest_volume(placing->planning->input->manifest,
							      service->mounts[i].volume);

		if (volume && volume->mode == VOLUME_EXCLUSIVE)
			strv_push_unique(&exclusive, xstrdup(volume->name));
	}
	strbuf_printf(&text, "%s; to end this pause, give the service `update: start-first`",
		      row->why_update);
	for (char **name = exclusive; name && *name; name++)
		strbuf_printf(&text, " and volume %s `mode: colocated`", *name);
	strbuf_puts(&text, " (in a Compose file, under `x-ployz`); that is safe if two processes "
			   "may write the data at once, as with uploads, and never for a database");
	free(row->why_update);
	row->why_update = strbuf_steal(&text);
}

void hazards_plan(const struct placing *placing)
{
	struct plan *plan = placing->planning->plan;
	bool starts = false;

	for (size_t i = 0; i < plan->n_slots; i++) {
		struct plan_slot *row = &plan->slots[i];
		struct warning *warning;

		if ((row->action != SLOT_START && row->action != SLOT_REPLACE) ||
		    !streq(row->service, placing->service->name))
			continue;
		starts |= !row->finished;
		warning = service_unmounted_warning(placing->service, hazards_image(placing, row));
		if (warning)
			plan_add_warning_once(plan, warning);
		if (placing->update == UPDATE_STOP_FIRST)
			stop_removed_writers(placing, row->machine);
		order_writers(placing, row);
		order_ports(placing, row);
		if (could_overlap(placing, row))
			advise_overlap(placing, row);
	}
	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].old && streq(plan->slots[i].service, placing->service->name))
			service_warn_image_data(
				placing->service, &plan->slots[i],
				hazards_old_instance(placing->planning, &plan->slots[i]), plan);
	if (starts && runs_again(placing) &&
	    !strv_contains(plan->migrations, placing->service->name))
		plan_warn(placing->planning, WARNING_SERVICE_RUNS_AGAIN,
			  OBJECT_OF(placing->service->name),
			  next_step_new("if it must not, first deploy it with 0 replicas"),
			  "service %s runs again, although it has finished",
			  placing->service->name);
}
