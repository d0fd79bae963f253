/* Simulates placerd and the gateways. */
#include "tests/lib/rollouts/world.h"

#include "lib/base/str.h"

static const struct sim_agent *agent_of(const struct world *w, const char *machine)
{
	return &w->agents[machine[1] - '1'];
}

static const struct sim_instance *running(const struct world *w, const struct slot *slot)
{
	const struct sim_agent *a = agent_of(w, slot->machine);

	for (size_t i = 0; i < a->n_instances; i++)
		if (streq(a->instances[i]->id, slot->instance))
			return a->instances[i]->state == INSTANCE_GONE ? NULL : a->instances[i];
	return NULL;
}

static const struct slot *slot_of(const struct head_service *service, int64_t number)
{
	for (size_t i = 0; service && i < service->n_slots; i++)
		if (service->slots[i].slot == number)
			return &service->slots[i];
	return NULL;
}

/* A slot stays on its machine or, if that machine does not answer, moves to the next one that
 * does. A takeover uses the machine of the project. */
static const struct sim_agent *place(const struct world *w, int64_t slot, const struct slot *old)
{
	const struct sim_agent *a = old ? agent_of(w, old->machine) : &w->agents[slot % MACHINES];

	if (w->options.takeover)
		return &w->agents[0];
	for (int i = 0; a->away && i < MACHINES; i++)
		a = &w->agents[(a - w->agents + 1) % MACHINES];
	return a;
}

/* Removes the slots that the manifest lacks, except on machines that do not answer. */
static void plan_removals(const struct world *w, struct plan *plan, const struct head *head,
			  const struct manifest *manifest)
{
	for (size_t i = 0; head && head->revision && i < head->n_services; i++)
		for (size_t j = 0; j < head->services[i].n_slots; j++) {
			const struct head_service *before = &head->services[i];
			const struct service *service = manifest_service(manifest, before->name);
			const struct slot *slot = &before->slots[j];
			struct plan_slot *row;

			if (service && slot->slot < service->replicas)
				continue;
			plan->changes = true;
			if (agent_of(w, slot->machine)->away)
				continue;
			row = array_add(plan->slots, plan->n_slots);
			row->service = xstrdup(before->name);
			row->slot = slot->slot;
			row->action = SLOT_REMOVE;
			row->machine = xstrdup(slot->machine);
			row->old = xstrdup(slot->instance);
		}
}

static void plan_service(const struct world *w, struct plan *plan, const struct head *head,
			 const struct service *service)
{
	const struct head_service *before =
		head && head->revision ? head_service(head, service->name) : NULL;
	_cleanup_free_ char *hash = service_hash(service, service->image);

	for (int64_t i = 0; i < service->replicas; i++) {
		const struct slot *old = slot_of(before, i);
		const struct sim_agent *machine = place(w, i, old);
		const struct sim_instance *seen =
			old && streq(old->machine, machine->name) ? running(w, old) : NULL;
		struct plan_slot *row = array_add(plan->slots, plan->n_slots);

		row->service = xstrdup(service->name);
		row->slot = i;
		row->machine = xstrdup(machine->name);
		row->digest = w->seed % 3 ? xstrdup(service->image) : NULL; /* pull: always */
		row->update = w->options.stop_first ? UPDATE_STOP_FIRST : UPDATE_START_FIRST;
		if (seen && streq(old->hash, hash) && seen->state != INSTANCE_FAILED &&
		    seen->state != INSTANCE_STOPPED) {
			row->action = SLOT_KEEP;
			row->instance = xstrdup(old->instance);
			continue;
		}
		row->action = seen ? SLOT_REPLACE : SLOT_START;
		row->old = seen ? xstrdup(old->instance) : NULL;
		plan->changes = true;
	}
}

static void plan_takeover(struct plan *plan, const struct head *head,
			  const struct plan_request *request)
{
	if (head && head->n_services) {
		array_add(plan->refusals, plan->n_refusals)->message =
			xstrdup("the namespace has services");
		return;
	}
	for (size_t i = 0; i < request->manifest->n_volumes; i++) {
		const struct volume *volume = &request->manifest->volumes[i];
		const struct head_volume *record =
			head ? head_volume(head, volume->name, NULL) : NULL;

		*array_add(plan->volumes, plan->n_volumes) = (struct plan_volume){
			.name = xstrdup(volume->name),
			.machine = xstrdup(request->takeover->machine),
			.mode = volume->mode,
			.generation = 1,
			.new_ = !record,
			.uncommitted = xstrdup(record ? record->uncommitted : NULL),
			.source = xstrdup(pairs_get(&request->takeover->sources, volume->name)),
		};
	}
}

void *placer_answer(struct world *w, const struct plan_request *request)
{
	const struct log_entry *entry = store_head(w, request->manifest->ns);
	const struct head *head = entry ? entry->head : NULL;
	struct plan *plan = codec_new(&plan_schema);
	_cleanup_free_ char *hash = manifest_hash(request->manifest);

	plan->ns = xstrdup(request->manifest->ns);
	plan->head = entry ? (int64_t)entry->sequence : 0;
	plan->sequence = head ? (int64_t)head_committed(head, entry->sequence) : 0;
	plan->changes = !head || !streq(head->hash, hash);
	for (size_t i = 0; i < request->manifest->n_services; i++)
		plan_service(w, plan, head, &request->manifest->services[i]);
	plan_removals(w, plan, head, request->manifest);
	if (request->takeover)
		plan_takeover(plan, head, request);
	return plan;
}

static void on_follow(struct world *w, void *userdata)
{
	struct sim_gateway *gateway = userdata;

	if (!gateway->away && w->now >= w->store_away_until)
		gateway->applied = w->last;
	world_at(w, 10 * MS + world_random(w, world_chance(w, 10) ? 4 * S : 300 * MS), on_follow,
		 gateway, NULL);
}

void gateways_follow(struct world *w)
{
	for (int i = 0; i < MACHINES; i++)
		world_at(w, world_random(w, 100 * MS), on_follow, &w->gateways[i], NULL);
}

void *gateway_answer(struct world *w, int machine, enum subject_id subject, const void *request,
		     struct failure *failure)
{
	struct sim_gateway *gateway = &w->gateways[machine];
	struct applied *applied;

	(void)request;
	if (gateway->away) {
		failure_set(failure, FAILURE_UNREACHABLE, NULL, "it does not run");
		return NULL;
	}
	if (subject == SUBJECT_ROUTED_DRAINED)
		return codec_new(&drained_schema);
	applied = codec_new(&applied_schema);
	applied->applied = (struct watermark){ 1, (int64_t)gateway->applied, INT64_MAX };
	return applied;
}
