/* Held (pure): keeps the slots of an unavailable machine where they are, unless that machine is
 * lost and they leave no data there, or an operator has drained it. Also keeps the slots that have
 * written to a VOLUME of their image on a machine that answers. */
#include "placerd/planner/planner.h"

#include "lib/model/rules/outside.h"

/* Returns the host (borrowed) if it is unavailable and no drain names it, or else NULL. */
static const struct host *undrained_host(const struct planning *planning, const char *machine)
{
	const struct relocation *relocation = planning->input->relocation;
	const struct host *host = host_find(planning, machine);

	if (!host || (host->view->probe && host->view->probe->engine))
		return NULL;
	if ((relocation && relocation->heal) || planning->input->failover)
		return host;
	if (relocation && strv_contains(relocation->from, machine))
		return NULL;
	return host->view->member->life_cycle == MACHINE_ACTIVE ? host : NULL;
}

/* Returns the service's committed image or else its new one (borrowed), if some machine has it. */
static const struct image_seen *known_image(const struct placing *placing)
{
	const struct planning *planning = placing->planning;

	for (size_t i = 0; i < planning->n_hosts; i++) {
		const struct probe *probe = planning->hosts[i].view->probe;

		for (size_t j = 0; probe && j < probe->n_images; j++)
			if (probe->images[j].digest &&
			    streq(probe->images[j].image, placing->head->digest))
				return &probe->images[j];
	}
	return build_on(placing, &placing->build, placing->source);
}

/* With an explicit `update: start-first`, an operator's deploy passes no data to a new instance. */
static bool may_have_image_data(const struct placing *placing, const struct slot *slot)
{
	const struct relocation *relocation = placing->planning->input->relocation;
	const struct failover_terms *failover = placing->planning->input->failover;

	if (failover && strv_contains(failover->machines, slot->machine))
		return false;
	return placing->service->update != UPDATE_START_FIRST || (relocation && relocation->heal);
}

/* Whether an operator has chosen another copy of the slot's volume, by a failover or an adoption.
 * leased checks that the machine of a failover is lost. */
static bool is_superseded(const struct placing *placing, const struct slot *slot)
{
	const struct head_volume *record = volume_binding(placing);

	return renewal_fails_over(placing) || (record && !streq(record->machine, slot->machine));
}

/* Returns why a new instance would lack data, or NULL. The caller owns the result. */
static char *data_left(const struct placing *placing, const struct slot *slot)
{
	_cleanup_(strv_freep) char **paths =
		service_unmounted(placing->before ?: placing->service, known_image(placing));

	if (!paths || !may_have_image_data(placing, slot))
		return NULL;
	return xasprintf("the data in its image's VOLUME %s is on machine %s", paths[0],
			 slot->machine);
}

/* Returns why a machine that has not answered is not lost, or NULL. The caller owns the result. */
static char *not_lost(const struct host *host)
{
	const struct machine_view *view = host->view;

	if (view->probe && view->probe->slow)
		return xasprintf("machine %s is too slow, and may still run it: %s",
				 view->member->id, view->probe->engine_error ?: "reason unknown");
	if (view->probe || view->liveness->state == LIVENESS_LOST)
		return NULL;
	return xasprintf("machine %s did not answer, but is not known to be lost: %s",
			 view->member->id, view->liveness->reason);
}

bool held_is_slow(const struct planning *planning, const char *machine)
{
	const struct host *host = undrained_host(planning, machine);

	return host && host->view->probe && host->view->probe->slow;
}

static char *hint_drain(const char *machine, bool with_data)
{
	if (with_data)
		return xasprintf(NEXT_IMAGE_DATA, machine, machine);
	return xasprintf("run `ployzctl doctor`; to replace its instances anyway, run `ployzctl "
			 "machine drain %s`",
			 machine);
}

char *held_image_data(const struct placing *placing, const struct slot *slot, char **ret_hint)
{
	char *data = data_left(placing, slot);

	if (data)
		*ret_hint = hint_drain(slot->machine, true);
	return data;
}

char *held_why(const struct placing *placing, const struct slot *slot, char **ret_hint)
{
	const struct host *host = undrained_host(placing->planning, slot->machine);
	char *data = NULL, *why = NULL;

	if (!host || is_superseded(placing, slot))
		return NULL;
	data = data_left(placing, slot);
	why = data ?: not_lost(host);
	if (!why && host->view->probe)
		why = lost_machine(placing->planning, slot->machine);
	if (why && ret_hint)
		*ret_hint = hint_drain(slot->machine, data != NULL);
	return why;
}

/* --- data on a machine that answers */

char *held_written(const struct placing *placing, const struct slot *slot, char **ret_hint)
{
	const struct planning *planning = placing->planning;
	const struct relocation *relocation = planning->input->relocation;
	const struct host *host = host_find(planning, slot->machine);
	const struct instance *seen = host ? host_instance(host, slot->instance) : nullptr;
	const struct failover_terms *failover = planning->input->failover;

	if (relocation && failover && strv_contains(failover->machines, slot->machine))
		return nullptr;
	for (size_t i = 0; seen && i < seen->image_data.count; i++) {
		const struct pair *data = &seen->image_data.items[i];
		_cleanup_free_ char *path = str_line(data->key);
		_cleanup_free_ char *tmpfs = xasprintf(
			"if that data does not matter, mount a tmpfs at %s and deploy", path);
		const bool is_drained =
			host->view->member->life_cycle != MACHINE_ACTIVE ||
			(relocation && strv_contains(relocation->from, slot->machine));

		if (service_mounts_path(placing->service, data->key))
			continue;
		if (ret_hint)
			*ret_hint = outside_image_step(
				&(struct outside_image){ planning->plan->ns, placing->service,
							 slot->machine, is_drained, data->key,
							 data->value },
				tmpfs);
		return xasprintf("service %s has data in its image's VOLUME %s, which does not "
				 "move with it",
				 placing->service->name, path);
	}
	return nullptr;
}

bool held_is_image_volume(const struct placing *placing, const char *path)
{
	_cleanup_(strv_freep) char **paths =
		placing->head && placing->before
			? service_unmounted(placing->before, known_image(placing))
			: nullptr;

	for (char **other = paths; other && *other; other++)
		if (mount_path_is_within(path, *other))
			return true;
	return false;
}

/* --- the check of a whole plan */

static struct plan_slot *row_of(const struct plan *plan, const char *service, int64_t number)
{
	for (size_t i = 0; i < plan->n_slots; i++)
		if (plan->slots[i].slot == number && streq(plan->slots[i].service, service))
			return &plan->slots[i];
	return NULL;
}

/* A machine whose placerd answers can confirm the commit, so a change may go on without its engine,
 * unless the service must not run twice. Returns why not, or NULL. The caller owns the result. */
static char *may_run_twice(const struct placing *placing, const struct host *host)
{
	if (!host->view->probe || placing->service->update != UPDATE_STOP_FIRST)
		return NULL;
	return xasprintf(
		"it has `update: stop-first`, and its instance cannot be stopped without the "
		"container engine on machine %s",
		host->view->member->id);
}

/* Returns false after a refusal. */
static bool check_slot(struct planning *planning, const char *service, const struct slot *slot)
{
	const struct host *host = undrained_host(planning, slot->machine);
	const struct placing *placing = plan_placing(planning, service);
	struct plan_slot *row = row_of(planning->plan, service, slot->slot);
	_cleanup_free_ char *data = NULL, *doubt = NULL, *hint = NULL;

	if (!host || (row && row->action == SLOT_KEEP) || (placing && is_superseded(placing, slot)))
		return true;
	/* The slot of a global service starts again when its machine is back. */
	if (placing && (row || placing->service->replicas == REPLICAS_GLOBAL))
		data = data_left(placing, slot);
	doubt = not_lost(host);
	if (placing && row) {
		row->without_data = may_have_image_data(placing, slot) && !known_image(placing);
		doubt = doubt ?: may_run_twice(placing, host);
	}
	if (!data && !doubt)
		return true;
	hint = hint_drain(slot->machine, data != NULL);
	plan_refuse(planning, NULL, hint, "cannot %s slot %lld of service %s: %s",
		    row ? "replace" : "give up", (long long)slot->slot, service, data ?: doubt);
	return false;
}

void held_check(struct planning *planning)
{
	const struct head *head = planning->input->head;

	/* A plan that is refused may lack slots. */
	if (!head || planning->plan->n_refusals)
		return;
	for (size_t i = 0; i < head->n_services; i++) {
		const struct head_service *service = &head->services[i];

		for (size_t j = 0; j < service->n_slots; j++)
			if (!check_slot(planning, service->name, &service->slots[j]))
				break;
	}
}
